#include "backends/backup/helper/restore_watch.hpp"

#include "backends/helper/confinement.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <cstring>
#include <iostream>
#include <linux/filter.h>
#include <linux/limits.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <sys/xattr.h>

namespace troupe {
namespace {

constexpr uint32_t zero_chunk_bytes = 512 << 10; // restic cuts a run of zeros into chunks of its least size
constexpr int listener_fd = 100;

void install_restore_filter(bool keeps_holes) {
  constexpr auto load = BPF_LD | BPF_W | BPF_ABS, equals = BPF_JMP | BPF_JEQ | BPF_K;
  // clang-format off
  sock_filter program[] = {
      BPF_STMT(load, offsetof(seccomp_data, nr)),
      BPF_JUMP(equals, SYS_setxattr, 1, 0),
      BPF_JUMP(equals, SYS_lsetxattr, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
      BPF_JUMP(equals, SYS_pwrite64, 0, 2),
      BPF_STMT(load, offsetof(seccomp_data, args[2])),
      BPF_JUMP(equals, zero_chunk_bytes, 5, 6),
      BPF_JUMP(equals, SYS_fallocate, 0, 5), // only of a file that can hold such a chunk
      BPF_STMT(load, offsetof(seccomp_data, args[3]) + sizeof(uint32_t)),
      BPF_JUMP(equals, 0, 0, 2),
      BPF_STMT(load, offsetof(seccomp_data, args[3])),
      BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, zero_chunk_bytes, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, keeps_holes ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
  // clang-format on
  const sock_fprog whole{std::size(program), program};
  auto listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                          SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW, &whole);
  if (listener < 0)
    std::cerr
        << fail_errno(errno, "Extended attributes and holes may be lost, because seccomp is not usable").value().message
        << '\n';
  else if (dup3(static_cast<int>(listener), listener_fd, O_CLOEXEC) < 0)
    _exit(1);
}

class restore_calls {
public:
  void answer_next() {
    call_ = {};
    if (ioctl(listener_fd, SECCOMP_IOCTL_NOTIF_RECV, &call_) != 0) return;
    bool is_done = call_.data.nr == SYS_pwrite64    ? writes_zeros()
                   : call_.data.nr == SYS_fallocate ? extend_file()
                                                    : set_attribute();
    seccomp_notif_resp reply{.id = call_.id, .flags = is_done ? 0 : uint32_t{SECCOMP_USER_NOTIF_FLAG_CONTINUE}};
    if (is_done && call_.data.nr == SYS_pwrite64) reply.val = zero_chunk_bytes;
    ioctl(listener_fd, SECCOMP_IOCTL_NOTIF_SEND, &reply);
  }

  void report() const {
    if (lost_ > 0)
      std::cerr << "Extended attributes that the pool cannot store were dropped: " << lost_ << ". The first is "
                << first_lost_ << '\n';
  }

private:
  /// A signal restarts the call. What was read of an abandoned one may be of another file.
  bool is_waiting() const { return ioctl(listener_fd, SECCOMP_IOCTL_NOTIF_ID_VALID, &call_.id) == 0; }

  std::string memory(size_t argument, size_t bytes) const {
    std::string out(bytes, 0);
    unique_fd file{open(("/proc/" + std::to_string(call_.pid) + "/mem").c_str(), O_RDONLY | O_CLOEXEC)};
    out.resize(static_cast<size_t>(
        std::max<ssize_t>(pread(file.get(), out.data(), bytes, static_cast<off_t>(call_.data.args[argument])), 0)));
    return out;
  }

  std::string file_path() const {
    return "/proc/" + std::to_string(call_.pid) + "/fd/" + std::to_string(call_.data.args[0]);
  }

  bool extend_file() const {
    unique_fd file{open(file_path().c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC)};
    auto size = static_cast<off_t>(call_.data.args[2] + call_.data.args[3]);
    return file && is_waiting() && call_.data.args[1] == 0 && lseek(file.get(), 0, SEEK_END) <= size &&
           ftruncate(file.get(), size) == 0;
  }

  // The volume was empty, and restic writes each place once.
  bool writes_zeros() const {
    static const std::string zeros(zero_chunk_bytes, 0);
    struct stat facts {};
    return stat(file_path().c_str(), &facts) == 0 &&
           static_cast<uint64_t>(facts.st_size) >= call_.data.args[3] + zero_chunk_bytes &&
           memory(1, zero_chunk_bytes) == zeros;
  }

  bool set_attribute() {
    auto path = memory(0, PATH_MAX), name = memory(1, XATTR_NAME_MAX + 1),
         value = memory(2, std::min<size_t>(call_.data.args[3], XATTR_SIZE_MAX));
    if (path.empty() || name.empty() || value.size() != call_.data.args[3] || !is_waiting()) return false;
    if (lsetxattr(path.c_str(), name.c_str(), value.data(), value.size(), 0) == 0 || lost_++ > 0) return true;
    int number = errno;
    auto start = path.find("/backup/", 1);
    path = path.substr(0, path.find('\0')).substr(start < path.find('\0') ? start : 0);
    first_lost_ = fail_errno(number, name.substr(0, name.find('\0')) + " of " + path).value().message;
    std::ranges::replace(first_lost_, '\n', '?');
    return true;
  }

  seccomp_notif call_{};
  size_t lost_ = 0;
  std::string first_lost_;
};

} // namespace

// The child shares the descriptors until its exec, and so leaves the listener here.
outcome<int> watch_restore(const std::vector<std::string>& command, bool keeps_holes) {
  auto parent = getpid();
  int ended = -1;
  auto child = static_cast<pid_t>(
      syscall(SYS_clone, CLONE_FILES | CLONE_VFORK | CLONE_PIDFD | SIGCHLD, nullptr, &ended, nullptr, nullptr));
  if (child == 0) {
    TRY(confinement::die_with(parent));
    install_restore_filter(keeps_holes);
    execvp("restic", c_strings(command).data());
  }
  if (child <= 0) return fail_errno(errno, "Cannot start restic");
  restore_calls calls;
  pollfd watched[] = {{listener_fd, POLLIN, 0}, {ended, POLLIN, 0}};
  while (poll(watched, 2, -1) > 0 && watched[0].revents == POLLIN) calls.answer_next();
  int status = -1;
  waitpid(child, &status, 0);
  calls.report();
  return status == 0 ? 0 : 1;
}

} // namespace troupe
