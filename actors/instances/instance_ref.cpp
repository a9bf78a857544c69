#include "actors/instances/instance_ref.hpp"

#include "actors/messaging/warnings.hpp"
#include "actors/networks/stray_tables.hpp"
#include "actors/records/lifecycle_event.hpp"

namespace troupe {

std::string instance_ref::firewall_table() const { return instance_firewall_name(services.dir, key()); }

std::optional<spec_record> instance_ref::spec() const {
  return load<schema::InstanceSpec>(services.db.read(), table::instances, id());
}

std::optional<status_record> instance_ref::stored_status() const {
  return load<schema::InstanceStatus>(services.db.read(), table::statuses, id());
}

std::string instance_ref::pool() const {
  const auto record = spec();
  return record ? text(record->view()->getPool()) : "";
}

config_map instance_ref::expanded_config() const {
  const auto record = spec();
  return record ? expand(services.db.read(), *record->view()).config : config_map{};
}

message<schema::Event> instance_ref::event(std::string_view action, const config_map& context) const {
  return event(header{.project = project}, action, context);
}

message<schema::Event> instance_ref::event(const header& requestor, std::string_view action,
                                           const config_map& context) const {
  return lifecycle_event(requestor, "instance", name, action, url(), context);
}

void instance_ref::raise_warning(const warning_kind& kind, const std::string& text) const {
  troupe::raise_warning(services, kind, project, url(), text);
}

void instance_ref::resolve_warning(const warning_kind& kind) const {
  troupe::resolve_warning(services, kind, project, url());
}

} // namespace troupe
