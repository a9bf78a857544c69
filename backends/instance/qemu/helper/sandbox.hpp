#pragma once

#include "messages/error.hpp"

#include <string>
#include <sys/types.h>

namespace troupe::qemu {

struct sandbox_plan {
  std::string program; // absolute; what will be executed in there
  bool kvm = false;    // whether /dev/kvm is there
  std::string boot;    // a folder that is shown as /boot; empty: none
  uid_t identity = 0;  // user and group: owns nothing on this host
  // Of who serves a folder to a machine:
  int shared = -1; // a detached mount, which is /shared in there; /proc is there as well
  int users = -1;  // a user namespace, whose root it is
  // Of QEMU:
  int run_directory = -1; // the VM's; see `agent_share`
};

/// Leaves this process nothing but the descriptors it has: in own mount, network, IPC, UTS and cgroup namespaces the
/// root is a read-only tmpfs with the program, the libraries and the firmware of the host, read-only as well, and an
/// empty /run that is its own, as is `memory_folder`. No capability, none to be had (in a user namespace: none beyond
/// that), no other process in sight (the caller has made the PID namespace). Programs executed behind it keep this.
outcome<void> enter_sandbox(const sandbox_plan& plan);

} // namespace troupe::qemu
