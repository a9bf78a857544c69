#include "backends/storage/cephfs/write_barrier.hpp"

#include "backends/storage/pool_layout.hpp"
#include "messages/try.hpp"

#include <unistd.h>

namespace troupe {

outcome<write_barrier> write_barrier::begin(const std::string& directory) {
  write_barrier out{directory, TRY(open_directory(directory))};
  static_cast<void>(out.sync()); // takes an earlier failure; the file's writer still gets it from fsync
  return out;
}

outcome<void> write_barrier::sync() const {
  return syncfs(directory_.get()) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot sync " + path_);
}

} // namespace troupe
