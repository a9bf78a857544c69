#pragma once

#include "backends/image/helper/tree_sink.hpp"
#include "messages/unique_fd.hpp"

#include <deque>
#include <future>

namespace troupe::unpack {

/// Gives written files their owner, mode and times on another thread, while the next ones are created. A later call
/// reports an error.
class file_closer {
public:
  struct written_file {
    unique_fd fd;
    std::string path;
    uint64_t size = 0;
    attributes wanted;
    bool has_owner_and_mode = false;
  };
  outcome<void> add(written_file file);
  outcome<void> finish() { return submit(0); }

private:
  outcome<void> submit(size_t batches_left);

  std::vector<written_file> batch_;
  std::deque<std::future<outcome<void>>> pending_;
};

/// The process has one, which bounds its open files however many trees it fills.
file_closer& written_files();

} // namespace troupe::unpack
