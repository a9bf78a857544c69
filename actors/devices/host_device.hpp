#pragma once

#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/devices/disk_volumes.hpp"
#include "actors/messaging/services.hpp"
#include "backends/instance/instance_driver.hpp"
#include "messages/try.hpp"
#include "runtime/child.hpp"

namespace troupe {

// Reasons for refusals that several types share.
inline constexpr std::string_view incus_option = "it is an option of Incus",
                                  no_vm_nodes =
                                      "a VM cannot use the host's device nodes; attach a block device as a disk";

/// Where the disks of a project's instances come from.
struct disk_places {
  config_map rules; // the project's config
  std::string home; // the project whose custom volumes they use
  instance_volumes volumes = {};
};
disk_places disk_places_of(const snapshot& records, std::string_view project);

using forwarder_ptr = std::shared_ptr<child>;                         // the helper process of a device
using forwarders = std::map<std::string, forwarder_ptr, std::less<>>; // by device

/// How a running instance gets from what it has to what it should have.
struct host_change {
  live_instance who;
  schema::InstanceType type = schema::InstanceType::CONTAINER;
  std::vector<expansion> from; // each may be (partly) there
  expansion to;
  bool repair = false; // `to` may be partly there as well: after a crash, or half a change
  disk_places places;  // with the instance's own volume; the others are borrowed for the change
  std::string table;
  forwarders running;
  std::function<void(const std::string& device)> forwarder_ended;
  std::string guest_dir; // the directory of the guest API, if the change mounts it in the container

  bool is_vm() const { return type == schema::InstanceType::VIRTUAL_MACHINE; }
};

/// A device of the expanded configuration `in`.
struct placed_device : device_ref {
  const expansion& in;
  const std::string& table; // the name of the instance's firewall tables
};

/// A device during a start, or during a change of a running instance. `in` is `change.to` or one of `change.from`.
struct host_device : placed_device {
  host_device(services& its_services, host_change& its_change, const expansion& of, const std::string& device);

  const device_type& type() const { return device_type_of(config); }
  instance_driver& driver() const { return with.driver(change.type); }

  services& with;
  host_change& change;
};

/// The device's options; empty if `in` has no such device.
const config_map& device_in(const expansion& in, const std::string& name);

/// Returns when the process has ended. Blocks.
void end_forwarder(const forwarder_ptr& process);
/// Stops the TPMs of a container that no longer runs. Blocks.
void end_tpms(services& with, const std::string& key, const device_map& devices);

/// The drive of a VM's disk device without a path, or of its root disk.
drive_plan drive_of(const host_device& it);

/// After `prepare_host`: gives routed NICs their parents' MTU and, with `probe`, checks that their addresses are free.
outcome<void> prepare_routed_nics(boot_plan& plan, const host_change& change, bool probe);
/// Sets what liblxc cannot on the NICs of a container: a bridged NIC's own MTU, and the offloads of an OVN NIC.
outcome<void> adjust_inner_ends(const host_change& change);
/// Creates the tap interfaces of a VM's NICs. They exist as long as the descriptors in the plan are open.
outcome<void> make_taps(boot_plan& plan, const host_change& change);
/// Removes the host-side interfaces that belong to the instance, without waiting for its network namespace to end.
void remove_links(const std::vector<nic_link>& links);

} // namespace troupe
