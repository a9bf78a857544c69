#include "actors/devices/node_device.hpp"

namespace troupe {
namespace {

constexpr std::string_view node_key = "node:"; // no option has a colon

void remember_nodes(config_map& device, const std::vector<node_plan>& nodes) {
  std::erase_if(device, [](auto& entry) { return entry.first.starts_with(node_key); });
  for (auto& node : nodes)
    device[std::string{node_key} + node.path] = std::string{node.type} + " " + std::to_string(node.major) + " " +
                                                std::to_string(node.minor) + " " + std::to_string(node.mode) + " " +
                                                std::to_string(node.uid) + " " + std::to_string(node.gid);
}

bool is_among(const node_plan& node, const config_map& device) {
  config_map one;
  remember_nodes(one, {node});
  auto at = device.find(one.begin()->first);
  return at != device.end() && at->second == one.begin()->second;
}

bool is_kept_by_other(const host_device& it, const node_plan& node) {
  for (auto& from : it.change.from)
    for (auto& [name, other] : from.devices)
      if (name != it.name && is_among(node, other) &&
          compare_device(other, device_in(it.change.to, name)) != device_change::replug)
        return true;
  return false;
}

} // namespace

std::vector<node_plan> remembered_nodes(const std::string& name, const config_map& device) {
  std::vector<node_plan> out;
  for (auto& [key, value] : device) {
    node_plan plan;
    if (!key.starts_with(node_key) || std::sscanf(value.c_str(), "%c %u %u %u %u %u", &plan.type, &plan.major,
                                                  &plan.minor, &plan.mode, &plan.uid, &plan.gid) != 6)
      continue;
    plan.device = name;
    plan.path = key.substr(node_key.size());
    out.push_back(std::move(plan));
  }
  return out;
}

device_map without_nodes(device_map devices) {
  for (auto& [name, device] : devices) remember_nodes(device, {});
  return devices;
}

outcome<std::vector<node_plan>> node_device::find_and_remember(const host_device& it) const {
  auto nodes = TRY(nodes_for(it, true));
  if (follows_host(it.config)) remember_nodes(it.change.to.devices.at(it.name), nodes);
  return nodes;
}

outcome<void> node_device::plug_node(const host_device& it, const node_plan& node) const {
  return it.driver().plug(it.change.who, node);
}

outcome<void> node_device::unplug_node(const host_device& it, const node_plan& node) const {
  return it.driver().unplug(it.change.who, node);
}

outcome<void> node_device::check_hexadecimal_ids(const device_ref& it) {
  for (auto option : {"vendorid", "productid"})
    if (auto id = it.get(option);
        !id.empty() && (id.size() != 4 || id.find_first_not_of("0123456789abcdefABCDEF") != id.npos))
      return it.bad("\"" + std::string{option} + "\" must be four hexadecimal digits");
  return {};
}

outcome<void> node_device::probe(const host_device& it, boot_plan& plan) const {
  auto nodes = TRY(find_and_remember(it));
  for (auto& node : nodes)
    if (!follows_host(it.config) || std::ranges::count(plan.nodes, node.path, &node_plan::path) == 0)
      plan.nodes.push_back(node);
  return {};
}

outcome<void> node_device::plug(const host_device& it) const {
  auto nodes = TRY(find_and_remember(it));
  for (auto& node : nodes) TRY(plug_node(it, node));
  return {};
}

// A node that is neither remembered nor on the host cannot be identified; its cgroup rule ends with the instance.
outcome<void> node_device::unplug(const host_device& it) const {
  auto nodes = remembered_nodes(it.name, it.config);
  if (!follows_host(it.config) || (nodes.empty() && it.change.repair)) nodes = find_nodes(it).value_or(nodes);
  for (auto& node : nodes)
    if (!is_kept_by_other(it, node)) TRY(unplug_node(it, node));
  return {};
}

// Here it is not an error if the host has lost a required node.
outcome<void> node_device::refresh(const host_device& it) const {
  if (!follows_host(it.config)) return {};
  config_map now = it.config, had;
  for (auto& from : it.change.from) had.merge(config_map{device_in(from, it.name)});
  remember_nodes(now, nodes_for(it, false).value_or(std::vector<node_plan>{}));
  for (auto& node : remembered_nodes(it.name, had))
    if (!is_among(node, now)) TRY(unplug_node(it, node));
  for (auto& node : remembered_nodes(it.name, now))
    if (!is_among(node, had)) TRY(plug_node(it, node));
  it.change.to.devices.at(it.name) = std::move(now);
  return {};
}

} // namespace troupe
