#include "actors/operations/adapt_arguments.hpp"

#include <algorithm>

namespace troupe {
namespace {

// A device's name may have a slash, but no line break. This is its own inverse.
std::string swap_slashes(std::string name) {
  std::ranges::transform(name, name.begin(), [](char c) { return c == '/' ? '\n' : c == '\n' ? '/' : c; });
  return name;
}

} // namespace

config_map to_arguments(const expansion& live) {
  config_map out;
  for (auto& [key, value] : live.config) out["config/" + key] = value;
  for (auto& [name, device] : live.devices)
    for (auto& [key, value] : device) out["device/" + swap_slashes(name) + "/" + key] = value;
  return out;
}

expansion from_arguments(const config_map& args) {
  expansion out;
  for (auto& [key, value] : args) {
    if (key.starts_with("config/")) out.config[key.substr(7)] = value;
    if (!key.starts_with("device/")) continue;
    auto slash = key.find('/', 7);
    out.devices[swap_slashes(key.substr(7, slash - 7))][key.substr(slash + 1)] = value;
  }
  return out;
}

} // namespace troupe
