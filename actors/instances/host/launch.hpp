#pragma once

#include "actors/instances/host/host_change.hpp"
#include "actors/instances/instance_ref.hpp"

// Creating and removing what a running instance has on the host. All these functions block.

namespace troupe {

struct launch_options {
  spec_record spec;
  root_mount root;
  std::string guest_api_directory; // empty: the guest gets no API
  bool from_state = false;         // a VM loads its saved state, and stays paused
  bool is_arriving = false;        // a VM waits for the memory of a live migration
  /// Called on any thread when the helper process of that device has ended.
  std::function<void(const std::string& device)> helper_ended = {};
};

struct launched_guest {
  boot_result process;
  config_map config;         // expanded
  config_map image_defaults; // "image.oci.*" of an application from Incus, for its record
  expansion live;
  id_range ids;
  instance_volumes volumes;
  forwarders helpers = {};
  /// The steps after the start of init. If they have failed, the caller must end the guest with `discard_guest`.
  outcome<void> setup = {};
};

/// Prepares the host, starts the init process or QEMU, and sets up the devices that need that process.
/// After an error, nothing has started, and the host is as before.
outcome<launched_guest> launch_guest(const instance_ref& instance, const launch_options& request);
/// Kills a guest that was launched but is not recorded as running, and clears the host.
void discard_guest(const instance_ref& instance, const launched_guest& guest);

/// Removes all that a guest with these devices and interfaces has had on the host. Returns the killed processes that
/// hang in the kernel.
std::vector<pid_t> clear_host_after_exit(const instance_ref& instance, const expansion& live,
                                         const std::vector<nic_link>& links);

enum class left_running : uint8_t { nothing, recorded_guest };
/// Kills the processes of a start that was never committed. Processes that `recorded` names belong to another start,
/// and stay.
outcome<left_running> kill_unrecorded_guest(const instance_ref& instance, const status_record& recorded);

/// Lets a paused guest go on. It succeeds if the guest no longer exists.
outcome<void> unfreeze_if_present(const instance_ref& instance);

/// The host's ends of these NICs, each once.
std::vector<nic_link> host_links_of(const instance_ref& instance, const std::vector<nic_facts>& nics);

} // namespace troupe
