#include "cli/cluster/kinds.hpp"

#include "cli/base/fields.hpp"

namespace troupe {

using nlohmann::json;

namespace {

constexpr yaml_field member_fields[] = {{"config", yaml_shape::map},
                                        {"description", yaml_shape::text},
                                        {"failure_domain", yaml_shape::text},
                                        {"groups", yaml_shape::list},
                                        {"roles", yaml_shape::list}};
constexpr yaml_field group_fields[] = {
    {"config", yaml_shape::map}, {"description", yaml_shape::text}, {"members", yaml_shape::list}};

constexpr column member_columns[] = {
    {'n', "NAME", [](const json& one) { return text_of(one, "server_name"); }},
    {'u', "URL", [](const json& one) { return text_of(one, "url"); }},
    {'r', "ROLES", [](const json& one) { return listed(one, "roles", "\n"); }},
    {'a', "ARCHITECTURE", [](const json& one) { return text_of(one, "architecture"); }},
    {'f', "FAILURE DOMAIN", [](const json& one) { return text_of(one, "failure_domain"); }},
    {'d', "DESCRIPTION", [](const json& one) { return text_of(one, "description"); }},
    {'s', "STATE", [](const json& one) { return upper(text_of(one, "status")); }},
    {'m', "MESSAGE", [](const json& one) { return text_of(one, "message"); }},
    {'g', "GROUPS", [](const json& one) { return listed(one, "groups", "\n"); }, false},
    {'v', "VERSION", [](const json& one) { return text_of(one, "version"); }, false},
};

constexpr column group_columns[] = {
    {'n', "NAME", [](const json& one) { return text_of(one, "name"); }},
    {'d', "DESCRIPTION", [](const json& one) { return text_of(one, "description"); }},
    {'m', "MEMBERS", [](const json& one) { return std::to_string(one.value("members", json::array()).size()); }},
};

} // namespace

const client_kind member_kind{"member", "MEMBER", "/1.0/cluster/members", member_fields, member_columns};
const client_kind member_group_kind{"cluster group", "GROUP", "/1.0/cluster/groups", group_fields, group_columns};

} // namespace troupe
