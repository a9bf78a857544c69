#include "cli/base/fields.hpp"
#include "cli/cluster/kinds.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/terminal.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

// There is no column for the token itself: the cluster does not keep its secret.
constexpr column token_columns[] = {
    {'n', "NAME", [](const json& one) { return text_of(one, "server_name"); }},
    {'E', "EXPIRES AT", [](const json& one) { return local_time(text_of(one, "expires_at")); }},
};

outcome<json> unused_tokens(const remote& on) {
  auto all = TRY(on.at.get("/1.0/operations?recursion=1"));
  auto out = json::array();
  for (auto& operation : all["running"])
    if (auto& made = operation["metadata"]; operation["class"] == "token" && made.contains("serverName"))
      out.push_back(
          {{"server_name", made["serverName"]}, {"expires_at", made["expiresAt"]}, {"operation", operation["id"]}});
  return out;
}

} // namespace

outcome<void> run_cluster_add(const invocation& call) {
  auto member = TRY(find_typed(member_kind, call, call.text("NAME")));
  auto made = TRY(invite_member(member.on.at, member.name));
  if (is_terminal()) std::cout << "Run this on " << member.name << ":\n\ntroupe cluster join ";
  std::cout << made.token << '\n';
  return {};
}

outcome<void> run_cluster_list_tokens(const invocation& call) {
  auto tokens = chosen_server(call).and_then(unused_tokens);
  return tokens ? print_list(call, token_columns, *tokens) : tl::unexpected{tokens.error()};
}

outcome<void> run_cluster_revoke_token(const invocation& call) {
  auto member = TRY(find_typed(member_kind, call, call.text("NAME")));
  auto tokens = TRY(unused_tokens(member.on));
  outcome<json> done = fail(fault::not_found, "There is no token for " + member.name);
  for (auto& token : tokens) {
    if (text_of(token, "server_name") != member.name) continue;
    done = member.on.at.change("DELETE", "/1.0/operations/" + text_of(token, "operation"), nullptr);
    if (!done) break;
  }
  return done.map([](auto&&) {});
}

} // namespace troupe
