#include "actors/operations/adapt_arguments.hpp"

#include <algorithm>
#include <sstream>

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

void add_changed_devices(config_map& args, const device_map& before, const device_map& after) {
  auto& names = args["changed"];
  for (const auto& [name, device] : before)
    if (!after.contains(name)) names += name + '\n';
  for (const auto& [name, device] : after)
    if (!before.contains(name) || before.at(name) != device) names += name + '\n';
}

std::optional<std::set<std::string>> changed_devices(const config_map& args) {
  if (!args.contains("changed")) return std::nullopt;
  std::set<std::string> names;
  std::istringstream lines{args.at("changed")};
  for (std::string name; std::getline(lines, name);) names.insert(name);
  return names;
}

} // namespace troupe
