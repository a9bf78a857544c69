#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <cerrno>
#include <fcntl.h>
#include <string>
#include <string_view>
#include <unistd.h>

// For blocking descriptors. `what` names the file in the error: "Cannot write WHAT: No space left on device".
namespace troupe {

inline outcome<void> write_all(int fd, std::string_view bytes, std::string_view what) {
  while (!bytes.empty()) {
    auto written = ::write(fd, bytes.data(), bytes.size());
    if (written >= 0)
      bytes.remove_prefix(static_cast<size_t>(written));
    else if (int number = errno; number != EINTR)
      return fail_errno(number, "Cannot write " + std::string{what});
  }
  return {};
}

/// From the current offset to the end, without a limit: not for input that a guest or a client controls.
inline outcome<std::string> read_all(int fd, std::string_view what) {
  std::string out;
  char block[16 << 10];
  while (auto got = ::read(fd, block, sizeof block)) {
    if (got > 0)
      out.append(block, static_cast<size_t>(got));
    else if (int number = errno; number != EINTR)
      return fail_errno(number, "Cannot read " + std::string{what});
  }
  return out;
}

/// Opens the file and calls `read_all`. A missing file is `fault::not_found`.
inline outcome<std::string> read_whole_file(const std::string& path) {
  unique_fd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (int number = errno; !file) return fail_errno(number, "Cannot read " + path);
  return read_all(file.get(), path);
}

} // namespace troupe
