#include "actors/operations/adapt_arguments.hpp"

namespace troupe {

config_map to_arguments(const expansion& live) {
  config_map out;
  for (auto& [key, value] : live.config) out["config/" + key] = value;
  for (auto& [name, device] : live.devices)
    for (auto& [key, value] : device) out["device/" + name + "/" + key] = value;
  return out;
}

expansion from_arguments(const config_map& args) {
  expansion out;
  for (auto& [key, value] : args) {
    if (key.starts_with("config/")) out.config[key.substr(7)] = value;
    if (!key.starts_with("device/")) continue;
    auto slash = key.find('/', 7);
    out.devices[key.substr(7, slash - 7)][key.substr(slash + 1)] = value;
  }
  return out;
}

} // namespace troupe
