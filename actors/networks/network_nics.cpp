#include "actors/config/instance_nics.hpp"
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

using host_promise = reply_promise<host_addresses_reply>;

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

// The firewall has the change when `then` runs. Most NICs have no record, and wait for nothing here.
void store_port(const network_ptr& me, const std::string& nic, const std::optional<std::string>& record,
                const when_done& then) {
  auto key = status_key(me->id, status_kind::port, nic);
  if (!record && !me->storing.contains(key) && !me->with.db.read().get(table::network_status, key)) return then({});
  auto pending = me->storing.insert(key);
  commit(me->self, me->with, {{}, {{table::network_status, key, record}}},
         [me, key, pending, then](const outcome<void>& stored) {
           auto finish = [me, pending, then](const outcome<void>& done) {
             me->storing.erase(pending);
             then(done);
           };
           if (!stored) return finish(stored);
           announce_status(me->self, me->with, key);
           refresh_network(me, finish);
         });
}

void finish_attach(const network_ptr& me, const attach_nic& request, const dhcp_host& host,
                   const host_promise& promise) {
  me->names->publish();
  store_port(me, host.key, port_record(request, host), [host, promise](const outcome<void>& done) {
    done ? promise.deliver(host) : promise.deliver(done.error());
  });
}

void enter_host(const network_ptr& me, const driven_ptr& on, const attach_nic& request, const dhcp_host& host,
                const host_promise& promise) {
  auto change = me->hosts ? me->hosts->announce(me->with.db.read(), host)
                          : outcome<network_hosts::change>{fail(fault::not_found, "Network not found")};
  if (!change) return promise.deliver(change.error());
  if (!change->doubled.empty())
    me->warn(doubled_mac,
             "NIC " + host.key + " has the same MAC address as " + change->doubled + ", which is also running");
  on_blocking_thread(
      me->self, me->with,
      [on, host, change = std::move(*change)]() -> outcome<dhcp_notice> {
        TRY(on->driver->attach(on->network, host));
        return on->service()->change_hosts(on->network, change.remove, change.write);
      },
      [me, request, host, promise](outcome<dhcp_notice> done) {
        if (!done) return promise.deliver(done.error());
        if (*done == dhcp_notice::sighup) me->served->reload();
        finish_attach(me, request, host, promise);
      });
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

// Choosing and entering happen in one turn of the actor, so that two NICs never get the same address.
void allocate_and_enter(const network_ptr& me, const driven_ptr& on, const attach_nic& request,
                        const host_promise& promise) {
  if (!me->hosts || (!request->getAllocateIpv4() && !request->getAllocateIpv6()))
    return enter_host(me, on, request, request.host(), promise);
  // Only the NIC's first allocation reads the instances with static addresses.
  bool first = me->hosts->address_of(request.host().key, AF_INET).empty() &&
               me->hosts->address_of(request.host().key, AF_INET6).empty();
  on_blocking_thread(
      me->self, me->with,
      [&db = me->with.db, on, first]() -> outcome<known_addresses> {
        auto leases = on->service()->leases(on->network);
        if (!leases) return tl::unexpected{leases.error()};
        known_addresses out{std::move(*leases), {}};
        if (first) out.configured = configured_addresses(db.read(), on->network.id());
        if (first) out.targeted = target_addresses(db.read(), on->network.id());
        return out;
      },
      [me, on, request, promise](const outcome<known_addresses>& known) {
        if (!known) return promise.deliver(known.error());
        auto host = request.host();
        outcome<void> done;
        if (me->hosts && request->getAllocateIpv4()) done = allocate_address(*me, *on, *known, host, AF_INET);
        if (me->hosts && request->getAllocateIpv6() && done) done = allocate_address(*me, *on, *known, host, AF_INET6);
        done ? enter_host(me, on, request, host, promise) : promise.deliver(done.error());
      });
}

// An address that is not given although somebody asks for it: the record is of an older daemon, or the network was
// changed since.
void warn_of_address(const network_ptr& me, const driven_network& on, const dhcp_host& host) {
  for (auto& address : {host.ipv4, host.ipv6})
    if (auto good = on.service()->check_address(on.network, address); !good && good.error().code == fault::invalid)
      me->warn(not_given, "NIC " + host.key + ": " + good.error().message);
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

// Of a network without DHCP and DNS.
void attach_without_service(const network_ptr& me, const driven_ptr& on, const dhcp_host& host,
                            const host_promise& promise) {
  if (on->driver->traits().exclusive && !networks_with_uplink(me->with.db.read(), me->id.name).empty())
    return promise.deliver(
        error{fault::in_use, "NIC " + host.key + ": network " + me->id.name + " is the uplink of OVN networks"});
  if (on->driver->traits().exclusive && is_taken(me->with.db.read(), me->id.name, host.key))
    return promise.deliver(error{fault::in_use, "NIC " + host.key + ": network " + me->id.name +
                                                    " supports only one NIC, and another running instance uses it"});
  on_blocking_thread(
      me->self, me->with, [on, host] { return on->driver->attach(on->network, host); },
      [host, promise](const outcome<void>& done) { done ? promise.deliver(host) : promise.deliver(done.error()); });
}

// Somebody may have got the address by DHCP meanwhile.
void attach_to_service(const network_ptr& me, const attach_nic& request, const host_promise& promise) {
  auto host = request.host();
  auto on = me->now;
  if (!on) return promise.deliver(error{fault::not_found, "Network not found"});
  if (!on->service()) return attach_without_service(me, on, host, promise);
  if (host.ipv4.empty() && host.ipv6.empty()) return allocate_and_enter(me, on, request, promise);
  warn_of_address(me, *on, host);
  on_blocking_thread(
      me->self, me->with, [on, host] { return on->service()->lease_holder(on->network, host); },
      [me, on, request, promise](outcome<std::string> holder) {
        if (!holder || holder->empty()) return allocate_and_enter(me, on, request, promise);
        if (me->hosts && me->hosts->is_up(me->with.db.read(), *holder))
          return promise.deliver(error{
              fault::in_use,
              "NIC " + request.host().key +
                  ": its static address is in use by another instance that is running and has a DHCP lease for it"});
        on_blocking_thread(
            me->self, me->with, [on, mac = *holder] { return on->service()->release(on->network, mac); },
            [me, on, request, promise](const outcome<void>&) { allocate_and_enter(me, on, request, promise); });
      });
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
void enter_returned(const network_ptr& me, const std::vector<dhcp_host>& gone, const when_done& then) {
  std::vector<dhcp_host> returned;
  for (auto& host : gone)
    if (auto now = me->hosts ? me->hosts->find(host.key) : std::nullopt) returned.push_back(*now);
  if (returned.empty() || !me->now) return then({});
  on_blocking_thread(
      me->self, me->with,
      [on = me->now, returned] {
        return on->service()->change_hosts(on->network, {}, returned).map([](dhcp_notice) {});
      },
      then);
}

/// Releases the addresses and names of NICs that `me->hosts` has just forgotten.
void release_hosts(const network_ptr& me, const std::vector<dhcp_host>& gone, const when_done& then) {
  auto removed = [me, gone, then](const outcome<void>& done) {
    enter_returned(me, gone, [me, done, then](const outcome<void>& entered) {
      me->served->reload();
      me->names->publish();
      then(done ? entered : done);
    });
  };
  on_blocking_thread(
      me->self, me->with, [on = me->now, gone] { return remove_hosts(*on, gone); }, removed);
}

void release_departed(const network_ptr& me, const std::vector<dhcp_host>& gone) {
  release_hosts(me, gone, [me](const outcome<void>& done) {
    if (!done) log().warn("Network {}: {}", me->id.name, done.error().message);
  });
}

// The NIC is detached. It keeps its entry while its instance is only stopped.
void forget_if_left(const network_ptr& me, const std::string& key) {
  if (!me->hosts || !me->now || !me->hosts->find(key) || !has_left_network(me->with.db.read(), me->id, key, false))
    return;
  release_departed(me, me->hosts->forget_nic(key));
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

// What is written of its NICs is read once; that also removes what a killed daemon had not written whole.
void with_hosts(const network_ptr& me, std::function<void()> then) {
  if (me->hosts || !me->now || !me->now->service()) return then();
  me->when_read.push_back(std::move(then));
  if (me->when_read.size() > 1) return;
  on_blocking_thread(
      me->self, me->with, [&db = me->with.db, on = me->now] { return read_hosts(db, *on); },
      [me](outcome<stored_hosts> read) {
        if (!read) log().error("Network {}: {}", me->id.name, read.error().message);
        if (me->now) me->hosts = read ? std::move(read->present) : network_hosts{}; // else it is gone by now
        if (me->now && read && !read->left.empty()) release_departed(me, read->left);
        for (auto& next : std::exchange(me->when_read, {})) next();
      });
}

void attach(const network_ptr& me, const attach_nic& request, const reply_promise<host_addresses_reply>& promise) {
  with_hosts(me, [me, request, promise] { attach_to_service(me, request, promise); });
}

void detach(const network_ptr& me, const std::string& key, const when_done& then) {
  store_port(me, key, std::nullopt, [me, key, on = me->now, then](const outcome<void>& removed) {
    if (!removed || !on) return then(removed);
    // The host would else send the health checks of a UDP port into the void, and take the silence for health.
    bool may_be_backend = me->hosts && me->applied && (!me->applied->listeners.empty() || !me->applied->peers.empty());
    auto work = [on, key, link = me->link_index,
                 hwaddr = may_be_backend ? me->hosts->hwaddr_of(key) : ""]() -> outcome<void> {
      TRY(on->driver->detach(on->network, key));
      return hwaddr.empty() ? outcome<void>{} : forget_neighbor(link, hwaddr);
    };
    on_blocking_thread(me->self, me->with, work, then);
  });
  with_hosts(me, [me, key] { forget_if_left(me, key); });
}

void forget(const network_ptr& me, const forget_host& request, const reply_promise<void>& promise) {
  auto gone = me->hosts ? me->hosts->forget(request->getKey()) : std::vector<dhcp_host>{};
  if (gone.empty()) return promise.deliver();
  // A stop does not wait for its NICs to leave the firewall. A deletion does, because it frees their addresses.
  auto left = std::make_shared<size_t>(gone.size() + 1);
  auto one_done = [me, left, promise](const outcome<void>& done) {
    if (!done) log().warn("Network {}: {}", me->id.name, done.error().message);
    if (--*left == 0) promise.deliver();
  };
  for (auto& host : gone) store_port(me, host.key, std::nullopt, one_done);
  release_hosts(me, gone, one_done);
}

} // namespace troupe
