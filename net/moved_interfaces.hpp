#pragma once

#include "net/nic.hpp"

// An interface of the host that is moved into a container is recorded, so that it can be returned.
//
// The kernel destroys virtual interfaces with their network namespace. The record therefore has a bind mount of that
// namespace, which keeps it alive until the interface is back, also while no daemon runs. The records are in /run,
// because a reboot returns all interfaces. All functions block, and can be repeated.

namespace troupe {

/// Before the NIC's parent leaves the host: records what identifies it.
outcome<void> record_interface(const nic_link& nic);
/// Keeps the namespace of the container's init alive, for a parent that is about to be moved there. It does nothing if
/// this NIC has no record.
outcome<void> hold_container_namespace(const nic_link& nic, pid_t init);
/// The same for a parent that has been moved there, and has the NIC's name. It may have got another index.
outcome<void> record_interface_arrival(const nic_link& nic, pid_t init);

/// Moves the parent back from its running container. False: that interface has no record.
/// fault::wrong_state: the guest has removed or replaced it.
outcome<bool> return_interface(const nic_link& nic);
/// Moves back all interfaces whose container has exited or rebooted. It tries all, and returns the first error. A
/// namespace stays until all of its interfaces are back.
outcome<void> return_abandoned_interfaces();
/// Removes the NIC's record, unless its parent is still in a container.
void forget_interface(const nic_link& nic);

} // namespace troupe
