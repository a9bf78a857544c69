#include "cli/auth/runs.hpp"
#include "cli/base/certificate_file.hpp"
#include "cli/base/editor.hpp"
#include "cli/base/fields.hpp"
#include "cli/http/server.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/remote/join_token.hpp"
#include "cli/resources/resource_yaml.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* certificates = "/1.0/certificates";

std::string certificate_path(const invocation& call) {
  return std::string{certificates} + "/" + percent_encoded(call.text("FINGERPRINT"));
}

json request_of(const invocation& call) {
  json body{{"type", call.text("--type")}, {"name", call.text("--name")}, {"restricted", call.flag("--restricted")}};
  body["projects"] = split_nonempty(call.text("--projects"), ',');
  return body;
}

outcome<void> issue_token(const invocation& call) {
  if (call.text("--name").empty())
    return fail(fault::invalid, "Specify a certificate file, or --name to create a token");
  auto body = request_of(call);
  body["token"] = true;
  http_call post;
  post.method = "POST";
  post.target = certificates;
  post.body.emplace_back(dump_json(body));
  auto there = chosen_server(call);
  auto envelope = there ? there->at.request(post) : tl::unexpected{there.error()};
  if (!envelope) return tl::unexpected{envelope.error()};
  std::cout << token_text((*envelope)["metadata"]) << '\n';
  return {};
}

/// The tokens that can still be used, as operations.
outcome<std::vector<json>> tokens_of(const server& daemon) {
  auto all = TRY(daemon.get("/1.0/operations?recursion=1"));
  std::vector<json> out;
  for (auto& operation : all.value("running", json::array()))
    if (operation.value("class", "") == "token" && operation["metadata"].contains("request")) out.push_back(operation);
  return out;
}

/// What `edit` may change.
constexpr yaml_field certificate_fields[] = {{"name", yaml_shape::text},
                                             {"type", yaml_shape::text},
                                             {"certificate", yaml_shape::text},
                                             {"restricted", yaml_shape::flag},
                                             {"projects", yaml_shape::list}};

outcome<json> read_certificate_yaml(const json& present, const std::string& text) {
  json out{{"name", ""}, {"type", ""}, {"certificate", ""}, {"restricted", false}, {"projects", json::array()}};
  out.update(TRY(read_edited_yaml("certificate", certificate_fields, present, text)));
  return out;
}

std::string name_of(const json& token) { return token["metadata"]["request"].value("name", ""); }

template <std::string certificate_facts::*Part>
std::string fact_cell(const json& one) {
  auto facts = read_certificate(one.value("certificate", ""));
  return facts ? (*facts).*Part : std::string{};
}

std::string projects_cell(const json& one) { return listed(one, "projects", " "); }

constexpr column certificate_columns[] = {
    {'t', "TYPE", [](const json& one) { return one.value("type", ""); }},
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'c', "COMMON NAME", fact_cell<&certificate_facts::common_name>},
    {'f', "FINGERPRINT", [](const json& one) { return one.value("fingerprint", "").substr(0, 12); }},
    {'i', "ISSUE DATE", fact_cell<&certificate_facts::from>},
    {'e', "EXPIRY DATE", fact_cell<&certificate_facts::until>},
    {'r', "RESTRICTED", [](const json& one) { return std::string{one.value("restricted", false) ? "YES" : "NO"}; }},
    {'p', "PROJECTS", projects_cell},
    {'F', "FINGERPRINT", [](const json& one) { return one.value("fingerprint", ""); }, false},
};

constexpr column token_columns[] = {
    {'n', "NAME", name_of},
    {'e', "EXPIRES AT", [](const json& one) { return local_time(one["metadata"].value("expiresAt", "")); }, true,
     [](const json& one) { return one["metadata"].value("expiresAt", ""); }},
};

} // namespace

outcome<void> run_trust_list(const invocation& call) {
  auto all = TRY(get_there(call, std::string{certificates} + "?recursion=1"));
  return print_old_list(call, certificate_columns, all);
}

outcome<void> run_trust_add(const invocation& call) {
  if (call.text("FILE").empty()) return issue_token(call);
  auto facts = TRY(load_certificate(call.text("FILE")));
  auto body = request_of(call);
  body["certificate"] = facts.base64;
  return change_there(call, "POST", certificates, body);
}

outcome<void> run_trust_edit(const invocation& call) {
  auto there = TRY(chosen_server(call));
  auto& daemon = there.at;
  auto one = TRY(daemon.get(certificate_path(call)));
  one.erase("fingerprint");
  auto text = TRY(edit_text(to_yaml(one)));
  auto wanted = TRY(read_certificate_yaml(one, text));
  TRY(daemon.change("PUT", certificate_path(call), wanted));
  return {};
}

outcome<void> run_trust_list_tokens(const invocation& call) {
  auto there = TRY(chosen_server(call));
  auto tokens = TRY(tokens_of(there.at));
  return print_old_list(call, token_columns, tokens);
}

outcome<void> run_trust_revoke_token(const invocation& call) {
  auto there = TRY(chosen_server(call));
  auto& daemon = there.at;
  auto tokens = TRY(tokens_of(daemon));
  for (auto& token : tokens) {
    if (name_of(token) != call.text("NAME")) continue;
    TRY(daemon.change("DELETE", "/1.0/operations/" + token.value("id", ""), nullptr));
    return {};
  }
  return fail(fault::not_found, "There is no token with that name: see troupe config trust list-tokens");
}

} // namespace troupe
