#pragma once

#include "net/network_driver.hpp"
#include "net/network_service.hpp"
#include "tests/actors/fakes.hpp"

#include <map>
#include <set>

namespace troupe {

/// A kind of network whose host is this object. Its config keys are "parent" and "user.*". Thread-safe; what it shall
/// do is set beforehand.
struct fake_network final : network_driver, network_service {
  mutable std::mutex mutex;
  mutable std::map<std::string, config_map> host;             // what is applied, by name
  mutable std::map<std::string, std::set<std::string>> cards; // that are known, by network
  mutable std::set<std::string> attached;                     // NETWORK/NIC
  mutable barrier applying;                                   // a call of apply waits here
  mutable int applied = 0;                                    // calls
  network_traits is{.type = "fake"};                          //
  std::set<std::string> failing;                              // "apply", "attach", "remove", "check_free"
  std::vector<std::string> program;                           // that serves each; empty: no service
  mutable std::string lease;                                  // the MAC address that holds every address

  outcome<void> plainly(const std::string& call) const {
    std::lock_guard lock{mutex};
    return failing.count(call) ? fail(fault::backend_failed, "No " + call) : outcome<void>{};
  }
  template <class Change>
  void set(Change change) const {
    std::lock_guard lock{mutex};
    change();
  }
  bool has(const std::string& name) const {
    std::lock_guard lock{mutex};
    return host.count(name);
  }
  bool knows(const std::string& network, const std::string& card) const {
    std::lock_guard lock{mutex};
    auto at = cards.find(network);
    return at != cards.end() && at->second.count(card);
  }

  network_traits traits() const noexcept override { return is; }
  const network_keys& keys() const noexcept override {
    static constexpr config_key known[] = {{"parent", forms::interface_name, "", "A link", {.when = applies::stopped}}};
    static constexpr network_keys all{known};
    return all;
  }
  outcome<config_map> complete(const managed_network& wanted, const managed_network*,
                               std::span<const managed_network>) const override {
    if (auto good = keys().check(wanted.config); !good) return tl::unexpected{good.error()};
    return wanted.config;
  }
  outcome<void> check_beside(const managed_network& it, const managed_network& other) const override {
    if (get(it.config, "parent").empty() || get(it.config, "parent") != get(other.config, "parent")) return {};
    return fail(fault::in_use, "Both lie on one link");
  }
  outcome<network_applied> apply(const network_setup& setup) const override {
    auto& it = setup.network;
    applying.pass();
    if (auto good = plainly("apply"); !good) return tl::unexpected{good.error()};
    std::filesystem::create_directories(it.dir);
    std::lock_guard lock{mutex};
    host[it.name] = it.config;
    ++applied;
    return {};
  }
  outcome<void> attach(const managed_network& to, const dhcp_host& nic) const override {
    if (auto good = plainly("attach"); !good) return good;
    set([&] { attached.insert(to.name + '/' + nic.key); });
    return {};
  }
  outcome<void> detach(const managed_network& from, const std::string& key) const override {
    set([&] { attached.erase(from.name + '/' + key); });
    return {};
  }
  outcome<void> remove(const managed_network& it) const override {
    if (auto good = plainly("remove"); !good) return good;
    std::lock_guard lock{mutex};
    host.erase(it.name);
    return {};
  }
  std::string link(const managed_network& it) const override { return it.name; }
  const network_service* service() const noexcept override { return program.empty() ? nullptr : this; }

  outcome<std::vector<std::string>> command(const managed_network&, int) const override {
    std::lock_guard lock{mutex};
    return program;
  }
  std::string note(const managed_network& of) const override { return of.dir + "/running"; }
  outcome<void> check_free(const managed_network&) const override { return plainly("check_free"); }
  std::string_view reason(int exit_code) const noexcept override { return exit_code == 1 ? "a bad mood" : ""; }
  outcome<std::vector<dhcp_host>> hosts(const managed_network&) const override { return std::vector<dhcp_host>{}; }
  outcome<std::string> choose_address(const managed_network&, const address_request&) const override {
    return fail(fault::unsupported, "This network allocates no addresses");
  }
  outcome<dhcp_notice> change_hosts(const managed_network& of, const std::vector<std::string>& remove,
                                    const std::vector<dhcp_host>& enter) const override {
    std::lock_guard lock{mutex};
    for (auto& key : remove) cards[of.name].erase(key);
    for (auto& one : enter) cards[of.name].insert(one.key);
    return dhcp_notice::none;
  }
  outcome<void> check_address(const managed_network&, const std::string&) const override { return {}; }
  outcome<std::vector<dhcp_lease>> leases(const managed_network&) const override { return std::vector<dhcp_lease>{}; }
  outcome<std::string> lease_holder(const managed_network&, const dhcp_host&) const override {
    std::lock_guard lock{mutex};
    return lease;
  }
  outcome<void> release(const managed_network&, const std::string& hwaddr) const override {
    std::lock_guard lock{mutex};
    if (lease == hwaddr) lease.clear();
    return {};
  }
};

} // namespace troupe
