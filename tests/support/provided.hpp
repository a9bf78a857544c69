#pragma once

#include "tests/support/catch.hpp"

#include <cstdlib>
#include <unistd.h>

namespace troupe::test {

/// For what `./dev test` provides. Returns `present`; a test without it returns early with a warning, but fails in CI.
inline bool provided(bool present, const char* what) {
  if (present) return true;
  if (std::getenv("CI") != nullptr) FAIL("needs " << what);
  WARN("skipped: needs " << what);
  return false;
}

inline bool has_qemu() { return provided(::access("/usr/bin/qemu-system-x86_64", X_OK) == 0, "qemu-system-x86"); }
inline bool has_busybox() { return provided(::access("/bin/busybox", X_OK) == 0, "busybox-static"); }
inline bool has_tun() { return provided(::access("/dev/net/tun", R_OK | W_OK) == 0, "/dev/net/tun"); }
inline bool is_root() { return provided(::geteuid() == 0, "root"); }

} // namespace troupe::test
