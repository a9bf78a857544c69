#include "backends/image/helper/file_closer.hpp"

#include "backends/image/helper/codec_threads.hpp"
#include "backends/storage/writeback.hpp"
#include "messages/try.hpp"

namespace troupe::unpack {
namespace {

constexpr size_t closed_together = 32, closing_batches_max = 8;

// A new owner clears the setuid bits, so the mode comes after it.
outcome<void> complete_file(const file_closer::written_file& file) {
  const int fd = file.fd.get();
  const timespec times[] = {file.wanted.modified, file.wanted.modified};
  if (file.size >= early_writeback_min) start_writeback(fd);
  if ((file.has_owner_and_mode ||
       (fchown(fd, file.wanted.uid, file.wanted.gid) == 0 && fchmod(fd, file.wanted.mode) == 0)) &&
      futimens(fd, times) == 0)
    return {};
  const int number = errno;
  return fail(
      fault::backend_failed,
      fail_errno(number, "Cannot set the owner, mode or times of \"" + file.path.substr(0, 200) + '"').value().message);
}

} // namespace

outcome<void> file_closer::add(written_file file) {
  const bool is_large = file.size >= early_writeback_min;
  batch_.push_back(std::move(file));
  return is_large || batch_.size() == closed_together ? submit(closing_batches_max) : outcome<void>{};
}

outcome<void> file_closer::submit(size_t batches_left) {
  pending_.push_back(codecs().files.submit([files = std::exchange(batch_, {})]() mutable -> outcome<void> {
    for (const auto& each : std::exchange(files, {})) TRY(complete_file(each));
    return {};
  }));
  for (; pending_.size() > batches_left; pending_.pop_front()) TRY(pending_.front().get());
  return {};
}

file_closer& written_files() {
  static file_closer all;
  return all;
}

} // namespace troupe::unpack
