#pragma once

#include <termios.h>

namespace troupe {

/// While it lives, the terminal on a descriptor gives every key as it is typed, and shows none itself.
class raw_terminal {
public:
  explicit raw_terminal(int fd) : fd_{fd} {
    tcgetattr(fd_, &before_);
    auto raw = before_;
    cfmakeraw(&raw);
    tcsetattr(fd_, TCSANOW, &raw);
  }
  ~raw_terminal() { tcsetattr(fd_, TCSANOW, &before_); }
  raw_terminal(const raw_terminal&) = delete;
  raw_terminal& operator=(const raw_terminal&) = delete;

private:
  int fd_;
  termios before_{};
};

} // namespace troupe
