#include "backends/storage/volume_labels.hpp"

#include "backends/storage/pool_layout.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {

namespace {

constexpr int as_folder = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

class label_files final : public label_store {
public:
  explicit label_files(std::string folder) : folder_{std::move(folder)} {}
  outcome<void> write(const volume_id& volume, const std::string& text) const override;
  std::optional<std::string> read(const volume_id& volume) const override;
  void remove(const volume_id& volume) const override;
  void rename(const volume_id& from, const volume_id& to) const override;
  std::vector<volume_id> list() const override;

private:
  /// The directory with the labels of volumes of that kind.
  unique_fd open_kind(const volume_id& volume, bool make = false) const;

  std::string folder_;
};

// By descriptors: in a pool that comes from elsewhere, a link may lie where a folder should be.
unique_fd label_files::open_kind(const volume_id& volume, bool make) const {
  unique_fd all{folder_.empty() ? -1 : open(folder_.c_str(), as_folder)};
  if (!all || (make && mkdirat(all.get(), volume.kind.c_str(), 0700) != 0 && errno != EEXIST)) return {};
  return unique_fd{openat(all.get(), volume.kind.c_str(), as_folder)};
}

outcome<void> label_files::write(const volume_id& volume, const std::string& text) const {
  if (folder_.empty()) return {};
  auto refuse = [&](int why) { return fail_errno(why, "Cannot write the label of " + volume.name + " in " + folder_); };
  constexpr const char* fresh = ".new";
  auto kind = open_kind(volume, true);
  if (!kind || (unlinkat(kind.get(), fresh, 0) != 0 && errno != ENOENT)) return refuse(errno);
  unique_fd file{openat(kind.get(), fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  if (!file) return refuse(errno);
  errno = ENOSPC; // what a short write means
  if (::write(file.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size())) return refuse(errno);
  return renameat(kind.get(), fresh, kind.get(), volume.name.c_str()) == 0 ? outcome<void>{} : refuse(errno);
}

std::optional<std::string> label_files::read(const volume_id& volume) const {
  auto kind = open_kind(volume);
  if (!kind) return std::nullopt;
  unique_fd file{openat(kind.get(), volume.name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
  struct stat facts;
  if (!file || fstat(file.get(), &facts) != 0) return std::nullopt;
  if (!S_ISREG(facts.st_mode) || facts.st_size > off_t{volume_labels::bytes_max}) return std::nullopt;
  std::string text(static_cast<size_t>(facts.st_size), 0);
  if (pread(file.get(), text.data(), text.size(), 0) != facts.st_size) return std::nullopt;
  return text;
}

void label_files::remove(const volume_id& volume) const {
  if (auto kind = open_kind(volume)) static_cast<void>(unlinkat(kind.get(), volume.name.c_str(), 0));
}

void label_files::rename(const volume_id& from, const volume_id& to) const {
  if (auto kind = open_kind(from))
    static_cast<void>(renameat(kind.get(), from.name.c_str(), kind.get(), to.name.c_str()));
}

std::vector<volume_id> label_files::list() const {
  std::vector<volume_id> out;
  if (folder_.empty()) return out;
  for (auto& kind : read_names(folder_).value_or(std::vector<std::string>{}))
    for (auto& name : read_names(folder_ + '/' + kind).value_or(std::vector<std::string>{}))
      if (!name.starts_with('.')) out.push_back({kind, name});
  return out;
}

} // namespace

volume_labels::volume_labels(std::string directory) : store_{std::make_shared<label_files>(std::move(directory))} {}

outcome<void> volume_labels::write(const volume_id& volume, const std::string& text) const {
  if (text.size() > bytes_max)
    return fail(fault::too_large, "The configuration of " + volume.name + " is too large for a recovery label");
  return read(volume) == text ? outcome<void>{} : store_->write(volume, text);
}

} // namespace troupe
