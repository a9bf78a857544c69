#include "backends/image/helper/disk_sink.hpp"

#include "backends/image/disk_records.hpp"
#include "backends/image/helper/file_closer.hpp"
#include "backends/storage/overlay_marks.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace troupe::unpack {
namespace {

constexpr size_t hole_block = 4096;
constexpr const char* default_acl = "system.posix_acl_default";

bool is_zero(const char* data, size_t size) { return data[0] == 0 && std::memcmp(data, data + 1, size - 1) == 0; }

std::string_view name_of(const std::string& path) {
  auto cut = path.rfind('/');
  return cut == path.npos ? std::string_view{path} : std::string_view{path}.substr(cut + 1);
}

std::string directory_of(const std::string& path) {
  auto cut = path.rfind('/');
  return cut == path.npos ? std::string{} : path.substr(0, cut);
}

tl::unexpected<error> failed(const char* what, const std::string& path) {
  auto number = errno;
  auto out = fail_errno(number, std::string{"Cannot "} + what + " \"" + path.substr(0, 200) + "\"");
  return fail(fault::backend_failed, out.value().message);
}

} // namespace

outcome<void> disk_sink::mark_no_layer() {
  if (!is_image_ || mknodat(root_.get(), no_layer_name, S_IFREG | 0600, 0) == 0 || errno == EEXIST) return {};
  return failed("create", no_layer_name);
}

outcome<void> disk_sink::set_xattrs(const std::string& path, const attributes& attrs, const xattr_setter& set) {
  for (const auto& [name, value] : attrs.xattrs) {
    if (is_overlay_attribute(name))
      if (auto marked = mark_no_layer(); !marked) return marked;
    if (set(name, value) == 0) continue;
    // A host that cannot store these cannot have containers that use them, and must still be able to launch the image.
    if (is_image_ && name.starts_with("trusted.") && (errno == EPERM || errno == ENOTSUP)) {
      skipped_attributes_.add(path);
      continue;
    }
    return failed("set an extended attribute of", path);
  }
  return {};
}

// For the entries that cannot be opened. The kernel refuses user.* attributes on them, and ACLs on symbolic links.
outcome<void> disk_sink::set_xattrs_in(int parent, const std::string& path, const attributes& attrs) {
  return set_xattrs(path, attrs, [&](const std::string& name, const std::string& value) {
    if (name.starts_with("user.") || (attrs.type == S_IFLNK && name.starts_with("system."))) return 0;
    return fchdir(parent) == 0 ? lsetxattr(name_of(path).data(), name.c_str(), value.data(), value.size(), 0) : -1;
  });
}

// Order matters: a new owner clears setuid bits and file capabilities, so those come after it.
outcome<void> disk_sink::settle(int fd, const std::string& path, const attributes& attrs) {
  if (fchown(fd, attrs.uid, attrs.gid) != 0) return failed("set the owner of", path);
  if (fchmod(fd, attrs.mode) != 0) return failed("set the mode of", path);
  return set_xattrs(path, attrs, [&](const std::string& name, const std::string& value) {
    if (name == default_acl && fd != file_.get()) return default_acls_.insert_or_assign(path, value), 0;
    return fsetxattr(fd, name.c_str(), value.data(), value.size(), 0);
  });
}

outcome<unique_fd> disk_sink::open_beneath(const std::string& path) {
  open_how how{};
  how.flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_XDEV;
  for (int attempt = 0;; ++attempt) {
    unique_fd fd{
        static_cast<int>(syscall(SYS_openat2, root_.get(), path.empty() ? "." : path.c_str(), &how, sizeof how))};
    if (fd) return fd;
    if (errno != ENOENT || attempt > 0 || path.empty()) return failed("open the directory", path);
    auto above = open_beneath(directory_of(path)); // as deep as the rules allow
    if (!above) return above;
    // A parent the archive did not name, or names later: then it gets its attributes there.
    const std::string name{name_of(path)};
    if (mkdirat(above->get(), name.c_str(), 0755) != 0 ||
        fchownat(above->get(), name.c_str(), 0, 0, AT_SYMLINK_NOFOLLOW) != 0)
      return failed("create the directory", path);
  }
}

outcome<int> disk_sink::parent_of(const std::string& path) {
  auto parent = directory_of(path);
  if (parent.empty()) return root_.get();
  if (!parent_ || parent != parent_path_) {
    auto fd = open_beneath(parent);
    if (!fd) return tl::unexpected{fd.error()};
    parent_ = std::move(*fd);
    parent_path_ = std::move(parent);
  }
  return parent_.get();
}

outcome<int> disk_sink::make_way(const placement& at) {
  auto parent = parent_of(at.path);
  if (parent && at.replaces && unlinkat(*parent, name_of(at.path).data(), 0) != 0) return failed("replace", at.path);
  return parent;
}

outcome<void> disk_sink::directory(const placement& at, const attributes& attrs) {
  auto parent = make_way(at);
  if (!parent) return tl::unexpected{parent.error()};
  if (mkdirat(*parent, name_of(at.path).data(), 0700) != 0 && errno != EEXIST)
    return failed("create the directory", at.path);
  unique_fd fd{openat(*parent, name_of(at.path).data(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (!fd) return failed("open the directory", at.path);
  if (auto ok = settle(fd.get(), at.path, attrs); !ok) return ok;
  times_.insert_or_assign(at.path, attrs.modified);
  parent_ = std::move(fd);
  parent_path_ = at.path;
  return {};
}

outcome<void> disk_sink::symlink(const placement& at, const attributes& attrs) {
  auto parent = make_way(at);
  if (!parent) return tl::unexpected{parent.error()};
  const char* name = name_of(at.path).data();
  const timespec times[] = {attrs.modified, attrs.modified};
  if (symlinkat(at.link.c_str(), *parent, name) != 0 ||
      fchownat(*parent, name, attrs.uid, attrs.gid, AT_SYMLINK_NOFOLLOW) != 0 ||
      utimensat(*parent, name, times, AT_SYMLINK_NOFOLLOW) != 0)
    return failed("create the symbolic link", at.path);
  return set_xattrs_in(*parent, at.path, attrs);
}

outcome<void> disk_sink::hardlink(const placement& at) {
  auto source = open_beneath(directory_of(at.link));
  if (!source) return tl::unexpected{source.error()};
  auto parent = make_way(at);
  if (!parent) return tl::unexpected{parent.error()};
  if (linkat(source->get(), name_of(at.link).data(), *parent, name_of(at.path).data(), 0) != 0)
    return failed("link", at.path);
  return {};
}

outcome<void> disk_sink::node(const placement& at, const attributes& attrs) {
  auto parent = make_way(at);
  if (!parent) return tl::unexpected{parent.error()};
  const char* name = name_of(at.path).data();
  const timespec times[] = {attrs.modified, attrs.modified};
  if (attrs.type == S_IFCHR && attrs.device == 0)
    if (auto marked = mark_no_layer(); !marked) return marked;
  bool made = mknodat(*parent, name, attrs.type | 0600, attrs.device) == 0;
  if (!made && errno == EPERM && attrs.device != 0) { // in a user namespace, where no device could be used
    skipped_devices_.add(at.path);
    return {};
  }
  if (!made || fchownat(*parent, name, attrs.uid, attrs.gid, AT_SYMLINK_NOFOLLOW) != 0 ||
      fchmodat(*parent, name, attrs.mode, 0) != 0 || utimensat(*parent, name, times, AT_SYMLINK_NOFOLLOW) != 0)
    return failed("create the node", at.path);
  return set_xattrs_in(*parent, at.path, attrs);
}

outcome<void> disk_sink::begin_file(const placement& at, uint64_t size) {
  file_path_ = at.path;
  file_size_ = size;
  file_end_ = 0;
  sparse_ = at.path == root_disk_name && (is_image_ || tree_);
  if (passes_on()) return write_at(0, "", 0);
  auto parent = TRY(make_way(at));
  file_.reset(openat(parent, name_of(at.path).data(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file_) return failed("create", at.path);
  if (sparse_) turn_off_cow(file_.get());
  return {};
}

outcome<void> disk_sink::write(uint64_t offset, const char* data, size_t size) {
  if (offset > file_size_ || size > file_size_ - offset)
    return fail(fault::invalid, "The image has a file that is longer than its declared size, \"" + file_path_ + '"');
  if (!sparse_) return write_at(offset, data, size);
  for (size_t done = 0; done < size;) {
    const bool zeros = is_zero(data + done, std::min(hole_block, size - done));
    size_t run = std::min(hole_block, size - done);
    while (done + run < size && is_zero(data + done + run, std::min(hole_block, size - done - run)) == zeros)
      run += std::min(hole_block, size - done - run);
    if (!zeros)
      if (auto ok = write_at(offset + done, data + done, run); !ok) return ok;
    done += run;
  }
  return {};
}

outcome<void> disk_sink::write_at(uint64_t offset, const char* data, size_t size) {
  if (passes_on()) {
    disk_record record{*tree_, file_size_, offset, size};
    TRY(write_all(disk_records_fd, {reinterpret_cast<const char*>(&record), sizeof record}, "the disk"));
    return write_all(disk_records_fd, {data, size}, "the disk");
  }
  while (size > 0) {
    auto n = pwrite(file_.get(), data, size, static_cast<off_t>(offset));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return failed("write", file_path_);
    data += n;
    size -= static_cast<size_t>(n);
    offset += static_cast<uint64_t>(n);
  }
  file_end_ = std::max(file_end_, offset);
  return {};
}

outcome<void> disk_sink::end_file(const attributes& attrs) {
  if (passes_on()) return {};
  if (file_end_ < file_size_ && ftruncate(file_.get(), static_cast<off_t>(file_size_)) != 0)
    return failed("extend", file_path_);
  if (!attrs.xattrs.empty()) TRY(settle(file_.get(), file_path_, attrs));
  return written_files().add({std::move(file_), file_path_, file_end_, attrs, !attrs.xattrs.empty()});
}

outcome<void> disk_sink::remove(const std::string& path, entry_kind kind) {
  const int parent = TRY(parent_of(path));
  times_.erase(path);
  default_acls_.erase(path);
  bool is_gone = unlinkat(parent, name_of(path).data(), kind == entry_kind::directory ? AT_REMOVEDIR : 0) == 0;
  return is_gone ? outcome<void>{} : failed("remove", path);
}

outcome<void> disk_sink::finish() {
  TRY(written_files().finish());
  for (const auto& [path, acl] : default_acls_) {
    auto directory = TRY(open_beneath(path));
    if (fsetxattr(directory.get(), default_acl, acl.data(), acl.size(), 0) != 0)
      return failed("set the default ACL of", path);
  }
  for (const auto& [path, modified] : times_) {
    auto fd = open_beneath(path);
    const timespec times[] = {modified, modified};
    if (!fd) return tl::unexpected{fd.error()};
    if (futimens(fd->get(), times) != 0) return failed("set the times of", path);
  }
  return {};
}

} // namespace troupe::unpack
