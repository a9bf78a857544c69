#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <cerrno>
#include <fcntl.h>
#include <optional>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <unistd.h>

// Every new descriptor is closed on exec. Reading and writing is for blocking descriptors.
// `what` names the file in the error: "Cannot write WHAT: No space left on device".
namespace troupe {

/// Writes at the descriptor's own offset, or at the given one.
inline outcome<void> write_all(int fd, std::string_view bytes, std::string_view what, std::optional<uint64_t> at = {}) {
  for (size_t done = 0; done < bytes.size();) {
    auto rest = bytes.substr(done);
    auto written = at ? ::pwrite(fd, rest.data(), rest.size(), static_cast<off_t>(*at + done))
                      : ::write(fd, rest.data(), rest.size());
    if (written > 0)
      done += static_cast<size_t>(written);
    else if (int number = written == 0 ? EIO : errno; number != EINTR)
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

/// A missing file is `fault::not_found`.
inline outcome<unique_fd> open_path(const std::string& path, int flags) {
  unique_fd file{::open(path.c_str(), flags | O_CLOEXEC, 0600)};
  if (int number = errno; !file) return fail_errno(number, "Cannot open " + path);
  return file;
}

/// `open_path` and `read_all`.
inline outcome<std::string> read_whole_file(const std::string& path) {
  return open_path(path, O_RDONLY).and_then([&](const unique_fd& file) { return read_all(file.get(), path); });
}

struct pipe_ends {
  unique_fd read, write;
};
inline outcome<pipe_ends> make_pipe(int flags = 0) {
  int ends[2];
  if (::pipe2(ends, flags | O_CLOEXEC) != 0) return fail_errno(errno, "Cannot create a pipe");
  return pipe_ends{unique_fd{ends[0]}, unique_fd{ends[1]}};
}

struct socket_pair {
  unique_fd ours, theirs;
};
inline outcome<socket_pair> make_socket_pair(int type = SOCK_STREAM) {
  int ends[2];
  if (::socketpair(AF_UNIX, type | SOCK_CLOEXEC, 0, ends) != 0) return fail_errno(errno, "Cannot create a socket pair");
  return socket_pair{unique_fd{ends[0]}, unique_fd{ends[1]}};
}

} // namespace troupe
