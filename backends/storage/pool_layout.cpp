#include "backends/storage/pool_layout.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/btrfs/btrfs_quota.hpp"
#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/foreign_files.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <dirent.h>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <memory>
#include <mutex>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <utility>

namespace troupe {
namespace {

struct fixed_directory {
  std::string_view name;
  mode_t mode;
  bool volumes;
};

// .trash is made last and removed first: it is the sign of a complete pool.
constexpr fixed_directory directories[] = {
    {"containers", 0711, true},   {"virtual-machines", 0700, true}, {"snapshots", 0700, true},
    {"images", 0711, true},       {"custom", 0700, true},           {"disks", 0700, true},
    {".incomplete", 0700, false}, {".sealed", 0700, false},         {".labels", 0700, false},
    {".trash", 0700, false},
};

bool is_ours(std::string_view name) {
  if (name == "lost+found") return true; // a fresh ext4
  return std::any_of(std::begin(directories), std::end(directories),
                     [name](const fixed_directory& d) { return d.name == name; });
}

bool is_kind(std::string_view kind) {
  return std::any_of(std::begin(directories), std::end(directories),
                     [kind](const fixed_directory& d) { return d.volumes && d.name == kind; });
}

bool is_safe_name(std::string_view name) {
  return !name.empty() && name.size() <= NAME_MAX && name.front() != '.' && name.front() != '-' &&
         std::none_of(name.begin(), name.end(), [](unsigned char c) { return c == '/' || c < 0x20 || c == 0x7f; });
}

bool is_there(const std::string& path) {
  struct stat found;
  return lstat(path.c_str(), &found) == 0;
}

int rename_without_replacing(const std::string& from, const std::string& to) {
  if (renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) == 0) return 0;
  if (errno != EINVAL) return errno;
  if (is_there(to)) return EEXIST; // a file system without that flag: the volume's owner is the only one here
  return ::rename(from.c_str(), to.c_str()) == 0 ? 0 : errno;
}

// Begins the names of what this process makes. A pid alone may come again.
std::string process_mark() {
  static const std::string mark = make_uuid_v4();
  return mark + '.' + std::to_string(getpid()) + '.';
}

// Guests cannot set it, archives do not carry it.
constexpr const char* mark_name = "trusted.troupe.maker";
// The UUID of the btrfs subvolume that the mark was set on. A snapshot inherits both attributes.
constexpr const char* marked_subvolume_name = "trusted.troupe.subvolume";

// Without the host's own ids there are no such attributes, and they seem to be unset.
bool can_mark() {
  static const bool yes = [] {
    unsigned inside = 1, outside = 1, count = 0;
    std::ifstream{"/proc/self/uid_map"} >> inside >> outside >> count;
    return geteuid() == 0 && inside == 0 && outside == 0 && count == ~0u;
  }();
  return yes;
}

bool set_attribute(const std::string& path, const char* name, const std::string& value) {
  int done =
      value.empty() ? lremovexattr(path.c_str(), name) : lsetxattr(path.c_str(), name, value.data(), value.size(), 0);
  return done == 0 || errno == ENODATA || errno == ENOTSUP;
}

std::string marked_subvolume(const std::string& volume) {
  char uuid[NAME_MAX];
  auto size = lgetxattr(volume.c_str(), marked_subvolume_name, uuid, sizeof uuid);
  return {uuid, static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

std::string read_mark(const std::string& volume) {
  if (auto marked = marked_subvolume(volume); !marked.empty() && marked != subvolume_uuid(volume)) {
    auto opened = open_directory(volume);
    if (opened) return std::string{is_read_only(opened->get()) ? anybody : nobody}; // a read-only one takes no mark
  }
  char maker[NAME_MAX];
  auto size = lgetxattr(volume.c_str(), mark_name, maker, sizeof maker);
  if (size >= 0) return {maker, static_cast<size_t>(size)};
  if (errno == ENOENT) return {};
  return std::string{errno == ENODATA && can_mark() ? nobody : anybody};
}

bool is_of(const std::string& volume, const std::string& maker) {
  if (maker.empty()) return true;
  auto found = read_mark(volume);
  return found == anybody || found == maker;
}

// Between looking whose a volume is and moving it no other may take its name. One process has a pool, by several
// objects.
std::mutex moving;

tl::unexpected<error> is_taken(const std::string& path) {
  return fail(fault::already_exists, "The storage volume " + path + " already exists");
}

} // namespace

outcome<unique_fd> open_directory(const std::string& path) {
  unique_fd fd{open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (!fd) return fail_errno(errno, "Cannot open the directory " + path);
  return fd;
}

outcome<std::vector<std::string>> read_names(const std::string& directory) {
  auto fd = open_directory(directory);
  if (!fd) return tl::unexpected{fd.error()};
  std::unique_ptr<DIR, int (*)(DIR*)> stream{fdopendir(fd->get()), closedir};
  if (!stream) return fail_errno(errno, "Cannot read the directory " + directory);
  fd->release();
  std::vector<std::string> names;
  for (errno = 0; auto* entry = readdir(stream.get()); errno = 0)
    if (std::string_view name{entry->d_name}; name != "." && name != "..") names.emplace_back(name);
  if (errno != 0) return fail_errno(errno, "Cannot read the directory " + directory);
  return names;
}

staged_volume::staged_volume(std::string place, std::string grave) : path{std::move(place)}, trash{std::move(grave)} {}
staged_volume::staged_volume(staged_volume&& other) noexcept
    : path{std::exchange(other.path, {})}, trash{std::move(other.trash)} {}

// Published, nothing is there.
staged_volume::~staged_volume() {
  if (!path.empty()) static_cast<void>(::rename(path.c_str(), trash.c_str()));
}

pool_layout::pool_layout(std::string pool, std::string directory)
    : pool_{std::move(pool)}, directory_{std::move(directory)} {}

outcome<void> pool_layout::make() const {
  auto names = read_names(directory_);
  if (!names) return tl::unexpected{names.error()};
  if (auto foreign = std::find_if_not(names->begin(), names->end(), is_ours); foreign != names->end())
    return fail(fault::in_use, "The directory of storage pool " + pool_ + " is not empty, it holds " + *foreign);
  return make_directories().and_then([this] { return sync_folder(directory_); });
}

outcome<void> pool_layout::make_directories() const {
  for (auto& row : directories) {
    auto path = directory_ + '/' + std::string{row.name};
    if (mkdir(path.c_str(), row.mode) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + path);
    struct stat made; // a pool that comes from elsewhere may have a link there
    if (lstat(path.c_str(), &made) != 0 || !S_ISDIR(made.st_mode))
      return fail(fault::corrupt, path + " is not a directory");
    if (chmod(path.c_str(), row.mode) != 0)
      return fail_errno(errno, "Cannot set the mode of " + path); // not the umask's
  }
  return {};
}

outcome<void> pool_layout::complete() const {
  auto made = require_made();
  return made ? make_directories() : made;
}

bool pool_layout::is_only_ours() const {
  auto names = read_names(directory_);
  return names && std::all_of(names->begin(), names->end(), is_ours);
}

outcome<void> check_no_foreign_files(const std::string& directory) {
  std::error_code problem;
  for (std::filesystem::recursive_directory_iterator at{directory, problem}, end; !problem && at != end;
       at.increment(problem)) {
    if (at.depth() == 0 && is_ours(at->path().filename().native()) && at->path().filename() != "lost+found")
      at.disable_recursion_pending();
    else if (!at->is_directory(problem))
      return fail(fault::in_use, "The storage pool holds " + at->path().string() +
                                     ", which is not part of a volume; move or delete it first");
  }
  return problem ? fail_errno(problem.value(), "Cannot read the directory " + directory) : outcome<void>{};
}

// A pool of block devices mounts its volumes in .mounts, next to its catalog.
outcome<void> check_outside_volumes(const std::string& source) {
  if (!source.starts_with('/')) return {};
  std::error_code missing; // the driver reports that
  for (auto path = std::filesystem::canonical(source, missing); path.has_relative_path(); path = path.parent_path()) {
    auto pool = path.parent_path();
    if ((is_kind(path.filename().native()) && is_there(pool / ".sealed")) ||
        (path.filename() == ".mounts" && is_there(pool / ".catalog")))
      return fail(fault::invalid, "The source " + source + " is in a volume of the storage pool in " + pool.string() +
                                      ", and would be deleted with that volume");
  }
  return {};
}

outcome<void> pool_layout::unmake() const {
  for (auto& row : directories) {
    auto inside = row.volumes ? read_names(directory_ + '/' + std::string{row.name}) : std::vector<std::string>{};
    if (inside && !inside->empty())
      return fail(fault::in_use,
                  "The storage pool " + pool_ + " still holds " + std::string{row.name} + '/' + inside->front());
  }
  std::error_code none;
  std::filesystem::remove_all(labels(), none);
  for (auto row = std::rbegin(directories); row != std::rend(directories); ++row) {
    auto path = directory_ + '/' + std::string{row->name};
    if (rmdir(path.c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot remove " + path);
  }
  return {};
}

outcome<void> pool_layout::require_made() const {
  if (is_there(trash())) return {};
  return fail(fault::wrong_state, "The storage pool " + pool_ + " is unavailable: nothing is mounted on " + directory_);
}

outcome<void> check_volume_id(const volume_id& id) {
  if (!is_kind(id.kind))
    return fail(fault::invalid,
                "A storage volume's kind must be containers, virtual-machines, snapshots, images, custom or disks");
  if (!is_safe_name(id.name)) return fail(fault::invalid, "The name of a storage volume is not usable as a file name");
  return {};
}

std::string pool_layout::path(const volume_id& id) const { return directory_ + '/' + id.kind + '/' + id.name; }

outcome<bool> pool_layout::exists(const volume_id& id) const {
  if (auto checked = check(id); !checked) return tl::unexpected{checked.error()};
  if (is_there(path(id))) return true;
  if (auto made = require_made(); !made) return tl::unexpected{made.error()};
  return false;
}

outcome<std::vector<volume_id>> pool_layout::list() const {
  if (auto made = require_made(); !made) return tl::unexpected{made.error()};
  std::vector<volume_id> volumes;
  for (auto& row : directories) {
    if (!row.volumes) continue;
    auto names = read_names(directory_ + '/' + std::string{row.name});
    if (!names) return tl::unexpected{names.error()};
    for (auto& name : *names)
      if (is_safe_name(name)) volumes.push_back({std::string{row.name}, std::move(name)});
  }
  return volumes;
}

outcome<pool_space> pool_layout::space() const {
  if (auto made = require_made(); !made) return tl::unexpected{made.error()};
  struct statfs facts;
  if (statfs(directory_.c_str(), &facts) != 0) return fail_errno(errno, "Cannot get the free space of " + directory_);
  auto block = static_cast<uint64_t>(facts.f_bsize);
  return pool_space{(facts.f_blocks - facts.f_bfree) * block, facts.f_blocks * block, facts.f_files - facts.f_ffree,
                    facts.f_files};
}

outcome<staged_volume> pool_layout::stage() const {
  if (auto made = require_made(); !made) return tl::unexpected{made.error()};
  auto name = process_mark() + make_uuid_v4();
  return staged_volume{incomplete() + '/' + name, trash() + '/' + name};
}

outcome<bool> pool_layout::is_made(const volume_id& id) const {
  auto there = exists(id);
  if (!there || !*there || is_of(path(id), id.maker)) return there;
  return is_taken(path(id));
}

std::string pool_layout::maker_of(const volume_id& id) const {
  auto maker = check(id) ? read_mark(path(id)) : std::string{};
  return maker.empty() && !require_made() ? std::string{anybody} : maker;
}

outcome<void> pool_layout::mark(const std::string& volume, const std::string& maker) const {
  if (!can_mark()) return {};
  auto subvolume = maker.empty() ? "" : subvolume_uuid(volume);
  auto write_mark = [&] {
    return set_attribute(volume, mark_name, maker) && set_attribute(volume, marked_subvolume_name, subvolume);
  };
  auto result = [&](bool is_marked) {
    const int number = errno;
    return is_marked ? outcome<void>{} : fail_errno(number, "Cannot mark the volume " + volume);
  };
  if (bool is_marked = write_mark(); is_marked || errno != EDQUOT) return result(is_marked);
  const auto full = TRY(open_directory(volume));
  return without_limit(full.get(), [&] { return result(write_mark()); });
}

bool pool_layout::bind_mark(const std::string& volume) const {
  if (!can_mark() || !marked_subvolume(volume).empty()) return true;
  return set_attribute(volume, marked_subvolume_name, subvolume_uuid(volume));
}

outcome<void> pool_layout::publish(staged_volume staged, const volume_id& id) const {
  if (auto marked = mark(staged.path, id.maker); !marked) return marked;
  int error = rename_without_replacing(staged.path, path(id));
  if (error == EEXIST) return is_of(path(id), id.maker) ? outcome<void>{} : is_taken(path(id));
  if (error != 0) return fail_errno(error, "Cannot move the new volume to " + path(id));
  return {};
}

outcome<void> pool_layout::sync(const volume_id& id) const { return sync_folder(directory_ + '/' + id.kind); }

outcome<void> pool_layout::rename(const volume_id& from, const volume_id& to) const {
  auto source = exists(from), target = exists(to);
  if (!source) return tl::unexpected{source.error()};
  if (!target) return tl::unexpected{target.error()};
  if (from.kind != to.kind) return fail(fault::invalid, "A storage volume cannot change its kind");
  if (from.kind == "images") return fail(fault::unsupported, "An image volume cannot be renamed");
  if (from == to && *source) return {};
  std::lock_guard lock{moving};
  // Who wants back what it had renamed has nothing to do where that is another's, or gone.
  if (!from.maker.empty() && (!*source || !is_of(path(from), from.maker))) return {};
  if (!*source && *target && is_of(path(to), to.maker)) return {};
  if (*source && *target) return is_taken(path(to));
  if (*source && !to.maker.empty())
    if (auto marked = mark(path(from), to.maker); !marked) return marked;
  int error = rename_without_replacing(path(from), path(to));
  if (error == 0) {
    volume_labels{labels()}.rename(from, to);
    return {};
  }
  return error == EEXIST ? is_taken(path(to)) : fail_errno(error, "Cannot rename " + path(from));
}

outcome<std::string> pool_layout::discard(const volume_id& id) const {
  auto there = exists(id);
  if (!there) return tl::unexpected{there.error()};
  std::lock_guard lock{moving};
  if (!*there || !is_of(path(id), id.maker)) return std::string{};
  auto grave = trash() + '/' + make_uuid_v4();
  if (::rename(path(id).c_str(), grave.c_str()) == 0) return grave;
  return errno == ENOENT ? outcome<std::string>{} : fail_errno(errno, "Cannot move " + path(id));
}

outcome<std::vector<std::string>> pool_layout::leftovers() const {
  auto names = read_names(incomplete());
  if (names) std::erase_if(*names, [ours = process_mark()](auto& name) { return name.starts_with(ours); });
  return names;
}

outcome<std::vector<std::string>> pool_layout::trash_entries() const { return read_names(trash()); }

outcome<unique_fd> pool_layout::lock_image(const volume_id& id, bool exclusive) const {
  auto claim = open_directory(path(id));
  if (!claim) return claim;
  while (flock(claim->get(), exclusive ? LOCK_EX | LOCK_NB : LOCK_SH) != 0) {
    if (errno == EWOULDBLOCK) return fail(fault::in_use, "The image volume " + path(id) + " is being cloned");
    if (errno != EINTR) return fail_errno(errno, "Cannot lock " + path(id));
  }
  struct stat held, there; // it may have gone to the trash while we waited
  bool same = fstat(claim->get(), &held) == 0 && lstat(path(id).c_str(), &there) == 0 && held.st_ino == there.st_ino &&
              held.st_dev == there.st_dev;
  if (!same) return fail(fault::not_found, "The image volume " + path(id) + " no longer exists");
  return claim;
}

outcome<void> pool_layout::seal(const volume_id& id) const {
  unique_fd mark{open(seal_mark(id).c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!mark || fsync(mark.get()) != 0) return fail_errno(errno, "Cannot seal the volume " + path(id));
  return sync_folder(directory_ + "/.sealed");
}

outcome<void> pool_layout::unseal(const volume_id& id) const {
  if (unlink(seal_mark(id).c_str()) == 0 || errno == ENOENT) return {};
  return fail_errno(errno, "Cannot unseal the volume " + path(id));
}

bool pool_layout::is_sealed(const volume_id& id) const {
  return id.kind == "images" && exists(id).value_or(false) && access(seal_mark(id).c_str(), F_OK) == 0;
}

} // namespace troupe
