#include "actors/config/instance_nics.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/networks/network_data.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/network_status.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/try.hpp"
#include "net/eui64.hpp"
#include "net/neighbors.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr warning_kind doubled_mac{"Two running instances have one MAC address", schema::Warning::Severity::MODERATE};
constexpr warning_kind not_given{"Fixed address is not given", schema::Warning::Severity::MODERATE};

// The record of a NIC that the network's firewall or BGP must know; nullopt for any other.
std::optional<std::string> port_record(const attach_nic& request, const dhcp_host& host) {
  auto options = to_map(request->getOptions());
  std::vector<std::string> addresses;
  for (auto& [family, own] : {std::pair<std::string, std::string>{"ipv4", host.ipv4}, {"ipv6", host.ipv6}}) {
    if (get(options, family + ".address") == "none") continue;
    std::ranges::copy(routes_to(options, family), std::back_inserter(addresses));
    if (!own.empty()) addresses.push_back(own);
    if (family == "ipv6" && !own.empty()) addresses.push_back(ip_text(link_local_address(host.hwaddr)));
  }
  std::erase_if(options, [](auto& entry) {
    return entry.second.empty() ||
           !matches_key("security.acls* ipv4.routes.external ipv6.routes.external", entry.first);
  });
  if (options.empty()) return std::nullopt;
  return std::string{message<schema::NetworkPort>::make([&](schema::NetworkPort::Builder port) {
                       port.setHostName(request->getHostName());
                       fill(port.initOptions(count(options)), options);
                       fill(port.initAddresses(count(addresses)), addresses);
                     }).bytes()};
}

// The firewall has the change when this returns. Most NICs have no record, and wait for nothing here.
outcome<void> store_port(network_data& me, const std::string& nic, const std::optional<std::string>& record) {
  const auto key = status_key(me.id, status_kind::port, nic);
  if (!record && !me.storing.contains(key) && !me.with.db.read().get(table::network_status, key)) return {};
  const auto pending = me.storing.insert(key);
  auto stored = await_commit(me.self, me.with, {.writes = {{table::network_status, key, record}}}).and_then([&] {
    announce_status(me.self, me.with, key);
    return refresh_network(me);
  });
  me.storing.erase(pending);
  return stored;
}

/// Enters the NIC into `hosts` before its first wait, and then into the files of DHCP and DNS.
outcome<void> enter_host(network_data& me, const driven_ptr& on, const dhcp_host& host) {
  if (!me.hosts) return fail(fault::not_found, "Network not found");
  const auto change = TRY(me.hosts->announce(me.with.db.read(), host));
  if (!change.doubled.empty())
    me.warn(doubled_mac,
            "NIC " + host.key + " has the same MAC address as " + change.doubled + ", which is also running");

  const auto notice = TRY(run_blocking(me.with.blocking, [&]() -> outcome<dhcp_notice> {
    TRY(on->driver->attach(on->network, host));
    return on->service()->change_hosts(on->network, change.remove, change.write);
  }));
  if (notice == dhcp_notice::sighup) me.served->reload();
  me.names->publish();
  return {};
}

// Addresses that are in use on the network without being in its host entries.
struct known_addresses {
  std::vector<dhcp_lease> leases;
  std::set<std::string> configured;
  std::set<std::string> targeted = {}; // by forwards, whose traffic is meant for another instance
};

// Gives `host` a free address of that family. A network without DHCP leaves it empty, with a warning: the filter then
// drops all.
outcome<void> allocate_address(const network_data& me, const driven_network& on, const known_addresses& known,
                               dhcp_host& host, int family) {
  address_request request{family, host.hwaddr, {}, known.configured};
  for (auto& lease : known.leases) {
    if (lease.kind != lease_kind::dynamic) continue;
    if (lease.hwaddr == lower(host.hwaddr))
      request.preferred.push_back(lease.address);
    else
      request.taken.insert(lease.address);
  }
  me.hosts->add_addresses(request, host.key);
  for (const auto& address : known.targeted)
    if (std::ranges::count(request.preferred, address) == 0) request.taken.insert(address);
  auto chosen = on.service()->choose_address(on.network, request);
  if (chosen) {
    (family == AF_INET ? host.ipv4 : host.ipv6) = std::move(*chosen);
    return {};
  }
  auto why = "NIC " + host.key + " has IP filtering and no address: " + chosen.error().message;
  if (chosen.error().code != fault::unsupported) return fail(chosen.error().code, why);
  me.warn(not_given, why);
  return {};
}

outcome<known_addresses> read_known_addresses(const store& db, const driven_network& on, bool reads_instances) {
  known_addresses known;
  known.leases = TRY(on.service()->leases(on.network));
  if (reads_instances) known.configured = configured_addresses(db.read(), on.network.id());
  if (reads_instances) known.targeted = target_addresses(db.read(), on.network.id());
  return known;
}

/// The caller must enter the result without a wait in between, so that two NICs never get the same address.
outcome<dhcp_host> with_allocated_addresses(network_data& me, const driven_ptr& on, const attach_nic& request) {
  auto host = request.host();
  if (!me.hosts || (!request->getAllocateIpv4() && !request->getAllocateIpv6())) return host;
  // Only the NIC's first allocation reads the instances with static addresses.
  const bool is_first =
      me.hosts->address_of(host.key, AF_INET).empty() && me.hosts->address_of(host.key, AF_INET6).empty();
  const auto known =
      TRY(run_blocking(me.with.blocking, [&, &db = me.with.db] { return read_known_addresses(db, *on, is_first); }));
  if (me.hosts && request->getAllocateIpv4()) TRY(allocate_address(me, *on, known, host, AF_INET));
  if (me.hosts && request->getAllocateIpv6()) TRY(allocate_address(me, *on, known, host, AF_INET6));
  return host;
}

// An address that is not given although somebody asks for it: the record is of an older daemon, or the network was
// changed since.
void warn_of_address(const network_data& me, const driven_network& on, const dhcp_host& host) {
  for (auto& address : {host.ipv4, host.ipv6})
    if (auto good = on.service()->check_address(on.network, address); !good && good.error().code == fault::invalid)
      me.warn(not_given, "NIC " + host.key + ": " + good.error().message);
}

// Whether another instance runs with the only NIC there can be. Which one is not everybody's business.
bool is_taken(const snapshot& records, const std::string& network, const std::string& nic) {
  bool taken = false;
  auto visit = [&](std::string_view id, std::string_view bytes) {
    auto slash = id.find('/');
    if (nic.starts_with(instance_key(id.substr(0, slash), id.substr(slash + 1)) + ".")) return true; // itself
    message<schema::InstanceStatus>::from_bytes(bytes).read([&](schema::InstanceStatus::Reader status) {
      if (status.getMonitor() <= 0) return;
      for (auto& [name, device] : to_map(status.getDevices()))
        taken = taken || (get(device, "network") == network && get(device, "nictype") != "ovn");
    });
    return !taken;
  };
  scan_candidates(records, table::statuses, mention_of({table::networks, in_project("default", network)}), "", visit);
  return taken;
}

// For a network without DHCP and DNS.
outcome<void> attach_without_service(network_data& me, const driven_ptr& on, const dhcp_host& host) {
  const auto subject = "NIC " + host.key + ": network " + me.id.name;
  if (on->driver->traits().exclusive && !networks_with_uplink(me.with.db.read(), me.id.name).empty())
    return fail(fault::in_use, subject + " is the uplink of OVN networks");
  if (on->driver->traits().exclusive && is_taken(me.with.db.read(), me.id.name, host.key))
    return fail(fault::in_use, subject + " supports only one NIC, and another running instance uses it");
  return run_blocking(me.with.blocking, [&] { return on->driver->attach(on->network, host); });
}

// Another NIC may have got the static address by DHCP meanwhile.
outcome<void> free_static_addresses(network_data& me, const driven_ptr& on, const dhcp_host& host) {
  if (host.ipv4.empty() && host.ipv6.empty()) return {};
  warn_of_address(me, *on, host);
  const auto holder = run_blocking(me.with.blocking, [&] { return on->service()->lease_holder(on->network, host); });
  if (!holder || holder->empty()) return {};
  if (me.hosts && me.hosts->is_up(me.with.db.read(), *holder))
    return fail(fault::in_use,
                "NIC " + host.key +
                    ": its static address is in use by another instance that is running and has a DHCP lease for it");
  static_cast<void>(run_blocking(me.with.blocking, [&] { return on->service()->release(on->network, *holder); }));
  return {};
}

outcome<void> remove_hosts(const driven_network& on, const std::vector<dhcp_host>& gone) {
  std::vector<std::string> keys;
  for (auto& host : gone) {
    static_cast<void>(on.service()->release(on.network, host.hwaddr));
    keys.push_back(host.key);
  }
  return on.service()->change_hosts(on.network, keys, {}).map([](dhcp_notice) {});
}

// A NIC that has come back meanwhile may have lost its new entry.
outcome<void> enter_returned(network_data& me, const std::vector<dhcp_host>& gone) {
  std::vector<dhcp_host> returned;
  for (const auto& host : gone)
    if (const auto now = me.hosts ? me.hosts->find(host.key) : std::nullopt) returned.push_back(*now);
  if (returned.empty() || !me.now) return {};
  return run_blocking(me.with.blocking, [&returned, on = me.now] {
    return on->service()->change_hosts(on->network, {}, returned).map([](dhcp_notice) {});
  });
}

void warn_in_log(const network_data& me, const outcome<void>& done) {
  if (!done) log().warn("Network {}: {}", me.id.name, done.error().message);
}

/// Releases the addresses and names of NICs that `me.hosts` has just forgotten.
void release_hosts(network_data& me, const std::vector<dhcp_host>& gone) {
  warn_in_log(me, run_blocking(me.with.blocking, [&gone, on = me.now] { return remove_hosts(*on, gone); }));
  warn_in_log(me, enter_returned(me, gone));
  me.served->reload();
  me.names->publish();
}

// The NIC is detached. It keeps its entry while its instance is only stopped.
void forget_if_left(network_data& me, const std::string& key) {
  load_hosts(me);
  if (me.hosts && me.now && me.hosts->find(key) && has_left_network(me.with.db.read(), me.id, key, false))
    release_hosts(me, me.hosts->forget_nic(key));
}

struct stored_hosts {
  network_hosts present;
  std::vector<dhcp_host> left; // without a notice, as by a change of a stopped instance's profile
};

outcome<stored_hosts> read_hosts(const store& db, const driven_network& on) {
  auto found = TRY(on.service()->hosts(on.network));
  auto records = db.read();
  std::vector<dhcp_host> present, left;
  for (auto& host : found)
    (has_left_network(records, on.network.id(), host.key, true) ? left : present).push_back(std::move(host));
  return stored_hosts{{records, std::move(present)}, std::move(left)};
}

} // namespace

// The files are read once. That also removes what a killed daemon had not written completely.
void load_hosts(network_data& me) {
  const auto locked = me.reading_hosts.lock(); // it also keeps the waiting requests in their order
  if (me.hosts || !me.now || me.now->service() == nullptr) return;
  auto stored = run_blocking(me.with.blocking, [&db = me.with.db, on = me.now] { return read_hosts(db, *on); });
  if (!stored) log().error("Network {}: {}", me.id.name, stored.error().message);
  if (!me.now) return; // it was removed meanwhile
  me.hosts = stored ? std::move(stored->present) : network_hosts{};
  if (stored && !stored->left.empty()) me.fibers.run([&me, left = stored->left] { release_hosts(me, left); });
}

outcome<dhcp_host> attach(network_data& me, const attach_nic& request) {
  load_hosts(me);
  const auto on = me.now;
  if (!on) return fail(fault::not_found, "Network not found");
  if (on->service() == nullptr) {
    TRY(attach_without_service(me, on, request.host()));
    return request.host();
  }

  TRY(free_static_addresses(me, on, request.host()));
  auto host = TRY(with_allocated_addresses(me, on, request));
  TRY(enter_host(me, on, host));
  TRY(store_port(me, host.key, port_record(request, host)));
  return host;
}

outcome<void> detach(network_data& me, const std::string& key) {
  const auto on = me.now;
  // The host would otherwise send the health checks of a UDP port into the void, and take the silence for health.
  const bool may_be_backend = me.hosts && me.applied && (!me.applied->listeners.empty() || !me.applied->peers.empty());
  const auto hwaddr = may_be_backend ? me.hosts->hwaddr_of(key) : "";
  me.fibers.run([&me, key] { forget_if_left(me, key); });

  TRY(store_port(me, key, std::nullopt));
  if (!on) return {};
  return run_blocking(me.with.blocking, [&, link = me.link_index]() -> outcome<void> {
    TRY(on->driver->detach(on->network, key));
    return hwaddr.empty() ? outcome<void>{} : forget_neighbor(link, hwaddr);
  });
}

void forget(network_data& me, const std::string& instance_key) {
  load_hosts(me);
  const auto gone = me.hosts ? me.hosts->forget(instance_key) : std::vector<dhcp_host>{};
  if (gone.empty()) return;
  release_hosts(me, gone);
  // A stop does not wait for its NICs to leave the firewall. A deletion does, because it frees their addresses.
  for (const auto& host : gone) {
    const bool has_returned = me.hosts && me.hosts->find(host.key);
    if (!has_returned) warn_in_log(me, store_port(me, host.key, std::nullopt));
  }
}

} // namespace troupe
