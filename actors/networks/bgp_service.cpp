#include "actors/networks/bgp_service.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/host_setup.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/listen_address.hpp"

namespace troupe {
namespace {

// Subnets without NAT, NAT addresses, listen addresses with a live target, and the external routes of running NICs.
outcome<std::vector<cidr>> prefixes_of(const snapshot& records, const network_driver& driver,
                                       const managed_network& network) {
  std::vector<cidr> out;
  for (auto& gateway : driver.gateways(network)) {
    std::string family = gateway.family == AF_INET ? "ipv4" : "ipv6";
    if (!is_true(get(network.config, family + ".nat")))
      out.push_back(network_of(gateway));
    else if (auto address = parse_ip(get(network.config, family + ".nat.address")))
      out.push_back(*address);
  }
  auto is_internal = [&](const cidr& address) {
    return is_ovn(network) &&
           std::ranges::any_of(driver.subnets(network), [&](auto& subnet) { return contains(subnet, address); });
  };
  for (auto& listener : TRY(own_listeners(records, network.id())))
    if (listener.has_live_target() && !is_internal(listener.address)) out.push_back(listener.address);
  for (auto& [nic, port] : ports_of(records, network.id()))
    if (port.active) std::ranges::copy(port.routes(true), std::back_inserter(out));
  each_own_status(records, network.id(), status_kind::port, [&](auto&, std::string_view bytes) {
    auto options =
        message<schema::NetworkPort>::from_bytes(bytes).read([](auto port) { return to_map(port.getOptions()); });
    for (auto* key : {"ipv4.routes.external", "ipv6.routes.external"})
      for (auto& route : words_of(get(options, key)))
        if (auto subnet = parse_cidr(route)) out.push_back(*subnet);
  });
  return out;
}

bool has_bgp(const snapshot& records) { return !server_text(records, "core.bgp_address").empty(); }

outcome<void> check_bgp_peer(bgp_server server, const bgp_peer& peer) {
  server.peers = {peer};
  server.prefixes.clear();
  auto program = TRY(find_bird());
  auto parsed = run_with_input({program, "-p", "-c", "/dev/stdin"}, bird_config(server));
  if (parsed) return {};
  return fail(fault::invalid, "BIRD refuses the BGP peer " + ip_text(peer.address) + ": " + parsed.error().message);
}

// One such peer would stop the announcements to all. Returns why some were left out.
std::string drop_refused_peers(bgp_server& server) {
  std::vector<std::string> reasons;
  for (const auto& peer : std::exchange(server.peers, {})) {
    auto good = check_bgp_peer(server, peer);
    good ? server.peers.push_back(peer) : reasons.push_back(good.error().message);
  }
  return joined(reasons, "; ");
}

// A BIRD that does not answer is starting, or about to, and gets a signal instead.
outcome<host_service::plan> prepare_bgp(const services& with, const std::string& dir) {
  auto server = TRY(read_bgp_server(with.db.read()));
  if (!server) return host_service::plan{};
  TRY(find_bird());
  host_service::plan out;
  if (read_whole_file(dir + "/bird.conf") != bird_config(*server) || !bgp_session_states(dir))
    out.problem = drop_refused_peers(*server);
  auto files = TRY(prepare_bird(dir, *server));
  out.spec.command = files.command;
  auto taken = reconfigure_bird(dir);
  if (!taken && taken.error().code == fault::invalid) out.problem = taken.error().message;
  out.reload = !taken && files.changed;
  return out;
}

} // namespace

outcome<std::optional<bgp_server>> read_bgp_server(const snapshot& records) {
  constexpr uint16_t bgp_port = 179;
  auto asn = parse_number<uint32_t>(server_text(records, "core.bgp_asn"));
  auto router_id = server_text(records, "core.bgp_routerid");
  if (!has_bgp(records) || !asn || router_id.empty()) return std::nullopt;
  auto listener = TRY(parse_listen_addresses(server_text(records, "core.bgp_address"), bgp_port)).front();
  bgp_server out{parse_ip(host_of(listener.text)).value_or(cidr{}), listener.port(), *asn, router_id};
  for (auto& network : all_networks(records)) {
    auto* driver = find_network_driver(network.type);
    if (!driver) continue;
    std::ranges::copy(TRY(bgp_peers_of(network.config, driver->link(network))), std::back_inserter(out.peers));
    for (auto& prefix : TRY(prefixes_of(records, *driver, network))) {
      auto word = family_word(prefix.family);
      auto next_hop = parse_ip(
          get(network.config, is_ovn(network) ? "volatile.network." + word + ".address" : "bgp." + word + ".nexthop"));
      if (next_hop || !is_ovn(network)) out.prefixes.push_back({prefix, next_hop});
    }
  }
  return out;
}

outcome<void> check_new_bgp_peers(const snapshot& records, const config_map& before, const managed_network& wanted) {
  const auto* driver = find_network_driver(wanted.type);
  if (driver == nullptr || !has_bgp(records)) return {};
  auto had = TRY(bgp_peers_of(before, driver->link(wanted)));
  for (const auto& peer : TRY(bgp_peers_of(wanted.config, driver->link(wanted))))
    if (auto server = std::ranges::count(had, peer) == 0 ? TRY(read_bgp_server(records)) : std::nullopt) {
      TRY(check_bgp_peer(*server, peer));
      if (std::ranges::count(had, peer.address, &bgp_peer::address) > 0) continue; // networks are changed one by one
      for (const auto& other : server->peers)                                      // they share one session
        if (other.address == peer.address && (other.asn != peer.asn || other.password != peer.password))
          return fail(fault::invalid,
                      "Another network has the BGP peer " + ip_text(peer.address) + " with another ASN or password");
    }
  return {};
}

const host_service bgp_service{
    "bgp", {"BGP server does not run", schema::Warning::Severity::HIGH}, has_bgp, prepare_bgp, &bgp_refused};

} // namespace troupe
