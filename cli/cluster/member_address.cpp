#include "cli/cluster/member_address.hpp"

#include "cli/base/fields.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/web/address.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// These are reserved for documentation, so the default route is the one that leads to them.
constexpr const char* far_away[] = {"203.0.113.1", "2001:db8::1"};

/// The daemon's own bridges do not count: they lead to instances only.
outcome<std::string> only_address(const server& daemon) {
  auto networks = TRY(daemon.get("/1.0/networks?recursion=1"));
  auto all = host_addresses();
  for (auto& network : networks)
    if (network.value("managed", false))
      std::erase_if(all, [&](auto& one) { return one.interface == text_of(network, "name"); });
  if (all.size() == 1) return all[0].ip;
  std::string known;
  for (auto& one : all) known += (known.empty() ? "" : ", ") + one.ip;
  return fail(fault::invalid, "Specify the address at which the other members reach this server (--address, or "
                              "server_address in a preseed): it has " +
                                  (known.empty() ? "none" : known));
}

outcome<std::string> likely_host(const server& daemon, const std::vector<std::string>& peers) {
  if (auto& where = daemon.http().where(); where.socket.empty()) return where.host;
  for (auto& peer : peers)
    if (auto source = source_towards(split_address(peer, "").host); !source.empty()) return source;
  for (auto* host : far_away)
    if (auto source = source_towards(host); !source.empty()) return source;
  return only_address(daemon);
}

} // namespace

std::string check_member_address(const std::string& typed) {
  auto address = split_address(typed, usual_member_port);
  if (!address.is_wildcard() && is_port(address.port)) return {};
  return "\"" + typed + "\" is not an address that other members can reach: use IP or IP:PORT";
}

outcome<std::string> member_address(const server& daemon, const std::string& typed,
                                    const std::vector<std::string>& peers) {
  if (auto problem = check_member_address(typed); !typed.empty() && !problem.empty())
    return fail(fault::invalid, problem);
  auto facts = TRY(daemon.get("/1.0"));
  auto for_clients = split_address(config_of(facts, "core.https_address"), usual_member_port);
  auto for_members = split_address(config_of(facts, "cluster.https_address"), usual_member_port);
  for (auto& address : {split_address(typed, for_clients.port), for_members, for_clients})
    if (!address.is_wildcard()) return address.text();
  return likely_host(daemon, peers).map([&](const std::string& host) {
    return host_and_port{host, for_clients.port}.text();
  });
}

} // namespace troupe
