// troupe-restic: mounts volumes in a private mount namespace, and becomes restic. Started by the daemon only
// (restic.cpp):
//   troupe-restic PARENT_PID DIRECTORY KIND=NAME... -- RESTIC_ARGUMENT...
// restic runs in /run/troupe-backup/DIRECTORY, on a tmpfs. Each KIND=NAME takes descriptors, from 4 on:
//   file       a regular file, which is copied
//   instance   an instance's volume, of which rootfs, templates, boot and metadata.yaml are mounted read-only
//   overlay    the same from two descriptors, the upper layer first
//   volume     a directory, read-only
//   disk       a disk and a file with its digests, as read-only pieces
//   to-volume  an empty directory, writable
//   to-disk    an empty disk, as writable pieces
// The kernel follows no symlink, and opens no device node, on any of these mounts.
// A last word without descriptors runs restic as a child instead:
//   watch=attributes, watch=holes   see restore_watch.hpp
//   list=BACKUP PATH, dump=BACKUP PATH   see disk_reader.hpp
#include "backends/backup/helper/disk_reader.hpp"
#include "backends/backup/helper/piece_server.hpp"
#include "backends/backup/helper/restore_watch.hpp"
#include "backends/backup/staging.hpp"
#include "backends/helper/confinement.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <cstring>
#include <filesystem>
#include <iostream>
#include <sched.h>
#include <sys/stat.h>

namespace troupe {
namespace {

using namespace confinement;

constexpr uint64_t writable = data_attributes | MOUNT_ATTR_NOSYMFOLLOW, read_only = writable | MOUNT_ATTR_RDONLY;

struct staged_part {
  std::string kind, name;
  unique_fd first, second = {};
};

outcome<std::vector<uint64_t>> read_digests(const unique_fd& file) {
  auto bytes = TRY(read_all(file.get(), "the digests"));
  std::vector<uint64_t> out(bytes.size() / sizeof(uint64_t));
  std::memcpy(out.data(), bytes.data(), out.size() * sizeof(uint64_t));
  return out;
}

/// Replaces the descriptors by detached mounts. That works only in the daemon's mount namespace.
outcome<void> detach(staged_part& part) {
  if (part.kind == "file") return {};
  if (part.kind.ends_with("disk")) {
    auto digests = TRY(part.second ? read_digests(part.second) : std::vector<uint64_t>{});
    part.first = TRY(mount_pieces(part.first, std::move(digests)));
    return {};
  }
  part.first = TRY(copy_mount(part.first.get(), "", part.kind == "to-volume" ? writable : read_only));
  if (part.second) part.second = TRY(copy_mount(part.second.get(), "", read_only));
  return {};
}

outcome<void> make_directories(const std::filesystem::path& path) {
  std::error_code problem;
  std::filesystem::create_directories(path, problem);
  return problem ? fail_errno(problem.value(), "Cannot create " + path.string()) : outcome<void>{};
}

outcome<void> copy_file(const unique_fd& here, const staged_part& part) {
  TRY(make_directories(std::filesystem::path{part.name}.parent_path()));
  unique_fd to{openat(here.get(), part.name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  TRY(check(bool{to}, part.name));
  return write_all(to.get(), TRY(read_all(part.first.get(), part.name)), part.name);
}

outcome<void> attach_instance(const unique_fd& here, staged_part& part) {
  TRY(make_directories(part.name));
  std::string volume = "upper";
  TRY(attach(here, {"/upper", std::move(part.first)}));
  if (part.second) {
    TRY(attach(here, {"/lower", std::move(part.second)}));
    TRY(make_directories(volume = "merged"));
    TRY(check(mount("overlay", "merged", "overlay", MS_RDONLY, "lowerdir=upper:lower") == 0, "overlay"));
  }
  for (std::string name : {"/rootfs", "/templates", "/boot", "/metadata.yaml"}) {
    struct stat found {};
    if (lstat((volume + name).c_str(), &found) != 0 && errno == ENOENT) continue;
    if (!S_ISDIR(found.st_mode) && !S_ISREG(found.st_mode))
      return fail(fault::corrupt, "The volume's " + name + " is neither a directory nor a file");
    auto shown = TRY(copy_mount(AT_FDCWD, volume + name, read_only));
    TRY(attach(here, {'/' + part.name + name, std::move(shown)}));
  }
  return {};
}

outcome<void> stage(const std::string& directory, std::vector<staged_part> parts) {
  for (auto& part : parts) TRY(detach(part));
  TRY(make_directories(staging_directory));
  TRY(check(unshare(CLONE_NEWNS) == 0, "unshare"));
  // Slave, not private: an unmount on the host must reach our copies of its mounts.
  TRY(check(mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0, "mount"));
  constexpr auto flags = MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_NOSYMFOLLOW;
  TRY(check(mount("tmpfs", staging_directory, "tmpfs", flags, "size=1g,mode=700") == 0, "tmpfs"));
  auto path = std::string{staging_directory} + '/' + directory;
  TRY(make_directories(path));
  TRY(check(chdir(path.c_str()) == 0, "chdir"));
  auto here = TRY(open_path(".", O_RDONLY | O_DIRECTORY));
  for (auto& part : parts) {
    if (part.kind == "file")
      TRY(copy_file(here, part));
    else if (part.kind == "instance" || part.kind == "overlay")
      TRY(attach_instance(here, part));
    else
      TRY(attach(here, {'/' + part.name, std::move(part.first)}));
  }
  return {};
}

outcome<int> become_restic(std::vector<std::string> words) {
  auto separator = std::ranges::find(words, "--");
  pid_t parent = 0;
  if (separator == words.end() || separator - words.begin() < 3 || !parse_into(words[1], parent))
    return fail(fault::invalid, "troupe-restic is started by the daemon only");
  TRY(die_with(parent));
  std::vector<staged_part> parts;
  int next = 4;
  auto last = *(separator - 1);
  auto mode = last.substr(0, last.find('=') + 1), detail = last.substr(mode.size());
  bool reads_disk = mode == "list=" || mode == "dump=", watches = mode == "watch=";
  for (auto word = words.begin() + 3; word != separator - (reads_disk || watches ? 1 : 0); ++word) {
    auto equals = word->find('=');
    auto& part = parts.emplace_back(staged_part{word->substr(0, equals), word->substr(equals + 1), unique_fd{next++}});
    if (part.kind == "overlay" || part.kind == "disk") part.second.reset(next++);
  }
  if (!parts.empty() || reads_disk) TRY(stage(words[2], std::move(parts)));
  words.erase(words.begin(), separator);
  words.front() = "restic";
  if (watches) return watch_restore(words, detail == "holes");
  if (auto space = detail.find(' '); reads_disk)
    return read_stored_disk(words, detail.substr(0, space), detail.substr(space + 1), mode == "list=");
  execvp("restic", c_strings(words).data());
  return fail_errno(errno, "Cannot start restic");
}

} // namespace
} // namespace troupe

int main(int count, char** words) {
  auto status = troupe::become_restic({words, words + count});
  if (status) return *status;
  auto code = status.error().code; // restic.cpp knows these prefixes
  if (code == troupe::fault::not_found) std::cerr << "troupe-restic: not found: ";
  if (code == troupe::fault::unsupported) std::cerr << "troupe-restic: unsupported: ";
  std::cerr << status.error().message << '\n';
  return 1;
}
