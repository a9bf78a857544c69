#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <functional>
#include <mutex>
#include <string>
#include <vector>

namespace troupe {

/// Makes a change of a btrfs durable with one small synced write to a file outside it. Syncing the btrfs would commit
/// its whole transaction, with the metadata of all guests. After a power cut, `replay` repeats the changes that the
/// file system has lost. Thread-safe.
class redo_log {
public:
  using entry = std::vector<std::string>;

  /// `commit` makes all earlier changes of the kinds that are logged durable in the file system itself.
  redo_log(std::string path, std::function<outcome<void>()> commit)
      : path_{std::move(path)}, commit_{std::move(commit)} {}

  /// Runs `change`, which returns its description, or an empty one if it changed nothing. Changes run one at a time.
  /// If the log is full or cannot be written, the file system is committed instead.
  outcome<void> record(const std::function<outcome<entry>()>& change);
  /// Whether an entry starts with these fields.
  bool has_entry(const entry& start);
  /// Commits the file system and empties the log, unless that is empty.
  outcome<void> checkpoint();
  /// Calls `redo` for each entry, oldest first, and then takes a checkpoint. The change may have survived.
  outcome<void> replay(const std::function<outcome<void>(const entry&)>& redo);
  outcome<void> remove();

private:
  outcome<void> create_file();
  outcome<void> append(const entry& change);
  outcome<void> commit_and_clear();

  const std::string path_;
  const std::function<outcome<void>()> commit_;
  std::mutex mutex_;
  unique_fd file_;
  std::string text_; // what the file starts with; the rest is zeros
};

} // namespace troupe
