#include "cli/resources/kinds.hpp"

#include "cli/base/fields.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/verbs.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

using shape = yaml_shape;

constexpr yaml_field plain_fields[] = {{"config", shape::map}, {"description", shape::text}};
constexpr yaml_field profile_fields[] = {
    {"config", shape::map}, {"description", shape::text}, {"devices", shape::map_of_maps}};
constexpr yaml_field instance_fields[] = {{"architecture", shape::text}, {"config", shape::map},
                                          {"description", shape::text},  {"devices", shape::map_of_maps},
                                          {"ephemeral", shape::flag},    {"profiles", shape::list},
                                          {"stateful", shape::flag}};

std::string name_of(const json& one) { return text_of(one, "name"); }
std::string description_of(const json& one) { return text_of(one, "description"); }
std::string state_of(const json& one) { return upper(text_of(one, "status")); }
std::string yes_or_no(bool yes) { return yes ? "YES" : "NO"; }

template <const char* Feature>
std::string has_feature(const json& one) {
  return yes_or_no(config_of(one, Feature) == "true");
}

constexpr char images_feature[] = "features.images", profiles_feature[] = "features.profiles",
               volumes_feature[] = "features.storage.volumes", networks_feature[] = "features.networks";

constexpr column profile_columns[] = {
    {'n', "NAME", name_of},
    {'e', "PROJECT", [](const json& one) { return text_of(one, "project"); }, false},
    {'d', "DESCRIPTION", description_of},
    {'u', "USED BY", users_of},
};

constexpr column network_columns[] = {
    {'n', "NAME", name_of},
    {'t', "TYPE", [](const json& one) { return text_of(one, "type"); }},
    {'m', "MANAGED", [](const json& one) { return yes_or_no(one.value("managed", false)); }},
    {'4', "IPV4", [](const json& one) { return config_of(one, "ipv4.address"); }},
    {'6', "IPV6", [](const json& one) { return config_of(one, "ipv6.address"); }},
    {'d', "DESCRIPTION", description_of},
    {'u', "USED BY", users_of},
    {'s', "STATE", state_of},
};

constexpr column pool_columns[] = {
    {'n', "NAME", name_of},
    {'D', "DRIVER", [](const json& one) { return text_of(one, "driver"); }},
    {'S', "SOURCE", [](const json& one) { return config_of(one, "source"); }},
    {'d', "DESCRIPTION", description_of},
    {'u', "USED BY", users_of},
    {'s', "STATE", state_of},
};

constexpr column project_columns[] = {
    {'n', "NAME", name_of},
    {'i', "IMAGES", has_feature<images_feature>},
    {'p', "PROFILES", has_feature<profiles_feature>},
    {'v', "STORAGE VOLUMES", has_feature<volumes_feature>},
    {'w', "NETWORKS", has_feature<networks_feature>},
    {'d', "DESCRIPTION", description_of},
    {'u', "USED BY", users_of},
};

} // namespace

const client_kind instance_kind{"instance", "INSTANCE", "/1.0/instances", instance_fields, {}};
const client_kind profile_kind{"profile", "PROFILE", "/1.0/profiles", profile_fields, profile_columns};
const client_kind network_kind{"network", "NETWORK", "/1.0/networks", plain_fields, network_columns};
const client_kind pool_kind{"storage pool", "POOL", "/1.0/storage-pools", plain_fields, pool_columns};
const client_kind project_kind{"project", "PROJECT", "/1.0/projects", plain_fields, project_columns};

std::string users_of(const json& object) {
  auto at = object.find("used_by");
  return std::to_string(at != object.end() && at->is_array() ? at->size() : 0);
}

resource make_resource(const client_kind& of, remote on, const std::string& name) {
  return {std::move(on), std::string{of.collection} + "/" + percent_encoded(name), of.noun, name, of.writable};
}

outcome<resource> find_typed(const client_kind& of, const invocation& call, const std::string& typed) {
  auto found = find_remote(call, typed);
  if (!found) return tl::unexpected{found.error()};
  if (found->name.empty()) return fail(fault::invalid, std::string{"The name of the "} + of.noun + " is missing");
  return make_resource(of, found->on.targeted(call), found->name);
}

outcome<resource> find_named(const client_kind& of, const invocation& call) {
  return find_typed(of, call, typed_resource(call, of.argument));
}

outcome<void> create_named(const client_kind& of, const invocation& call, json more) {
  auto one = find_named(of, call);
  if (!one) return tl::unexpected{one.error()};
  auto config = read_pairs(call.words);
  if (!config) return tl::unexpected{config.error()};
  more.update({{"name", one->name}, {"description", call.text("--description")}, {"config", *config}});
  return create_resource(one->on, of.collection, more);
}

outcome<json> read_collection(const invocation& call, const std::string& path, const std::string& query) {
  auto on = chosen_server(call);
  return on ? on->at.get(on->url(path, "recursion=1" + (query.empty() ? "" : "&" + query)))
            : tl::unexpected{on.error()};
}

} // namespace troupe
