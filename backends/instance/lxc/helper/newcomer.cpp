#include "backends/instance/lxc/helper/newcomer.hpp"

#include "backends/instance/lxc/cgroup_names.hpp"
#include "backends/instance/lxc/helper/entrance.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "messages/config_map.hpp"
#include "messages/descriptors.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/sched.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

constexpr size_t stack_bytes = 64 << 10, label_bytes_max = 4096;
alignas(16) char stack[stack_bytes], stack_ahead[stack_bytes]; // of the one process that a job makes, and its maker

/// Whether a process has another namespace of this kind than we have. nullopt: its namespace cannot be read.
std::optional<bool> has_other(const std::string& process, const char* kind) {
  struct stat theirs {
  }, ours{};
  if (::stat((std::string{"/proc/self/ns/"} + kind).c_str(), &ours) < 0 && errno == ENOENT) return false;
  if (::stat((process + "/ns/" + kind).c_str(), &theirs) < 0) return std::nullopt;
  return theirs.st_ino != ours.st_ino;
}

/// "NAME (enforce)" without what follows the name.
std::string label_in(std::string text) { return text.substr(0, std::min(text.find(" ("), text.find('\n'))); }

/// Whether some of those calls wait for a supervisor, to whom only liblxc introduces a new process.
bool is_supervised(std::string_view policy) {
  for (size_t at = 0; at + sizeof(sock_filter) <= policy.size(); at += sizeof(sock_filter)) {
    sock_filter step{};
    policy.copy(reinterpret_cast<char*>(&step), sizeof step, at);
    if (step.code == (BPF_RET | BPF_K) && (step.k & SECCOMP_RET_ACTION_FULL) == SECCOMP_RET_USER_NOTIF) return true;
  }
  return false;
}

/// The group's folder for processes that are not the container's own children, as liblxc has it: in a group that has
/// others below it there can be none. The new process inherits the descriptor and can be frozen with it, so it is a
/// detached mount, from which no path leads to the host.
unique_fd open_leaf(const std::string& group) {
  auto leaf = group + "/.lxc";
  ::mkdir(leaf.c_str(), 0755);
  auto directory = open_detached(leaf.c_str());
  return directory ? std::move(directory) : open_detached(group.c_str());
}

bool write_word(int folder, const char* file, std::string_view word) {
  int fd = ::openat(folder, file, O_WRONLY | O_CLOEXEC);
  bool done = fd >= 0 && ::write(fd, word.data(), word.size()) == static_cast<ssize_t>(word.size());
  if (fd >= 0) ::close(fd);
  return done;
}

/// A process in that group from its first moment, which costs no wait for all processors as a move does. clone3 has no
/// function in the C library.
pid_t clone_into(int group, uint64_t flags, int (*run)(void*), void* data) {
#if defined(__x86_64__)
  clone_args how{};
  how.flags = flags | CLONE_INTO_CGROUP;
  how.stack = reinterpret_cast<uint64_t>(stack);
  how.stack_size = sizeof stack;
  how.cgroup = static_cast<uint64_t>(group);
  long result = SYS_clone3;
  asm volatile("syscall\n\t"
               "test %%rax, %%rax\n\t"
               "jnz 1f\n\t"
               "xor %%ebp, %%ebp\n\t" // the child, on its own stack
               "mov %[data], %%rdi\n\t"
               "call *%[run]\n\t"
               "mov %%eax, %%edi\n\t"
               "mov %[leave], %%eax\n\t"
               "syscall\n\t"
               "1:"
               : "+a"(result)
               : "D"(&how), "S"(sizeof how), [run] "r"(run), [data] "r"(data), [leave] "i"(SYS_exit_group)
               : "rcx", "r11", "memory");
  return result < 0 ? -1 : static_cast<pid_t>(result);
#else
  static_cast<void>(group), static_cast<void>(flags), static_cast<void>(run), static_cast<void>(data);
  return -1;
#endif
}

/// As the C library's functions do in a process with one thread, which it cannot know this one to be.
bool become_user(uint32_t uid, uint32_t gid) {
  return ::syscall(SYS_setresgid, gid, gid, gid) == 0 && ::syscall(SYS_setresuid, uid, uid, uid) == 0;
}

} // namespace

bool newcomer::look_at(pid_t leader, const std::string& key) {
  auto process = "/proc/" + std::to_string(leader);
  leader_number_ = leader;
  leader_ = unique_fd{static_cast<int>(::syscall(SYS_pidfd_open, leader, 0))};
  auto own = payload_cgroup("", key), groups = read_small(process + "/cgroup");
  if (!leader_ || (groups.find(own + "\n") == groups.npos && groups.find(own + "/") == groups.npos)) return false;
  auto bounding = read_status(leader, "CapBnd");
  if (bounding.empty()) return false;
  capabilities_ = std::strtoull(bounding.c_str(), nullptr, 16);
  auto mapped = has_other(process, "user"), own_time = has_other(process, "time");
  if (!mapped || !own_time) return false;
  is_mapped_ = *mapped;
  has_own_time_ = *own_time;
  // With fs.suid_dumpable=1 a change of ids lets the container's root trace the process.
  shares_memory_ = is_mapped_ && !read_small("/proc/sys/fs/suid_dumpable").starts_with('1');
  label_ = label_in(read_small(process + "/attr/apparmor/current"));
  if (label_ == label_in(read_small("/proc/self/attr/apparmor/current"))) label_.clear();
  // Another security module's label.
  return !label_.empty() || read_small(process + "/attr/current") == read_small("/proc/self/attr/current");
}

std::optional<newcomer> newcomer::prepare(const job_context& job, const entrance& way, pid_t leader) {
  newcomer made;
  if (leader <= 0 || !made.look_at(leader, job.key)) return std::nullopt;
  bool has_cgroups = way.read([&](schema::Entrance::Reader e) {
    // One thread that moves itself holds nobody up. "cgroup.procs" would wait until all processors have noticed.
    for (auto group : e.getGroups())
      made.groups_.emplace_back(::open((text(group) + "/tasks").c_str(), O_WRONLY | O_CLOEXEC));
    if (e.getUnified().size() > 0) made.unified_ = open_leaf(text(e.getUnified()));
    made.policy_.assign(reinterpret_cast<const char*>(e.getPolicy().begin()), e.getPolicy().size());
    made.no_new_privileges_ = e.getNoNewPrivs();
    made.personality_ = e.getPersonality();
    return e.getUnified().size() == 0 || made.unified_;
  });
  if (!has_cgroups || is_supervised(made.policy_)) return std::nullopt;
  made.settings_ = process_settings{way};
  return made;
}

/// One that shares the job's user namespace could be looked at by a privileged container's root, who must not reach the
/// job through it: it gets a copy of the memory.
pid_t newcomer::clone() {
  uint64_t flags = CLONE_PARENT | (shares_memory_ ? CLONE_VM : 0); // the job's child, with the same signal at its end
  is_in_unified_ = static_cast<bool>(unified_);                    // it may run before we know that there is one
  pid_t made = unified_ ? clone_into(unified_.get(), flags, walk, this) : -1;
  if (made > 0) return made;
  is_in_unified_ = false; // it has all the processes that it may have, but lets one in
  return ::clone(walk, stack + sizeof stack, static_cast<int>(flags), this);
}

outcome<pid_t> newcomer::start(command_line& line, const person& who) {
  line_ = &line;
  who_ = who;
  needed_ = {line.report(), leader_.get(), unified_.get()};
  for (auto& group : groups_) needed_.push_back(group.get());
  ::prctl(PR_SET_DUMPABLE, 0); // neither is the process, which has our memory
  made_ = problem_ = 0;
  if (has_own_time_ && ::setns(leader_.get(), CLONE_NEWTIME) < 0) // only who shares no memory can change it
    return fail(fault::wrong_state, "The instance is not running any more");
  auto ahead = ::clone(lead, stack_ahead + sizeof stack_ahead, CLONE_VM | SIGCHLD, this);
  if (ahead < 0) return fail_errno(errno, "Cannot create a process");
  while (::waitpid(ahead, nullptr, 0) < 0 && errno == EINTR) {
  }
  if (problem_ == ESRCH) return fail(fault::wrong_state, "The instance is not running any more");
  if (made_ <= 0) return fail_errno(problem_, "Cannot create a process in the instance");
  return made_;
}

bool newcomer::revoke() { return ::prctl(PR_SET_DUMPABLE, 1) == 0; }

// ---- in who goes ahead: system calls only

/// Its own process namespace stays the host's, and its groups the job's: nobody inside can see or stop it. What it
/// takes on, the process it makes has from its first moment.
int newcomer::lead(void* self) {
  auto& me = *static_cast<newcomer*>(self);
  bool inside = me.settings_.apply_to("/proc/self", 0) && me.share_core() && me.take_label() && me.take_streams() &&
                me.enter_spaces();
  if (inside) {
    close_all_except(me.needed_);
    me.made_ = me.clone();
  }
  if (me.made_ <= 0) me.problem_ = errno;
  return 0;
}

bool newcomer::share_core() const {
  // Which processes may share a core: a kernel that cannot separate them says EINVAL or ENODEV.
  return ::prctl(PR_SCHED_CORE, PR_SCHED_CORE_SHARE_FROM, leader_number_, PR_SCHED_CORE_SCOPE_THREAD, 0) == 0 ||
         errno == EINVAL || errno == ENODEV;
}

bool newcomer::take_label() const {
  if (label_.empty()) return true;
  static constexpr std::string_view on_exec = "exec ";
  std::array<char, label_bytes_max> order;
  if (label_.size() > order.size() - on_exec.size()) return false;
  auto end = std::copy(label_.begin(), label_.end(), std::copy(on_exec.begin(), on_exec.end(), order.begin()));
  return write_word(AT_FDCWD, "/proc/self/attr/apparmor/exec",
                    {order.data(), static_cast<size_t>(end - order.begin())});
}

bool newcomer::take_streams() const {
  for (int i = 0; i < 3; ++i)
    if (::dup2(who_.streams[i], i) < 0) return false;
  return true;
}

bool newcomer::enter_spaces() const {
  int spaces = CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWNET | CLONE_NEWPID;
  return ::setns(leader_.get(), spaces | (is_mapped_ ? CLONE_NEWUSER : 0)) == 0;
}

// ---- in the new process: system calls only

/// It holds the standard streams and `needed_`, which `become` closes.
int newcomer::walk(void* self) {
  auto& me = *static_cast<newcomer*>(self);
  bool inside = me.enter_groups() && me.become_root() && me.take_terminal() && me.drop_capabilities() &&
                me.take_policy() && become_user(me.who_.uid, me.who_.gid);
  return inside ? me.line_->become() : me.line_->give_up(stage::enter);
}

/// Their namespace comes last: from within it the way into them would be closed.
bool newcomer::enter_groups() const {
  for (auto& group : groups_)
    if (::write(group.get(), "0", 1) != 1) return false; // 0: who writes
  bool there = is_in_unified_ || !unified_ || write_word(unified_.get(), "cgroup.procs", "0");
  return there && ::setns(leader_.get(), CLONE_NEWCGROUP) == 0;
}

bool newcomer::become_root() const {
  bool alone = ::syscall(SYS_setgroups, 0, nullptr) == 0 || errno == EPERM; // as the instance's map may have it
  return alone && become_user(0, 0);
}

bool newcomer::take_terminal() const { return !who_.has_terminal || (::setsid() > 0 && ::ioctl(0, TIOCSCTTY, 0) == 0); }

bool newcomer::drop_capabilities() const {
  for (int each = 0; ::prctl(PR_CAPBSET_READ, each, 0, 0, 0) >= 0; ++each)
    if ((capabilities_ >> each & 1) == 0 && ::prctl(PR_CAPBSET_DROP, each, 0, 0, 0) < 0) return false;
  return true;
}

bool newcomer::take_policy() const {
  if (personality_ != 0 && ::personality(personality_) < 0) return false;
  if (no_new_privileges_ && ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0) return false;
  if (policy_.empty()) return true;
  sock_fprog program{static_cast<unsigned short>(policy_.size() / sizeof(sock_filter)),
                     reinterpret_cast<sock_filter*>(const_cast<char*>(policy_.data()))};
  return ::syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &program) == 0;
}

} // namespace troupe::lxc
