#include "cli/init/preseed.hpp"

#include "cli/yaml/typed_yaml.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <span>
#include <yaml-cpp/yaml.h>

namespace troupe {

using nlohmann::json;

namespace {

using field = yaml_field;
using shape = yaml_shape;

constexpr typed_yaml reader{"Preseed line "};

constexpr field network_fields[] = {{"name", shape::text},
                                    {"type", shape::text},
                                    {"project", shape::text},
                                    {"description", shape::text},
                                    {"config", shape::map}};
constexpr field pool_fields[] = {
    {"name", shape::text}, {"driver", shape::text}, {"description", shape::text}, {"config", shape::map}};
constexpr field profile_fields[] = {{"name", shape::text},
                                    {"project", shape::text},
                                    {"description", shape::text},
                                    {"config", shape::map},
                                    {"devices", shape::map_of_maps}};
constexpr field project_fields[] = {{"name", shape::text}, {"description", shape::text}, {"config", shape::map}};
constexpr field volume_fields[] = {{"name", shape::text}, {"pool", shape::text},         {"project", shape::text},
                                   {"type", shape::text}, {"content_type", shape::text}, {"description", shape::text},
                                   {"config", shape::map}};
// Dumps of other servers have the last two, which mean nothing here.
constexpr field cluster_group_fields[] = {{"name", shape::text},
                                          {"description", shape::text},
                                          {"members", shape::list},
                                          {"config", shape::map},
                                          {"used_by", shape::list}};
constexpr field cluster_fields[] = {
    {"enabled", shape::flag},          {"server_name", shape::text},         {"server_address", shape::text},
    {"cluster_address", shape::text},  {"cluster_certificate", shape::text}, {"cluster_certificate_path", shape::text},
    {"cluster_password", shape::text}, {"cluster_token", shape::text}};
constexpr field member_key_fields[] = {{"entity", shape::text},
                                       {"name", shape::text},
                                       {"key", shape::text},
                                       {"value", shape::text},
                                       {"description", shape::text}};

struct section {
  const char* name;
  std::span<const field> fields;
};

constexpr section sections[] = {{"networks", network_fields},       {"storage_pools", pool_fields},
                                {"profiles", profile_fields},       {"projects", project_fields},
                                {"storage_volumes", volume_fields}, {"cluster_groups", cluster_group_fields}};
constexpr section member_config{"member_config", member_key_fields};

// What newer servers dump besides.
constexpr const char* absent_sections[] = {"certificates", "network_zones", "network_acls"};

outcome<json> to_field(const std::string& key, const YAML::Node& value, std::span<const field> fields,
                       const std::string& place) {
  auto known = std::find_if(fields.begin(), fields.end(), [&](const field& f) { return key == f.name; });
  if (known == fields.end()) return reader.wrong(value, "Unknown key \"" + key + "\" in " + place);
  return reader.value(value, known->form, key);
}

outcome<json> to_object(const YAML::Node& node, const section& of) {
  const std::string place = std::string{"an entry of "} + of.name;
  json out = json::object();
  auto done = reader.members(node, place, [&](const std::string& key, const YAML::Node& value) -> outcome<void> {
    auto read = to_field(key, value, of.fields, place);
    if (!read) return tl::unexpected{read.error()};
    out[key] = std::move(*read);
    return {};
  });
  if (!done) return tl::unexpected{done.error()};
  if (out.value("name", "").empty()) return reader.wrong(node, place + " has no name");
  return out;
}

outcome<json> to_list(const YAML::Node& node, const section& of) {
  json out = json::array();
  if (node.IsNull()) return out;
  if (!node.IsSequence()) return reader.wrong(node, std::string{of.name} + " must be a list");
  for (auto entry : node) {
    auto read = to_object(entry, of);
    if (!read) return tl::unexpected{read.error()};
    out.push_back(std::move(*read));
  }
  return out;
}

/// Empty unless it is enabled: LXD prints the section for servers without a cluster, too.
outcome<json> to_cluster(const YAML::Node& node) {
  json out = json::object();
  auto done = reader.members(node, "cluster", [&](const std::string& key, const YAML::Node& value) -> outcome<void> {
    auto read =
        key == member_config.name ? to_list(value, member_config) : to_field(key, value, cluster_fields, "cluster");
    if (!read) return tl::unexpected{read.error()};
    out[key] = std::move(*read);
    return {};
  });
  if (!done) return tl::unexpected{done.error()};
  return out.value("enabled", false) ? out : json::object();
}

outcome<void> check_networks(const json& setup) {
  for (auto& network : setup.value("networks", json::array()))
    if (auto project = network.value("project", ""); !project.empty() && project != "default")
      return fail(fault::unsupported, "Networks are supported only in the project \"default\"");
  return {};
}

bool is_absent_section(const std::string& name) {
  return std::find(std::begin(absent_sections), std::end(absent_sections), name) != std::end(absent_sections);
}

outcome<json> to_part(const std::string& key, const YAML::Node& value) {
  if (key == "config") return reader.value(value, shape::map, key);
  if (key == "cluster") return to_cluster(value);
  auto known = std::find_if(std::begin(sections), std::end(sections), [&](const section& s) { return key == s.name; });
  return known == std::end(sections) ? reader.wrong(value, "Unknown key \"" + key + "\"") : to_list(value, *known);
}

outcome<json> to_setup(const YAML::Node& root, const std::function<void(const std::string&)>& say) {
  json out = json::object();
  auto done =
      reader.members(root, "the preseed", [&](const std::string& key, const YAML::Node& value) -> outcome<void> {
        if (is_absent_section(key)) {
          if (!value.IsNull() && value.size() > 0) say("Skipped " + key + ", which cannot be set up this way");
          return {};
        }
        auto read = to_part(key, value);
        if (!read) return tl::unexpected{read.error()};
        if (!read->empty()) out[key] = std::move(*read);
        return {};
      });
  if (!done) return tl::unexpected{done.error()};
  if (auto fine = check_networks(out); !fine) return tl::unexpected{fine.error()};
  return out;
}

} // namespace

outcome<json> parse_preseed(const std::string& yaml, const std::function<void(const std::string&)>& say) {
  auto root = reader.document(yaml);
  return root ? to_setup(*root, say) : tl::unexpected{root.error()};
}

} // namespace troupe
