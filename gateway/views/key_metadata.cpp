#include "gateway/views/key_metadata.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/storage/volume_keys.hpp"
#include "backends/sink/sink_config.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "messages/entitlements.hpp"
#include "net/network_driver.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

struct key_text {
  std::string_view key, type, meaning, fallback;
  std::string form;            // what a value looks like, for a person
  std::string_view scope = {}; // of the server's keys: "global", or "local" to each server of a cluster
};

/// In the section of that name, as LXD orders them.
void add(json& section, const key_text& text) {
  json about{{"type", text.type}, {"shortdesc", text.meaning}, {"longdesc", text.form}};
  if (!text.fallback.empty()) about["defaultdesc"] = '`' + std::string{text.fallback} + '`';
  if (!text.scope.empty()) about["scope"] = text.scope;
  auto row = json::object();
  row[std::string{text.key}] = std::move(about);
  section["keys"].push_back(std::move(row));
}

std::string_view type_of(value_type form) {
  static constexpr value_type numbers[] = {value_type::whole, value_type::integer, value_type::level, value_type::mtu};
  if (form == value_type::boolean) return "bool";
  return std::find(std::begin(numbers), std::end(numbers), form) == std::end(numbers) ? "string" : "integer";
}

std::string_view type_of(server_value form) {
  if (form == server_value::number || form == server_value::odd_number) return "integer";
  return form == server_value::boolean ? "bool" : "string";
}

std::string form_of(value_type form, std::string_view choices) {
  return choices.empty() ? "Must be " + std::string{describe(form)} : "One of: " + std::string{choices};
}

/// "limits.cpu": what the first part of a key is called; others are miscellaneous.
std::string section_of(std::string_view key, std::initializer_list<std::pair<std::string_view, const char*>> names) {
  auto first = key.substr(0, key.find('.'));
  for (auto& [part, name] : names)
    if (part == first) return name;
  return "miscellaneous";
}

json instance_sections() {
  json out;
  for (auto& row : instance_keys()) {
    if (!row.refused.empty()) continue;
    auto section = section_of(row.key, {{"boot", "boot"},
                                        {"cloud-init", "cloud-init"},
                                        {"limits", "resource-limits"},
                                        {"migration", "migration"},
                                        {"raw", "raw"},
                                        {"security", "security"},
                                        {"snapshots", "snapshots"},
                                        {"volatile", "volatile"}});
    add(out[section], {row.key, type_of(row.type), row.meaning, row.fallback, form_of(row.type, row.choices)});
  }
  return out;
}

json project_sections() {
  json out;
  for (auto& row : project_keys()) {
    auto section = section_of(row.key, {{"features", "features"}, {"limits", "limits"}, {"restricted", "restricted"}});
    if (section == "miscellaneous") section = "specific";
    add(out[section], {row.key, type_of(row.form), row.meaning, row.fallback, form_of(row.form, row.choices)});
  }
  return out;
}

json server_sections() {
  json out;
  for (auto& row : server_keys())
    add(out[section_of(row.key, {{"core", "core"}, {"images", "images"}, {"oidc", "oidc"}})],
        {row.key, type_of(row.type), row.meaning, row.fallback, {}, row.of_member ? "local" : "global"});
  return out;
}

json network_sections(const network_keys& keys) {
  json out;
  for (auto& row : keys.known)
    add(out["network-conf"], {row.name, row.kind == key_kind::boolean ? "bool" : "string", row.meaning, row.fallback,
                              "Must be " + std::string{describe(row.kind)}});
  return out;
}

json storage_sections(const storage_driver_row& driver) {
  json out;
  for (auto keys : {common_pool_keys(), driver.keys})
    for (auto& row : keys) {
      if (!row.check) continue;
      auto key = std::string{row.key} + (row.key.ends_with('.') ? "*" : "");
      add(out["pool-conf"], {key, row.form == describe(value_type::boolean) ? "bool" : "string", row.meaning,
                             row.fallback, "Must be " + std::string{row.form}});
    }
  for (auto& row : volume_keys())
    if (row.refused.empty())
      add(out["volume-conf"], {row.key, type_of(row.type), row.meaning, row.fallback, form_of(row.type, {})});
  return out;
}

/// LXD's documents call two kinds by other names than their configuration does.
std::string entity_of(std::string_view kind) {
  return kind == "usb" ? "device-unix-usb" : kind == "gpu" ? "device-gpu-physical" : "device-" + std::string{kind};
}

void add_devices(json& configs) {
  for (auto& kind : device_kinds()) {
    if (!kind.refused.empty() || kind.kind == "none") continue;
    auto& section = configs[entity_of(kind.kind)]["device-conf"];
    for (auto& row : device_options())
      if (row.refused.empty() && has_word(row.kinds, kind.kind))
        add(section, {row.option, type_of(row.form), row.meaning, row.fallback, form_of(row.form, row.choices)});
  }
}

void add_sinks(json& configs) {
  for (auto& row : sink_keys())
    add(configs["sink-" + std::string{row.type}]["sink-conf"],
        {row.key, row.form == sink_value::boolean ? "bool" : "string", row.meaning, row.fallback, {}});
}

json member_sections() {
  json out;
  add(out["cluster"], {"scheduler.instance", "string", "Which new instances the member gets without being their target",
                       "all", form_of(value_type::text, "all group manual")});
  return out;
}

json entities() {
  json out = json::object();
  for (auto& type : entity_types())
    out[std::string{type.type}] = {{"project_specific", type.in_project}, {"entitlements", json::array()}};
  for (auto& row : entitlements())
    out[std::string{row.type}]["entitlements"].push_back({{"name", row.name}, {"description", row.meaning}});
  return out;
}

} // namespace

std::shared_ptr<const std::string> key_metadata_json() {
  static const auto made = [] {
    json configs{{"instance", instance_sections()}, {"project", project_sections()}, {"server", server_sections()}};
    for (auto* driver : network_drivers())
      configs["network-" + std::string{driver->traits().type}] = network_sections(driver->keys());
    for (auto& driver : storage_drivers())
      configs["storage-" + std::string{driver.traits.name}] = storage_sections(driver);
    configs["cluster"] = member_sections();
    add_devices(configs);
    add_sinks(configs);
    return std::make_shared<const std::string>(json{{"configs", configs}, {"entities", entities()}}.dump());
  }();
  return made;
}

} // namespace troupe
