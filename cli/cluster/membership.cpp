#include "cli/cluster/membership.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/self_signed.hpp"
#include "cli/cluster/kinds.hpp"
#include "cli/cluster/member_address.hpp"
#include "cli/list/text.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"

namespace troupe {

using nlohmann::json;

outcome<std::string> member_name(const server& daemon) {
  auto facts = TRY(daemon.get("/1.0"));
  auto environment = facts.value("environment", json::object());
  return environment.value("server_clustered", false) ? text_of(environment, "server_name") : "";
}

std::string usual_member_name() {
  auto name = host_name();
  return name.substr(0, name.find('.'));
}

outcome<join_token> read_member_token(const std::string& text) {
  auto token = read_join_token(text);
  if (token && !token->server_name.empty()) return *token;
  return fail(fault::invalid, std::string{token ? "This is a client token" : "This is not a join token"} +
                                  ": `troupe cluster add NAME` on a member prints the right one");
}

outcome<std::string> become_member(const server& daemon, json wish) {
  std::vector<std::string> peers;
  if (auto typed = text_of(wish, "cluster_token"); !typed.empty()) {
    auto token = TRY(read_member_token(typed));
    peers = token.addresses;
    if (text_of(wish, "server_name").empty()) wish["server_name"] = token.server_name;
  }
  if (auto named = text_of(wish, "cluster_address"); !named.empty()) peers = {named};
  auto address = TRY(member_address(daemon, text_of(wish, "server_address"), peers));
  wish.update({{"enabled", true}, {"server_address", address}});
  TRY(daemon.change("PUT", "/1.0/cluster", wish));
  auto* state = peers.empty() ? " is the first member of a new cluster, at " : " has joined the cluster, at ";
  return printable(text_of(wish, "server_name") + state + address);
}

// The operation lasts as long as the token, so nobody waits for its end.
outcome<invitation> invite_member(const server& daemon, const std::string& name) {
  auto envelope = TRY(daemon.request({.method = "POST",
                                      .target = member_kind.collection,
                                      .headers = {{"Content-Type", "application/json"}},
                                      .body = {dump_json(json{{"server_name", name}})}}));
  auto& made = envelope["metadata"]["metadata"];
  if (text_of(made, "secret").empty()) return fail(fault::backend_failed, "The server's response contains no token");
  json token{{"server_name", name}, {"expires_at", made["expiresAt"]}};
  for (auto* key : {"fingerprint", "addresses", "secret"}) token[key] = made[key];
  return invitation{to_base64(dump_json(token)), text_of(envelope, "operation")};
}

outcome<json> read_member_key(const member_key_owner& of, const std::string& typed) {
  auto comma = typed.find(','), equals = typed.find('=');
  if (comma == 0 || comma == typed.npos || equals == typed.npos || equals <= comma + 1)
    return fail(fault::invalid, "\"" + typed + "\" is not " + of.form);
  return json{{"entity", of.entity},
              {"name", typed.substr(0, comma)},
              {"key", typed.substr(comma + 1, equals - comma - 1)},
              {"value", typed.substr(equals + 1)}};
}

} // namespace troupe
