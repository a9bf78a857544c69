#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/records.hpp"

namespace troupe {

struct warning_kind;

/// Names an instance, and looks it up in the database. A copy can be used on any thread.
struct instance_ref {
  troupe::services& services;
  std::string project, name;
  schema::InstanceType type = schema::InstanceType::CONTAINER;

  /// The key of its records: PROJECT/NAME.
  std::string id() const { return in_project(project, name); }
  /// Its name for drivers and on the host.
  std::string key() const { return instance_key(project, name); }
  std::string url() const { return "/1.0/instances/" + name; }
  /// Its root volume, as steps name it.
  std::string volume() const { return volume_word(type, key()); }
  /// The name of its firewall tables, which also marks its interfaces and its claims on the host's devices.
  std::string firewall_table() const;
  bool is_vm() const { return type == schema::InstanceType::VIRTUAL_MACHINE; }
  instance_driver& driver() const { return services.driver(type); }

  // These read the database. Their results are empty if the instance has no record.

  std::optional<spec_record> spec() const;
  std::optional<status_record> stored_status() const;
  std::string pool() const;
  /// The config with that of its profiles.
  config_map expanded_config() const;

  /// A lifecycle event that no client has caused.
  message<schema::Event> event(std::string_view action, const config_map& context = {}) const;
  message<schema::Event> event(const header& requestor, std::string_view action, const config_map& context = {}) const;
  void raise_warning(const warning_kind& kind, const std::string& text) const;
  void resolve_warning(const warning_kind& kind) const;
};

} // namespace troupe
