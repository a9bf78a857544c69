#include "backends/storage/btrfs/redo_log.hpp"

#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace troupe {
namespace {

// The file is written in full once, so that syncing an entry changes none of its metadata.
constexpr size_t redo_log_bytes = 32 << 10;

bool write_at(const unique_fd& file, std::string_view bytes, size_t offset) {
  errno = ENOSPC; // what a short write means
  return pwrite(file.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)) == std::ssize(bytes);
}

} // namespace

outcome<void> redo_log::create_file() {
  unique_fd file{open(path_.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!file || !write_at(file, std::string(redo_log_bytes, '\0'), 0) || fsync(file.get()) != 0)
    return fail_errno(errno, "Cannot create " + path_);
  TRY(sync_folder_of(path_));
  file_ = std::move(file);
  return {};
}

// An entry is a line of fields, separated by tabs. One that was written in part has zeros in it.
outcome<void> redo_log::append(const entry& change) {
  auto line = joined(change, "\t") + '\n';
  if (text_.size() + line.size() > redo_log_bytes) return fail(fault::too_large, path_ + " is full");
  if (!file_) TRY(create_file());
  text_ += line;
  return write_at(file_, line, text_.size() - line.size()) ? outcome<void>{}
                                                           : fail_errno(errno, "Cannot write " + path_);
}

outcome<void> redo_log::commit_and_clear() {
  TRY(commit_());
  if (!text_.empty() && (!write_at(file_, std::string(text_.size(), '\0'), 0) || fdatasync(file_.get()) != 0))
    return fail_errno(errno, "Cannot write " + path_);
  text_.clear();
  return {};
}

outcome<void> redo_log::record(const std::function<outcome<entry>()>& change) {
  std::unique_lock lock{mutex_};
  auto changed = TRY(change());
  if (changed.empty()) return {};
  if (append(changed)) {
    int file = file_.get();
    lock.unlock(); // concurrent changes share the sync
    if (fdatasync(file) == 0) return {};
    lock.lock();
  }
  return commit_and_clear();
}

bool redo_log::has_entry(const entry& start) {
  auto line = joined(start, "\t") + '\t';
  std::lock_guard lock{mutex_};
  return text_.starts_with(line) || text_.find('\n' + line) != text_.npos;
}

outcome<void> redo_log::checkpoint() {
  std::lock_guard lock{mutex_};
  return text_.empty() ? outcome<void>{} : commit_and_clear();
}

outcome<void> redo_log::replay(const std::function<outcome<void>(const entry&)>& redo) {
  std::lock_guard lock{mutex_};
  unique_fd file{open(path_.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC)};
  if (!file && errno != ENOENT) return fail_errno(errno, "Cannot open " + path_);
  auto text = file ? TRY(read_all(file.get(), path_)) : std::string{};
  auto written = std::string_view{text}.substr(0, text.find('\0'));
  for (auto line : split_nonempty(written.substr(0, written.rfind('\n') + 1), '\n')) {
    auto fields = split(line, '\t');
    TRY(redo({fields.begin(), fields.end()}));
  }
  if (!file_ && text.size() == redo_log_bytes) file_ = std::move(file);
  if (file_) text_ = text.substr(0, text.find_last_not_of('\0') + 1);
  return commit_and_clear(); // also a change that a killed daemon made and did not log
}

outcome<void> redo_log::remove() {
  std::lock_guard lock{mutex_};
  file_.reset();
  text_.clear();
  return unlink(path_.c_str()) == 0 || errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot remove " + path_);
}

} // namespace troupe
