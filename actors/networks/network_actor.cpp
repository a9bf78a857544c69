#include "actors/messaging/warnings.hpp"
#include "actors/networks/network_hosts.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/service_keeper.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>
#include <deque>

namespace troupe {
namespace {

struct driven_network {
  managed_network network;
  const network_driver* driver;
  const network_service* service() const { return driver->service(); }
};
using driven_ptr = std::shared_ptr<const driven_network>;

struct network_data {
  services& with;
  caf::event_based_actor* self;
  std::string name;
  std::shared_ptr<service_keeper> served;
  driven_ptr now = {}; // as it was last applied, or is being applied
  std::optional<network_hosts> hosts = {};
  std::vector<std::function<void()>> when_read = {}; // `hosts`
  bool changing = false;
  std::deque<std::function<void()>> changes = {}; // that wait
  std::string url() const { return "/1.0/networks/" + name; }
};
using network_ptr = std::shared_ptr<network_data>;

constexpr warning_kind doubled_mac{"Two running instances have one MAC address", schema::Warning::Severity::MODERATE};
constexpr warning_kind not_given{"Fixed address is not given", schema::Warning::Severity::MODERATE};

outcome<driven_ptr> driven(const network_data& me, outcome<managed_network> network) {
  if (!network) return tl::unexpected{network.error()};
  auto* driver = me.with.network_drivers(network->type);
  if (driver == nullptr) return fail(fault::unsupported, "Unknown network type \"" + network->type + '"');
  return std::make_shared<const driven_network>(driven_network{std::move(*network), driver});
}

// ---- on the host: one change after the other, so that what is removed does not come back

void change_in_turn(const network_ptr& me, std::function<void()> change) {
  if (me->changing) return me->changes.push_back(std::move(change));
  me->changing = true;
  change();
}

void finish_change(const network_ptr& me, const reply_promise<void>& promise, const outcome<void>& done) {
  answer(promise, done);
  me->changing = false;
  if (me->changes.empty()) return;
  auto next = std::move(me->changes.front());
  me->changes.pop_front();
  change_in_turn(me, std::move(next));
}

// The arguments of what is to serve it. Who makes a network hears why it cannot be served; one that is there tries
// again until it can.
outcome<std::vector<std::string>> apply_on_host(const driven_network& it, bool fresh) {
  std::vector<std::string> none;
  TRY(it.driver->apply(it.network));
  if (it.service() == nullptr) return none;
  auto command = it.service()->command(it.network);
  if (fresh && command && !command->empty()) TRY(it.service()->check_free(it.network));
  return command;
}

// What is written of its cards is read once; that also removes what a killed daemon had not written whole.
void with_hosts(const network_ptr& me, std::function<void()> then) {
  if (me->hosts || !me->now || !me->now->service()) return then();
  me->when_read.push_back(std::move(then));
  if (me->when_read.size() > 1) return;
  on_blocking_thread(
      me->self, me->with,
      [&db = me->with.db, on = me->now]() -> outcome<network_hosts> {
        auto found = on->service()->hosts(on->network);
        if (!found) return tl::unexpected{found.error()};
        return network_hosts{db.read(), std::move(*found)};
      },
      [me](outcome<network_hosts> read) {
        if (!read) log().error("Network {}: {}", me->name, read.error().message);
        if (me->now) me->hosts = read ? std::move(*read) : network_hosts{}; // else it is gone by now
        for (auto& next : std::exchange(me->when_read, {})) next();
      });
}

void apply(const network_ptr& me, const std::optional<managed_network>& wanted, const reply_promise<void>& promise) {
  auto it = driven(*me, wanted ? *wanted : find_network(me->with.db.read(), me->name, me->with.dir.networks));
  if (!it) return finish_change(me, promise, tl::unexpected{it.error()});
  bool fresh = wanted && !me->served->serves();
  me->now = *it; // cards may be announced before it is there
  on_blocking_thread(
      me->self, me->with, [it = *it, fresh] { return apply_on_host(*it, fresh); },
      [me, it = *it, promise](outcome<std::vector<std::string>> command) {
        if (command && it->service()) {
          me->served->serve(*it->service(), it->network, std::move(*command));
          with_hosts(me, [] {});
        }
        finish_change(me, promise, command ? outcome<void>{} : tl::unexpected{command.error()});
      });
}

void take_down(const network_ptr& me, const managed_network& what, const reply_promise<void>& promise) {
  auto it = me->now ? outcome<driven_ptr>{me->now} : driven(*me, what);
  if (!it) return finish_change(me, promise, tl::unexpected{it.error()});
  me->now.reset();
  me->hosts.reset();
  auto remove = [me, it = *it, promise] {
    on_blocking_thread(
        me->self, me->with, [it] { return it->driver->remove(it->network); },
        [me, promise](const outcome<void>& done) { finish_change(me, promise, done); });
  };
  (*it)->service() ? me->served->end(*(*it)->service(), (*it)->network, remove) : remove();
}

// ---- its NICs

using host_promise = reply_promise<host_addresses_reply>;

void enter_host(const network_ptr& me, const driven_ptr& on, const dhcp_host& host, const host_promise& promise) {
  auto change = me->hosts ? me->hosts->announce(me->with.db.read(), host)
                          : outcome<network_hosts::change>{fail(fault::not_found, "Network not found")};
  if (!change) return promise.deliver(change.error());
  if (!change->doubled.empty())
    raise_warning(me->with, doubled_mac, "default", me->url(),
                  "NIC " + host.key + " has the same MAC address as " + change->doubled + ", which is also running");
  on_blocking_thread(
      me->self, me->with,
      [on, change = std::move(*change)] {
        return on->service()->change_hosts(on->network, change.remove, change.write);
      },
      [me, host, promise](outcome<dhcp_notice> done) {
        if (!done) return promise.deliver(done.error());
        if (*done == dhcp_notice::sighup) me->served->tell_of_changes();
        promise.deliver(host);
      });
}

// Addresses that are in use on the network without being in its host entries.
struct known_addresses {
  std::vector<dhcp_lease> leases;
  std::set<std::string> configured;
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
  auto chosen = on.service()->choose_address(on.network, request);
  if (chosen) {
    (family == AF_INET ? host.ipv4 : host.ipv6) = std::move(*chosen);
    return {};
  }
  auto why = "NIC " + host.key + " has IP filtering and no address: " + chosen.error().message;
  if (chosen.error().code != fault::unsupported) return fail(chosen.error().code, why);
  raise_warning(me.with, not_given, "default", me.url(), why);
  return {};
}

// Choosing and entering happen in one turn of the actor, so that two NICs never get the same address.
void allocate_and_enter(const network_ptr& me, const driven_ptr& on, const announce_host& request,
                        const host_promise& promise) {
  if (!me->hosts || (!request->getAllocateIpv4() && !request->getAllocateIpv6()))
    return enter_host(me, on, request.host(), promise);
  // Only the NIC's first allocation reads the records of all instances.
  bool first = me->hosts->address_of(request.host().key, AF_INET).empty() &&
               me->hosts->address_of(request.host().key, AF_INET6).empty();
  on_blocking_thread(
      me->self, me->with,
      [&db = me->with.db, on, first]() -> outcome<known_addresses> {
        auto leases = on->service()->leases(on->network);
        if (!leases) return tl::unexpected{leases.error()};
        return known_addresses{std::move(*leases),
                               first ? configured_addresses(db.read(), on->network.name) : std::set<std::string>{}};
      },
      [me, on, request, promise](const outcome<known_addresses>& known) {
        if (!known) return promise.deliver(known.error());
        auto host = request.host();
        outcome<void> done;
        if (me->hosts && request->getAllocateIpv4()) done = allocate_address(*me, *on, *known, host, AF_INET);
        if (me->hosts && request->getAllocateIpv6() && done) done = allocate_address(*me, *on, *known, host, AF_INET6);
        done ? enter_host(me, on, host, promise) : promise.deliver(done.error());
      });
}

// An address that is not given although somebody asks for it: the record is of an older daemon, or the network was
// changed since.
void warn_of_address(const network_ptr& me, const driven_network& on, const dhcp_host& host) {
  for (auto& address : {host.ipv4, host.ipv6})
    if (auto good = on.service()->check_address(on.network, address); !good && good.error().code == fault::invalid)
      raise_warning(me->with, not_given, "default", me->url(), "NIC " + host.key + ": " + good.error().message);
}

// Whether another instance runs with the only card there can be. Which one is not everybody's business.
bool is_taken(const snapshot& records, const std::string& network, const std::string& card) {
  bool taken = false;
  records.scan(table::statuses, "", [&](std::string_view id, std::string_view bytes) {
    auto slash = id.find('/');
    if (card.starts_with(instance_key(id.substr(0, slash), id.substr(slash + 1)) + ".")) return true; // itself
    message<schema::InstanceStatus>::from_bytes(bytes).read([&](schema::InstanceStatus::Reader status) {
      if (status.getMonitor() <= 0) return;
      for (auto& [name, device] : to_map(status.getDevices())) taken = taken || get(device, "network") == network;
    });
    return !taken;
  });
  return taken;
}

// Nobody has to be told of the card. But an instance may have changed the link that it had, or has it still.
void announce_quietly(const network_ptr& me, const driven_ptr& on, const dhcp_host& host, const host_promise& promise) {
  if (on->driver->traits().exclusive && is_taken(me->with.db.read(), me->name, host.key))
    return promise.deliver(error{fault::in_use, "NIC " + host.key + ": network " + me->name +
                                                    " supports only one NIC, and another running instance uses it"});
  on_blocking_thread(
      me->self, me->with, [on] { return on->driver->apply(on->network); },
      [host, promise](const outcome<void>& done) { done ? promise.deliver(host) : promise.deliver(done.error()); });
}

// Somebody may have got the address by DHCP meanwhile.
void announce(const network_ptr& me, const announce_host& request, const host_promise& promise) {
  auto host = request.host();
  auto on = me->now;
  if (!on) return promise.deliver(error{fault::not_found, "Network not found"});
  if (!on->service()) return announce_quietly(me, on, host, promise);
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

void forget(const network_ptr& me, const forget_host& request, const reply_promise<void>& promise) {
  auto gone = me->hosts ? me->hosts->forget(request->getKey()) : std::vector<dhcp_host>{};
  if (gone.empty()) return promise.deliver();
  on_blocking_thread(
      me->self, me->with,
      [on = me->now, gone]() -> outcome<void> {
        std::vector<std::string> keys;
        for (auto& host : gone) {
          static_cast<void>(on->service()->release(on->network, host.hwaddr));
          keys.push_back(host.key);
        }
        auto done = on->service()->change_hosts(on->network, keys, {});
        return done ? outcome<void>{} : tl::unexpected{done.error()};
      },
      [me, promise](const outcome<void>& done) {
        if (!done) log().warn("Network {}: {}", me->name, done.error().message);
        me->served->tell_of_changes();
        promise.deliver();
      });
}

} // namespace

caf::behavior network(caf::event_based_actor* self, services& with, std::string name) {
  auto served = std::make_shared<service_keeper>(with, self, name);
  auto me = std::make_shared<network_data>(network_data{with, self, std::move(name), std::move(served)});
  self->attach_functor([me] { me->served->forget(); });
  return envelope_handlers(
      [me](const apply_network& request) {
        reply_promise<void> promise = promise_of(me->self);
        change_in_turn(me,
                       [me, wanted = request->hasWanted() ? std::optional{decode(request->getWanted())} : std::nullopt,
                        promise] { apply(me, wanted, promise); });
        return promise;
      },
      [me](const take_down_network& request) {
        reply_promise<void> promise = promise_of(me->self);
        change_in_turn(me, [me, what = decode(request->getNetwork()), promise] { take_down(me, what, promise); });
        return promise;
      },
      [me](const announce_host& request) {
        host_promise promise = promise_of(me->self);
        with_hosts(me, [me, request, promise] { announce(me, request, promise); });
        return promise;
      },
      [me](const forget_host& request) {
        reply_promise<void> promise = promise_of(me->self);
        with_hosts(me, [me, request, promise] { forget(me, request, promise); });
        return promise;
      },
      [](const resume& back) { back.run(); });
}

} // namespace troupe
