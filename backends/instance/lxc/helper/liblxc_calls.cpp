#include "backends/instance/application/launch_paths.hpp"
#include "backends/instance/lxc/places.hpp"
#include "messages/unique_fd.hpp"

#include <cstring>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

// This program's functions come before those of the C library, also for liblxc. It looks at the flags of each mount
// that it binds, by a question to the file system; lxcfs would have to answer nine for each start, and may hang. The
// flags of its files are in their entries already (lxc_config.cpp).
extern "C" int statvfs64(const char* path, struct statvfs64* facts) noexcept {
  if (std::strstr(path, troupe::lxc::staged_lxcfs) != nullptr) {
    *facts = {};
    return 0;
  }
  troupe::unique_fd file{::open(path, O_PATH | O_CLOEXEC)};
  return file ? ::fstatvfs64(file.get(), facts) : -1;
}

// liblxc splits a write at the size limit of the console log, and repeats its first part in place of the second. A log
// that is nearly full therefore counts as full. Our own code calls fstat.
extern "C" int fstat64(int fd, struct stat64* facts) noexcept {
  constexpr off_t full = troupe::launch::log_bytes_max, write_max = 64 << 10;
  if (::fstat(fd, reinterpret_cast<struct stat*>(facts)) != 0) return -1;
  if (facts->st_size < full && facts->st_size > full - write_max && (::fcntl(fd, F_GETFL) & O_APPEND) != 0)
    facts->st_size = full;
  return 0;
}
