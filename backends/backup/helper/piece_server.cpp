#define FUSE_USE_VERSION 31
#include "backends/backup/helper/piece_server.hpp"

#include "backends/backup/disk_pieces.hpp"
#include "backends/helper/confinement.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <cstring>
#include <fuse3/fuse.h>

namespace troupe {
namespace {

struct served_disk {
  int fd = -1;
  uint64_t size = 0;
  bool is_writable = false;
  std::vector<uint64_t> digests; // if it is writable: 1 for each piece that was created

  uint64_t groups() const { return (digests.size() + pieces_per_group - 1) / pieces_per_group; }
  uint64_t size_of(uint64_t piece) const { return std::min(piece_bytes, size - piece * piece_bytes); }
};

served_disk& served() { return *static_cast<served_disk*>(fuse_get_context()->private_data); }

std::optional<uint64_t> group_at(std::string_view path) {
  auto group = parse_number<uint64_t>(path.substr(1));
  return group && *group < served().groups() ? group : std::nullopt;
}

std::optional<uint64_t> piece_at(std::string_view path) {
  auto slash = path.rfind('/');
  auto piece = parse_number<uint64_t>(path.substr(slash + 1));
  bool is_valid = piece && slash > 0 && *piece < served().digests.size() &&
                  group_at(path.substr(0, slash)) == *piece / pieces_per_group;
  return is_valid ? piece : std::nullopt;
}

int get_attributes(const char* path, struct stat* out, fuse_file_info*) {
  *out = {};
  out->st_nlink = 1;
  if (auto group = group_at(path); group || std::string_view{path} == "/") {
    out->st_mode = S_IFDIR | 0700;
    out->st_ino = group ? 2 + *group : 1;
    return 0;
  }
  auto piece = piece_at(path);
  auto digest = piece ? served().digests[*piece] : 0;
  if (digest == 0) return -ENOENT;
  out->st_mode = S_IFREG | 0600;
  out->st_ino = (uint64_t{1} << 32) + *piece;
  out->st_size = static_cast<off_t>(served().size_of(*piece));
  constexpr uint64_t second = 1'000'000'000;
  out->st_mtim = {static_cast<time_t>(digest / second % (uint64_t{1} << 30)), static_cast<long>(digest % second)};
  out->st_ctim = out->st_atim = out->st_mtim;
  return 0;
}

int list_directory(const char* path, void* list, fuse_fill_dir_t add, off_t, fuse_file_info*, fuse_readdir_flags) {
  auto group = group_at(path);
  auto first = group.value_or(0) * pieces_per_group;
  auto end = group ? std::min<uint64_t>(first + pieces_per_group, served().digests.size()) : served().groups();
  for (auto number = first; number < end; ++number)
    if (!group || served().digests[number] != 0) add(list, std::to_string(number).c_str(), nullptr, 0, {});
  return 0;
}

int open_piece(const char* path, fuse_file_info* file) {
  auto piece = piece_at(path);
  if (!piece) return -EINVAL;
  if (served().is_writable) served().digests[*piece] = 1;
  file->fh = *piece;
  return 0;
}

// A short read would end the piece early.
int read_piece(const char*, char* into, size_t size, off_t offset, fuse_file_info* file) {
  auto at = static_cast<uint64_t>(offset), end = served().size_of(file->fh);
  size = at < end ? std::min<uint64_t>(size, end - at) : 0;
  auto got = pread(served().fd, into, size, static_cast<off_t>(file->fh * piece_bytes + at));
  return got == static_cast<ssize_t>(size) ? static_cast<int>(got) : -EIO;
}

int write_piece(const char*, const char* from, size_t size, off_t offset, fuse_file_info* file) {
  auto at = static_cast<uint64_t>(offset);
  if (at + size > served().size_of(file->fh)) return -EFBIG;
  errno = EIO;
  return write_nonzero(served().fd, {from, size}, file->fh * piece_bytes + at) ? static_cast<int>(size) : -errno;
}

void* configure(fuse_conn_info*, fuse_config* config) {
  config->use_ino = config->direct_io = 1;
  return &served();
}

void serve(int device, served_disk disk) {
  fuse_operations calls{};
  calls.init = configure;
  calls.getattr = get_attributes;
  calls.readdir = list_directory;
  calls.open = open_piece;
  calls.create = [](const char* path, mode_t, fuse_file_info* file) { return open_piece(path, file); };
  calls.read = read_piece;
  calls.write = write_piece;
  calls.truncate = [](const char*, off_t, fuse_file_info*) { return 0; };
  calls.chmod = [](const char*, mode_t, fuse_file_info*) { return 0; };
  calls.chown = [](const char*, uid_t, gid_t, fuse_file_info*) { return 0; };
  calls.utimens = [](const char*, const timespec*, fuse_file_info*) { return 0; };
  char name[] = "troupe-restic";
  char* words[] = {name, nullptr};
  fuse_args arguments{1, words, 0};
  auto* session = fuse_new(&arguments, &calls, sizeof calls, &disk);
  if (session && fuse_mount(session, ("/dev/fd/" + std::to_string(device)).c_str()) == 0) fuse_loop(session);
  close(disk.fd);
}

} // namespace

outcome<unique_fd> mount_pieces(const unique_fd& disk, std::vector<uint64_t> digests) {
  served_disk shown{disk.get(), TRY(disk_size(disk)), digests.empty(), std::move(digests)};
  shown.digests.resize(pieces_in(shown.size));
  auto device = TRY(open_path("/dev/fuse", O_RDWR));
  auto number = std::to_string(device.get());
  auto mount = TRY(confinement::new_mount(
      "fuse", {{"fd", number.c_str()}, {"rootmode", "40000"}, {"user_id", "0"}, {"group_id", "0"}},
      confinement::data_attributes | (shown.is_writable ? 0 : MOUNT_ATTR_RDONLY)));
  auto child = fork();
  if (child < 0) return fail_errno(errno, "Cannot serve the disk");
  if (child > 0) return mount;
  std::signal(SIGINT, SIG_IGN);
  // Any other descriptor could keep a volume or this mount in use.
  int kept_disk = fcntl(shown.fd, F_DUPFD, 100), kept_device = fcntl(device.get(), F_DUPFD, 100);
  shown.fd = dup2(kept_disk, 0);
  dup2(kept_device, 1);
  close_range(3, ~0U, 0);
  serve(1, std::move(shown));
  _exit(0);
}

} // namespace troupe
