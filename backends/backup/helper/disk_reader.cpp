#include "backends/backup/helper/disk_reader.hpp"

#include "backends/backup/disk_pieces.hpp"
#include "backends/backup/helper/ext_files.hpp"
#include "backends/helper/confinement.hpp"
#include "backends/image/helper/confine_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <cstring>
#include <poll.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

namespace troupe {
namespace {

using namespace confinement;

constexpr uid_t reader_user = 4294967043; // above any range that is ever mapped

/// Reads the disk from its pieces in the root directory.
class piece_reader {
public:
  bool operator()(uint64_t offset, std::span<char> into) {
    while (!into.empty()) {
      auto part = into.first(std::min<uint64_t>(into.size(), piece_bytes - offset % piece_bytes));
      if (!open_piece(offset / piece_bytes)) return false;
      if (!file_) std::ranges::fill(part, 0);
      if (file_ &&
          pread(file_.get(), part.data(), part.size(), static_cast<off_t>(offset % piece_bytes)) != std::ssize(part))
        return false;
      offset += part.size();
      into = into.subspan(part.size());
    }
    return true;
  }

private:
  bool open_piece(uint64_t piece) {
    if (piece == piece_) return true;
    unique_fd file{open(('/' + std::to_string(piece / pieces_per_group) + '/' + std::to_string(piece)).c_str(),
                        O_RDONLY | O_CLOEXEC)};
    if (!file && errno != ENOENT) return false;
    file_ = std::move(file);
    piece_ = piece;
    return true;
  }

  uint64_t piece_ = UINT64_MAX;
  unique_fd file_;
};

outcome<void> confine_reader(const std::string& directory, pid_t parent) {
  for (char** variable = environ; *variable != nullptr; ++variable) explicit_bzero(*variable, strlen(*variable));
  TRY(check(unshare(CLONE_NEWNET | CLONE_NEWIPC) == 0 && chroot(directory.c_str()) == 0 && chdir("/") == 0, directory));
  close_range(3, ~0U, 0);
  TRY(limit({}));
  TRY(drop_rights(reader_user, reader_user, {}));
  TRY(die_with(parent));
  return unpack::allow_program_calls_only();
}

/// False: restic has ended, and has printed why.
outcome<bool> await_mount(const unique_fd& mounts, pid_t restic, const std::string& wanted) {
  unique_fd ended{static_cast<int>(syscall(SYS_pidfd_open, restic, 0))};
  pollfd watched[] = {{mounts.get(), POLLPRI, 0}, {ended.get(), POLLIN, 0}};
  while (access(wanted.c_str(), F_OK) != 0) {
    TRY(check(ended && poll(watched, 2, -1) > 0, "poll"));
    if (watched[1].revents != 0) return false;
  }
  return true;
}

} // namespace

outcome<int> read_stored_disk(std::vector<std::string> mount_command, const std::string& backup,
                              const std::string& path, bool lists) {
  const std::string directory = "repository";
  TRY(check(mkdir(directory.c_str(), 0700) == 0, directory));
  auto mounts = TRY(open_path("/proc/self/mountinfo", O_RDONLY));
  mount_command.push_back(directory);
  auto self = getpid(), restic = fork();
  if (restic == 0) {
    TRY(die_with(self));
    dup2(TRY(open_path("/dev/null", O_WRONLY)).get(), STDOUT_FILENO);
    execvp("restic", c_strings(mount_command).data());
  }
  if (restic <= 0) return fail_errno(errno, "Cannot start restic");
  if (!TRY(await_mount(mounts, restic, directory + "/ids"))) return 1;
  auto reader = fork();
  if (reader == 0) {
    mounts.reset();
    TRY(confine_reader(directory + "/ids/" + backup + "/backup/disk", self));
    piece_reader pieces;
    return print_from_disk(std::ref(pieces), path, lists).map([] { return 0; });
  }
  int status = -1;
  TRY(check(reader > 0 && waitpid(reader, &status, 0) == reader, "fork"));
  kill(restic, SIGKILL); // the mount ends with its namespace
  waitpid(restic, nullptr, 0);
  if (WIFSIGNALED(status) && WTERMSIG(status) != SIGPIPE) return fail(fault::unsupported, "Its file system is damaged");
  return status == 0 ? 0 : 1;
}

} // namespace troupe
