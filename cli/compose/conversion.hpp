#pragma once

#include "cli/compose/model.hpp"
#include "cli/compose/section.hpp"

namespace troupe::compose {

// The parts of `convert`. Each reads its keys from the model, and adds to the document.

struct stack_network {
  std::string name;
  bool is_internal = false;
};

struct stack_volume {
  std::string source; // a custom volume, or a path of the host
  bool is_client_path = false;
};

struct stack_draft {
  model& source;
  const destination& to;
  converted_stack& out;
  section root;
  // By their names in the Compose file.
  std::map<std::string, stack_network> networks = {};
  std::map<std::string, stack_volume> volumes = {};
  std::map<std::string, std::map<std::string, stack_volume>> files = {}; // of "secrets" and "configs"

  /// The name of a network or volume that has no `name`.
  std::string scoped_name(const std::string& key, bool is_inherited) const {
    return (is_inherited ? to.project + '_' : "") + source.name + '_' + key;
  }
};

struct service_draft {
  stack_draft& stack;
  section keys;
  std::string name; // of the instance
  std::set<std::string> aliases = {};
  json config = json::object(), devices = json::object(), depends_on = json::object();

  /// An empty value leaves the key unset.
  void set(const std::string& key, const std::string& value, bool is_secret = false) {
    if (!value.empty()) config[key] = is_secret ? json::object({{"secret", value}}) : json(value);
  }
};

void convert_process(service_draft& service);
void convert_environment(service_draft& service);
void convert_limits(service_draft& service);
void convert_networks(service_draft& service);
void convert_ports(service_draft& service);
void convert_mounts(service_draft& service);
/// The top-level `volumes`. Unused ones are listed too, or a prune without a profile would delete its data.
void convert_volumes(stack_draft& stack);
/// After all services: marks the volumes that only one of them has.
void mark_exclusive_disks(stack_draft& stack);
/// As a config value: "512MiB".
std::string size_value(int64_t bytes);
/// `labels` as config keys.
json label_config(const section& owner, const variables& known);
/// Reports each key that was not read, with its reason.
void report_unread_keys(const section& root);

} // namespace troupe::compose
