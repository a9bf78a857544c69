#include "cli/init/cluster_questions.hpp"

#include "cli/cluster/member_address.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/init/storage_questions.hpp"

namespace troupe {

using nlohmann::json;

namespace {

template <class T>
std::string problem_of(const outcome<T>& read) {
  return read ? std::string{} : read.error().message;
}

outcome<std::string> ask_member_address(questions& ask, const server& daemon, const std::vector<std::string>& peers) {
  return ask.text("What address should the other members use to reach this server?",
                  member_address(daemon, "", peers).value_or(""), check_member_address);
}

outcome<void> ask_member_keys(questions& ask, const member_key_owner& of, json& keys) {
  auto question = std::string{"Member-specific key of a "} + of.noun + " (" + of.form + "; empty: no more)";
  for (;;) {
    auto typed =
        ask.text(question, "", [&](auto& text) { return text.empty() ? "" : problem_of(read_member_key(of, text)); });
    if (!typed) return tl::unexpected{typed.error()};
    if (typed->empty()) return {};
    keys.push_back(*read_member_key(of, *typed));
  }
}

outcome<json> ask_joining_member(questions& ask, const server& daemon) {
  auto token = ask.text("Join token (`troupe cluster add NAME` on a member prints it)", "",
                        [](auto& text) { return problem_of(read_member_token(text)); });
  if (!token) return tl::unexpected{token.error()};
  auto address = ask_member_address(ask, daemon, read_member_token(*token)->addresses);
  if (!address) return tl::unexpected{address.error()};
  print_free_disks(daemon);
  auto keys = json::array();
  for (auto& owner : member_key_owners)
    if (auto done = ask_member_keys(ask, owner, keys); !done) return tl::unexpected{done.error()};
  return json{{"enabled", true}, {"cluster_token", *token}, {"server_address", *address}, {"member_config", keys}};
}

outcome<json> ask_first_member(questions& ask, const server& daemon) {
  auto name = ask.text("What should this server be called in the cluster?", usual_member_name(), check_name);
  if (!name) return tl::unexpected{name.error()};
  auto address = ask_member_address(ask, daemon, {});
  if (!address) return tl::unexpected{address.error()};
  return json{{"enabled", true}, {"server_name", *name}, {"server_address", *address}};
}

} // namespace

outcome<json> ask_cluster(questions& ask, const server& daemon) {
  auto joins = ask.yes_no("Are you joining an existing cluster?", false);
  if (!joins) return tl::unexpected{joins.error()};
  return *joins ? ask_joining_member(ask, daemon) : ask_first_member(ask, daemon);
}

} // namespace troupe
