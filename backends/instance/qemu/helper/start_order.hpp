#pragma once

#include "messages/error.hpp"

#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe::qemu {

/// What the driver tells troupe-qemu by words:
///   start kvm|tcg BOOT COUNT GROUP... PROGRAM ARGUMENT...
///   share FLAGS MAP COUNT GROUP... PROGRAM ARGUMENT...
///   reshare FLAGS MAP COUNT GROUP... PROGRAM
/// The third replaces the directory of such a program that runs; `first_descriptor` is its mount namespace.
/// The second starts who serves a folder. FLAGS: letters of `share_flag`, or "-"; MAP: as in uid_map.
struct start_order {
  bool kvm = false;
  std::string boot; // a folder that QEMU sees as /boot; empty: none
  std::string flags, map;
  std::vector<std::string> groups;  // directories of control groups to enter
  std::vector<std::string> command; // program (absolute) and arguments
};

enum share_flag : char { is_readonly = 'r', is_recursive = 'm', is_shifted = 's' };

// Its descriptors beside 1 (report) and 2 (complaints); the program's own begin at `first_descriptor`.
constexpr int directory_descriptor = 3; // the machine's run directory, which gets "pid"; or the folder to be served
constexpr int output_descriptor = 4;    // what it prints
constexpr int first_descriptor = 5;

/// The user and group of a sandboxed process: far above any range that is mapped or handed out, and its own.
inline uid_t identity_of(pid_t process) { return 0xff000000 + static_cast<uid_t>(process); }

/// Where QEMU makes the file that is the machine's memory: whoever serves it a folder gets that as well.
constexpr const char* memory_folder = "/memory";

/// If the VM's run directory has a directory of this name, QEMU sees it read-only under the same name in its root.
constexpr const char* agent_share = "config";

/// "PID START BOOT": a process, when it began (field 22 of its stat) and in which life of the host.
constexpr const char* pid_file = "pid";

} // namespace troupe::qemu
