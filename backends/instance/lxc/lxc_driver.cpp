#include "backends/instance/lxc/lxc_driver.hpp"

#include "backends/host/apparmor.hpp"
#include "backends/host/compiled_profiles.hpp"
#include "backends/host/program_versions.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/instance/cpu_allocator.hpp"
#include "backends/instance/file_job.hpp"
#include "backends/instance/lxc/apparmor_profile.hpp"
#include "backends/instance/lxc/cgroup_counters.hpp"
#include "backends/instance/lxc/cgroup_tree.hpp"
#include "backends/instance/lxc/file_sessions.hpp"
#include "backends/instance/lxc/kernel_modules.hpp"
#include "backends/instance/lxc/leftovers.hpp"
#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/lxc/lxc_exec.hpp"
#include "backends/instance/lxc/lxc_limits.hpp"
#include "backends/instance/lxc/lxc_probe.hpp"
#include "backends/instance/lxc/lxc_requests.hpp"
#include "backends/instance/lxc/lxcfs_link.hpp"
#include "backends/instance/lxc/lxcfs_mounts.hpp"
#include "backends/instance/lxc/overlay_holder.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/lxc/waiting_jobs.hpp"
#include "backends/instance/lxc/zygote.hpp"
#include "backends/instance/lxcfs_follower.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <future>
#include <mutex>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe {
namespace lxc {
namespace {

void make_directory(const std::string& path) {
  for (size_t at = path.find('/', 1); at != std::string::npos; at = path.find('/', at + 1))
    ::mkdir(path.substr(0, at).c_str(), 0711);
  ::mkdir(path.c_str(), 0711);
}

outcome<void> signal_process(pid_t pid, int number) {
  if (pid <= 0) return fail(fault::internal, "There is no process to signal");
  unique_fd fd{static_cast<int>(::syscall(SYS_pidfd_open, pid, 0))};
  if (!fd && errno == ESRCH) return {};
  if (!fd) return fail_errno(errno, "Cannot open the instance's init");
  // Only the first process of a pid namespace can be an instance's init.
  if (auto pids = read_status(pid, "NSpid"); !pids.ends_with("\t1")) return {};
  if (::syscall(SYS_pidfd_send_signal, fd.get(), number, nullptr, 0) < 0 && errno != ESRCH)
    return fail_errno(errno, "Cannot signal the instance's init");
  return {};
}

/// init understands one of two requests: systemd handles SIGRTMIN+3 (and therefore blocks it to read it from a
/// signalfd), the others SIGPWR. The kernel drops what an init has no handler for, as one that has only just begun.
outcome<void> ask_init(pid_t leader) {
  auto signals = [leader](const char* field) { return std::strtoull(read_status(leader, field).c_str(), nullptr, 16); };
  auto has = [](uint64_t set, int number) { return (set >> (number - 1) & 1) != 0; };
  auto blocked = signals("SigBlk"), expected = blocked | signals("SigCgt");
  auto number = has(blocked, SIGRTMIN + 3) ? SIGRTMIN + 3 : SIGPWR;
  auto sent = signal_process(leader, number);
  if (!sent || has(expected, number)) return sent;
  return fail(fault::busy, "The instance's init may have missed the shutdown signal"); // sigwait() does not show here
}

/// The groups of all containers lie in one, which the host's other groups leave as much processor time as one of them
/// gets. Many starts at once would share that: as long as they last, each counts.
class start_weights {
public:
  explicit start_weights(const cgroup_tree& cgroups) : cgroups_{cgroups} { cgroups_.weigh(1); }

  class share {
  public:
    explicit share(start_weights& all) : all_{all} { all_.change(1); }
    ~share() { all_.change(-1); }
    share(const share&) = delete;

  private:
    start_weights& all_;
  };

private:
  void change(int by) {
    std::lock_guard in_order{lock_};
    starts_ += by;
    cgroups_.weigh(1 + static_cast<size_t>(starts_));
  }

  const cgroup_tree& cgroups_;
  std::mutex lock_;
  int starts_ = 0;
};

class driver final : public instance_driver, public lxcfs_follower {
public:
  explicit driver(lxc_place place)
      : place_{std::move(place)}, host_{read_host()}, cgroups_{place_.cgroup_prefix},
        zygote_{place_.program, place_.lxcpath}, lxcfs_{zygote_, job("lxcfs", 0), place_.lxcfs} {
    if (!place_.lxcfs.empty()) host_.lxcfs = stage() + staged_lxcfs;
    host_.cgroup_prefix = place_.cgroup_prefix;
    if (read_small("/proc/sys/kernel/seccomp/actions_avail").find("user_notif") != std::string::npos)
      host_.syscalls = place_.lxcpath + "/.syscalls";
    host_.seccomp_deny = place_.lxcpath + "/seccomp";
    host_.seccomp_deny_nesting = place_.lxcpath + "/seccomp-nesting";
    static_cast<void>(prepare()); // the first start tells if it is still so
  }

  // Not earlier: a start that runs meanwhile needs them. While containers are left the kernel refuses.
  ~driver() override {
    cgroups_.remove_all();
    ::rmdir(lock_directory_of(place_.lxcpath).c_str());
  }

  std::string version() const override { return version_.get(); }

  outcome<boot_result> start(const boot_plan& plan) override {
    if (auto ready = prepare(); !ready) return tl::unexpected{ready.error()};
    if (host_.syscalls.empty() && !notified_calls(plan.config).empty())
      return fail(fault::unsupported,
                  "The kernel does not support seccomp notifications, which security.syscalls.intercept.* requires");
    auto maps = maps_of(plan.ids, get(plan.config, "raw.idmap"));
    if (!maps) return tl::unexpected{maps.error()};
    auto settings = make_settings(plan, *maps, host_);
    if (!settings) return tl::unexpected{settings.error()};
    if (auto policy = plan_policy(plan.config); !policy.empty())
      if (auto done = replace_file(policy_file(host_, plan.key), policy); !done) return tl::unexpected{done.error()};
    if (auto done = load_modules(get(plan.config, "linux.kernel_modules")); !done) return tl::unexpected{done.error()};
    if (host_.profiles)
      if (auto done = confine(plan); !done) return tl::unexpected{done.error()};
    sessions_.end(plan.key);
    waiting_->end(plan.key);
    start_weights::share as_group_of_its_own{weights_};
    if (auto cpus = place_.cpus->claim(plan.key, plan.config); !cpus.empty())
      settings->emplace(settings->begin(), host_.unified_cgroups ? "lxc.cgroup2.cpuset.cpus" : "lxc.cgroup.cpuset.cpus",
                        cpus);
    auto shown = lxcfs_.now();
    auto reply =
        zygote_.run(start_request(job(plan.key, start_job), plan, *maps, *settings, place_.cgroup_prefix, shown.tree),
                    shelf_of(shown));
    lxcfs_.doubt();
    if (!reply) {
      bool runs = reply.error().code == fault::wrong_state; // then there is nothing of this start, and much to spoil
      if (!runs) sweep(plan.key);                           // one that had to be ended leaves something
      return tl::unexpected{reply.error()};
    }
    auto found = read_found(*reply);
    if (!found || !*found || reply->fds.size() != 2)
      return fail(fault::internal, "The lxc helper sent an invalid reply");
    protect_memory(cgroups_, plan.key);
    place_.cpus->enforce(plan.key);
    overlays_.release(plan.key);
    if (!plan.root.lower.empty()) hold_overlay(plan.key, (*found)->leader);
    return boot_result{(*found)->leader, (*found)->monitor, (*found)->monitor_start, std::move(reply->fds[0]),
                       std::move(reply->fds[1])};
  }

  outcome<std::optional<instance_found>> find(const std::string& key) override {
    return ask(key, find_request(job(key, short_job)));
  }
  outcome<std::optional<instance_found>> await_reboot(const std::string& key) override {
    auto found = ask(key, await_reboot_request(job(key, 0)));
    place_.cpus->enforce(key);
    return found;
  }

  outcome<void> request_stop(const std::string& key, pid_t leader) override {
    hold_overlay(key, leader);
    return ask_init(leader);
  }

  outcome<void> signal_stop(const std::string& key, pid_t leader, int signal) override {
    hold_overlay(key, leader);
    return signal_process(leader, signal);
  }
  outcome<void> kill(const std::string& key, pid_t leader) override {
    hold_overlay(key, leader);
    auto killed = signal_process(leader, SIGKILL);
    cgroups_.thaw(key);
    return killed;
  }

  outcome<void> end_by_force(const std::string& key, const instance_found& it) override {
    unique_fd monitor{static_cast<int>(::syscall(SYS_pidfd_open, it.monitor, 0))};
    if (!monitor || read_proc(it.monitor).start != it.monitor_start) return {};
    kill_all(cgroups_, key, group_part::payload, patience);
    if (await_end(it.leader, {}) && await_end(it.monitor, patience)) return {};
    ::syscall(SYS_pidfd_send_signal, monitor.get(), SIGKILL, nullptr, 0);
    if (await_end(it.monitor, unmount_patience)) return {};
    return fail(fault::timed_out, "The instance's monitor hangs in the kernel");
  }

  outcome<void> freeze(const std::string& key) override { return set_frozen(key, true); }
  outcome<void> unfreeze(const std::string& key) override { return set_frozen(key, false); }

  outcome<std::unique_ptr<exec_session>> exec(const std::string& key, pid_t leader, exec_plan plan) override {
    auto request = exec_request(job(key, entry_job), leader, plan);
    std::vector<int> fds;
    for (auto& fd : plan.stdio)
      if (!plan.interactive) fds.push_back(fd.get());
    for (auto& fd : plan.ends)
      if (fd && !plan.interactive) fds.push_back(fd.get());
    job_place place{key, leader, job_place::trade::commands};
    auto reply = ask_job(place, request, fds);
    if (!reply) return tl::unexpected{reply.error()};
    if (plan.interactive && reply->fds.size() != 1) return fail(fault::internal, "The lxc helper returned no terminal");
    auto pty = plan.interactive ? std::move(reply->fds[0]) : unique_fd{};
    return std::make_unique<lxc_exec>(std::move(reply->socket), std::move(pty), waiting_, std::move(place));
  }

  std::vector<std::string> list_execs() override { return lxc::list_execs(place_.lxcpath); }
  outcome<found_exec> find_exec(const std::string& operation, bool attend) override {
    return lxc::find_exec(place_.lxcpath, operation, attend);
  }

  outcome<std::unique_ptr<exec_session>> console(const std::string& key, uint16_t width, uint16_t height) override {
    auto reply = zygote_.run(attach_request(job(key, entry_job), width, height));
    if (!reply) return tl::unexpected{reply.error()};
    if (reply->fds.size() != 1) return fail(fault::internal, "The lxc helper returned no console");
    return std::make_unique<lxc_console>(std::move(reply->socket), std::move(reply->fds[0]));
  }

  outcome<std::string> console_log(const std::string& key, bool clear) override {
    auto reply = zygote_.run(console_request(job(key, short_job), clear));
    if (!reply) return tl::unexpected{reply.error()};
    return read_log(*reply);
  }

  outcome<void> limit(const std::string& key, const config_map& config, const std::vector<disk_limit>& disks) override {
    auto limits = TRY(limits_of(config, host_));
    auto bounds = TRY(disk_limits_of(disks, host_));
    auto former = place_.cpus->claim_of(key);
    std::ranges::find(limits, "cpuset.cpus", &cgroup_value::file)->value = place_.cpus->claim(key, config);
    auto written = write_limits(cgroups_, key, limits);
    written ? place_.cpus->enforce(key) : place_.cpus->set(key, former);
    return written.and_then([&] { return write_disk_limits(cgroups_, key, host_, bounds); });
  }
  outcome<void> plug(const live_instance& to, const mount_plan& what) override { return change(to, what, false); }
  outcome<void> unplug(const live_instance& from, const mount_plan& what) override { return change(from, what, true); }
  outcome<void> plug(const live_instance& to, const node_plan& what) override {
    if (auto done = set_rule(to.key, what, true); !done) return done;
    return change(to, what, false);
  }
  outcome<void> unplug(const live_instance& from, const node_plan& what) override {
    if (auto done = change(from, what, true); !done) return done;
    return set_rule(from.key, what, false);
  }

  void follow_lxcfs(std::function<void(const std::string&)> changed) override { lxcfs_.follow(std::move(changed)); }
  outcome<void> renew_lxcfs(const live_instance& of) override {
    std::lock_guard one_after_the_other{renewing_[std::hash<std::string>{}(of.key) % renewing_.size()]};
    auto shown = lxcfs_.now(); // not before: the last that comes here must bring the newest
    auto mounts = read_mounts(read_small("/proc/" + std::to_string(of.leader) + "/mountinfo"));
    if (!shown.shelf || shows_lxcfs(mounts, shown.device)) return {};
    auto reply = zygote_.run(renew_lxcfs_request(job(of.key, file_job), of, shown.tree, shown.device), shelf_of(shown));
    return reply ? outcome<void>{} : tl::unexpected{reply.error()};
  }

  outcome<file_info> read_file(const file_root& root, const std::string& path) override {
    auto reply = ask_for_file(root, read_request(job("files", file_job), root, path));
    if (!reply) return tl::unexpected{reply.error()};
    auto info = troupe::read_info(*reply);
    keep_for_files(root, *reply);
    return info;
  }
  outcome<unique_fd> write_file(const file_root& root, const std::string& path, const file_write& how) override {
    auto reply = ask_for_file(root, write_request(job("files", file_job), root, path, how));
    if (!reply) return tl::unexpected{reply.error()};
    if (how.type == 'f' && reply->fds.empty()) return std::move(reply->socket); // the job passes on what it gets
    keep_for_files(root, *reply);
    return reply->fds.empty() ? unique_fd{} : begin_upload(std::move(reply->fds[0]), how);
  }
  outcome<void> finish_write(const unique_fd& file) override { return finish_upload(file); }
  outcome<void> remove_file(const file_root& root, const std::string& path) override {
    auto reply = ask_for_file(root, remove_request(job("files", file_job), root, path));
    if (!reply) return tl::unexpected{reply.error()};
    keep_for_files(root, *reply);
    return {};
  }

  outcome<unique_fd> serve_sftp(const file_root& root) override {
    auto request = TRY(sftp_request(job("files", file_job), root));
    auto reply = zygote_.run(request);
    if (!reply) return tl::unexpected{reply.error()};
    bool mounts_layers = root.leader == 0 && !root.root.lower.empty();
    if (reply->fds.size() == 1) (mounts_layers ? sessions_ : other_sessions_).add(root.key, std::move(reply->fds[0]));
    return std::move(reply->socket);
  }
  void end_file_sessions(const std::string& key) override {
    sessions_.end(key);
    other_sessions_.end(key);
  }

  usage measure(const std::string& key, pid_t) override {
    return measure_cgroups(cgroups_, host_.unified_cgroups, key);
  }
  counters count(const std::string& key, pid_t) override { return count_cgroups(cgroups_, host_.unified_cgroups, key); }

  outcome<std::string> probe(const std::string&, pid_t leader, const network_probe& what) override {
    return probe_from(leader, what);
  }
  oom_watch watch_oom(const std::string& key) override { return watch_oom_kills(cgroups_, host_.unified_cgroups, key); }

  std::optional<init_exit> last_exit(const std::string& key) override {
    auto note = read_small(exit_note_of(place_.lxcpath, key));
    auto numbers = split(note, ' ');
    init_exit out;
    bool is_whole =
        numbers.size() == 2 && parse_into(numbers[0], out.wait_status) && parse_into(numbers[1], out.oom_kills);
    return is_whole ? std::optional{out} : std::nullopt;
  }

  std::vector<pid_t> sweep(const std::string& key) override {
    waiting_->end(key);
    overlays_.release(key);
    auto hanging = clear_away(cgroups_, key, patience);
    protect_memory(cgroups_, key);
    place_.cpus->set(key, {});
    ::unlink(policy_file(host_, key).c_str());
    ::unlink(exit_note_of(place_.lxcpath, key).c_str());
    ::unlink((lock_directory_of(place_.lxcpath) + "/." + key).c_str());
    ::unlink((place_.lxcpath + entrances + "/" + key).c_str());
    if (host_.profiles && hanging.empty()) release(key);
    return hanging;
  }

private:
  static constexpr uint32_t short_job = 30, file_job = 60, start_job = 120, // seconds
      entry_job = 30;                                                       // until the command runs
  static constexpr std::chrono::seconds patience{5};                        // with processes that were killed
  // The monitor's end takes the container's mounts down. For an overlay that `overlays_` does not hold, the kernel
  // first syncs the pool's file system, which takes minutes on a busy disk.
  static constexpr std::chrono::minutes unmount_patience{10};
  static constexpr int freeze_wait_ms = 10000;

  std::string stage() const { return place_.lxcpath + "/.stage"; }
  /// Also before a stop, because an earlier daemon may have started the container.
  void hold_overlay(const std::string& key, pid_t leader) {
    overlays_.hold(key, read_proc(leader).parent, stage() + "/merged");
  }
  static std::vector<int> shelf_of(const lxcfs_view& shown) {
    return shown.tree > 0 ? std::vector<int>{shown.shelf->get()} : std::vector<int>{};
  }

  /// The files that starts need. On a full disk the daemon may have begun without them, and somebody may have cleaned
  /// up.
  outcome<void> prepare() {
    std::lock_guard one_makes_them{preparing_};
    make_directory(stage());
    ::chmod(stage().c_str(), 0755);
    for (auto folder : {exec_sockets, entrances}) ::mkdir((place_.lxcpath + folder).c_str(), 0700);
    auto locks = place_.lxcpath + start_locks;
    if (unique_fd file{::open(locks.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)}; !file)
      return fail_errno(errno, "Cannot create " + locks);
    bool there = policies_written_ && ::access(host_.seccomp_deny.c_str(), F_OK) == 0 &&
                 ::access(host_.seccomp_deny_nesting.c_str(), F_OK) == 0;
    if (there) return {};
    auto written = replace_file(host_.seccomp_deny, seccomp_policy(false)).and_then([&] {
      return replace_file(host_.seccomp_deny_nesting, seccomp_policy(true));
    });
    policies_written_ = written.has_value();
    return written;
  }

  /// By one that waits there, or a new one.
  outcome<job_reply> ask_job(const job_place& where, const job_request& request, std::span<const int> fds = {}) {
    auto reply = waiting_->run(where, request, fds);
    return reply ? std::move(*reply) : zygote_.run(request, fds);
  }
  static job_place inside(const file_root& root) { return {root.key, root.leader, job_place::trade::files, root.ids}; }
  outcome<job_reply> ask_for_file(const file_root& root, const outcome<job_request>& request) {
    if (!request) return tl::unexpected{request.error()};
    auto reply = root.leader > 0 ? ask_job(inside(root), *request) : zygote_.run(*request);
    if (reply) limit_waiting(reply->socket.get(), file_job); // it may be what the content comes through
    return reply;
  }
  void keep_for_files(const file_root& root, job_reply& done) {
    if (root.leader > 0 && done.socket) waiting_->keep(inside(root), std::move(done.socket));
  }

  job_address job(const std::string& key, uint32_t seconds) const { return {key, place_.lxcpath, stage(), seconds}; }

  /// A profile with lines of the user is cached beside the instance's logs, and is deleted with them.
  outcome<void> load(const confinement& wall, const std::string& log_dir) {
    if (!wall.raw.empty()) return load_profile(log_dir + "/apparmor", apparmor_profile(wall));
    auto text_for = [&](const std::string& name) {
      auto renamed = wall;
      renamed.name = name;
      return apparmor_profile(renamed);
    };
    return profiles_.get(wall.name, text_for).and_then(load_compiled_profile);
  }
  outcome<void> confine(const boot_plan& plan) {
    auto wall = confinement_of(plan, host_);
    if (!wall.space.empty())
      if (auto made = make_policy_space(wall.space); !made) return made;
    auto loaded = load(wall, plan.log_dir);
    if (loaded) return {};
    release(plan.key);
    if (wall.raw.empty()) return loaded;
    return fail(fault::invalid, "The AppArmor profile with the lines of raw.apparmor: " + loaded.error().message);
  }
  void release(const std::string& key) {
    auto name = profile_name(host_, key);
    unload_profile(name);
    if (host_.policy_spaces) remove_policy_space(name);
  }

  outcome<std::optional<instance_found>> ask(const std::string& key, const job_request& request) {
    auto reply = zygote_.run(request);
    if (!reply) return tl::unexpected{reply.error()};
    auto found = read_found(*reply);
    if (found && *found) (*found)->frozen = cgroups_.frozen(key);
    return found;
  }

  outcome<void> set_frozen(const std::string& key, bool frozen);

  template <class Plan>
  outcome<void> change(const live_instance& it, const Plan& what, bool remove) {
    auto reply = zygote_.run(plug_request(job(it.key, file_job), it, what, remove));
    if (reply) return {};
    return fail(reply.error().code, "Device \"" + what.device + "\": " + reply.error().message);
  }

  /// The devices controller of cgroup v1 is a file; that of v2 is a program which liblxc replaces.
  outcome<void> set_rule(const std::string& key, const node_plan& node, bool allow) {
    auto rule = device_rule(node);
    if (!allow && is_allowed_anyway(node)) return {};
    if (!cgroups_.path(key, "devices").empty()) {
      if (cgroups_.write(key, "devices", allow ? "devices.allow" : "devices.deny", rule)) return {};
      return fail_errno(errno, "Cannot change the instance's device rules");
    }
    auto reply = zygote_.run(rule_request(job(key, short_job), rule, allow));
    return reply ? outcome<void>{} : tl::unexpected{reply.error()};
  }

  const lxc_place place_;
  host_facts host_;
  cgroup_tree cgroups_;
  start_weights weights_{cgroups_};
  compiled_profiles profiles_;
  std::mutex preparing_;
  std::array<std::mutex, 16> renewing_; // lxcfs, by key
  bool policies_written_ = false;       // by this daemon
  zygote zygote_;
  lxcfs_link lxcfs_;
  file_sessions sessions_; // that have mounted an overlay: two mounts of one layer do not go together
  file_sessions other_sessions_;
  overlay_holder overlays_;
  const std::shared_future<std::string> version_ = std::async(std::launch::async, [helper = place_.program] {
    return version_in(description_by({helper, "--version"}));
  });
  std::shared_ptr<waiting_jobs> waiting_ = std::make_shared<waiting_jobs>(); // commands return to it
};

/// cgroup.events is a pollable file: the wait ends with the change, not with a look at the clock.
outcome<void> driver::set_frozen(const std::string& key, bool frozen) {
  auto group = cgroups_.path(key, "");
  unique_fd events{group.empty() ? -1 : ::open((group + "/cgroup.events").c_str(), O_RDONLY | O_CLOEXEC)};
  if (!events) {
    auto reply = zygote_.run(freeze_request(job(key, short_job), frozen));
    return reply ? outcome<void>{} : tl::unexpected{reply.error()};
  }
  if (!cgroups_.write(key, "", "cgroup.freeze", frozen ? "1" : "0"))
    return fail_errno(errno, frozen ? "Cannot freeze the instance" : "Cannot unfreeze the instance");
  for (;;) {
    char text[256] = {};
    if (::pread(events.get(), text, sizeof text - 1, 0) < 0)
      return fail(fault::wrong_state, "The instance is not running");
    std::string_view now{text};
    if ((now.find("frozen 1") != now.npos) == frozen) return {};
    if (now.find("populated 0") != now.npos) return fail(fault::wrong_state, "The instance is not running");
    pollfd change{events.get(), POLLPRI, 0};
    if (int n = ::poll(&change, 1, freeze_wait_ms); n == 0) {
      cgroups_.write(key, "", "cgroup.freeze", "0");
      return fail(fault::timed_out, "The instance cannot be frozen: a process hangs in the kernel");
    }
  }
}

} // namespace
} // namespace lxc

std::unique_ptr<instance_driver> make_lxc_driver(lxc_place place) {
  return std::make_unique<lxc::driver>(std::move(place));
}

} // namespace troupe
