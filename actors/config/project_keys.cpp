#include "actors/config/project_keys.hpp"

#include "actors/records/names.hpp"
#include "actors/records/project_shares.hpp"
#include "backends/instance/id_maps.hpp"
#include "messages/try.hpp"
#include "net/names.hpp"
#include "net/ranges.hpp"
#include "net/rates.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// "lxdbr0:192.0.2.0/24, lxdbr0:2001:db8::/64"
bool are_network_subnets(std::string_view value) {
  auto words = words_of(value);
  return std::all_of(words.begin(), words.end(), [](std::string_view word) {
    auto colon = word.find(':');
    if (colon == word.npos || !is_interface_name(word.substr(0, colon))) return false;
    auto subnet = word.substr(colon + 1);
    return is_well_formed(forms::subnets_v4, subnet) || is_well_formed(forms::subnets_v6, subnet);
  });
}

constexpr value_form network_subnets{"string", "a list of NETWORK:SUBNET", are_network_subnets};
constexpr value_form id_ranges{"string", "a list of IDs and ranges of IDs",
                               [](std::string_view v) { return parse_id_ranges(v).has_value(); }};
constexpr value_form imposed_rate{"string", "a rate like 100Mbit, up to 30Gbit", [](std::string_view v) {
                                    return parse_bits(v).value_or(UINT64_MAX) <= 30'000'000'000;
                                  }};
constexpr value_form address_ranges{
    "string", "a list of addresses, subnets and ranges", [](std::string_view v) {
      return std::ranges::all_of(words_of(v), [](auto& word) { return parse_address_range(word).has_value(); });
    }};
constexpr key_traits block_or_allow{.choices = "block allow"};

// clang-format off
constexpr config_key project_rows[] = {
    {"backups.compression_algorithm", forms::compression, "", "Compression of backups; empty: the server's setting"},
    {"features.images", forms::boolean, "false", "Whether the project has its own images and aliases"},
    {"features.networks", forms::boolean, "false",
     "Whether the project has its own networks. Outside of project default, they are of type ovn"},
    {"features.networks.zones", forms::boolean, "false", "Whether the project has its own network zones"},
    {"features.profiles", forms::boolean, "false", "Whether the project has its own profiles"},
    {"features.storage.buckets", forms::boolean, "false", "Whether the project has its own storage buckets"},
    {"features.storage.volumes", forms::boolean, "false", "Whether the project has its own custom volumes"},
    {"images.auto_update_cached", forms::boolean, "",
     "Whether cached remote images are updated automatically; empty: the server's setting"},
    {"images.auto_update_interval", forms::whole, "",
     "Hours between checks for image updates; empty: the server's setting"},
    {"images.compression_algorithm", forms::compression, "",
     "Compression of published images; empty: the server's setting"},
    {"images.default_architecture", forms::text, "",
     "Architecture of remote images whose alias has none; empty: the server's setting"},
    {"images.remote_cache_expiry", forms::whole, "",
     "Days until an unused cached image is deleted; empty: the server's setting"},
    {"limits.containers", forms::whole, "", "Maximum number of containers"},
    {"limits.cpu", forms::whole, "", "Maximum sum of the instances' limits.cpu"},
    {"limits.disk", forms::size, "",
     "Maximum total size of root disks and custom volumes; images can use the remainder"},
    {"limits.disk.pool.*", forms::size, "",
     "Maximum total size of root disks and custom volumes on one pool; 0 hides the pool"},
    {shares::event_bytes.key, forms::size, shares::event_bytes.fallback,
     "Maximum size of the events that requests cause in an hour. The default applies if restricted"},
    {"limits.instances", forms::whole, "", "Maximum number of instances"},
    {"limits.memory", forms::size, "", "Maximum sum of the instances' limits.memory"},
    {"limits.networks", forms::whole, "", "Maximum number of the project's own networks"},
    {shares::firewall_entries.key, forms::whole, shares::firewall_entries.fallback,
     "Maximum number of addresses and ports in address sets, ACLs and forwards. The default applies if restricted"},
    {shares::firewall_rules.key, forms::whole, shares::firewall_rules.fallback,
     "Maximum number of ACL rules and health checks, summed over the networks. The default applies if restricted"},
    {"limits.networks.uplink_ips.ipv4.*", forms::whole, "", "Maximum number of IPv4 router and listen addresses on one uplink"},
    {"limits.networks.uplink_ips.ipv6.*", forms::whole, "", "Maximum number of IPv6 router and listen addresses on one uplink"},
    {shares::operations.key, forms::whole, shares::operations.fallback,
     "Maximum number of running operations on a server. The default applies if restricted"},
    {"limits.processes", forms::whole, "", "Maximum sum of the instances' limits.processes"},
    {shares::records.key, forms::whole, shares::records.fallback,
     "Maximum number of resources in the database. The default applies if restricted"},
    {shares::record_bytes.key, forms::size, shares::record_bytes.fallback,
     "Maximum size of their records. The default applies if restricted"},
    {shares::streams.key, forms::whole, shares::streams.fallback,
     "Maximum number of commands, consoles, downloads and event streams on a server. The default applies if restricted"},
    {"limits.virtual-machines", forms::whole, "", "Maximum number of VMs"},
    {"restricted", forms::boolean, "false", "Whether the restricted.* keys apply"},
    {"restricted.backups", forms::text, "block", "Backups of instances", block_or_allow},
    {"restricted.backups.jobs", forms::text, "", "Backup jobs from which the project's operators may restore its own backups; empty: none"},
    {"restricted.cluster.groups", forms::text, "", "Cluster groups that may run the project's instances; empty: all"},
    {"restricted.cluster.target", forms::text, "block", "Choosing the cluster member by its name", block_or_allow},
    {"restricted.containers.interception", forms::text, "block", "System call interception; full also allows mounts of file systems",
     {.choices = "block allow full"}},
    {"restricted.containers.lowlevel", forms::text, "block", "raw.*, linux.sysctl.* and id map sizes", block_or_allow},
    {"restricted.containers.nesting", forms::text, "block", "security.nesting", block_or_allow},
    {"restricted.containers.privilege", forms::text, "unprivileged", "How privileged containers may be",
     {.choices = "unprivileged isolated allow"}},
    {"restricted.devices.disk", forms::text, "managed", "Disks besides the root disk",
     {.choices = "managed block allow"}},
    {"restricted.devices.disk.paths", forms::text, "", "Host directories that may contain disk sources; empty: all"},
    {"restricted.devices.gpu", forms::text, "block", "GPU devices", block_or_allow},
    {"restricted.devices.infiniband", forms::text, "block", "Infiniband devices", {.choices = "block"}},
    {"restricted.devices.nic", forms::text, "managed", "NICs", {.choices = "managed block allow"}},
    {"restricted.devices.pci", forms::text, "block", "PCI devices", block_or_allow},
    {"restricted.devices.proxy", forms::text, "block", "Proxy devices", block_or_allow},
    {"restricted.devices.unix-block", forms::text, "block", "Block devices of the host", block_or_allow},
    {"restricted.devices.unix-char", forms::text, "block", "Character devices of the host", block_or_allow},
    {"restricted.devices.unix-hotplug", forms::text, "block", "Hotplugged devices of the host", block_or_allow},
    {"restricted.devices.usb", forms::text, "block", "USB devices", block_or_allow},
    {"restricted.idmap.gid", id_ranges, "", "Groups of the host that raw.idmap may name (1000,2000-2010); empty: none"},
    {"restricted.idmap.uid", id_ranges, "", "Users of the host that raw.idmap may name; empty: none"},
    {"restricted.images.servers", forms::text, "",
     "Allowed image servers, as HOST or HOST:PORT; empty: all with a public address"},
    {"restricted.networks.access", forms::text, "", "Networks that may be used; empty: all"},
    {"restricted.networks.acls", forms::acl_list, "", "ACLs of project default that every NIC has, besides its own"},
    {"restricted.networks.filtering", forms::boolean, "false", "Whether every NIC has MAC, IPv4 and IPv6 filtering"},
    {"restricted.networks.limits.egress", imposed_rate, "", "Highest rate of each NIC's outgoing traffic"},
    {"restricted.networks.limits.ingress", imposed_rate, "", "Highest rate of each NIC's incoming traffic"},
    {"restricted.networks.subnets", network_subnets, "",
     "Subnets, as NETWORK:SUBNET, that may be routed to NICs, or used on an uplink; empty: none"},
    {"restricted.networks.uplinks", forms::text, "", "Uplinks that the project's OVN networks may use; empty: none"},
    {"restricted.networks.zones", forms::domains, "", "Domains in which the project may create network zones; empty: none"},
    {"restricted.networks.zones.peers", address_ranges, "", "Addresses besides public ones to which the project's zones send NOTIFY"},
    {"restricted.snapshots", forms::text, "block", "Snapshots", block_or_allow},
    {"restricted.virtual-machines.lowlevel", forms::text, "block", "raw.qemu", block_or_allow},
    {"security.suspended", forms::boolean, "false", "Whether only administrators can use the project, and no instance can start"},
    {"trash.expiry", forms::span, "1d", "How long deleted data stays in the trash; 0d: there is no trash"},
    {"trash.mode", forms::text, "implicit",
     "What goes to the trash: what a prune or a revert deletes, or also all that is deleted, restored, rebuilt or refreshed",
     {.choices = "implicit all"}},
    {"user.*", forms::text, "", "Free-form user data"},
};
// clang-format on

constexpr key_table project_table{
    .owner = "project", .keys = project_rows, .unsupported = "backups. features. images. limits. replica. restricted."};
constexpr std::string_view unsupported_project_values = "restricted.devices.infiniband=allow";

} // namespace

std::span<const config_key> project_keys() { return project_rows; }

outcome<void> check_project_config(const config_map& config) {
  for (auto& [key, value] : config) {
    TRY(check_text(key, value));
    if (has_word(unsupported_project_values, key + '=' + value))
      return fail(fault::unsupported, "Value \"" + value + "\" of \"" + key + "\" is not supported yet");
    TRY(check_entry(project_table, key, value));
  }
  return {};
}

std::string_view project_value_of(const config_map& config, std::string_view key) {
  return value_or_default(project_rows, config, key);
}

} // namespace troupe
