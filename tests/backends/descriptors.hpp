#pragma once

#include <array>
#include <poll.h>
#include <string>
#include <unistd.h>

namespace troupe::test {

/// Waits until `fd` is readable. Only a broken program reaches the default limit.
inline bool readable(int fd, int milliseconds = 30'000) {
  pollfd it{fd, POLLIN, 0};
  return ::poll(&it, 1, milliseconds) == 1;
}

/// Reads until `wanted` has arrived or the input ends, and returns all that it read.
inline std::string read_until(int fd, const std::string& wanted) {
  std::string text;
  std::array<char, 512> part;
  while (text.find(wanted) == text.npos && readable(fd)) {
    auto got = ::read(fd, part.data(), part.size());
    if (got <= 0) break;
    text.append(part.data(), static_cast<size_t>(got));
  }
  return text;
}

} // namespace troupe::test
