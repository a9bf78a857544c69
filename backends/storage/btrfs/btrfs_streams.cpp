#include "backends/storage/btrfs/btrfs_streams.hpp"

#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <csignal>
#include <sys/mman.h>
#include <sys/wait.h>

namespace troupe {
namespace {

class btrfs_send final : public outgoing_stream {
public:
  btrfs_send(pid_t pid, unique_fd complaints) : pid_{pid}, complaints_{std::move(complaints)} {}
  btrfs_send(const btrfs_send&) = delete;
  ~btrfs_send() override {
    if (pid_ < 0) return;
    kill(pid_, SIGKILL); // not reaped yet, so the number is still its own
    reap();
  }

  outcome<void> finish() override {
    int status = reap();
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return {};
    return fail(fault::backend_failed, "btrfs send failed: " + last_complaint(complaints_));
  }

private:
  int reap() {
    int status = -1;
    while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
    }
    pid_ = -1;
    return status;
  }

  pid_t pid_;
  unique_fd complaints_;
};

} // namespace

outcome<void> btrfs_streams::check(const root_mount& volume, const root_mount* base) {
  auto opened = TRY(open_directory(volume.path));
  if (!is_subvolume(opened.get()) || has_nested_subvolumes(opened.get()))
    return fail(fault::unsupported, "The volume contains nested subvolumes, which a btrfs stream cannot include");
  if (!base) return {};
  auto parent = TRY(open_directory(base->path));
  if (have_one_history(opened.get(), parent.get())) return {};
  return fail(fault::unsupported, "The volume and its snapshots do not descend from each other, as after an import");
}

outcome<std::unique_ptr<outgoing_stream>> btrfs_streams::send(const stream_request& what, int into) {
  if (auto whole = check(what.volume, what.base); !whole) return tl::unexpected{whole.error()};
  std::vector<std::string> words{"btrfs", "send", "-q"};
  if (what.base) words.insert(words.end(), {"-p", what.base->path});
  words.push_back(what.volume.path);
  unique_fd complaints{memfd_create("err", MFD_CLOEXEC)};
  if (!complaints) return fail_errno(errno, "Cannot start btrfs send");
  auto pid = start_program(std::move(words), into, complaints.get());
  if (!pid) return tl::unexpected{pid.error()};
  return std::make_unique<btrfs_send>(*pid, std::move(complaints));
}

bool btrfs_streams::is_fixed(const root_mount& volume) {
  auto opened = open_directory(volume.path);
  return opened && is_subvolume(opened->get()) && is_read_only(opened->get());
}

outcome<std::string> btrfs_streams::id_of(const root_mount& volume) {
  auto uuid = subvolume_uuid(volume.path);
  if (uuid.empty()) return fail(fault::backend_failed, volume.path + " is not a btrfs subvolume");
  return uuid;
}

} // namespace troupe
