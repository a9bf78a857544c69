#include "cli/base/arriving_file.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <sys/stat.h>

namespace troupe {

outcome<arriving_file> arriving_file::create(const std::string& folder, const std::string& name, mode_t mode) {
  auto hidden = folder + "/." + name;
  ::unlink(hidden.c_str()); // with the mode it may have
  unique_fd file{::open(hidden.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode)};
  if (!file) return fail_errno(errno, "Cannot create " + hidden);
  return arriving_file{folder, std::move(hidden), std::move(file)};
}

arriving_file::~arriving_file() {
  if (!hidden_.empty()) ::unlink(hidden_.c_str());
}

outcome<void> arriving_file::write(std::string_view bytes) {
  while (!bytes.empty()) {
    auto put = ::write(file_.get(), bytes.data(), bytes.size());
    if (put < 0 && errno == EINTR) continue;
    if (put < 0) return fail_errno(errno, "Cannot write to " + folder_);
    bytes.remove_prefix(static_cast<size_t>(put));
  }
  return {};
}

outcome<void> arriving_file::resemble(const std::string& path) {
  struct stat was {};
  if (::stat(path.c_str(), &was) != 0) return fail_errno(errno, "Cannot stat " + path);
  bool given = ::fchown(file_.get(), was.st_uid, was.st_gid) == 0; // first: it takes bits of the mode away
  if (::fchmod(file_.get(), was.st_mode & (given ? 07777 : 0700)) == 0) return {};
  return fail_errno(errno, "Cannot change the mode of " + hidden_);
}

outcome<void> arriving_file::keep(const std::string& name) {
  auto path = folder_ + "/" + name;
  if (::fsync(file_.get()) != 0 || ::rename(hidden_.c_str(), path.c_str()) != 0)
    return fail_errno(errno, "Cannot write " + path);
  hidden_.clear();
  return {};
}

outcome<void> sync_folder(const std::string& path) {
  unique_fd folder{::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!folder || ::fsync(folder.get()) != 0) return fail_errno(errno, "Cannot sync " + path);
  return {};
}

outcome<void> replace_file(const std::string& folder, const std::string& name, std::string_view text, mode_t mode) {
  auto file = arriving_file::create(folder, name, mode);
  if (!file) return tl::unexpected{file.error()};
  return file->write(text).and_then([&] { return file->keep(name); }).and_then([&] { return sync_folder(folder); });
}

outcome<void> replace_file_as_it_was(const std::string& folder, const std::string& name, std::string_view text) {
  auto file = arriving_file::create(folder, name, 0600);
  if (!file) return tl::unexpected{file.error()};
  return file->resemble(folder + "/" + name)
      .and_then([&] { return file->write(text); })
      .and_then([&] { return file->keep(name); })
      .and_then([&] { return sync_folder(folder); });
}

} // namespace troupe
