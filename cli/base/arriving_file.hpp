#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>
#include <string_view>
#include <sys/types.h>

namespace troupe {

/// A file that others see whole or not at all: it is written under a hidden name, and removed if it is never kept.
class arriving_file {
public:
  /// In `folder`, as `.NAME`; what another process left there under that name is written over.
  static outcome<arriving_file> create(const std::string& folder, const std::string& name, mode_t mode = 0644);
  arriving_file(arriving_file&& other) noexcept
      : folder_{std::move(other.folder_)}, hidden_{std::exchange(other.hidden_, {})}, file_{std::move(other.file_)} {}
  arriving_file& operator=(arriving_file&&) = delete;
  ~arriving_file();

  outcome<void> write(std::string_view bytes);
  int fd() const { return file_.get(); }
  /// Gives it the mode of another file, and its owner if we may.
  outcome<void> resemble(const std::string& path);
  /// Gives it its name, once its bytes are on disk. The name is there for good after sync_folder.
  outcome<void> keep(const std::string& name);

private:
  arriving_file(std::string folder, std::string hidden, unique_fd file)
      : folder_{std::move(folder)}, hidden_{std::move(hidden)}, file_{std::move(file)} {}

  std::string folder_, hidden_; // hidden: the path; empty once it is kept
  unique_fd file_;
};

outcome<void> sync_folder(const std::string& path);

/// A whole file at once, with its name synced.
outcome<void> replace_file(const std::string& folder, const std::string& name, std::string_view text,
                           mode_t mode = 0644);

/// The same for a file that is there: it keeps its mode and, if we may give files away, its owner.
outcome<void> replace_file_as_it_was(const std::string& folder, const std::string& name, std::string_view text);

} // namespace troupe
