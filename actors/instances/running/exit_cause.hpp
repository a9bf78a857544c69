#pragma once

#include <string>

namespace troupe {

/// Why a guest has exited. The default is an exit that somebody has asked for.
struct exit_cause {
  std::string kind = "stop";  // or poweroff, exit, signal, oom, panic, unknown
  int status = 0;             // with "exit"
  int signal = 0;             // with "signal" and "oom"; 0: unknown
  std::string vm_reason = {}; // what QEMU has reported, for the event
};

} // namespace troupe
