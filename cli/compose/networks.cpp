#include "cli/compose/conversion.hpp"
#include "cli/compose/names.hpp"
#include "runtime/base/text.hpp"

#include <arpa/inet.h>

namespace troupe::compose {
namespace {

/// The first host address of a subnet; "" if it is not one.
std::string first_address(const std::string& subnet, bool is_ipv6) {
  int family = is_ipv6 ? AF_INET6 : AF_INET;
  size_t bits = is_ipv6 ? 128 : 32, slash = subnet.find('/');
  auto prefix = parse_number<size_t>(subnet.substr(slash + 1));
  std::array<uint8_t, sizeof(in6_addr)> bytes{};
  if (!prefix || *prefix >= bits || inet_pton(family, subnet.substr(0, slash).c_str(), bytes.data()) != 1) return "";
  for (auto bit = *prefix; bit < bits; ++bit) bytes[bit / 8] &= static_cast<uint8_t>(~(0x80U >> bit % 8));
  bytes[bits / 8 - 1] |= 1U;
  std::array<char, INET6_ADDRSTRLEN> text{};
  return inet_ntop(family, bytes.data(), text.data(), text.size());
}

void add_subnet(json& config, const section& pool) {
  auto subnet = pool["subnet"].text();
  bool is_ipv6 = subnet.find(':') != subnet.npos;
  auto first = first_address(subnet, is_ipv6);
  if (first.empty()) return pool["subnet"].invalid('"' + subnet + "\" is not a subnet such as 10.5.0.0/24");
  auto address = pool["gateway"].text(first) + subnet.substr(subnet.find('/'));
  if (!config.emplace(is_ipv6 ? "ipv6.address" : "ipv4.address", address).second)
    pool.refuse("a network has one subnet of each address family");
  if (is_ipv6) config["ipv6.dhcp.stateful"] = "true"; // for static addresses
}

json bridge_config(const stack_draft& stack, const section& network, bool is_internal) {
  auto out = label_config(network, stack.source.known);
  for (const auto& pool : network["ipam"]["config"].items()) add_subnet(out, pool);
  for (std::string family : {"ipv4", "ipv6"}) {
    out.emplace(family + ".address", network["enable_" + family].flag(family == "ipv4") ? "auto" : "none");
    if (out[family + ".address"] == "none") continue;
    out[family + ".nat"] = is_internal ? "false" : "true";
    if (is_internal) out[family + ".routing"] = "false";
  }
  if (auto mtu = network["driver_opts"]["com.docker.network.driver.mtu"].text(); !mtu.empty()) out["bridge.mtu"] = mtu;
  out["security.isolated"] = "true";
  return out;
}

stack_network declare_network(stack_draft& stack, const section& network) {
  if (network["external"].flag()) return {bridge_name(network["name"].text(network.key()))};
  auto whole_name = network["name"].text(stack.scoped_name(network.key(), stack.to.inherits_networks));
  stack_network out{bridge_name(whole_name), network["internal"].flag()};
  json entry{{"name", out.name},
             {"type", "bridge"},
             {"description", "Compose network " + whole_name},
             {"config", bridge_config(stack, network, out.is_internal)}};
  if (stack.to.inherits_networks) entry["project"] = "default";
  stack.out.document["networks"].push_back(std::move(entry));
  return out;
}

struct ranked_nic {
  std::tuple<bool, int64_t, int64_t> rank; // the highest becomes eth0, which has the default route
  json device;
};

ranked_nic attach_network(service_draft& service, const section& use) {
  auto& stack = service.stack;
  auto declared = stack.root["networks"];
  if (use.key() != "default" && !declared.peek().contains(use.key()))
    use.invalid("the top-level \"networks\" does not have it");
  if (!stack.networks.contains(use.key())) stack.networks[use.key()] = declare_network(stack, declared[use.key()]);
  const auto& network = stack.networks.at(use.key());
  json device{{"type", "nic"}, {"network", network.name}};
  for (const auto& [key, option] : text_map{{"ipv4_address", "ipv4.address"},
                                            {"ipv6_address", "ipv6.address"},
                                            {"mac_address", "hwaddr"},
                                            {"interface_name", "name"}})
    if (auto value = use[key].text(); !value.empty()) device[option] = value;
  for (const auto& alias : use["aliases"].texts()) service.aliases.insert(alias);
  return {{!network.is_internal, use["gw_priority"].number().value_or(0), use["priority"].number().value_or(0)},
          device};
}

void convert_nics(service_draft& service) {
  auto uses = service.keys["networks"].members();
  if (uses.empty()) uses.push_back(service.keys["networks"]["default"]);
  std::vector<ranked_nic> nics;
  nics.reserve(uses.size());
  for (const auto& use : uses) nics.push_back(attach_network(service, use));
  std::ranges::stable_sort(nics, std::greater{}, &ranked_nic::rank);
  if (auto address = service.keys["mac_address"].text(); !address.empty()) nics[0].device.emplace("hwaddr", address);
  for (size_t i = 0; i < nics.size(); ++i) {
    auto name = "eth" + std::to_string(i);
    nics[i].device.emplace("name", name);
    service.devices[name] = nics[i].device;
  }
}

void convert_name_resolution(service_draft& service) {
  const auto& keys = service.keys;
  auto hostname = keys["hostname"].text();
  service.set("oci.hostname", hostname);
  if (!hostname.empty()) service.aliases.insert(hostname);
  if (keys["dns"].is_set() && service.stack.root["services"].peek().size() > 1)
    keys["dns"].warn("the network's DNS server is used instead, because only it knows the other services");
  service.set("oci.dns.nameservers", joined(keys["dns"].texts(), ","));
  auto domains = keys["dns_search"].texts();
  std::erase(domains, "."); // stands for none
  service.set("oci.dns.search", joined(domains, ","));
  auto hosts = keys["extra_hosts"].texts();
  for (auto& one : hosts) {
    if (auto end = one.find_first_of("=:"); end != one.npos) one[end] = '=';
    std::erase_if(one, [](char c) { return c == '[' || c == ']' || c == ' '; });
  }
  service.set("oci.hosts", joined(hosts, ","));
}

} // namespace

void convert_networks(service_draft& service) {
  convert_name_resolution(service);
  auto given = service.keys["network_mode"];
  auto mode = given.text();
  if (!mode.empty() && !service.keys["networks"].peek().empty()) return given.invalid("it excludes \"networks\"");
  if (mode == "bridge" || mode == "default") return; // the profile's network, which other stacks share
  for (const auto& name : service.stack.to.profile_nics) service.devices[name] = {{"type", "none"}};
  if (mode == "none") return;
  if (!mode.empty())
    given.refuse("a container cannot share the network namespace of \"" + mode + "\"; use ports and networks");
  convert_nics(service);
  service.aliases.erase(service.name);
  if (service.stack.to.allows_aliases)
    service.set("oci.dns.aliases", joined(service.aliases, ","));
  else if (!service.aliases.empty())
    service.stack.out.found.warnings.insert("services." + service.keys.key() +
                                            ": in a restricted project, its only DNS name is " + service.name);
}

} // namespace troupe::compose
