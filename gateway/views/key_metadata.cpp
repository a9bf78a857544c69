#include "gateway/views/key_metadata.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/sink/sink_config.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "messages/entitlements.hpp"
#include "messages/json_text.hpp"
#include "net/network_driver.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

void add_keys(json& section, std::span<const config_key> keys) {
  for (auto& row : keys) {
    if (!row.refused.empty()) continue;
    auto form = row.choices.empty() ? "Must be " + describe(*row.form) : "One of: " + std::string{row.choices};
    json about{{"type", row.form->json_type}, {"shortdesc", row.meaning}, {"longdesc", form}};
    if (!row.fallback.empty()) about["defaultdesc"] = '`' + std::string{row.fallback} + '`';
    if (row.per_member) about["scope"] = "local";
    section["keys"].push_back(json::object({{row.key, std::move(about)}}));
  }
}

constexpr config_key cluster_member_keys[] = {
    {"scheduler.instance",
     forms::text,
     "all",
     "Which new instances the member gets without being their target",
     {.choices = "all group manual"}},
    {"storage.lost_pools", forms::text, "",
     "Shared pools whose instances and volumes a forced removal of the member forgets"}};

/// Sorts keys into LXD's sections by their first part. `named` lists the parts that have a section of their own.
json sections_of(std::span<const config_key> keys, std::string_view named, std::string_view others) {
  json out;
  for (auto& row : keys) {
    auto first = row.key.substr(0, row.key.find('.'));
    if (row.refused.empty()) add_keys(out[std::string{has_word(named, first) ? first : others}], {&row, 1});
  }
  return out;
}

/// LXD's documentation has other names for two kinds than its configuration.
std::string entity_of(std::string_view kind) {
  return kind == "usb" ? "device-unix-usb" : kind == "gpu" ? "device-gpu-physical" : "device-" + std::string{kind};
}

json all_configs() {
  json out{{"instance", sections_of(instance_keys(), "boot cloud-init limits migration raw security snapshots volatile",
                                    "miscellaneous")},
           {"project", sections_of(project_keys(), "features limits restricted", "specific")},
           {"server", sections_of(server_keys(), "core images oidc", "miscellaneous")}};
  out["instance"]["resource-limits"] = std::move(out["instance"]["limits"]);
  out["instance"].erase("limits");
  for (auto& section : out["server"])
    for (auto& row : section["keys"]) row.front().emplace("scope", "global");
  add_keys(out["cluster"]["cluster"], cluster_member_keys);
  for (auto* driver : network_drivers())
    add_keys(out["network-" + std::string{driver->traits().type}]["network-conf"], driver->keys().known);
  for (auto& driver : storage_drivers()) {
    auto& sections = out["storage-" + std::string{driver.traits.name}];
    add_keys(sections["pool-conf"], pool_keys(driver));
    if (driver.traits.holds != pool_content::buckets)
      add_keys(sections["volume-conf"], volume_keys_of(driver.traits.name));
  }
  for (auto& kind : device_kinds())
    if (!kind.options.empty()) add_keys(out[entity_of(kind.kind)]["device-conf"], kind.options);
  for (auto& type : sink_types()) add_keys(out["sink-" + std::string{type.name}]["sink-conf"], type.keys);
  for (auto& kind : resource_kinds())
    if (auto keys = hooks_of(kind).keys; !keys.empty()) add_keys(out[kind.event_prefix()]["conf"], keys);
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
  static const auto made =
      std::make_shared<const std::string>(dump_json(json{{"configs", all_configs()}, {"entities", entities()}}));
  return made;
}

} // namespace troupe
