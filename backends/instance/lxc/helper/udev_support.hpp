#pragma once

#include "messages/helper.capnp.h"

namespace troupe::lxc {

/// Makes /sys writable at each boot of the container that this process starts, if its guest then runs systemd-udevd.
/// udevd starts only on a writable /sys. Other guests need it read-only, or systemd-networkd waits for udevd forever.
/// Does nothing for a privileged container, or if raw.lxc says how /sys is mounted.
void allow_udev(schema::StartJob::Reader request);

} // namespace troupe::lxc
