#include "cli/resources/resource_yaml.hpp"

#include "messages/config_key.hpp"
#include "messages/suggestion.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <yaml-cpp/yaml.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr typed_yaml resource_reader{"Line "};

constexpr std::string_view shown_of_all_kinds = "access_entitlements name project used_by";

/// The fields that `show` prints for a kind of resource, besides the writable ones and those of all kinds.
struct shown_fields {
  std::string_view noun, names;
};
constexpr shown_fields shown_field_rows[] = {
    {"backup job", "created_at state"},
    {"certificate", "description fingerprint"},
    {"cluster group", "cpu_features"},
    {"image", "aliases architecture cached created_at filename fingerprint last_used_at locations release_codename "
              "release_title size type update_source uploaded_at"},
    {"instance", "backups conditions created_at expanded_config expanded_devices expires_at last_used_at location size "
                 "snapshots source start_error state status status_code type"},
    {"member", "architecture database message server_name status url version"},
    {"network", "locations managed status type"},
    {"network forward", "listen_address location"},
    {"network load balancer", "listen_address location"},
    {"network peer", "status target_integration target_network target_project type"},
    {"project", "replica_mode"},
    {"replication job", "created_at state"},
    {"server", "api_extensions api_status api_version auth auth_methods auth_user_method auth_user_name "
               "client_certificate environment public"},
    {"snapshot", "architecture config created_at description devices ephemeral expanded_config expanded_devices "
                 "last_used_at profiles size stateful"},
    {"storage bucket", "location s3_url"},
    {"storage pool", "driver locations status"},
    {"storage volume", "config content_type created_at location pool type"},
};

/// The fields of the objects within a field of a resource. The field holds one object, or a list or map of them.
struct inner_fields {
  std::string_view noun, field, names;
  bool is_map = false;
};
constexpr std::string_view acl_rule_fields =
    "action description destination destination_port icmp_code icmp_type protocol source source_port state";
constexpr inner_fields inner_field_rows[] = {
    {"network ACL", "egress", acl_rule_fields},
    {"network ACL", "ingress", acl_rule_fields},
    {"network forward", "ports", "description listen_port protocol snat target_address target_port"},
    {"network load balancer", "backends", "description name target_address target_port"},
    {"network load balancer", "ports", "description listen_port protocol target_backend target_pool"},
    {"network zone record", "entries", "ttl type value"},
    {"image", "aliases", "description name"},
    {"image", "update_source", "alias certificate image_registry image_type protocol server"},
    {"metadata of the instance", "templates", "create_only gid mode properties template uid when", true},
    {"UEFI variables of", "variables", "attr data digest timestamp", true},
};

bool is_shown_field(const std::string& noun, const std::string& name) {
  auto row = std::ranges::find(shown_field_rows, noun, &shown_fields::noun);
  return has_word(shown_of_all_kinds, name) || (row != std::end(shown_field_rows) && has_word(row->names, name));
}

// The server ignores the case of these names, and reports a value of the wrong shape.
outcome<void> check_inner_object(const YAML::Node& object, const inner_fields& known) {
  if (!object.IsMap()) return {};
  const std::string field{known.field};
  return resource_reader.members(object, field, [&](const std::string& name, const YAML::Node& value) -> outcome<void> {
    if (has_word(known.names, lower(name))) return {};
    return resource_reader.wrong(value, "There is no \"" + name + "\" in " + field + ": the fields are " +
                                            joined(split(known.names, ' '), ", "));
  });
}

outcome<void> check_inner_fields(const std::string& noun, const std::string& field, const YAML::Node& value) {
  auto known =
      std::ranges::find_if(inner_field_rows, [&](auto& row) { return row.noun == noun && row.field == field; });
  if (known == std::end(inner_field_rows)) return {};
  if (known->is_map)
    return resource_reader.members(
        value, field, [&](const std::string&, const YAML::Node& object) { return check_inner_object(object, *known); });
  if (!value.IsSequence()) return check_inner_object(value, *known);
  for (auto object : value) TRY(check_inner_object(object, *known));
  return {};
}

std::string unknown_field_message(const std::string& noun, std::span<const yaml_field> fields,
                                  const std::string& name) {
  std::vector<std::string> names;
  for (auto& field : fields) names.emplace_back(field.name);
  return "There is no \"" + name + "\" in " + (noun.find_first_of("aeiou") == 0 ? "an " : "a ") + noun +
         suggestion(name, names);
}

enum class null_fields { empty, left_out };

outcome<json> read_resource_fields(const std::string& noun, std::span<const yaml_field> fields, const json& present,
                                   const YAML::Node& root, null_fields nulls) {
  auto out = json::object();
  auto read_field = [&](const std::string& name, const YAML::Node& value) -> outcome<void> {
    auto field = std::ranges::find_if(fields, [&](auto& each) { return name == each.name; });
    if (field == fields.end() && !present.contains(name) && !is_shown_field(noun, name))
      return resource_reader.wrong(value, unknown_field_message(noun, fields, name));
    TRY(check_inner_fields(noun, name, value));
    if (field == fields.end() || (value.IsNull() && nulls == null_fields::left_out)) return {};
    auto read = TRY(resource_reader.value(value, field->form, name));
    out[name] = std::move(read);
    return {};
  };
  TRY(resource_reader.members(root, "the text", read_field));
  return out;
}

} // namespace

outcome<json> read_edited_yaml(const std::string& noun, std::span<const yaml_field> fields, const json& present,
                               const std::string& text) {
  auto root = TRY(resource_reader.document(text));
  if (root.IsNull()) return fail(fault::invalid, "The text is empty: nothing was changed");
  return read_resource_fields(noun, fields, present, root, null_fields::empty);
}

outcome<json> read_defining_yaml(const std::string& noun, std::span<const yaml_field> fields, const std::string& text) {
  auto root = TRY(resource_reader.document(text));
  return read_resource_fields(noun, fields, json::object(), root, null_fields::left_out);
}

} // namespace troupe
