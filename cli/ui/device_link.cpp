#include "cli/remote/join_token.hpp"
#include "cli/remote/remote.hpp"
#include "cli/ui/runs.hpp"
#include "cli/web/address.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr const char* link_expiry = "1H";

bool is_of_loopback(const std::string& address) { return address.starts_with("127.") || address.starts_with("[::1]"); }

/// The likeliest first: the one by which we have reached a remote.
std::vector<std::string> addresses_of(const endpoint& server, const nlohmann::json& environment) {
  std::vector<std::string> out;
  if (server.socket.empty()) out.push_back(host_and_port{server.host, server.port}.text());
  for (auto& each : environment.value("addresses", nlohmann::json::array()))
    if (each.is_string() && std::ranges::count(out, each.get<std::string>()) == 0) out.push_back(each);
  std::stable_partition(out.begin(), out.end(), [](auto& each) { return !is_of_loopback(each); });
  return out;
}

outcome<std::string> token_with_all_rights(const server& daemon, const std::string& name) {
  http_call post;
  post.method = "POST";
  post.target = "/1.0/certificates";
  post.body.emplace_back(
      dump_json(nlohmann::json{{"type", "client"}, {"name", name}, {"token", true}, {"expiry", link_expiry}}));
  return daemon.request(post).map([](nlohmann::json envelope) { return token_text(envelope["metadata"]); });
}

outcome<std::string> token_with_groups(const server& daemon, const std::string& name, const std::string& groups) {
  nlohmann::json body{
      {"name", name}, {"token", true}, {"expiry", link_expiry}, {"groups", split_nonempty(groups, ',')}};
  return daemon.change("POST", "/1.0/auth/identities/tls", body).map([](auto token) {
    return to_base64(dump_json(token));
  });
}

void explain_link(const std::string& groups, const std::vector<std::string>& addresses,
                  const std::string& fingerprint) {
  std::cerr << "This link works once, within an hour, and gives a browser "
            << (groups.empty() ? "all permissions, which include root on the host," : "the permissions of " + groups)
            << " for 30 days.\n"
            << "The server's certificate has the SHA-256 fingerprint " << fingerprint << ".\n";
  if (is_of_loopback(addresses.front()))
    std::cerr << "The server listens on loopback only (core.https_address): no other device can reach it.\n";
  for (size_t i = 1; i < addresses.size(); ++i) std::cerr << "The server is also at " << addresses[i] << ".\n";
}

} // namespace

outcome<void> print_device_link(const invocation& call, const remote& there) {
  auto facts = TRY(there.at.get("/1.0"));
  auto environment = facts.value("environment", nlohmann::json::object());
  auto addresses = addresses_of(there.at.http().where(), environment);
  if (addresses.empty())
    return fail(fault::wrong_state, "The server does not listen on the network, so no other device can reach it. To "
                                    "change that: troupe config set " +
                                        there.prefix() + (there.prefix().empty() ? "" : " ") +
                                        "core.https_address=:8443");
  auto &name = call.text("--link"), &groups = call.text("--groups");
  auto token = groups.empty() ? token_with_all_rights(there.at, name) : token_with_groups(there.at, name, groups);
  if (!token) return tl::unexpected{token.error()};
  explain_link(groups, addresses, environment.value("certificate_fingerprint", ""));
  std::cout << "https://" << addresses.front() << "/ui/#token=" << percent_encoded(*token) << '\n';
  return {};
}

} // namespace troupe
