#include "actors/config/project_keys.hpp"

#include "actors/records/names.hpp"
#include "backends/image/archives.hpp"
#include "backends/instance/id_maps.hpp"
#include "net/names.hpp"

#include <algorithm>
#include <array>

namespace troupe {
namespace {

using enum value_type;

constexpr std::string_view network_subnets = "restricted.networks.subnets";

constexpr project_key project_rows[] = {
    {"backups.compression_algorithm", text, "", "", "", "Compression of backups; empty: the server's setting"},
    {"features.images", boolean, "false", "", "", "Whether the project has its own images and aliases"},
    {"features.networks", boolean, "false", "", "",
     "Whether the project has its own networks. Only project default can have bridges"},
    {"features.profiles", boolean, "false", "", "", "Whether the project has its own profiles"},
    {"features.storage.volumes", boolean, "false", "", "", "Whether the project has its own custom volumes"},
    {"images.auto_update_cached", boolean, "", "", "",
     "Whether cached remote images are updated automatically; empty: the server's setting"},
    {"images.auto_update_interval", whole, "", "", "",
     "Hours between checks for image updates; empty: the server's setting"},
    {"images.compression_algorithm", text, "", "", "", "Compression of published images; empty: the server's setting"},
    {"images.default_architecture", text, "", "", "",
     "Architecture of remote images whose alias has none; empty: the server's setting"},
    {"images.remote_cache_expiry", whole, "", "", "",
     "Days until an unused cached image is deleted; empty: the server's setting"},
    {"limits.containers", whole, "", "", "", "Maximum number of containers"},
    {"limits.cpu", whole, "", "", "", "Maximum sum of the instances' limits.cpu"},
    {"limits.disk", size, "", "", "",
     "Maximum total size of root disks and custom volumes; images can use the remainder"},
    {"limits.disk.pool.*", size, "", "", "",
     "Maximum total size of root disks and custom volumes on one pool; 0 hides the pool"},
    {"limits.instances", whole, "", "", "", "Maximum number of instances"},
    {"limits.memory", size, "", "", "", "Maximum sum of the instances' limits.memory"},
    {"limits.networks", whole, "", "", "", "Maximum number of the project's own networks"},
    {"limits.processes", whole, "", "", "", "Maximum sum of the instances' limits.processes"},
    {"limits.virtual-machines", whole, "", "", "", "Maximum number of VMs"},
    {"restricted", boolean, "false", "", "", "Whether the restricted.* keys apply"},
    {"restricted.backups", text, "block", "block allow", "", "Backups of instances"},
    {"restricted.cluster.groups", text, "", "", "", "Cluster groups that may run the project's instances; empty: all"},
    {"restricted.cluster.target", text, "block", "block allow", "", "Choosing the cluster member by its name"},
    {"restricted.containers.interception", text, "block", "block allow", "full", "System call interception"},
    {"restricted.containers.lowlevel", text, "block", "block allow", "", "raw.*, linux.sysctl.* and id map sizes"},
    {"restricted.containers.nesting", text, "block", "block allow", "", "security.nesting"},
    {"restricted.containers.privilege", text, "unprivileged", "unprivileged isolated allow", "",
     "How privileged containers may be"},
    {"restricted.devices.disk", text, "managed", "managed block allow", "", "Disks besides the root disk"},
    {"restricted.devices.disk.paths", text, "", "", "", "Host directories that may contain disk sources; empty: all"},
    {"restricted.devices.gpu", text, "block", "block allow", "", "GPU devices"},
    {"restricted.devices.infiniband", text, "block", "block", "allow", "Infiniband devices"},
    {"restricted.devices.nic", text, "managed", "managed block allow", "", "NICs"},
    {"restricted.devices.pci", text, "block", "block", "allow", "PCI devices"},
    {"restricted.devices.proxy", text, "block", "block allow", "", "Proxy devices"},
    {"restricted.devices.unix-block", text, "block", "block allow", "", "Block devices of the host"},
    {"restricted.devices.unix-char", text, "block", "block allow", "", "Character devices of the host"},
    {"restricted.devices.unix-hotplug", text, "block", "block allow", "", "Hotplugged devices of the host"},
    {"restricted.devices.usb", text, "block", "block allow", "", "USB devices"},
    {"restricted.idmap.gid", text, "", "", "",
     "Groups of the host that raw.idmap may name (1000,2000-2010); empty: none"},
    {"restricted.idmap.uid", text, "", "", "", "Users of the host that raw.idmap may name; empty: none"},
    {"restricted.images.servers", text, "", "", "",
     "Allowed image servers, as HOST or HOST:PORT; empty: all with a public address"},
    {"restricted.networks.access", text, "", "", "", "Networks that may be used; empty: all"},
    {network_subnets, text, "", "", "", "Subnets, as NETWORK:SUBNET, that may be routed to NICs; empty: none"},
    {"restricted.snapshots", text, "block", "block allow", "", "Snapshots"},
    {"restricted.virtual-machines.lowlevel", text, "block", "block allow", "", "raw.qemu"},
    {"user.*", text, "", "", "", "Free-form user data"},
};

// Known to LXD, not built yet: a clear refusal instead of a typo's.
constexpr std::string_view later_keys[] = {"backups.", "features.", "images.", "limits.", "replica.", "restricted."};

// "lxdbr0:192.0.2.0/24, lxdbr0:2001:db8::/64"
bool are_network_subnets(std::string_view value) {
  auto words = words_of(value);
  return std::all_of(words.begin(), words.end(), [](std::string_view word) {
    auto colon = word.find(':');
    if (colon == word.npos || !is_interface_name(word.substr(0, colon))) return false;
    auto subnet = word.substr(colon + 1);
    return is_well_formed(subnets_v4, subnet) || is_well_formed(subnets_v6, subnet);
  });
}

outcome<void> check_project_value(const project_key& row, const std::string& key, const std::string& value) {
  bool good = is_well_formed(row.form, value) && (row.choices.empty() || has_word(row.choices, value)) &&
              (row.key != network_subnets || are_network_subnets(value)) &&
              (!row.key.starts_with("restricted.idmap.") || parse_id_ranges(value));
  if (has_word(row.later, row.form == boolean && is_true(value) ? "true" : std::string_view{value}))
    return fail(fault::unsupported, "\"" + value + "\" as value of \"" + key + "\" is not supported yet");
  if (!good) return fail(fault::invalid, "\"" + value + "\" is no valid value of \"" + key + "\"");
  if (row.key.ends_with(".compression_algorithm"))
    if (auto parsed = parse_compression(value); !parsed) return tl::unexpected{parsed.error()};
  return {};
}

} // namespace

std::span<const project_key> project_keys() { return project_rows; }

const project_key* find_project_key(std::string_view key) {
  auto fits = [key](const project_key& row) {
    if (!row.key.ends_with('*')) return row.key == key;
    auto family = row.key.substr(0, row.key.size() - 1);
    return key.size() > family.size() && key.starts_with(family);
  };
  auto at = std::find_if(std::begin(project_rows), std::end(project_rows), fits);
  return at == std::end(project_rows) ? nullptr : at;
}

outcome<void> check_project_config(const config_map& config) {
  for (auto& [key, value] : config) {
    if (auto good = check_key(key); !good) return good;
    if (auto good = check_text(key, value); !good) return good;
    if (auto row = find_project_key(key)) {
      if (auto good = value.empty() ? outcome<void>{} : check_project_value(*row, key, value); !good) return good;
      continue;
    }
    bool known = std::any_of(std::begin(later_keys), std::end(later_keys),
                             [&, &k = key](std::string_view prefix) { return k.starts_with(prefix); });
    if (known) return fail(fault::unsupported, "Project config key \"" + key + "\" is not supported yet");
    return fail(fault::invalid, "Unknown project configuration key: " + key);
  }
  return {};
}

std::string_view project_value_of(const config_map& config, std::string_view key) {
  if (auto set = get(config, key); !set.empty()) return set;
  auto row = find_project_key(key);
  return row ? row->fallback : std::string_view{};
}

} // namespace troupe
