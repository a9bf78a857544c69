#include "actors/instances/live_config.hpp"

#include "actors/config/application.hpp"
#include "actors/config/instance_nics.hpp"
#include "messages/config_key.hpp"

namespace troupe {
namespace {

bool identifies_a_nic(const std::string& key) {
  return key.starts_with("volatile.") &&
         (key.ends_with(".hwaddr") || key.ends_with(".host_name") || key.ends_with(".name"));
}

} // namespace

bool has_guest_api(const config_map& config) { return is_true(get(config, guest_api_key, "true")); }

expansion live_part(const expansion& effective) {
  expansion out;
  out.devices = effective.devices;
  out.project = effective.project;
  for (const auto& [key, value] : effective.config)
    if (key.starts_with("limits.") || identifies_a_nic(key) || is_allocation_key(key)) out.config.emplace(key, value);
  if (is_application(effective.config)) out.config.emplace("image.type", "oci");
  if (!has_guest_api(effective.config)) out.config.emplace(guest_api_key, "false");
  return out;
}

} // namespace troupe
