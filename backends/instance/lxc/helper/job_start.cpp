#include "backends/instance/lxc/cgroup_tree.hpp"
#include "backends/instance/lxc/helper/boot_files.hpp"
#include "backends/instance/lxc/helper/device_view.hpp"
#include "backends/instance/lxc/helper/entrance.hpp"
#include "backends/instance/lxc/helper/exit_note.hpp"
#include "backends/instance/lxc/helper/isolation.hpp"
#include "backends/instance/lxc/helper/jobs.hpp"
#include "backends/instance/lxc/helper/lxcfs_view.hpp"
#include "backends/instance/lxc/helper/policy_copy.hpp"
#include "backends/instance/lxc/helper/root_view.hpp"
#include "backends/instance/lxc/helper/udev_support.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "messages/config_map.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

// The kernel destroys a stopped container's network namespace in the background. Until then, a macvlan NIC in it keeps
// its MAC address on the parent, and the next start fails with this error.
constexpr std::string_view address_in_use = "Address already in use";
constexpr std::chrono::seconds address_timeout{3};

/// Waits until an interface of the host changes, as a parent does when its macvlan is removed, or until the deadline.
/// False: the deadline had passed before, or the wait failed.
bool await_link_change(std::chrono::steady_clock::time_point deadline) {
  auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()).count();
  unique_fd events{::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE)};
  sockaddr_nl links{AF_NETLINK, 0, 0, RTMGRP_LINK};
  pollfd readable{events.get(), POLLIN, 0};
  return left > 0 && events && ::bind(events.get(), reinterpret_cast<sockaddr*>(&links), sizeof links) == 0 &&
         ::poll(&readable, 1, static_cast<int>(left)) >= 0;
}

/// liblxc's own words: "lxc c1 20260101120000.123 ERROR    conf - ../src/lxc/conf.c:fn:3708 - Why". The first error is
/// the cause, the others follow from it.
std::string first_error(const std::string& log_file) {
  auto log = read_small(log_file);
  auto lines = split(log, '\n');
  auto is_error = [](std::string_view one) { return one.find(" ERROR ") != std::string_view::npos; };
  // An optional mount logs that too. One that is needed is followed by another error.
  auto is_cause = [&](std::string_view one) {
    return is_error(one) && one.find("safe_mount") == std::string_view::npos;
  };
  auto at = std::ranges::find_if(lines, is_cause);
  if (at == lines.end()) at = std::ranges::find_if(lines, is_error);
  if (at == lines.end()) return {};
  std::string line{at->substr(at->find(" ERROR "))};
  for (int dash = 0; dash < 2; ++dash) {
    auto cut = line.find(" - ");
    if (cut == std::string::npos) break;
    line = line.substr(cut + 3);
  }
  return line;
}

std::string console_log_beside(const std::string& log_file) {
  return log_file.substr(0, log_file.rfind('/')) + "/console.log";
}

// An application's console log continues across starts.
void keep_former_logs(schema::StartJob::Reader request) {
  auto keep = [](const std::string& log) { ::rename(log.c_str(), (log + ".old").c_str()); };
  keep(text(request.getLogFile()));
  if (!request.getIsApplication()) keep(console_log_beside(text(request.getLogFile())));
}

outcome<void> configure(lxc_container* c, schema::StartJob::Reader request, const root_view& view,
                        const std::vector<std::string>& devices) {
  auto set = [&](const std::string& key, const std::string& value) -> outcome<void> {
    if (c->set_config_item(c, key.c_str(), value.c_str())) return {};
    return fail(fault::invalid, "liblxc rejects " + key + " = " + value);
  };
  auto log_file = text(request.getLogFile());
  // What it says on its console is still there when it, or the host, has ended.
  auto done = set("lxc.log.file", log_file)
                  .and_then([&] { return set("lxc.console.logfile", console_log_beside(log_file)); })
                  .and_then([&] { return set("lxc.console.size", "1MB"); })
                  .and_then([&] { return set("lxc.rootfs.path", "dir:" + view.path); });
  for (auto item : request.getSettings())
    if (done) done = set(text(item.getKey()), text(item.getValue()));
  for (auto& entry : devices)
    if (done) done = set("lxc.mount.entry", entry);
  return done;
}

/// liblxc has put this process into the monitor's group, which could therefore not be removed.
void wait_for_children() {
  enter_cgroups(read_cgroups(std::to_string(::getppid())));
  while (::waitpid(-1, nullptr, 0) > 0 || errno == EINTR) {
  }
}

unique_fd open_pidfd(pid_t pid) { return unique_fd{static_cast<int>(::syscall(SYS_pidfd_open, pid, 0))}; }

outcome<void> report(job_context& job, lxc_container* c) {
  pid_t leader = c->init_pid(c);
  unique_fd leader_fd{leader > 0 ? c->init_pidfd(c) : -1};
  pid_t monitor = leader > 0 ? read_proc(leader).parent : 0;
  // The monitor is this process's child until the job ends, so its pid cannot have been taken by another.
  auto monitor_fd = monitor > 0 ? open_pidfd(monitor) : unique_fd{};
  if (!leader_fd || !monitor_fd) {
    wait_for_children();
    return fail(fault::backend_failed, "The instance's init ended as soon as it was started");
  }
  auto told = answer::make([&](schema::HelperAnswer::Builder a) {
    auto found = a.initFound();
    found.setLeader(leader);
    found.setMonitor(monitor);
    found.setMonitorStart(read_proc(monitor).start);
  });
  auto sent = send_message(job.socket, told, std::array{leader_fd.get(), monitor_fd.get()});
  if (!sent) { // the daemon has gone, and nobody will ever know of this container
    c->stop(c);
    wait_for_children();
  }
  return sent;
}

} // namespace

outcome<void> run_start(job_context& job, schema::StartJob::Reader request) {
  auto locked = lock_key(job, hold::alone);
  if (!locked) return tl::unexpected{locked.error()};
  auto opened = open_container(job);
  if (!opened) return tl::unexpected{opened.error()};
  auto* c = opened->get();
  if (c->init_pid(c) > 0) return fail(fault::wrong_state, "The instance is already running");
  // What a killed monitor left would make liblxc refuse the names.
  cgroup_tree groups{text(request.getPrefix())};
  groups.remove(job.key);
  auto lxcfs = take_from_shelf(job, request.getLxcfs()); // while this process has the host's mounts
  auto view = assemble_for_boot(job.stage, request.getRoot());
  if (!view) return tl::unexpected{view.error()};
  if (lxcfs) stage_lxcfs(job.stage, lxcfs.get());
  auto devices = stage_devices(job.stage, view->path, request);
  if (!devices) return tl::unexpected{devices.error()};
  if (auto files = write_boot_files(*view, request.getFiles()); !files) return files;
  auto log_file = text(request.getLogFile());
  keep_former_logs(request);
  if (auto configured = configure(c, request, *view, *devices); !configured) return configured;
  c->want_daemonize(c, true);
  ::signal(SIGPIPE, SIG_DFL); // the daemon ignores it, and what is ignored would stay so for everything inside
  c->want_close_all_fds(c, true);
  // The monitor becomes a child of this process instead of the machine's init: a failed one can be waited for.
  ::prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
  // liblxc gives init a keyring of its own, but only logs a warning if it cannot.
  if (auto isolated = isolate_next_process(); !isolated) return isolated;
  forget_entrance(job);
  allow_udev(request);
  note_init_exit(job.lxcpath, job.key, groups);
  policy_copy policy;
  auto deadline = std::chrono::steady_clock::now() + address_timeout;
  while (!c->start(c, 0, nullptr)) {
    wait_for_children();
    groups.remove(job.key);
    auto why = first_error(log_file);
    if (!why.starts_with(address_in_use) || !await_link_change(deadline) || ::truncate(log_file.c_str(), 0) != 0)
      return fail(fault::backend_failed,
                  why.empty() ? "liblxc could not start the instance" : "Cannot start the instance: " + why);
  }
  if (auto way = describe_entrance(job, request, groups, c->init_pid(c), policy.get())) keep_entrance(job, *way);
  return report(job, c);
}

} // namespace troupe::lxc
