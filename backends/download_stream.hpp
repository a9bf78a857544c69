#pragma once

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <memory>

namespace troupe {

/// The writing end of a download of unknown length. Unless `finish` is called, the reader gets an error instead of the
/// end of the data when this object is destroyed.
class download_stream {
public:
  explicit download_stream(unique_fd socket) : socket_{std::move(socket)} {}
  int fd() const noexcept { return socket_.get(); }
  void finish() const noexcept {
    char unread = 0;
    if (::read(fd(), &unread, 1) == 1) ::shutdown(fd(), SHUT_WR);
  }

private:
  unique_fd socket_;
};

struct download_ends {
  std::shared_ptr<const download_stream> writer;
  std::shared_ptr<unique_fd> reader;
};

inline outcome<download_ends> make_download() {
  auto ends = TRY(make_socket_pair());
  TRY(write_all(ends.theirs.get(), " ", "the download")); // a socket that is closed with unread data resets its peer
  int buffer = 1 << 20;
  ::setsockopt(ends.ours.get(), SOL_SOCKET, SO_SNDBUFFORCE, &buffer, sizeof buffer); // a smaller one is only slower
  return download_ends{std::make_shared<const download_stream>(std::move(ends.ours)),
                       std::make_shared<unique_fd>(std::move(ends.theirs))};
}

} // namespace troupe
