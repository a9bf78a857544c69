#include "runtime/state_dir.hpp"

#include <cerrno>
#include <climits>
#include <cstdint>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <format>
#include <memory>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr mode_t walkable = 0711;
constexpr mode_t ours_only = 0700;

struct row {
  std::string state_dir::*path;
  const char* name;
  mode_t mode; // 0: not a directory
};

constexpr row rows[] = {
    {&state_dir::unix_socket, "unix.socket", 0},
    {&state_dir::bus_socket, "bus.socket", 0},
    {&state_dir::lock, "lock", 0},
    {&state_dir::database, "database", ours_only},
    {&state_dir::images, "images", ours_only},
    {&state_dir::spool, "spool", ours_only},
    {&state_dir::storage_pools, "storage-pools", walkable},
    {&state_dir::disks, "disks", ours_only},
    {&state_dir::networks, "networks", walkable},
    {&state_dir::lxc, "lxc", walkable},
    {&state_dir::machines, "machines", ours_only},
    {&state_dir::logs, "logs", ours_only},
    {&state_dir::sinks, "sinks", ours_only},
};

std::string id_of(const std::string& path) {
  uint64_t hash = 0xcbf29ce484222325; // FNV-1a: stable for ever, and nobody gains by a collision
  for (char c : path) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return std::format("{:08x}", static_cast<uint32_t>(hash ^ hash >> 32));
}

/// `fresh` becomes true if there was none.
outcome<unique_fd> make_directory(const std::string& path, mode_t mode, bool& fresh) {
  if (::mkdir(path.c_str(), mode) == 0)
    fresh = true;
  else if (errno != EEXIST)
    return fail_errno(errno, "Cannot create the directory " + path);
  unique_fd dir{::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  struct stat found {};
  if (!dir || ::fstat(dir.get(), &found) != 0) return fail_errno(errno, "Cannot open the directory " + path);
  if (found.st_uid != ::geteuid()) return fail(fault::forbidden, "The directory " + path + " belongs to another user");
  if ((found.st_mode & 07777) != mode && ::fchmod(dir.get(), mode) != 0)
    return fail_errno(errno, "Cannot set the mode of " + path);
  return dir;
}

// Each start empties the spool, so a directory such as /var must not become a state directory.
outcome<void> check_no_foreign_spool(const std::filesystem::path& top) {
  std::error_code missing;
  if (std::filesystem::is_regular_file(top / "lock", missing) ||
      std::filesystem::exists(top / "storage-pools", missing))
    return {};
  for (auto& each : std::filesystem::directory_iterator{top / "spool", missing})
    if (each.path().filename() != "lost+found")
      return fail(fault::invalid,
                  top.string() + " is not a state directory, and using it would delete " + each.path().string());
  return {};
}

outcome<std::string> make_top(const std::string& wanted) {
  std::error_code failed;
  auto absolute = std::filesystem::absolute(wanted, failed).lexically_normal();
  if (wanted.empty() || failed) return fail(fault::invalid, "The path of the state directory is empty");
  if (!absolute.has_filename()) absolute = absolute.parent_path();
  if (auto own = check_no_foreign_spool(absolute); !own) return tl::unexpected{own.error()};
  std::filesystem::create_directories(absolute.parent_path(), failed);
  if (failed) return fail_errno(failed.value(), "Cannot create the directory " + absolute.parent_path().string());
  bool fresh = false;
  if (auto made = make_directory(absolute, walkable, fresh); !made) return tl::unexpected{made.error()};
  std::unique_ptr<char, decltype(&std::free)> real{::realpath(absolute.c_str(), nullptr), &std::free};
  if (!real) return fail_errno(errno, "Cannot resolve " + absolute.string());
  std::string path{real.get()};
  if (path.size() + sizeof "/unix.socket" > sizeof sockaddr_un::sun_path)
    return fail(fault::invalid, "The name of the state directory is too long for a socket in it: " + path);
  return path;
}

/// What a daemon that was killed had on its way.
void empty_spool(const std::string& path) {
  std::error_code ignored;
  for (auto& each : std::filesystem::directory_iterator{path, ignored})
    std::filesystem::remove_all(each.path(), ignored);
}

/// The owner's process id, as it wrote it: for a person only.
std::string owner_of(int lock) {
  char text[16];
  auto length = ::pread(lock, text, sizeof text, 0);
  std::string_view read{text, length > 0 ? static_cast<size_t>(length) : 0};
  read = read.substr(0, read.find_first_not_of("0123456789"));
  return read.empty() ? "" : " (process " + std::string{read} + ")";
}

outcome<unique_fd> take_lock(const state_dir& dir) {
  unique_fd lock{::open(dir.lock.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)};
  if (!lock) return fail_errno(errno, "Cannot open " + dir.lock);
  struct flock whole {};
  whole.l_type = F_WRLCK;
  whole.l_whence = SEEK_SET;
  if (::fcntl(lock.get(), F_OFD_SETLK, &whole) != 0) {
    int why = errno;
    if (why == EAGAIN || why == EACCES)
      return fail(fault::busy, "Another daemon" + owner_of(lock.get()) + " uses the state directory " + dir.path);
    return fail_errno(why, "Cannot lock " + dir.lock);
  }
  auto me = std::to_string(::getpid()) + "\n";
  // A full disk must not keep the daemon from starting: the text only helps a person.
  if (::ftruncate(lock.get(), 0) == 0) static_cast<void>(!::pwrite(lock.get(), me.data(), me.size(), 0));
  return lock;
}

} // namespace

outcome<state_dir> prepare_state_dir(const std::string& path) {
  auto top = make_top(path);
  if (!top) return tl::unexpected{top.error()};
  state_dir made;
  made.path = *top;
  made.id = id_of(*top);
  for (auto& r : rows) made.*r.path = *top + "/" + r.name;
  auto lock = take_lock(made); // before anything below is touched
  if (!lock) return tl::unexpected{lock.error()};
  made.held = std::move(*lock);
  bool fresh = false;
  for (auto& r : rows)
    if (r.mode != 0)
      if (auto dir = make_directory(made.*r.path, r.mode, fresh); !dir) return tl::unexpected{dir.error()};
  // What is synced in these folders is there after a power cut only if they are.
  unique_fd folder{fresh ? ::open(made.path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1};
  if (fresh && (!folder || ::fsync(folder.get()) != 0)) return fail_errno(errno, "Cannot sync " + made.path);
  empty_spool(made.spool);
  return made;
}

} // namespace troupe
