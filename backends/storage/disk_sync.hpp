#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <memory>
#include <string>

namespace troupe {

/// Lets a client compare and write the blocks of a disk, by the protocol of runtime/base/sync_protocol.hpp. The daemon
/// never interprets them. While it exists, QEMU cannot open the disk for writing.
class disk_sync {
public:
  /// Ends an earlier session on the disk, whose connection may be dead. wrong_state: a VM has the disk open.
  static outcome<std::unique_ptr<disk_sync>> open(const std::string& path, unique_fd socket);
  disk_sync(const disk_sync&) = delete;
  ~disk_sync();

  /// Returns when the peer has closed the socket, or has been silent for five minutes.
  void serve();

private:
  disk_sync(std::string path, unique_fd socket) : path_{std::move(path)}, socket_{std::move(socket)} {}
  outcome<void> lock_disk();

  const std::string path_;
  unique_fd socket_, disk_;
  uint64_t size_ = 0;
};

} // namespace troupe
