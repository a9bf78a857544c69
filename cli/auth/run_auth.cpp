#include "cli/auth/runs.hpp"
#include "cli/base/certificate_file.hpp"
#include "cli/base/fields.hpp"
#include "cli/http/server.hpp"
#include "cli/list/list.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* groups = "/1.0/auth/groups";
constexpr const char* mappings = "/1.0/auth/identity-provider-groups";
constexpr const char* identities = "/1.0/auth/identities";

std::string path_of(const char* collection, const invocation& call, const char* argument) {
  return std::string{collection} + "/" + percent_encoded(call.text(argument));
}

/// "tls/laptop" or "oidc/alice@example.org".
outcome<std::string> identity_path(const invocation& call) {
  auto& typed = call.text("IDENTITY");
  auto slash = typed.find('/');
  if (slash == typed.npos) return fail(fault::invalid, "An identity is named METHOD/NAME, like tls/laptop");
  return std::string{identities} + "/" + percent_encoded(typed.substr(0, slash)) + "/" +
         percent_encoded(typed.substr(slash + 1));
}

outcome<std::string> bearer_token_path(const invocation& call) {
  if (!call.text("IDENTITY").starts_with("bearer/")) return call.misuse("Only a bearer/NAME identity has a token");
  return TRY(identity_path(call)) + "/token";
}

outcome<void> list(const invocation& call, const std::string& path, std::span<const column> columns) {
  auto all = get_there(call, path);
  return all ? print_old_list(call, columns, *all) : tl::unexpected{all.error()};
}

std::string members_cell(const json& group) {
  size_t members = 0;
  auto methods = group.value("identities", json::object());
  for (auto& [method, ids] : methods.items()) members += ids.size();
  return std::to_string(members);
}

constexpr column group_columns[] = {
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'d', "DESCRIPTION", [](const json& one) { return one.value("description", ""); }},
    {'p', "PERMISSIONS",
     [](const json& one) { return std::to_string(one.value("permissions", json::array()).size()); }},
    {'i', "IDENTITIES", members_cell},
    {'g', "PROVIDER GROUPS", [](const json& one) { return listed(one, "identity_provider_groups", " "); }},
};

constexpr column identity_columns[] = {
    {'m', "METHOD", [](const json& one) { return one.value("authentication_method", ""); }},
    {'t', "TYPE", [](const json& one) { return one.value("type", ""); }},
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'i', "ID", [](const json& one) { return one.value("id", "").substr(0, 12); }, true,
     [](const json& one) { return one.value("id", "").substr(0, 40); }},
    {'g', "GROUPS", [](const json& one) { return listed(one, "groups", " "); }},
};

constexpr column mapping_columns[] = {
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'g', "GROUPS", [](const json& one) { return listed(one, "groups", " "); }},
};

constexpr column permission_columns[] = {
    {'t', "TYPE", [](const json& one) { return one.value("entity_type", ""); }},
    {'u', "URL", [](const json& one) { return one.value("url", ""); }},
    {'e', "ENTITLEMENT", [](const json& one) { return one.value("entitlement", ""); }},
    {'g', "GROUPS", [](const json& one) { return listed(one, "groups", " "); }},
};

/// Puts one entry into a list of the resource at `path`, or takes it out.
outcome<void> change_list(const invocation& call, const std::string& path, const char* field, const json& entry,
                          bool add) {
  auto there = TRY(chosen_server(call));
  auto& daemon = there.at;
  auto object = TRY(daemon.get(path));
  auto list = object[field];
  auto at = std::find(list.begin(), list.end(), entry);
  if (add == (at != list.end()))
    return fail(add ? fault::already_exists : fault::not_found,
                "The " + std::string{field} + (add ? " already include " : " do not include ") + dump_json(entry));
  add ? list.push_back(entry) : void(list.erase(at));
  return change_there(call, "PATCH", path, {{field, list}});
}

outcome<void> change_permission(const invocation& call, bool add) {
  json permission{
      {"entity_type", call.text("TYPE")}, {"url", call.text("URL")}, {"entitlement", call.text("ENTITLEMENT")}};
  return change_list(call, path_of(groups, call, "GROUP"), "permissions", permission, add);
}

outcome<void> change_identity_group(const invocation& call, bool add) {
  auto path = TRY(identity_path(call));
  return change_list(call, path, "groups", call.text("GROUP"), add);
}

} // namespace

outcome<void> run_group_list(const invocation& call) {
  return list(call, std::string{groups} + "?recursion=1", group_columns);
}
outcome<void> run_group_create(const invocation& call) {
  return change_there(call, "POST", groups,
                      {{"name", call.text("GROUP")}, {"description", call.text("--description")}});
}
outcome<void> run_group_permission_add(const invocation& call) { return change_permission(call, true); }
outcome<void> run_group_permission_remove(const invocation& call) { return change_permission(call, false); }

outcome<void> run_identity_list(const invocation& call) {
  return list(call, std::string{identities} + "?recursion=1", identity_columns);
}
outcome<void> run_identity_show(const invocation& call) {
  auto path = TRY(identity_path(call));
  std::cout << to_yaml(TRY(get_there(call, path)));
  return {};
}
outcome<void> run_identity_create(const invocation& call) {
  auto& typed = call.text("IDENTITY");
  bool is_bearer = typed.starts_with("bearer/");
  if (!typed.starts_with("tls/") && !is_bearer)
    return fail(fault::invalid, "Only tls and bearer identities can be created; others are added at their first login");
  json body{{"name", typed.substr(typed.find('/') + 1)}, {"groups", split_nonempty(call.text("--groups"), ',')}};
  if (is_bearer) {
    if (!call.text("FILE").empty()) return call.misuse("A bearer identity has no certificate");
    body["type"] = "Client token bearer";
    return change_there(call, "POST", std::string{identities} + "/bearer", body);
  }
  if (call.text("FILE").empty()) {
    body["token"] = true;
    auto there = TRY(chosen_server(call));
    auto token = TRY(there.at.change("POST", std::string{identities} + "/tls", body));
    std::cout << to_base64(dump_json(token)) << '\n';
    return {};
  }
  auto facts = TRY(load_certificate(call.text("FILE")));
  body["certificate"] = facts.base64;
  return change_there(call, "POST", std::string{identities} + "/tls", body);
}
outcome<void> run_identity_delete(const invocation& call) {
  auto path = TRY(identity_path(call));
  return change_there(call, "DELETE", path, nullptr);
}
outcome<void> run_identity_token_issue(const invocation& call) {
  auto there = TRY(chosen_server(call));
  json body{{"expiry", call.text("--expiry")}};
  std::cout << text_of(TRY(there.at.change("POST", TRY(bearer_token_path(call)), body)), "token") << '\n';
  return {};
}
outcome<void> run_identity_token_revoke(const invocation& call) {
  return change_there(call, "DELETE", TRY(bearer_token_path(call)), nullptr);
}
outcome<void> run_identity_group_add(const invocation& call) { return change_identity_group(call, true); }
outcome<void> run_identity_group_remove(const invocation& call) { return change_identity_group(call, false); }

outcome<void> run_mapping_list(const invocation& call) {
  return list(call, std::string{mappings} + "?recursion=1", mapping_columns);
}
outcome<void> run_mapping_create(const invocation& call) {
  return change_there(call, "POST", mappings, {{"name", call.text("PROVIDER-GROUP")}});
}
outcome<void> run_mapping_group_add(const invocation& call) {
  return change_list(call, path_of(mappings, call, "PROVIDER-GROUP"), "groups", call.text("GROUP"), true);
}
outcome<void> run_mapping_group_remove(const invocation& call) {
  return change_list(call, path_of(mappings, call, "PROVIDER-GROUP"), "groups", call.text("GROUP"), false);
}

outcome<void> run_permission_list(const invocation& call) {
  auto path = "/1.0/auth/permissions?recursion=1&entity-type=" + percent_encoded(call.text("--type"));
  if (!call.text("--project").empty()) path += "&project=" + percent_encoded(call.text("--project"));
  return list(call, path, permission_columns);
}

} // namespace troupe
