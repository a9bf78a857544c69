#include "backends/instance/helper/tree_sync.hpp"

#include "backends/instance/helper/confined.hpp"
#include "runtime/base/sync_protocol.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <memory>

namespace troupe::files {
namespace {

constexpr size_t listing_bytes = 200 << 10;

int errno_unless(bool is_done) { return is_done ? 0 : errno; }

/// One request. Its functions return an errno.
class tree_request {
public:
  tree_request(sftp::reader& in, int root, int proc, uint32_t ids) : in_{in}, root_{root}, proc_{proc}, ids_{ids} {}

  int perform(std::string& result) {
    auto what = static_cast<sync::request>(in_.byte());
    if (int number = enter(in_.text())) return number;
    switch (what) {
      case sync::request::list:
        return list(result);
      case sync::request::entry:
        return set(sync::get_entry(in_));
      case sync::request::write: {
        auto file = open_regular(O_WRONLY, true);
        return file ? sync::answer_write(file.get(), in_) : errno;
      }
      case sync::request::digests: {
        auto file = open_regular(O_RDONLY, false);
        return file ? sync::answer_digests(file.get(), in_, result) : errno;
      }
      case sync::request::remove:
        return errno_unless(::remove(name_.c_str()) == 0);
      case sync::request::link:
        return link_to(in_.text());
      case sync::request::flush: {
        ::alarm(0); // it takes as long as the disk needs
        unique_fd directory{::open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
        return errno_unless(directory && ::syncfs(directory.get()) == 0);
      }
    }
    return ENOSYS;
  }

private:
  // Makes the path's parent the working directory. The root is "." in itself.
  int enter(std::string_view path) {
    if (!in_.good() || path.find('\0') != path.npos) return EINVAL;
    auto parts = path.empty() ? split_path{"/", "."} : split(std::string{path});
    if (!parts) return EINVAL;
    name_ = parts->name;
    parent_ = open_confined(root_, parts->parent, O_PATH | O_DIRECTORY);
    return errno_unless(parent_ && ::fchdir(parent_.get()) == 0);
  }

  unique_fd open_itself() const { return unique_fd{::open(name_.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC)}; }

  // Sets errno if it fails.
  unique_fd open_regular(int flags, bool creates) const {
    auto found = open_itself();
    if (!found && errno == ENOENT && creates)
      return unique_fd{::open(name_.c_str(), flags | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
    struct stat facts {};
    if (!found || ::fstat(found.get(), &facts) != 0) return {};
    if (!S_ISREG(facts.st_mode)) return errno = EINVAL, unique_fd{};
    return reopen(proc_, found.get(), flags);
  }

  int list(std::string& result) {
    unique_fd opened{::open(name_.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
    if (!opened || ::fchdir(opened.get()) != 0) return errno;
    std::unique_ptr<DIR, int (*)(DIR*)> directory{::fdopendir(opened.get()), ::closedir};
    if (!directory) return errno;
    opened.release();
    if (auto position = in_.u64()) ::seekdir(directory.get(), static_cast<long>(position));
    sftp::writer out{sftp::kind::name};
    while (out.size() < listing_bytes) {
      errno = 0;
      auto* each = ::readdir(directory.get());
      if (!each && errno != 0) return errno;
      if (!each) break;
      struct stat facts {};
      sync::entry it;
      if (each->d_name == std::string_view{".."}) continue;
      if (int number = sync::read_entry(each->d_name, facts, it)) return number;
      sync::put_entry(out.text(each->d_name).u64(facts.st_ino).u64(facts.st_nlink), it);
    }
    bool has_more = out.size() >= listing_bytes;
    out.text("").u64(has_more ? static_cast<uint64_t>(::telldir(directory.get())) : 0);
    result = std::move(out).take().substr(5); // without the head of a packet
    return 0;
  }

  int create(const sync::entry& it) const {
    auto* name = name_.c_str();
    int made = S_ISDIR(it.mode)                        ? ::mkdir(name, 0700)
               : S_ISLNK(it.mode)                      ? ::symlink(it.target.c_str(), name)
               : S_ISREG(it.mode) || S_ISFIFO(it.mode) ? ::mknod(name, (it.mode & S_IFMT) | 0600, 0)
                                                       : (errno = EINVAL, -1);
    return errno_unless(made == 0 || errno == EEXIST);
  }

  int set_attributes(const sync::entry& wanted) const {
    struct stat facts {};
    sync::entry now;
    if (int number = sync::read_entry(name_.c_str(), facts, now)) return number;
    for (auto& [key, value] : now.attributes)
      if (!wanted.attributes.contains(key) && ::lremovexattr(name_.c_str(), key.c_str()) != 0) return errno;
    for (auto& [key, value] : wanted.attributes) {
      if (!sync::is_copied_attribute(key.c_str())) return EPERM;
      if (::lsetxattr(name_.c_str(), key.c_str(), value.data(), value.size(), 0) != 0) return errno;
    }
    return 0;
  }

  // The owner precedes the mode and the capabilities, which a change of it clears. The time comes last, so a file with
  // the right time is complete.
  int set(const sync::entry& it) const {
    if (!in_.good()) return EINVAL;
    if (ids_ > 0 && std::max(it.uid, it.gid) >= ids_) return EOVERFLOW;
    if (int number = create(it)) return number;
    auto found = open_itself();
    struct stat facts {};
    if (!found || ::fstat(found.get(), &facts) != 0) return errno;
    if ((facts.st_mode & S_IFMT) != (it.mode & S_IFMT)) return EEXIST;
    if (S_ISREG(it.mode) && static_cast<uint64_t>(facts.st_size) != it.size) {
      auto file = reopen(proc_, found.get(), O_WRONLY);
      if (!file || ::ftruncate(file.get(), static_cast<off_t>(it.size)) != 0) return errno;
    }
    if (::fchownat(found.get(), "", it.uid, it.gid, AT_EMPTY_PATH) != 0) return errno;
    if (!S_ISLNK(it.mode)) {
      if (int number = set_attributes(it)) return number;
      if (::fchmodat(proc_, std::to_string(found.get()).c_str(), it.mode & 07777, 0) != 0) return errno;
    }
    timespec times[] = {{0, UTIME_OMIT}, {static_cast<time_t>(it.seconds), static_cast<long>(it.nanoseconds)}};
    return errno_unless(::utimensat(AT_FDCWD, name_.c_str(), times, AT_SYMLINK_NOFOLLOW) == 0);
  }

  int link_to(std::string_view existing) {
    auto directory = std::move(parent_);
    auto name = name_;
    if (int number = enter(existing)) return number;
    return errno_unless(::linkat(AT_FDCWD, name_.c_str(), directory.get(), name.c_str(), 0) == 0);
  }

  sftp::reader& in_;
  const int root_, proc_;
  const uint32_t ids_;
  unique_fd parent_;
  std::string name_;
};

} // namespace

sftp::writer answer_tree_sync(uint32_t id, sftp::reader& in, int root, int proc_self_fd, uint32_t ids) {
  std::string result;
  int number = tree_request{in, root, proc_self_fd, ids}.perform(result);
  return sync::reply(id, number, result);
}

} // namespace troupe::files
