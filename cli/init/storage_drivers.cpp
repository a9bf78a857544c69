#include "cli/init/storage_drivers.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

const driver_description* describe_driver(std::string_view name) {
  for (auto& driver : driver_descriptions)
    if (name == driver.name) return &driver;
  return nullptr;
}

std::set<std::string> supported_drivers(const json& server_info) {
  std::set<std::string> out;
  for (auto& driver : server_info.value("/environment/storage_supported_drivers"_json_pointer, json::array()))
    out.insert(driver.value("Name", ""));
  return out;
}

std::string install_hint(const std::set<std::string>& supported, const std::string& driver) {
  auto* known = describe_driver(driver);
  return known && known->packages && !supported.contains(driver) ? std::string{"install "} + known->packages : "";
}

} // namespace troupe
