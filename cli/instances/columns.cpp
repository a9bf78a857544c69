#include "cli/instances/columns.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/progress.hpp"
#include "cli/list/local_time.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// A figure of the state; negative if there is none.
int64_t figure(const json& instance, const char* path) {
  json::json_pointer at{path};
  if (!instance.contains("state") || !instance["state"].is_object() || !instance.contains(at)) return -1;
  return instance[at].is_number() ? instance[at].get<int64_t>() : -1;
}

std::string size_cell(int64_t bytes) { return bytes > 0 ? human_size(static_cast<uint64_t>(bytes)) : ""; }

std::string config_at(const json& instance, const char* key) {
  auto config = instance.find(instance.contains("expanded_config") ? "expanded_config" : "config");
  return config == instance.end() || !config->is_object() ? std::string{} : text_of(*config, key);
}

std::string pool_of(const json& instance) {
  auto devices = instance.find(instance.contains("expanded_devices") ? "expanded_devices" : "devices");
  if (devices == instance.end() || !devices->is_object()) return {};
  for (auto& device : *devices)
    if (text_of(device, "type") == "disk" && text_of(device, "path") == "/") return text_of(device, "pool");
  return {};
}

std::string profiles_of(const json& instance) {
  std::string out;
  for (auto& profile : instance.value("profiles", json::array()))
    out += (out.empty() ? "" : "\n") + profile.get<std::string>();
  return out;
}

std::string memory_share(const json& instance) {
  auto used = figure(instance, "/state/memory/usage"), total = figure(instance, "/state/memory/total");
  return used > 0 && total > 0 ? std::to_string(used * 100 / total) + "%" : "";
}

std::string count_of_snapshots(const json& instance) {
  auto at = instance.find("snapshots");
  return std::to_string(at != instance.end() && at->is_array() ? at->size() : 0);
}

std::string moment(const json& instance, const char* key) {
  auto time = text_of(instance, key);
  return time.starts_with("1970") ? "" : local_time(time); // never
}

constexpr column table_of_instances[] = {
    {'n', "NAME", [](const json& each) { return text_of(each, "name"); }},
    {'s', "STATE", upper_status},
    {'4', "IPV4", [](const json& each) { return addresses_of(each, "inet"); }},
    {'6', "IPV6", [](const json& each) { return addresses_of(each, "inet6"); }},
    {'t', "TYPE", kind_of},
    {'S', "SNAPSHOTS", count_of_snapshots},
    {'a', "ARCHITECTURE", [](const json& each) { return text_of(each, "architecture"); }, false},
    {'b', "STORAGE POOL", pool_of, false},
    {'c', "CREATED AT", [](const json& each) { return moment(each, "created_at"); }, false},
    {'d', "DESCRIPTION", [](const json& each) { return text_of(each, "description"); }, false},
    {'D', "DISK USAGE", [](const json& each) { return size_cell(figure(each, "/state/disk/root/usage")); }, false},
    {'e', "PROJECT", [](const json& each) { return text_of(each, "project"); }, false},
    {'f', "BASE IMAGE", [](const json& each) { return config_at(each, "volatile.base_image").substr(0, 12); }, false},
    {'F', "BASE IMAGE", [](const json& each) { return config_at(each, "volatile.base_image"); }, false},
    {'l', "LAST USED AT", [](const json& each) { return moment(each, "last_used_at"); }, false},
    {'L', "LOCATION", [](const json& each) { return text_of(each, "location"); }, false},
    {'m', "MEMORY USAGE", [](const json& each) { return size_cell(figure(each, "/state/memory/usage")); }, false},
    {'M', "MEMORY USAGE%", memory_share, false},
    {'N', "PROCESSES",
     [](const json& each) {
       auto count = figure(each, "/state/processes");
       return count < 0 ? "" : std::to_string(count);
     },
     false},
    {'p', "PID",
     [](const json& each) {
       auto pid = figure(each, "/state/pid");
       return pid <= 0 ? "" : std::to_string(pid);
     },
     false},
    {'P', "PROFILES", profiles_of, false},
    {'u', "CPU USAGE",
     [](const json& each) {
       auto used = figure(each, "/state/cpu/usage");
       return used <= 0 ? "" : std::to_string(used / 1'000'000'000) + "s";
     },
     false},
};

} // namespace

std::span<const column> instance_columns() { return table_of_instances; }

bool wants_state(std::string_view letters) { return letters.find_first_of("46DmMNpuS") != std::string_view::npos; }

void add_summary_to_status(json& instance) {
  const auto summary = instance.value("/conditions/summary_text"_json_pointer, "");
  if (!summary.empty()) instance["status"] = text_of(instance, "status") + " (" + summary + ')';
}

std::string upper_status(const json& instance) { return upper(text_of(instance, "status")); }

std::string kind_of(const json& instance) {
  return upper(text_of(instance, "type")) + (instance.value("ephemeral", false) ? " (EPHEMERAL)" : "");
}

std::string addresses_of(const json& instance, std::string_view family) {
  std::string out;
  auto cards = instance.value("/state/network"_json_pointer, json{});
  if (!cards.is_object()) return out;
  for (auto& [name, card] : cards.items()) {
    auto addresses = card.value("addresses", json::array());
    if (text_of(card, "type") == "loopback" || !addresses.is_array()) continue;
    for (auto& address : addresses)
      if (text_of(address, "family") == family && text_of(address, "scope") == "global")
        out += (out.empty() ? "" : "\n") + text_of(address, "address") + " (" + name + ")";
  }
  return out;
}

} // namespace troupe
