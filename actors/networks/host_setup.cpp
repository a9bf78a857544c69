#include "actors/networks/host_setup.hpp"

#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "net/acl/acl_firewall.hpp"
#include "net/acl/evaluator.hpp"
#include "net/bridge/bridge.hpp"
#include "net/names.hpp"
#include "net/neighbors.hpp"
#include "net/sysctl.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <mutex>
#include <sys/mman.h>

namespace troupe {
namespace {

constexpr std::chrono::seconds tool_patience{10};

// The module's defaults would send the packets of all bridges through the IP firewall, also of the host's own. Our
// bridges ask for that themselves.
void load_bridge_netfilter() {
  static std::mutex one_at_a_time;
  std::lock_guard lock{one_at_a_time};
  if (has_bridge_netfilter() || !run_program({"modprobe", "br_netfilter"}, {.deadline = tool_patience})) return;
  for (std::string tool : {"arptables", "ip6tables", "iptables"})
    static_cast<void>(set_net_sysctl("bridge/bridge-nf-call-" + tool, "0"));
}

// A TCP connection to the host itself stays when a forward begins to cover its port. A UDP flow would never end.
bool has_stale_translation(const network_setup& before, const network_setup& now, const tracked_flow& flow) {
  auto translates = [&](auto& listener) { return listener.translates(flow); };
  auto has_listener = [&](const network_setup& setup) {
    return std::ranges::any_of(setup.listeners, translates) || std::ranges::any_of(setup.peer_listeners, translates);
  };
  if (flow.is_translated()) return has_listener(before) && !has_listener(now);
  return flow.sent.protocol == IPPROTO_UDP &&
         std::ranges::any_of(now.listeners, [&](auto& it) { return it.accepts(flow.sent); });
}

// A connection from before the first ACL has no mark that says which of its ends are on the LAN.
outcome<std::set<std::string>> lan_addresses_of_denied_flows(const network_setup& now) {
  std::set<std::string> seen, out;
  if (!now.acls.filters() || !now.network.config.contains("bridge.external_interfaces")) return out;
  std::vector<cidr> ends;
  TRY(forget_flows([&](const tracked_flow& flow) {
    if (flow.mark != 0 || final_action(evaluate(now.acls, flow.delivered)) == acl_action::allow) return false;
    for (const auto& end : {flow.delivered.source, flow.delivered.destination})
      if (contains(now.acls.inside, end) && !contains(now.acls.host, end) && seen.insert(ip_text(end)).second)
        ends.push_back(end);
    return false;
  }));
  if (ends.empty()) return out;
  auto plan = TRY(plan_bridge(now.network.name, now.network.config, now.network.member));
  auto ports = TRY(locate_neighbors(plan.name, ends));
  for (size_t i = 0; i < ends.size(); ++i)
    if (std::ranges::count(plan.external, ports[i], &external_interface::name) > 0) out.insert(ip_text(ends[i]));
  return out;
}

bool has_resolved() {
  std::error_code none;
  return std::filesystem::exists("/run/systemd/resolve/io.systemd.Resolve", none) &&
         std::filesystem::equivalent("/proc/1/ns/net", "/proc/self/ns/net", none);
}

} // namespace

std::string prepare_kernel_for_acls(const network_setup& setup) {
  if (!setup.acls.filters()) return {};
  load_bridge_netfilter();
  if (!has_bridge_netfilter())
    return "The kernel has no br_netfilter, so ACLs do not apply between the instances of the bridge";
  if (!can_filter_frames())
    return "The kernel has no nft_meta_bridge, so frames with a VLAN tag bypass the ACLs between the instances of the "
           "bridge";
  return {};
}

outcome<void> forget_stale_flows(const network_setup& before, const network_setup& now) {
  bool isolates = is_isolated(now.network.config);
  if (!now.acls.filters() && !isolates && before.listeners.empty() && now.listeners.empty()) return {};
  auto on_lan = TRY(lan_addresses_of_denied_flows(now));
  auto is_on_lan = [&](const cidr& end) { return !on_lan.empty() && on_lan.contains(ip_text(end)); };
  return forget_flows([&](const tracked_flow& flow) {
    if (isolates && !flow.is_translated() && now.acls.enters(flow.sent)) return true;
    lan_ends lan{flow.mark == from_lan_mark || is_on_lan(flow.delivered.source),
                 flow.mark == to_lan_mark || is_on_lan(flow.delivered.destination)};
    return has_stale_translation(before, now, flow) ||
           (now.acls.filters() && final_action(evaluate(now.acls, flow.delivered, lan)) != acl_action::allow);
  });
}

// Any other domain may exist outside too, and the host would lose its names.
std::vector<std::string> resolver_settings(const network_driver& driver, const managed_network& network,
                                           int link_index) {
  auto value = [&](std::string_view key) {
    return std::string{value_or_default(driver.keys().known, network.config, key)};
  };
  auto gateways = driver.gateways(network);
  auto domain = lower(value("dns.domain")), chosen = value("dns.host_resolution");
  bool wanted = chosen.empty() ? is_within_domain(domain, "lxd") : is_true(chosen);
  if (!wanted || driver.traits().is_logical || gateways.empty() || value("dns.mode") == "none") return {};
  return {driver.link(network), std::to_string(link_index), ip_text(gateways.front()), domain};
}

// The server comes last: until then, the link could get the queries for other domains.
outcome<void> configure_resolver(const std::string& link, const std::vector<std::string>& settings) {
  if (!has_resolved()) return {};
  auto call = [&](const char* verb, const std::string& value) {
    std::vector<std::string> command{"resolvectl", verb, link, value};
    std::erase(command, "");
    return run_program(command, {.deadline = tool_patience}).map([](auto&&) {});
  };
  if (settings.empty()) return call("revert", "");
  for (auto* verb : {"default-route", "dnssec", "dnsovertls"}) TRY(call(verb, "no"));
  TRY(call("domain", '~' + settings[3]));
  return call("dns", settings[2]);
}

outcome<std::string> run_with_input(std::vector<std::string> command, const std::string& input) {
  unique_fd file{::memfd_create("input", MFD_CLOEXEC)};
  if (!file) return fail_errno(errno, "Cannot create a file in memory");
  TRY(write_all(file.get(), input, "the input of " + command.front(), 0));
  return run_program(std::move(command), {file.get(), tool_patience});
}

outcome<void> check_raw_dnsmasq(const std::string& lines) {
  auto done = run_with_input({"dnsmasq", "--test", "--conf-file=-"}, lines + '\n');
  return done ? outcome<void>{} : fail(fault::invalid, "Invalid \"raw.dnsmasq\": " + done.error().message);
}

} // namespace troupe
