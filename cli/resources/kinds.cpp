#include "cli/resources/kinds.hpp"

#include "cli/resources/definition.hpp"
#include "cli/resources/verbs.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

using shape = yaml_shape;

constexpr yaml_field instance_fields[] = {{"architecture", shape::text}, {"config", shape::map},
                                          {"description", shape::text},  {"devices", shape::map_of_maps},
                                          {"ephemeral", shape::flag},    {"profiles", shape::list},
                                          {"stateful", shape::flag}};

std::string state_of(const json& one) { return upper(text_of(one, "status")); }
std::string yes_or_no(bool yes) { return yes ? "YES" : "NO"; }

template <const char* Feature>
std::string has_feature(const json& one) {
  return yes_or_no(config_of(one, Feature) == "true");
}

constexpr char images_feature[] = "features.images", profiles_feature[] = "features.profiles",
               volumes_feature[] = "features.storage.volumes", networks_feature[] = "features.networks";

constexpr column network_columns[] = {
    field_column('n', "NAME", "name"),
    {'t', "TYPE", [](const json& one) { return text_of(one, "type"); }},
    {'m', "MANAGED", [](const json& one) { return yes_or_no(one.value("managed", false)); }},
    {'4', "IPV4", [](const json& one) { return config_of(one, "ipv4.address"); }},
    {'6', "IPV6", [](const json& one) { return config_of(one, "ipv6.address"); }},
    field_column('d', "DESCRIPTION", "description"),
    field_column('u', "USED BY", "used_by"),
    {'s', "STATE", state_of},
};

constexpr column pool_columns[] = {
    field_column('n', "NAME", "name"),
    {'D', "DRIVER", [](const json& one) { return text_of(one, "driver"); }},
    {'S', "SOURCE", [](const json& one) { return config_of(one, "source"); }},
    field_column('d', "DESCRIPTION", "description"),
    field_column('u', "USED BY", "used_by"),
    {'s', "STATE", state_of},
};

constexpr column project_columns[] = {
    field_column('n', "NAME", "name"),
    {'i', "IMAGES", has_feature<images_feature>},
    {'p', "PROFILES", has_feature<profiles_feature>},
    {'v', "STORAGE VOLUMES", has_feature<volumes_feature>},
    {'w', "NETWORKS", has_feature<networks_feature>},
    field_column('d', "DESCRIPTION", "description"),
    field_column('u', "USED BY", "used_by"),
};

std::vector<yaml_field> fields_of(const resource_kind& row) {
  std::vector<yaml_field> out;
  for (auto name : split_nonempty(row.fields, ' ')) {
    auto known = std::ranges::find(instance_fields, name, &yaml_field::name);
    out.push_back(known != std::end(instance_fields) ? *known
                                                     : yaml_field{retained(std::string{name}).c_str(), shape::any});
  }
  return out;
}

/// A column's letter is the first of its field that is still free; "e" is the project's, as in all lists.
std::vector<column> columns_of(const resource_kind& row) {
  std::vector<column> out;
  std::string taken = "_e";
  for (auto name : split_nonempty(row.columns, ' ')) {
    auto title = upper(name), letters = std::string{name} + title + "0123456789";
    taken += letters.at(letters.find_first_not_of(taken));
    std::ranges::replace(title, '_', ' ');
    out.push_back(field_column(taken.back(), retained(title).c_str(), retained(std::string{name}).c_str()));
  }
  if (row.in_project()) out.push_back(field_column('e', "PROJECT", "project", false));
  return out;
}

} // namespace

std::vector<const resource_kind*> command_kinds() {
  std::vector<const resource_kind*> out;
  for (auto& row : resource_kinds())
    if (!row.command.empty()) out.push_back(&row);
  out.push_back(find_resource_kind("storage_pool"));
  return out;
}

std::string argument_of(const resource_kind& row) { return upper(row.title.substr(row.title.rfind(' ') + 1)); }

client_kind client_kind_of(const resource_kind& row, std::span<const column> columns) {
  if (columns.empty()) columns = retained(columns_of(row));
  return {row.noun(), argument_of(row), std::string{row.collection()}, retained(fields_of(row)), columns};
}

const client_kind instance_kind{"instance", "INSTANCE", "/1.0/instances", instance_fields, {}};
const client_kind profile_kind = client_kind_of(*find_resource_kind("profile"));
const client_kind network_kind = client_kind_of(*find_resource_kind("network"), network_columns);
const client_kind pool_kind = client_kind_of(*find_resource_kind("storage_pool"), pool_columns);
const client_kind project_kind = client_kind_of(*find_resource_kind("project"), project_columns);

resource make_resource(const client_kind& of, remote on, const std::string& name) {
  return {std::move(on), of.collection + "/" + percent_encoded(name), of.noun, name, of.writable};
}

outcome<resource> find_typed(const client_kind& of, const invocation& call, const std::string& typed) {
  auto found = TRY(find_remote(call, typed));
  if (found.name.empty()) return fail(fault::invalid, "The name of the " + of.noun + " is missing");
  return make_resource(of, found.on.targeted(call), found.name);
}

outcome<resource> find_named(const client_kind& of, const invocation& call) {
  return find_typed(of, call, typed_resource(call, of.argument));
}

outcome<json> creation_request(const resource& one, const invocation& call, json body) {
  auto config = TRY(read_pairs(call.words));
  body.update({{"description", call.text("--description")}, {"config", config}});
  return with_definition(one.noun, one.writable, call, std::move(body));
}

outcome<void> create_typed(const resource& one, const invocation& call, json body) {
  auto request = TRY(creation_request(one, call, std::move(body)));
  return create_resource(one.on, one.path.substr(0, one.path.rfind('/')), request);
}

outcome<json> read_collection(const invocation& call, const std::string& path, const std::string& query) {
  auto on = chosen_server(call);
  return on ? on->at.get(on->url(path, "recursion=1" + (query.empty() ? "" : "&" + query)))
            : tl::unexpected{on.error()};
}

} // namespace troupe
