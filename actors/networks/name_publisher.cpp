#include "actors/networks/name_publisher.hpp"

#include "actors/messaging/fiber_requests.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/network_status.hpp"
#include "messages/try.hpp"
#include "net/bridge/fan.hpp"
#include "runtime/base/text.hpp"
#include "runtime/loop.hpp"

#include <sys/inotify.h>

namespace troupe {
namespace {

using name_record = message<schema::NetworkName>;
constexpr std::chrono::seconds confirm_pause{1};

bool needs_names(const config_map& config) {
  return is_fan(config) ||
         std::ranges::any_of(config, [](auto& entry) { return entry.first.starts_with("dns.zone."); });
}

// The network's subnet may have changed since the address was set.
std::string if_assignable(const network_service& service, const managed_network& network, const std::string& address) {
  auto good = address.empty() ? outcome<void>{} : service.check_address(network, address);
  return good || good.error().code != fault::invalid ? address : "";
}

// A static address replaces the leases of its family.
std::vector<std::string> addresses_of_host(const network_service& service, const managed_network& network,
                                           const dhcp_host& host,
                                           const std::multimap<std::string, std::string>& leases) {
  auto ipv4 = if_assignable(service, network, host.ipv4), ipv6 = if_assignable(service, network, host.ipv6);
  std::set<std::string> out{ipv4, ipv6, service.derived_address(network, host.hwaddr)};
  for (auto [at, end] = leases.equal_range(lower(host.hwaddr)); at != end; ++at)
    if ((at->second.find(':') == std::string::npos ? ipv4 : ipv6).empty()) out.insert(at->second);
  out.erase("");
  return {out.begin(), out.end()};
}

struct name_changes {
  batch change;
  bool has_losses = false; // that are not in `change`
};

// dnsmasq rewrites its lease file in place, so a lease that is missing may only be unwritten. A NIC that has merely
// lost addresses keeps its record until a later look confirms that.
outcome<name_changes> find_name_changes(const snapshot& records, const network_service& service,
                                        const managed_network& network, const name_publisher::host_list& hosts,
                                        bool confirms_losses) {
  std::multimap<std::string, std::string> leases;
  for (auto& lease : TRY(service.leases(network)))
    if (lease.kind == lease_kind::dynamic && !lease.hwaddr.empty()) leases.emplace(lease.hwaddr, lease.address);
  std::map<std::string, name_record> stored;
  each_own_status(records, network.id(), status_kind::name,
                  [&](auto& key, auto bytes) { stored.emplace(key, name_record::from_bytes(bytes)); });
  name_changes out;
  for (auto& [instance, host] : hosts) {
    auto addresses = addresses_of_host(service, network, host, leases);
    auto underscore = instance.rfind('_'); // which no instance's name has
    auto record = name_record::make([&, &key = instance, &nic = host](schema::NetworkName::Builder name) {
      name.setProject(underscore == key.npos ? "default" : key.substr(0, underscore));
      name.setInstance(key.substr(underscore + 1));
      name.setHostname(nic.hostname);
      fill(name.initAddresses(count(addresses)), addresses);
    });
    auto old = stored.extract(host.key);
    if (old ? old.mapped().bytes() == record.bytes() : addresses.empty()) continue;
    auto had =
        old ? old.mapped().read([](auto name) { return to_vector(name.getAddresses()); }) : std::vector<std::string>{};
    if (!confirms_losses && had.size() > addresses.size() && std::ranges::includes(had, addresses))
      out.has_losses = true;
    else
      out.change.writes.push_back(
          put(table::network_status, status_key(network.id(), status_kind::name, host.key), record));
  }
  for (auto& [key, record] : stored)
    out.change.writes.push_back(erase(table::network_status, status_key(network.id(), status_kind::name, key)));
  return out;
}

} // namespace

struct name_publisher::lease_watch {
  unique_fd changes{::inotify_init1(IN_CLOEXEC | IN_NONBLOCK)};
  loop::handle_ptr handle;
};

void name_publisher::watch_leases() {
  auto path = service_->lease_file(network_);
  auto watch = std::make_shared<lease_watch>();
  if (path.empty()) return;
  if (!watch->changes || ::inotify_add_watch(watch->changes.get(), path.c_str(), IN_MODIFY) < 0) {
    if (int number = errno; number != ENOENT)
      log().error("{}", fail_errno(number, "Cannot watch " + path).value().message);
    return;
  }
  watch_ = watch;
  auto changed = [publish_soon = fibers_.callback<>([this] { publish(); }), fd = watch->changes.get()] {
    for (char events[4096]; ::read(fd, events, sizeof events) > 0;) continue;
    publish_soon();
  };
  with_.io.post([&io = with_.io, watch, changed] { watch->handle = io.watch_readable(watch->changes.get(), changed); });
}

void name_publisher::follow(const network_driver& driver, const managed_network& network) {
  if (needs_names(network.config) || has_named_targets(with_.db.read(), network.id())) {
    bool is_same = service_ && watch_ && network_.config == network.config;
    service_ = driver.service();
    network_ = network;
    if (!watch_) watch_leases();
    if (!is_same) publish();
    return;
  }
  stop();
  batch change;
  erase_all(change, with_.db.read(), table::network_status, status_key(network.id(), status_kind::name));
  if (!change.writes.empty()) propose_quietly(fibers_.self, with_, change);
}

void name_publisher::stop() {
  service_ = nullptr;
  if (watch_) with_.io.post([watch = std::move(watch_)] { watch->handle.reset(); });
}

// A failure is tried again in the same way as a loss is confirmed.
void name_publisher::update() {
  const bool confirms_losses = confirmation_ == confirmation::due;
  if (confirms_losses) confirmation_ = confirmation::none;
  if (!service_) return;
  const auto has_losses = store_changes(confirms_losses);
  if (!has_losses.value_or(true) || confirmation_ == confirmation::scheduled) return;
  confirmation_ = confirmation::scheduled;
  fibers_.start_after(confirm_pause, [this] {
    confirmation_ = confirmation::due;
    publish();
  });
}

/// Returns whether there are losses that need a confirmation.
outcome<bool> name_publisher::store_changes(bool confirms_losses) {
  const auto found = run_blocking(
      with_.blocking, [&db = with_.db, service = service_, network = network_, hosts = hosts_(), confirms_losses] {
        return find_name_changes(db.read(), *service, network, hosts, confirms_losses);
      });
  if (!found) {
    log().error("Network {}: {}", network_.name, found.error().message);
    return tl::unexpected{found.error()};
  }
  if (service_ && !found->change.writes.empty()) {
    TRY(await_commit(fibers_.self, with_, found->change));
    announce_status(fibers_.self, with_, status_key(network_.id(), status_kind::name));
  }
  return found->has_losses;
}

} // namespace troupe
