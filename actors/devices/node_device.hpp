#pragma once

#include "actors/devices/host_device.hpp"

namespace troupe {

/// The base of the types that give a container device nodes. If a device `follows_host`, the nodes that it got are
/// stored beside its options in the instance's status, so that they can be removed after the host has lost them.
class node_device : public device_type {
public:
  using device_type::device_type;

  /// The nodes that the host has for the device now. Fails with `invalid` if a required node is missing.
  virtual outcome<std::vector<node_plan>> find_nodes(const device_ref& it) const = 0;

  outcome<void> probe(const host_device& it, boot_plan& plan) const override;
  outcome<void> plug(const host_device& it) const override;
  outcome<void> unplug(const host_device& it) const override;
  outcome<void> refresh(const host_device& it) const override;

protected:
  /// Of `find_nodes`, those that this instance can have. `at_once`: the device is being started or added, and must
  /// report a node that it cannot have; otherwise the host's hardware has changed.
  virtual outcome<std::vector<node_plan>> nodes_for(const host_device& it, bool /*at_once*/) const {
    return find_nodes(it);
  }
  virtual outcome<void> plug_node(const host_device& it, const node_plan& node) const;
  virtual outcome<void> unplug_node(const host_device& it, const node_plan& node) const;
  static outcome<void> check_hexadecimal_ids(const device_ref& it);

  /// A node with the device's owner and mode.
  static node_plan node_for(const device_ref& it, std::string_view path, char type, uint32_t major, uint32_t minor) {
    return {it.name, std::string{path}, type, major, minor, it.number("mode", 8), it.number("uid"), it.number("gid")};
  }

private:
  outcome<std::vector<node_plan>> find_and_remember(const host_device& it) const;
};

inline bool is_found(const config_map& device) { return device_type_of(device).follows_host(device); }
std::vector<node_plan> remembered_nodes(const std::string& name, const config_map& device);
/// The devices with their options only.
device_map without_nodes(device_map devices);
/// The host paths to watch for the unix-char and unix-block devices that are not required.
std::vector<std::string> optional_node_paths(const device_map& devices);

} // namespace troupe
