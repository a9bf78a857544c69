#include "actors/projects/policy.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/names.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/provider_rules.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/storage/ceph/ceph_disks.hpp"
#include "messages/api_errors.hpp"
#include "net/cidr.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

struct judged {
  const project_facts& in;
  const expansion& effective;

  std::string_view rule(std::string_view key) const { return project_value_of(in.config, key); }
};

tl::unexpected<error> refuse(const judged& what, const std::string& subject, std::string_view rule) {
  auto sentence = subject + " is not allowed in project \"" + what.in.name + '"';
  if (!rule.empty()) sentence += " (" + std::string{rule} + "=" + std::string{what.rule(rule)} + ')';
  return fail(fault::forbidden, std::move(sentence));
}

// Its value is what an instance without the key has.
bool has_no_effect(const config_key& row, std::string_view value) {
  if (value.empty()) return true;
  return row.form == &forms::boolean ? is_true(value) == is_true(row.fallback) : value == row.fallback;
}

outcome<void> judge_key(const judged& what, const std::string& key, const std::string& value) {
  auto row = find_instance_key(key);
  if (!row) return refuse(what, "Config key \"" + key + '"', {});
  if (row->tenant_safe || row->key == "security.privileged" || has_no_effect(*row, value)) return {};
  if (row->rule.empty()) return refuse(what, "Config key \"" + key + '"', {});
  if (has_word("allow full", what.rule(row->rule))) return {};
  if (key == "raw.idmap" && !leaves_ranges(value, what.rule("restricted.idmap.uid"), what.rule("restricted.idmap.gid")))
    return {};
  return refuse(what, "Config key \"" + key + '"', row->rule);
}

constexpr std::string_view privilege_rule = "restricted.containers.privilege";

// A profile need not set "security.idmap.isolated": the instance or another profile may.
outcome<void> judge_privilege(const judged& what, bool is_profile) {
  auto most = what.rule(privilege_rule);
  if (most == "allow") return {};
  if (is_true(get(what.effective.config, "security.privileged")))
    return fail(fault::forbidden, refuse(what, "A privileged container", privilege_rule).value().message + ". " +
                                      privileged_error + " there");
  if (most == "isolated" && !is_true(get(what.effective.config, "security.idmap.isolated", is_profile ? "true" : "")))
    return refuse(what, "A container without \"security.idmap.isolated\"", privilege_rule);
  return {};
}

bool is_granted(std::string_view list, std::string_view network, std::string_view route) {
  auto wanted = parse_cidr(route);
  for (auto& grant : words_of(list)) {
    auto colon = grant.find(':');
    auto subnet = parse_cidr(std::string_view{grant}.substr(colon + 1));
    if (wanted && subnet && grant.substr(0, colon) == network && contains(*subnet, *wanted)) return true;
  }
  return false;
}

// That of ours which it names, or the link of the host's.
std::string_view network_of(const config_map& card) {
  auto network = get(card, "network");
  return network.empty() ? get(card, "parent") : network;
}

// A route is the whole host's: it takes packets from whoever else has that subnet.
outcome<void> judge_routes(const judged& what, const std::string& name, const config_map& device) {
  constexpr std::string_view rule = "restricted.networks.subnets";
  auto list = what.rule(rule);
  if (list.empty() && what.rule("restricted.devices.nic") == "allow") return {};
  for (auto option : {"ipv4.routes", "ipv4.routes.external", "ipv6.routes", "ipv6.routes.external"})
    for (auto& route : words_of(get(device, option)))
      if (!is_granted(list, network_of(device), route))
        return refuse(what, "The route to " + route + " of device \"" + name + '"', rule);
  return {};
}

constexpr std::string_view nic_rule = "restricted.devices.nic", access_rule = "restricted.networks.access";

bool may_have(std::string_view nics, bool managed) { return nics == "allow" || (nics == "managed" && managed); }

outcome<void> judge_nic(const judged& what, const std::string& name, const config_map& device) {
  auto may = what.rule(nic_rule);
  bool managed = !get(device, "network").empty();
  if (!may_have(may, managed)) return refuse(what, "Device \"" + name + '"', nic_rule);
  // A name on the host may be somebody's: only who may use every link of the host chooses it.
  // The same holds for VLANs, which keep others apart.
  // A NIC's own ACLs could allow what those of its network reject.
  // The project's own networks are of type ovn: their ACLs, VLANs and routes concern nobody else.
  bool is_own = managed && what.in.home_of(feature::networks) != "default";
  for (auto& [option, value] : device)
    if (may != "allow" && !value.empty() &&
        matches_key(is_own ? "host_name" : "host_name vlan vlan.tagged security.acls*", option))
      return refuse(what, "Option \"" + option + "\" of device \"" + name + '"', nic_rule);
  if (auto good = is_own ? outcome<void>{} : judge_routes(what, name, device); !good) return good;
  if (has_network(what.in.config, network_of(device), managed)) return {};
  return refuse(what, "Network \"" + std::string{network_of(device)} + "\" of device \"" + name + '"', access_rule);
}

bool is_below(std::string_view path, std::string_view folder) {
  while (folder.ends_with('/')) folder.remove_suffix(1);
  return path == folder || (path.starts_with(folder) && path[folder.size()] == '/');
}

// A root disk is always on a managed pool. A tmpfs is no path of the host's.
outcome<void> judge_disk(const judged& what, const std::string& name, const config_map& device) {
  constexpr std::string_view rule = "restricted.devices.disk", paths = "restricted.devices.disk.paths";
  if (get(device, "path") == "/" && !get(device, "pool").empty()) return {};
  auto may = what.rule(rule);
  bool is_volume = !get(device, "pool").empty();
  auto source = get(device, "source");
  if (!is_volume && (source == "cloud-init:config" || source == "agent:config")) return {}; // every VM has these drives
  if (is_volume && may == "managed") return {};
  if (may != "allow") return refuse(what, "Device \"" + name + '"', rule);
  if (!source.starts_with('/') && (is_volume || !is_ceph_source(source))) return {};
  // The host's kernel would parse its file system.
  if (is_rbd_source(source) && !get(device, "path").empty())
    return refuse(what, "The RBD source of device \"" + name + '"', {});
  auto list = what.rule(paths);
  // With its ids shifted it is written by the tenant's root as by the host's: a file with setuid is then anybody's way
  // to be root. Who may have privileged containers can do that anyway.
  if (is_true(get(device, "shift")) && (!list.empty() || what.rule(privilege_rule) != "allow"))
    return refuse(what, "Option \"shift\" of device \"" + name + '"', list.empty() ? privilege_rule : paths);
  if (list.empty()) return {};
  for (auto& folder : words_of(list))
    if (is_below(get(device, "source"), folder)) return {};
  return refuse(what, "The source of device \"" + name + '"', paths);
}

outcome<void> judge_device(const judged& what, const std::string& name, const config_map& device) {
  auto type = get(device, "type");
  if (type == "disk") return judge_disk(what, name, device);
  if (type == "nic") return judge_nic(what, name, device);
  auto kind = kind_of(device);
  if (!kind) return refuse(what, "Device \"" + name + '"', {});
  if (kind->rule.empty() || what.rule(kind->rule) == "allow") return {};
  return refuse(what, "Device \"" + name + '"', kind->rule);
}

outcome<void> judge_effect(const judged& what, bool is_profile = false) {
  if (!is_true(what.rule("restricted"))) return {};
  for (auto& [key, value] : what.effective.config)
    if (auto good = judge_key(what, key, value); !good) return good;
  if (auto good = judge_privilege(what, is_profile); !good) return good;
  for (auto& [name, device] : what.effective.devices)
    if (auto good = judge_device(what, name, device); !good) return good;
  return {};
}

outcome<void> check_allowed(const project_facts& in, std::string_view rule, const char* what) {
  if (!is_true(get(in.config, "restricted")) || get(in.config, rule, "block") == "allow") return {};
  return fail(fault::forbidden, "Project \"" + in.name + "\" does not allow " + what);
}

} // namespace

outcome<project_use> judge(const project_facts& in, schema::InstanceType type, const expansion& effective) {
  if (auto good = judge_effect({in, effective}); !good) return tl::unexpected{good.error()};
  return use_of(in, type, effective);
}

outcome<void> check_profile_allowed(const project_facts& in, const expansion& profile) {
  TRY(judge_effect({in, profile}, true));
  return check_mounts_allowed(in, profile.config);
}

outcome<void> check_profiles_stay_allowed(const snapshot& records, const project_facts& before,
                                          const project_facts& after) {
  outcome<void> good;
  records.scan(table::profiles, after.name + '/', [&](std::string_view, std::string_view bytes) {
    message<schema::ProfileSpec>::from_bytes(bytes).read([&](schema::ProfileSpec::Reader spec) {
      expansion profile{to_map(spec.getConfig()), to_map(spec.getDevices())};
      if (auto now = check_profile_allowed(after, profile); !now && check_profile_allowed(before, profile))
        good = fail(now.error().code, "Profile \"" + text(spec.getName()) + "\": " + now.error().message);
    });
    return good.has_value();
  });
  return good;
}

outcome<void> check_mounts_allowed(const project_facts& in, const config_map& config) {
  constexpr std::string_view rule = "restricted.containers.interception";
  if (!is_true(get(in.config, "restricted")) || get(in.config, rule) == "full" ||
      get(config, mounted_types_key).empty())
    return {};
  return refuse({in, {}}, "Config key \"" + std::string{mounted_types_key} + '"', rule);
}

outcome<void> check_rules_enforceable(const snapshot& records, const project_facts& in, const expansion& effective) {
  if (!provider_rules::of(in.config).any()) return {};
  for (const auto& [name, device] : effective.devices) {
    if (get(device, "type") != "nic") continue;
    auto network = shared_network(records, network_of_nic(records, in.name, device));
    if (!is_bridged_nic(device) || !network ||
        (network->type != "bridge" && (network->type != "ovn" || device.contains("parent"))))
      return fail(fault::forbidden,
                  "Device \"" + name + "\" must be on a managed bridge or an OVN network, because project \"" +
                      in.name + "\" imposes rules on its NICs (restricted.networks.acls, filtering or limits)");
  }
  return {};
}

outcome<void> check_no_target_taken(const snapshot& records, const project_facts& in, const device_map& devices,
                                    const device_map& before) {
  if (!provider_rules::of(in.config).filtering) return {};
  for (const auto& [name, device] : devices)
    for (const auto* option : {"ipv4.address", "ipv6.address"}) {
      auto address = parse_ip(get(device, option));
      if (!address ||
          (before.contains(name) && std::ranges::all_of(std::array{option, "type", "network", "parent"},
                                                        [&was = before.at(name), &now = device](const char* key) {
                                                          return get(was, key) == get(now, key);
                                                        })))
        continue;
      if (auto id = network_of_nic(records, in.name, device);
          id.project != in.name && target_addresses(records, id).contains(ip_text(*address)))
        return fail(
            fault::forbidden,
            "Device \"" + name + "\": the address " + ip_text(*address) +
                " is reserved as the target of a forward or load balancer; only an administrator can assign it");
    }
  return {};
}

bool has_network(const config_map& project_config, std::string_view network, bool managed) {
  if (!is_true(project_value_of(project_config, "restricted"))) return true;
  if (!may_have(project_value_of(project_config, nic_rule), managed)) return false;
  auto names = words_of(project_value_of(project_config, access_rule));
  return names.empty() || std::find(names.begin(), names.end(), network) != names.end();
}

bool differ_by_rule(const expansion& before, const expansion& after) {
  auto is_judged = [](std::string_view key) {
    auto row = find_instance_key(key);
    return !row || !row->tenant_safe || key.starts_with("limits.") || key.starts_with("security.");
  };
  auto judged_part = [&](const config_map& config) {
    config_map out;
    for (auto& [key, value] : config)
      if (is_judged(key)) out.emplace(key, value);
    return out;
  };
  return before.devices != after.devices || judged_part(before.config) != judged_part(after.config);
}

outcome<void> check_snapshots_allowed(const project_facts& in) {
  return check_allowed(in, "restricted.snapshots", "snapshots");
}
outcome<void> check_delegation_allowed(const project_facts& in) {
  return check_allowed(in, "restricted.containers.lowlevel", "zfs.delegate (restricted.containers.lowlevel)");
}
outcome<void> check_backups_allowed(const project_facts& in) {
  return check_allowed(in, "restricted.backups", "backups");
}

} // namespace troupe
