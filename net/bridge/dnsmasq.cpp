#include "messages/try.hpp"
#include "net/bridge/dhcp.hpp"
#include "net/bridge/dhcp_files.hpp"
#include "net/bridge/port_holder.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "net/ranges.hpp"
#include "net/small_file.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

namespace troupe {
namespace {

using arguments = std::vector<std::string>;

bool has_dns(const bridge_plan& plan) { return plan.dns_mode != "none" && !(plan.ipv4.empty() && plan.ipv6.empty()); }
bool gives_v4(const bridge_plan& plan) { return plan.ipv4_dhcp && !plan.ipv4.empty(); }
bool is_needed(const bridge_plan& plan) { return has_dns(plan) || gives_v4(plan) || !plan.ipv6.empty(); }

/// "first,last" of each range, or of the whole subnet but its first and the bridge's usual address.
std::vector<std::string> range_pairs(const std::string& ranges, const std::string& address, int last) {
  std::vector<std::string> out;
  auto subnet = parse_cidr(address);
  if (!subnet) return out;
  if (ranges.empty()) return {ip_text(nth_address(*subnet, 2)) + "," + ip_text(nth_address(*subnet, last))};
  auto parsed = parse_ranges(ranges, subnet->family);
  if (!parsed) return out;
  for (auto& range : *parsed) out.push_back(ip_text(range.first) + "," + ip_text(range.last));
  return out;
}

std::string ip_of(const std::string& address) { return address.substr(0, address.find('/')); }

std::string peer_hosts_path(const std::string& dir) { return dir + "/dnsmasq.peers"; }

// dnsmasq reads its configuration and binds to the bridge only at its start. Tags that nothing uses put both into the
// command, so that a change restarts it.
outcome<void> add_restart_causes(arguments& to, const bridge_plan& plan, const std::string& dir, int bridge_index) {
  to.push_back("--tag-if=set:ifindex-" + std::to_string(bridge_index));
  to.push_back("--conf-file=" + (plan.raw_dnsmasq.empty() ? "/dev/null" : dir + "/dnsmasq.raw"));
  if (plan.raw_dnsmasq.empty()) return {};
  to.push_back("--tag-if=set:raw-" + sha256_hex(plan.raw_dnsmasq).substr(0, 16));
  return update_file(dir + "/dnsmasq.raw", plan.raw_dnsmasq + '\n').map([](bool) {});
}

/// Of both families together. By itself it stops at 1,000, whatever the subnet.
std::string leases_max(const bridge_plan& plan) {
  constexpr unsigned least = 1000, most = 1u << 20;
  auto subnet = parse_cidr(plan.ipv4, AF_INET);
  unsigned addresses = subnet && subnet->prefix >= 12 ? 1u << (32 - subnet->prefix) : subnet ? most : least;
  return std::to_string(std::clamp(plan.ipv6_stateful ? 2 * addresses : addresses, least, most));
}

void add_common(arguments& to, const bridge_plan& plan, const std::string& dir, const dhcp_account& account) {
  to.insert(to.end(),
            {"--keep-in-foreground", "--pid-file=", "--log-facility=-", "--bind-interfaces", "--except-interface=lo",
             "--interface=" + plan.name, "--no-ping", "--quiet-dhcp", "--quiet-dhcp6", "--quiet-ra",
             "--dhcp-no-override", "--dhcp-authoritative", "--dhcp-rapid-commit",
             "--dhcp-lease-max=" + leases_max(plan), "--dhcp-leasefile=" + lease_path(dir),
             "--dhcp-hostsdir=" + hosts_path(dir), "--user=" + account.user, "--group=" + account.group});
  for (auto* address : {&plan.ipv4, &plan.ipv6})
    if (!address->empty()) to.push_back("--listen-address=" + ip_of(*address));
}

/// The host's own /etc/hosts stays out: its names are none of the instances' business, and would win over theirs.
void add_dns(arguments& to, const bridge_plan& plan, const std::string& dir) {
  if (!has_dns(plan)) {
    to.push_back("--port=0");
    return;
  }
  to.insert(to.end(), {"--no-hosts", "--domain=" + plan.domain, "--local=/" + plan.domain + "/",
                       "--interface-name=_gateway." + plan.domain + "," + plan.name});
  if (plan.dns_mode == "managed") to.push_back("--dhcp-ignore-names"); // a client cannot take another one's name
  to.push_back("--addn-hosts=" + aliases_path(dir));
  if (plan.overlay) to.push_back("--addn-hosts=" + peer_hosts_path(dir));
  // The host's resolver may send these queries to the bridge, so passing them on could loop.
  if (gives_v4(plan))
    to.push_back("--rev-server=" + cidr_text(plan.overlay.value_or(network_of(*parse_cidr(plan.ipv4)))));
  if (auto subnet = parse_cidr(served_ipv6(plan))) to.push_back("--rev-server=" + cidr_text(network_of(*subnet)));
}

void add_v4(arguments& to, const bridge_plan& plan) {
  if (!gives_v4(plan)) return;
  for (auto& pair : range_pairs(plan.ipv4_ranges, plan.ipv4, -2))
    to.push_back("--dhcp-range=" + pair + "," + plan.ipv4_expiry);
  if (!plan.ipv4_gateway.empty()) to.push_back("--dhcp-option-force=option:router," + plan.ipv4_gateway);
  if (plan.mtu != 1500) to.push_back("--dhcp-option-force=option:mtu," + std::to_string(plan.mtu));
  if (!plan.dns_search.empty())
    to.push_back("--dhcp-option-force=option:domain-search," + joined(plan.dns_search, ","));
}

/// Router advertisements in every case: without them instances would have no route.
void add_v6(arguments& to, const bridge_plan& plan) {
  auto subnet = parse_cidr(served_ipv6(plan), AF_INET6);
  if (!subnet) return;
  to.push_back("--enable-ra");
  bool is_slaac_subnet = subnet->prefix == 64 && served_ipv6(plan) == plan.ipv6;
  const auto whole = "--dhcp-range=" + (is_slaac_subnet ? "::,constructor:" + plan.name : ip_text(network_of(*subnet)));
  if (subnet->prefix > 64 && !(plan.ipv6_dhcp && plan.ipv6_stateful)) { // too small for SLAAC
    to.push_back(whole + ",static," + std::to_string(subnet->prefix));
  } else if (!plan.ipv6_dhcp) {
    to.push_back(whole + ",ra-only,ra-names");
  } else if (!plan.ipv6_stateful) {
    to.push_back(whole + ",ra-stateless,ra-names");
  } else {
    for (auto& pair : range_pairs(plan.ipv6_ranges, served_ipv6(plan), -1))
      to.push_back("--dhcp-range=" + pair + "," + std::to_string(subnet->prefix) + "," + plan.ipv6_expiry);
  }
  if (!plan.dns_search.empty())
    to.push_back("--dhcp-option-force=option6:domain-search," + joined(plan.dns_search, ","));
}

/// The folder's name becomes part of arguments in which commas and quotes have a meaning to dnsmasq.
bool is_plain_path(const std::string& dir) {
  return dir.starts_with('/') && dir.find_first_of(std::string_view{",\"\\ \t\r\n\0", 8}) == dir.npos;
}

struct port_wish {
  std::string address; // of the bridge, or any
  uint16_t number;
  int type;
  bool shared = false; // as DHCP servers share theirs, each for an interface of its own
};

std::vector<port_wish> ports_of(const bridge_plan& plan) {
  std::vector<port_wish> out;
  for (auto* address : {&plan.ipv4, &plan.ipv6})
    for (int type : {SOCK_DGRAM, SOCK_STREAM})
      if (has_dns(plan) && !address->empty()) out.push_back({ip_of(*address), 53, type});
  if (gives_v4(plan)) out.push_back({"0.0.0.0", 67, SOCK_DGRAM, true});
  if (plan.ipv6_dhcp && !plan.ipv6.empty()) out.push_back({"::", 547, SOCK_DGRAM, true});
  return out;
}

/// errno; 0: it is free.
int try_port(const port_wish& wish) {
  auto address = parse_ip(wish.address);
  bool v4 = address->family == AF_INET;
  unique_fd socket{::socket(address->family, wish.type | SOCK_CLOEXEC, 0)};
  int one = 1;
  ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  if (wish.shared) ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEPORT, &one, sizeof one);
  if (!v4) ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof one);
  sockaddr_in in{};
  sockaddr_in6 in6{};
  in.sin_family = AF_INET;
  in6.sin6_family = AF_INET6;
  in.sin_port = in6.sin6_port = htons(wish.number);
  std::memcpy(&in.sin_addr, address->bytes.data(), sizeof in.sin_addr);
  std::memcpy(&in6.sin6_addr, address->bytes.data(), sizeof in6.sin6_addr);
  auto* name = v4 ? reinterpret_cast<const sockaddr*>(&in) : reinterpret_cast<const sockaddr*>(&in6);
  return !socket || ::bind(socket.get(), name, v4 ? sizeof in : sizeof in6) < 0 ? errno : 0;
}

} // namespace

std::string served_ipv6(const bridge_plan& plan) {
  auto own = parse_cidr(plan.ipv6);
  return own && own->prefix < 64 ? ip_text(*own) + "/64" : plan.ipv6;
}

outcome<bool> write_peer_hosts(const bridge_plan& plan, const std::string& dir,
                               const std::vector<std::pair<std::string, std::string>>& hosts) {
  std::string text;
  for (auto& [address, name] : hosts)
    if (parse_ip(address) && is_host_label(name)) text += address + ' ' + name + '.' + plan.domain + ' ' + name + '\n';
  return update_file(peer_hosts_path(dir), text, 0644);
}

outcome<void> check_dhcp_ports(const bridge_plan& plan) {
  for (auto& wish : ports_of(plan)) {
    if (try_port(wish) != EADDRINUSE) continue; // what else may be wrong dnsmasq says itself
    auto holder = find_port_holder(wish.number, wish.type == SOCK_STREAM);
    auto what = "Port " + std::to_string(wish.number) + " on " + (wish.shared ? "this host" : wish.address) +
                " is in use by " + (holder.empty() ? "another program" : holder);
    return fail(fault::in_use,
                what + (wish.number == 53 ? ", so the network has no DNS server: configure that program to listen only "
                                            "on its own addresses, or set \"dns.mode\" to none"
                                          : ", so the network has no DHCP server"));
  }
  return {};
}

outcome<arguments> dnsmasq_command(const bridge_plan& plan, const std::string& dir, int bridge_index) {
  if (!is_interface_name(plan.name)) return fail(fault::invalid, "The bridge's name is malformed");
  if (!is_needed(plan)) return arguments{};
  if (!is_plain_path(dir))
    return fail(fault::invalid, "The network's directory must be absolute and without spaces and commas");
  auto program = TRY(require_program("dnsmasq"));
  auto account = TRY(find_dhcp_account());
  TRY(prepare_dhcp_dir(dir, account));
  arguments out{program};
  add_common(out, plan, dir, account);
  TRY(add_restart_causes(out, plan, dir, bridge_index));
  add_dns(out, plan, dir);
  add_v4(out, plan);
  add_v6(out, plan);
  return out;
}

} // namespace troupe
