#include "actors/networks/network_hosts.hpp"

#include "actors/config/instance_nics.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/network_records.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t label_max = 63;
constexpr auto start_max = std::chrono::minutes{1}; // a start that is not on record by then has failed

/// "PROJECT_NAME" of "PROJECT_NAME.DEVICE"; projects and devices may have dots as well.
std::string instance_of(const snapshot& records, const std::string& key) {
  for (auto dot = key.rfind('.'); dot != key.npos && dot > 0; dot = key.rfind('.', dot - 1))
    if (!id_of_key(records, key.substr(0, dot)).empty()) return key.substr(0, dot);
  return key.substr(0, key.rfind('.')); // on its way here, or gone
}

std::string status_of(const snapshot& records, const std::string& instance) {
  auto id = id_of_key(records, instance);
  auto bytes = id.empty() ? std::nullopt : records.get(table::statuses, id);
  return bytes ? std::string{*bytes} : std::string{};
}

bool is_project(const snapshot& records, const std::string& name) {
  bool found = false;
  records.scan(table::projects, "", [&](std::string_view project, std::string_view) {
    found = lower(project) == name;
    return !found;
  });
  return found;
}

std::string canonical(const std::string& address) {
  auto parsed = parse_ip(address);
  return parsed ? ip_text(*parsed) : address;
}

/// The fixed address that both have; empty: none.
std::string common_address(const dhcp_host& a, const dhcp_host& b) {
  if (!a.ipv4.empty() && a.ipv4 == b.ipv4) return a.ipv4;
  return !a.ipv6.empty() && canonical(a.ipv6) == canonical(b.ipv6) ? a.ipv6 : std::string{};
}

} // namespace

std::string settled_name(const snapshot& records, const std::string& instance, const std::string& hostname) {
  auto dashes = hostname.rfind("--");
  bool own = instance.find('_') == instance.npos; // of project default
  if (!own || dashes == hostname.npos || !is_project(records, lower(hostname.substr(dashes + 2)))) return hostname;
  auto longer = hostname + "--default";
  return longer.size() > label_max ? std::string{} : longer;
}

std::set<std::string> configured_addresses(const snapshot& records, const network_id& network) {
  std::set<std::string> out;
  expander expand{records};
  auto here = member_at(own_location(records));
  auto visit = [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (member_at(view(spec.getLocation())) != here) return;
      for (auto& nic : nics_of(expand(spec)))
        if (nic.managed && network_of_nic(records, view(spec.getProject()), nic.config) == network)
          out.insert({canonical(nic.ipv4), canonical(nic.ipv6)});
    });
    return true;
  };
  scan_candidates(records, table::instances, static_address_mention(network.name), "", visit);
  return out;
}

bool has_left_network(const snapshot& records, const network_id& network, const std::string& key, bool or_running) {
  auto instance = instance_of(records, key), id = id_of_key(records, instance);
  auto spec = id.empty() ? std::nullopt : load<schema::InstanceSpec>(records, table::instances, id);
  if (!spec || instance == key) return false;
  auto is_among = [&, device = key.substr(instance.size() + 1)](const device_map& devices) {
    return devices.contains(device) &&
           network_of_nic(records, id.substr(0, id.find('/')), devices.at(device)) == network;
  };
  auto status = or_running ? load<schema::InstanceStatus>(records, table::statuses, id) : std::nullopt;
  if (status && status->read([&](auto s) { return s.getMonitor() > 0 && is_among(to_map(s.getDevices())); }))
    return false;
  return !spec->read([&](auto s) { return is_among(expand(records, s).devices); });
}

std::vector<dhcp_host> network_hosts::forget_nic(const std::string& key) {
  auto found = all_.extract(key);
  return found ? std::vector{std::move(found.mapped().host)} : std::vector<dhcp_host>{};
}

network_hosts::network_hosts(const snapshot& records, std::vector<dhcp_host> found) {
  for (auto& host : found) {
    auto key = host.key;
    auto instance = instance_of(records, key);
    all_.emplace(key, entry{std::move(host), std::move(instance)});
  }
}

bool network_hosts::is_up(const snapshot& records, const entry& card) {
  auto id = id_of_key(records, card.instance);
  auto status = id.empty() ? std::nullopt : load<schema::InstanceStatus>(records, table::statuses, id);
  if (!status) return false;
  if (status->read([](auto s) { return s.getMonitor(); }) > 0) return true;
  bool starts = card.since + start_max > std::chrono::steady_clock::now();
  return starts && status->bytes() == card.status;
}

bool network_hosts::is_up(const snapshot& records, std::string_view hwaddr) const {
  return std::any_of(all_.begin(), all_.end(),
                     [&](auto& one) { return lower(one.second.host.hwaddr) == hwaddr && is_up(records, one.second); });
}

outcome<network_hosts::change> network_hosts::announce(const snapshot& records, dhcp_host host) {
  auto instance = instance_of(records, host.key);
  host.hostname = settled_name(records, instance, host.hostname);
  change out;
  std::vector<dhcp_host> renamed;
  for (auto& [key, other] : all_) {
    if (other.instance == instance) continue;
    auto address = common_address(host, other.host);
    if (!address.empty() || lower(host.hwaddr) == lower(other.host.hwaddr)) {
      if (!is_up(records, other))
        out.remove.push_back(key);
      else if (!address.empty())
        return fail(fault::in_use,
                    "NIC " + host.key + ": address " + address + " is in use by another instance that is running");
      else
        out.doubled = key;
    } else if (!host.hostname.empty() && lower(other.host.hostname) == lower(host.hostname)) {
      auto theirs = settled_name(records, other.instance, other.host.hostname);
      if (lower(theirs) == lower(host.hostname)) { // they differ in capital letters, which DNS does not see
        host.hostname.clear();
        continue;
      }
      renamed.push_back(other.host);
      renamed.back().hostname = theirs;
    }
  }
  for (auto& key : out.remove) all_.erase(key);
  for (auto& one : renamed) all_.at(one.key).host = one;
  all_.insert_or_assign(host.key,
                        entry{host, instance, status_of(records, instance), std::chrono::steady_clock::now()});
  out.write.push_back(std::move(host));
  out.write.insert(out.write.end(), renamed.begin(), renamed.end());
  return out;
}

void network_hosts::add_addresses(address_request& into, const std::string& key) const {
  for (auto& [other, one] : all_) {
    auto& address = into.family == AF_INET ? one.host.ipv4 : one.host.ipv6;
    if (address.empty()) continue;
    if (other == key)
      into.preferred.insert(into.preferred.begin(), address);
    else
      into.taken.insert(canonical(address));
  }
}

std::string network_hosts::address_of(const std::string& key, int family) const {
  auto at = all_.find(key);
  return at == all_.end() ? std::string{} : family == AF_INET ? at->second.host.ipv4 : at->second.host.ipv6;
}

std::vector<std::pair<std::string, dhcp_host>> network_hosts::all() const {
  std::vector<std::pair<std::string, dhcp_host>> out;
  for (auto& [key, one] : all_) out.emplace_back(one.instance, one.host);
  return out;
}

std::vector<dhcp_host> network_hosts::forget(const std::string& instance) {
  std::vector<dhcp_host> out;
  auto first = all_.lower_bound(instance + ".");
  while (first != all_.end() && first->first.starts_with(instance + ".")) {
    // "a.b_c.eth0" is a NIC in the project "a.b", and not one of the instance "a".
    if (first->second.instance != instance && first->second.instance.find('_', instance.size()) != std::string::npos) {
      ++first;
      continue;
    }
    out.push_back(std::move(first->second.host));
    first = all_.erase(first);
  }
  return out;
}

} // namespace troupe
