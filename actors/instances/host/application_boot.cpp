#include "actors/instances/host/application_boot.hpp"

#include "actors/config/application.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"
#include "backends/image/oci/image_config.hpp"
#include "backends/image/volume_metadata.hpp"
#include "messages/try.hpp"
#include "net/cidr.hpp"
#include "net/eui64.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<config_map> defaults_from_incus(const config_map& config, const root_mount& root) {
  config_map out;
  if (config.contains("image.oci.digest") || config.contains("image.oci.command")) return out;
  auto bundle = TRY(volume_metadata::open(root)).read_bundle();
  if (!bundle && bundle.error().code == fault::not_found) return out;
  for (auto& [key, value] : TRY(bundle.and_then(oci::properties_of_bundle))) out.emplace("image." + key, value);
  return out;
}

struct application_nics {
  std::vector<std::string> with_dhcp, others, ipv6_nameservers;
};

// The container has no DHCPv6 client, and SLAAC would come after the application's start.
void assign_ipv6(boot_plan& plan, const nic_facts& nic, const cidr& gateway) {
  auto own = nic.ipv6.empty() ? nic.allocated_ipv6 : nic.ipv6;
  if (own.empty() && gateway.prefix == 64) own = ip_text(eui64_address(gateway, nic.hwaddr));
  auto planned = std::ranges::find(plan.nics, nic.name, &nic_plan::name);
  if (planned == plan.nics.end() || !parse_ip(own) || get(nic.config, "ipv6.address") == "none") return;
  planned->addresses.push_back(own + '/' + std::to_string(gateway.prefix));
}

outcome<application_nics> plan_addresses(const snapshot& records, planned_boot& boot) {
  application_nics out;
  for (const auto& nic : nics_of(boot.effective)) {
    auto network = load<schema::NetworkSpec>(records, table::networks,
                                             network_of_nic(records, boot.effective.project, nic.config).key());
    auto config = network ? config_in(*network) : config_map{};
    if (network && network->read([](auto n) { return n.getType() == "ovn"; }) &&
        !get(boot.plan.config, "oci.dns.aliases").empty())
      return fail(fault::unsupported, "Device \"" + nic.device + "\": an OVN network does not support oci.dns.aliases");
    const bool has_dhcp = !has_word("routed ipvlan p2p", get(nic.config, "nictype")) &&
                          get(nic.config, "ipv4.address") != "none" && get(config, "ipv4.address") != "none" &&
                          is_true(get(config, "ipv4.dhcp", "true"));
    (has_dhcp ? out.with_dhcp : out.others).push_back(nic.name);
    if (auto gateway = parse_cidr(get(config, "ipv6.address"))) {
      assign_ipv6(boot.plan, nic, *gateway);
      out.ipv6_nameservers.push_back(ip_text(*gateway));
    }
  }
  return out;
}

std::vector<std::string> volumes_to_fill(const planned_boot& boot) {
  std::vector<std::string> out;
  for (const auto& mount : boot.plan.mounts)
    if (auto disk = boot.effective.devices.find(mount.device);
        disk != boot.effective.devices.end() && is_true(get(disk->second, "initial.copy")) && !mount.readonly)
      out.push_back(mount.path);
  return out;
}

void fill_network(schema::ApplicationLaunch::Builder to, const config_map& config, const application_nics& nics) {
  auto servers = words_of(get(config, "oci.dns.nameservers")), search = words_of(get(config, "oci.dns.search")),
       hosts = words_of(get(config, "oci.hosts"));
  if (servers.empty() && nics.with_dhcp.empty()) servers = nics.ipv6_nameservers;
  if (auto domain = get(config, "oci.dns.domain"); !domain.empty()) search.emplace(search.begin(), domain);
  fill(to.initDhcpNics(count(nics.with_dhcp)), nics.with_dhcp);
  fill(to.initOtherNics(count(nics.others)), nics.others);
  fill(to.initNameservers(count(servers)), servers);
  fill(to.initSearch(count(search)), search);
  fill(to.initHosts(count(hosts)), hosts);
}

outcome<message<schema::ApplicationLaunch>> launch_request(const planned_boot& boot, const application_nics& nics) {
  const auto config = with_image_defaults(boot.plan.config);
  if (!parse_signal(config.at("oci.stop_signal")))
    return fail(fault::invalid, "The image has an unknown stop signal; set oci.stop_signal");
  const auto command = TRY(application_command(config)), volumes = volumes_to_fill(boot);
  const std::string hostname{get(config, "oci.hostname", boot.plan.name)};
  auto environment = environment_in(config);
  environment.insert({{"PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
                      {"HOSTNAME", hostname},
                      {"container", "lxc"}});
  return message<schema::ApplicationLaunch>::make([&](schema::ApplicationLaunch::Builder out) {
    fill(out.initCommand(count(command)), command);
    fill(out.initEnvironment(count(environment)), environment);
    fill(out.initVolumes(count(volumes)), volumes);
    out.setUser(config.at("oci.user"));
    out.setGroups(std::string{get(config, "oci.groups")});
    out.setCwd(config.at("oci.cwd"));
    out.setHasInput(is_true(get(config, "oci.stdin", "true")));
    out.setHasInit(is_true(get(config, "oci.init")));
    out.setHostname(hostname);
    fill_network(out, config, nics);
  });
}

} // namespace

outcome<std::optional<application_boot>> prepare_application(const services& with, planned_boot& boot) {
  if (!is_application(boot.plan.config) || !boot.plan.drives.empty()) return std::nullopt;
  auto found = TRY(defaults_from_incus(boot.plan.config, boot.plan.root));
  for (auto* config : {&boot.plan.config, &boot.effective.config}) config->insert(found.begin(), found.end());
  auto nics = TRY(plan_addresses(with.db.read(), boot));
  auto request = TRY(launch_request(boot, nics));
  auto socket = TRY(launch_socket::open(boot.plan));
  return application_boot{std::move(socket), request, std::move(found)};
}

} // namespace troupe
