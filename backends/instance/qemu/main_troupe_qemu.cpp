// Confines and starts QEMU, which outlives whoever asked for it; see helper/start_order.hpp.
//   troupe-qemu probe              does /dev/kvm run virtual machines?
//   troupe-qemu start ORDER...     reports once QEMU has been executed
//   troupe-qemu share ORDER...     the same for who serves a folder to a machine
//   troupe-qemu reshare ORDER...   gives such a program another directory
// The report (descriptor 1) is as in image/helper/report.hpp.

#include "backends/image/helper/report.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/helper/kvm_probe.hpp"
#include "backends/instance/qemu/helper/sandbox.hpp"
#include "backends/instance/qemu/helper/share.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "runtime/base/core_scheduling.hpp"
#include "runtime/base/io.hpp"

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <sched.h>
#include <string_view>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

using namespace troupe;
using namespace troupe::qemu;

namespace {

constexpr size_t sentence_max = 1000;

int tell(const outcome<void>& how) {
  if (!how) return unpack::report::failed(how.error()), 1;
  unpack::report{0}.done();
  return 0;
}

outcome<start_order> read_order(int count, char** words, bool shares) {
  start_order order;
  auto groups = count > 2 ? std::atoi(words[2]) : -1;
  if (groups < 0 || count < groups + 4) return fail(fault::internal, "The launch request cannot be read");
  (shares ? order.flags : order.boot) = words[shares ? 0 : 1];
  if (shares) order.map = words[1];
  order.kvm = !shares && std::string_view{words[0]} == "kvm";
  order.groups.assign(words + 3, words + 3 + groups);
  order.command.assign(words + 3 + groups, words + count);
  if (!order.command[0].starts_with('/')) return fail(fault::internal, "The program's path is not absolute");
  return order;
}

outcome<void> enter_groups(const std::vector<std::string>& groups) {
  for (const auto& group : groups) {
    unique_fd file{::open((group + "/cgroup.procs").c_str(), O_WRONLY | O_CLOEXEC)};
    if (!file || ::write(file.get(), "0", 1) != 1) return fail_errno(errno, "Cannot enter " + group);
  }
  return {};
}

outcome<void> note_process(pid_t pid) {
  auto boot = lxc::read_small("/proc/sys/kernel/random/boot_id");
  auto text = std::to_string(pid) + " " + std::to_string(lxc::read_proc(pid).start) + " " + boot;
  unique_fd file{::openat(directory_descriptor, pid_file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  if (!file || ::write(file.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()))
    return fail_errno(errno, "Cannot write the VM's pid file");
  return {};
}

/// In the process that becomes the program; returns only on failure.
error become_program(const start_order& order, pid_t own_pid, const shared_folder& folder) {
  for (int fd : {directory_descriptor, output_descriptor}) ::fcntl(fd, F_SETFD, FD_CLOEXEC);
  if (has_core_scheduling() &&
      ::prctl(PR_SCHED_CORE, PR_SCHED_CORE_CREATE, 0, PR_SCHED_CORE_SCOPE_THREAD_GROUP, 0) != 0)
    return fail_errno(errno, "Cannot turn on core scheduling").value();
  auto confined = enter_sandbox({order.command[0], order.kvm, order.boot, identity_of(own_pid), folder.mount.get(),
                                 folder.users.get(), folder.mount ? -1 : directory_descriptor});
  if (!confined) return confined.error();
  if (::dup2(output_descriptor, 1) < 0 || ::dup2(output_descriptor, 2) < 0)
    return fail_errno(errno, "Cannot set the program's output").value();
  std::vector<char*> argv;
  for (auto& word : order.command) argv.push_back(const_cast<char*>(word.c_str()));
  argv.push_back(nullptr);
  char locale[] = "LC_ALL=C", home[] = "HOME=/run", runtime[] = "XDG_RUNTIME_DIR=/run";
  char* environment[] = {locale, home, runtime, nullptr};
  ::execve(argv[0], argv.data(), environment);
  return fail_errno(errno, "Cannot run " + order.command[0]).value();
}

/// The number is the one that the host knows: in its own namespace the process is the first.
[[noreturn]] void run_child(const start_order& order, const shared_folder& folder, const pipe_ends& number,
                            const pipe_ends& failure) {
  pid_t own_pid = 0;
  if (::read(number.read.get(), &own_pid, sizeof own_pid) != sizeof own_pid) ::_exit(1); // the parent has exited
  auto why = become_program(order, own_pid, folder);
  auto text = std::to_string(static_cast<int>(why.code)) + " " + why.message.substr(0, sentence_max);
  if (::write(failure.write.get(), text.data(), text.size()) < 0) ::_exit(2);
  ::_exit(1);
}

/// Until the child has become the program, which closes the pipe, or says why not.
outcome<void> await_execution(int failure, pid_t child) {
  std::array<char, sentence_max + 16> text{};
  ssize_t n = 0;
  do n = ::read(failure, text.data(), text.size() - 1);
  while (n < 0 && errno == EINTR);
  if (n == 0) return {};
  ::waitpid(child, nullptr, 0);
  char* rest = nullptr;
  auto code = std::strtol(text.data(), &rest, 10);
  return fail(static_cast<fault>(code), *rest == ' ' ? rest + 1 : "The program could not be started");
}

outcome<void> start(int count, char** words, bool shares) {
  auto order = TRY(read_order(count, words, shares));
  TRY(enter_groups(order.groups));
  auto folder = TRY(shares ? open_shared(order) : outcome<shared_folder>{shared_folder{}});
  auto number = make_pipe(), failure = make_pipe();
  if (!number) return tl::unexpected{number.error()};
  if (!failure) return tl::unexpected{failure.error()};
  if (::unshare(CLONE_NEWPID) != 0) return fail_errno(errno, "Cannot create a PID namespace");
  pid_t child = ::fork();
  if (child < 0) return fail_errno(errno, "Cannot fork");
  if (child == 0) {
    number->write.reset();
    run_child(order, folder, *number, *failure);
  }
  failure->write.reset();
  number->read.reset();
  auto noted = shares ? outcome<void>{} : note_process(child);
  if (noted && ::write(number->write.get(), &child, sizeof child) != sizeof child)
    noted = fail_errno(errno, "Cannot start the program");
  number->write.reset();
  if (!noted) return ::waitpid(child, nullptr, 0), noted;
  return await_execution(failure->read.get(), child);
}

outcome<void> reshare(int count, char** words) {
  auto directory = TRY(open_shared(TRY(read_order(count, words, true))));
  if (::setns(first_descriptor, CLONE_NEWNS) != 0) return fail_errno(errno, "Cannot enter the program's sandbox");
  const char* point = ::access("/shared", F_OK) == 0 ? "/shared" : "/tmp"; // the first: an older release started it
  ::umount2(point, MNT_DETACH);                                            // an earlier attempt may have done that
  if (::move_mount(directory.mount.get(), "", AT_FDCWD, point, MOVE_MOUNT_F_EMPTY_PATH) == 0) return {};
  return fail_errno(errno, "Cannot replace the program's directory");
}

} // namespace

int main(int argc, char** argv) {
  ::prctl(PR_SET_NAME, "troupe-qemu", 0, 0, 0);
  std::string_view verb = argc > 1 ? argv[1] : "";
  if (verb == "probe") return tell(probe_kvm());
  if (verb == "start" || verb == "share") return tell(start(argc - 2, argv + 2, verb == "share"));
  if (verb == "reshare") return tell(reshare(argc - 2, argv + 2));
  return 2;
}
