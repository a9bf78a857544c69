#pragma once

namespace troupe::lxc {

/// For the monitor, between the exit of a rebooting container's init and its next boot: takes down the interfaces in
/// the former network namespace, and removes their addresses. That namespace can outlive the reboot, as it does while
/// it has an interface of the host (net/moved_interfaces.hpp). Its macvlan and ipvlan interfaces would then keep the
/// addresses that the next boot needs.
void shut_down_former_network();

} // namespace troupe::lxc
