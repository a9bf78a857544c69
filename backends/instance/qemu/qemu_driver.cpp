#include "backends/instance/qemu/qemu_driver.hpp"

#include "backends/instance/lxc/cgroup_counters.hpp"
#include "backends/instance/lxc/leftovers.hpp"
#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/machine_states.hpp"
#include "backends/instance/qemu/file_writings.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_folder.hpp"
#include "backends/instance/qemu/machine_group.hpp"
#include "backends/instance/qemu/machine_identity.hpp"
#include "backends/instance/qemu/machine_news.hpp"
#include "backends/instance/qemu/machine_pins.hpp"
#include "backends/instance/qemu/machine_servers.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qemu_host.hpp"
#include "backends/instance/qemu/qemu_parts.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/vm_accelerators.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <map>
#include <mutex>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unordered_map>

namespace troupe::qemu {
namespace {

namespace fs = std::filesystem;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr milliseconds find_patience{2000};
constexpr seconds kill_patience{5};
constexpr seconds hold_max{15}; // that a guest's disks stand still for a snapshot
constexpr size_t folder_max = 40;
constexpr const char* leaving_mark = "/leaving"; // of a machine that is being sent away

/// A machine's folder in the run directory: paths of sockets must stay short.
std::string folder_of(const std::string& key) {
  return key.size() <= folder_max ? key : key.substr(0, folder_max / 2) + part_name("", key);
}

unique_fd open_process(pid_t pid) { return unique_fd{static_cast<int>(::syscall(SYS_pidfd_open, pid, 0))}; }

tl::unexpected<error> not_running() { return fail(fault::wrong_state, "The virtual machine is not running"); }
tl::unexpected<error> no_agent() { return fail(fault::wrong_state, "The virtual machine's agent is not running"); }
tl::unexpected<error> not_in_machines(const std::string& device) {
  return fail(fault::unsupported, "Device \"" + device + "\" is not supported for virtual machines");
}

class driver final : public instance_driver, public machine_states, public vm_accelerators {
public:
  driver(qemu_place place, parts with)
      : place_{std::move(place)}, parts_{std::move(with)}, host_{place_.helper, place_.directory}, cgroups_{
                                                                                                       place_.cgroup} {
    std::error_code ignored;
    fs::create_directories(place_.directory, ignored);
    ::chmod(place_.directory.c_str(), 0700);
  }
  ~driver() override {
    machines_.clear();
    parts_.agents.reset(); // their thread calls us
    cgroups_.remove_all();
  }

  std::string version() const override { return host_.version(); }
  std::string_view host_accelerator() const override { return host_.accelerator(); }
  std::string_view accelerator_of(pid_t qemu) const override { return launched_accelerator(qemu); }

  outcome<boot_result> start(const boot_plan& plan) override { return start_with(plan, nullptr); }
  outcome<std::optional<instance_found>> find(const std::string& key) override;
  /// A machine that reboots stays the same process.
  outcome<std::optional<instance_found>> await_reboot(const std::string& key) override { return find(key); }
  outcome<void> request_stop(const std::string& key, pid_t) override;
  outcome<void> kill(const std::string& key, pid_t leader) override;
  outcome<void> end_by_force(const std::string& key, const instance_found& it) override;
  outcome<void> freeze(const std::string& key) override { return simply(key, "stop"); }
  outcome<void> unfreeze(const std::string& key) override;

  outcome<std::unique_ptr<exec_session>> exec(const std::string& key, pid_t, exec_plan plan) override {
    auto agent = agent_of(key);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->exec(std::move(plan));
  }
  outcome<std::unique_ptr<exec_session>> console(const std::string& key, uint16_t, uint16_t) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->console->sit_down();
  }
  outcome<std::string> console_log(const std::string& key, bool clear) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->console->log(clear);
  }

  outcome<void> limit(const std::string& key, const config_map& config, const std::vector<disk_limit>& disks) override;
  outcome<void> plug(const live_instance& to, const mount_plan& what) override {
    return with_machine(to.key, [&](machine& m) -> outcome<void> {
      auto groups = make_groups(place_.cgroup, to.key);
      if (!groups) return tl::unexpected{groups.error()};
      return m.show({place_.helper, *groups, directory_of(to.key)}, what, to.ids);
    });
  }
  outcome<void> unplug(const live_instance& from, const mount_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.hide(what); });
  }
  outcome<void> plug(const live_instance&, const node_plan& what) override { return not_in_machines(what.device); }
  outcome<void> unplug(const live_instance&, const node_plan&) override { return {}; }
  outcome<void> plug(const live_instance& to, const drive_plan& what) override {
    return with_machine(to.key, [&](machine& m) { return m.add(what); });
  }
  outcome<void> unplug(const live_instance& from, const drive_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.remove(what); });
  }
  outcome<void> plug(const live_instance& to, const nic_plan& what) override {
    return with_machine(to.key, [&](machine& m) { return m.add(what); });
  }
  outcome<void> unplug(const live_instance& from, const nic_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.remove(what); });
  }

  outcome<unique_fd> display(const std::string& key, std::string_view protocol) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->display(protocol);
  }
  outcome<std::string> screenshot(const std::string& key) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->screenshot();
  }
  std::optional<guest_report> ask_guest(const std::string& key) override {
    auto agent = anybody_in(key);
    return agent ? (*agent)->report() : std::nullopt;
  }
  void listen(std::function<void(const machine_news&)> who) override { news_->set(std::move(who)); }

  outcome<void> save(const std::string& key, const unique_fd& to) override {
    return with_machine(key, [&](machine& m) { return save_state(m, to); });
  }
  outcome<boot_result> start_from(const boot_plan& plan, const unique_fd& state) override {
    auto layout = read_header(state);
    if (!layout) return tl::unexpected{layout.error()};
    origin from{*layout, [&](machine& m) { return load_state(m, state); }};
    return start_with(plan, &from);
  }
  outcome<std::string> owner_of(const unique_fd& state) override {
    return read_header(state).map([](const machine_layout& layout) { return layout.uuid; });
  }
  outcome<void> wake_as(const std::string& key, const machine_identity& who) override {
    return with_machine(key, [&](machine& m) { return go_on_as(m, who); });
  }
  outcome<std::string> describe(const std::string& key) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return read_layout(*(*it)->qmp).map(to_text);
  }
  outcome<void> send(const std::string& key, unique_fd disk, unique_fd memory, const moved_bytes& moved) override;
  void expect(const std::string& key, arrival what) override {
    std::lock_guard hold{lock_};
    arrivals_.erase(key);
    if (what.ready) arrivals_.emplace(key, std::move(what));
  }
  outcome<boot_result> start_arriving(const boot_plan& plan) override;
  outcome<void> hold_writes(const std::string& key) override {
    auto agent = anybody_in(key);
    return agent ? (*agent)->hold_writes(hold_max) : tl::unexpected{agent.error()};
  }
  outcome<void> release_writes(const std::string& key) override {
    auto agent = anybody_in(key);
    return agent ? (*agent)->release_writes() : tl::unexpected{agent.error()};
  }
  outcome<void> add_guest_api(const std::string& key, const std::string& directory) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    if (::symlink(directory.c_str(), (directory_of(key) + '/' + guest_api_link).c_str()) != 0 && errno != EEXIST)
      return fail_errno(errno, "Cannot link the guest API");
    (*it)->agent->offer_guest_api();
    return {};
  }

  outcome<file_info> read_file(const file_root& root, const std::string& path) override {
    auto agent = agent_of(root);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->read_file(path);
  }
  outcome<unique_fd> write_file(const file_root& root, const std::string& path, const file_write& how) override;
  outcome<void> finish_write(const unique_fd& file) override;
  outcome<void> remove_file(const file_root& root, const std::string& path) override {
    auto agent = agent_of(root);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->remove_file(path);
  }
  outcome<unique_fd> serve_sftp(const file_root& root) override {
    auto agent = agent_of(root);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->serve_sftp();
  }

  usage measure(const std::string& key, pid_t) override {
    auto used = lxc::measure_cgroups(cgroups_, host_.facts.unified_cgroups, key);
    used.processes = -1; // which only the guest knows
    return used;
  }
  counters count(const std::string& key, pid_t) override {
    return lxc::count_cgroups(cgroups_, host_.facts.unified_cgroups, key);
  }
  std::vector<pid_t> sweep(const std::string& key) override;

private:
  std::string directory_of(const std::string& key) const { return place_.directory + "/" + folder_of(key); }

  outcome<boot_result> start_with(const boot_plan& plan, const origin* from);
  outcome<std::shared_ptr<machine>> boot(const boot_plan& plan, const std::string& directory, const origin* from);
  outcome<std::shared_ptr<machine>> meet(const std::string& key, const std::string& directory, machine_process process);
  /// The machine as we know it, or get to know it; wrong_state: there is none.
  outcome<std::shared_ptr<machine>> running(const std::string& key);
  std::shared_ptr<machine> known(const std::string& key, machine_process process);
  void forget(const std::string& key) {
    std::lock_guard hold{lock_};
    machines_.erase(key);
  }

  template <class Use>
  outcome<void> with_machine(const std::string& key, Use use) {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return use(**it);
  }
  outcome<void> simply(const std::string& key, const char* command) {
    return with_machine(key, [&](machine& m) -> outcome<void> {
      auto done = m.qmp->call(command);
      if (!done) return tl::unexpected{done.error()};
      return {};
    });
  }

  outcome<std::shared_ptr<agent_client>> agent_of(const std::string& key) {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    if (!(*it)->agent || !(*it)->agent->connected()) return no_agent();
    return (*it)->agent;
  }
  /// For what any agent can do.
  outcome<std::shared_ptr<basic_agent>> anybody_in(const std::string& key) {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    auto agent = (*it)->anybody_inside();
    return agent ? outcome<std::shared_ptr<basic_agent>>{std::move(agent)} : no_agent();
  }
  outcome<std::shared_ptr<agent_client>> agent_of(const file_root& root) {
    if (root.leader == 0)
      return fail(fault::wrong_state, "The files of a virtual machine are accessible only while it is running");
    return agent_of(root.key);
  }

  const qemu_place place_;
  parts parts_;
  const qemu_host host_;
  const lxc::cgroup_tree cgroups_;
  std::shared_ptr<news_listener> news_ = std::make_shared<news_listener>();
  socket_loop loop_;
  std::mutex meeting_, lock_;
  std::unordered_map<std::string, std::shared_ptr<machine>> machines_;
  std::unordered_map<std::string, arrival> arrivals_;
  file_writings writings_;
};

outcome<std::shared_ptr<machine>> driver::meet(const std::string& key, const std::string& directory,
                                               machine_process process) {
  auto it = machine::open(loop_, key, directory, process, [news = news_](const machine_news& n) { news->tell(n); });
  if (!it) return it;
  if (parts_.agents)
    (*it)->agent = parts_.agents->open(directory + "/agent", [news = news_, key](bool came) {
      news->tell({key, came ? "agent-started" : "agent-stopped", ""});
    });
  std::lock_guard hold{lock_};
  return machines_[key] = *it;
}

outcome<std::shared_ptr<machine>> driver::boot(const boot_plan& plan, const std::string& directory,
                                               const origin* from) {
  std::error_code problem;
  fs::create_directories(directory, problem);
  if (problem) return fail(fault::backend_failed, "Cannot create " + directory + ": " + problem.message());
  auto ends = hardware_for(plan, from ? &from->layout : nullptr).and_then([&](hardware_layout hardware) {
    return fill_folder(plan, hardware, directory, parts_, place_.agent);
  });
  if (!ends) return tl::unexpected{ends.error()};
  auto host = host_.offer(plan, from ? &from->layout : nullptr);
  if (!host) return tl::unexpected{host.error()};
  host->firmware_folder = parts_.firmware_folder;
  auto groups = make_groups(place_.cgroup, plan.key);
  if (!groups) return tl::unexpected{groups.error()};
  if (auto served = start_servers(*ends, {place_.helper, *groups, directory}, plan); !served)
    return tl::unexpected{served.error()};
  auto servers = outputs_of(*ends);
  auto command = make_command(plan, *host, std::move(*ends));
  if (!command) return tl::unexpected{command.error()};
  if (::access(command->words[0].c_str(), X_OK) < 0)
    return fail(fault::unsupported, "The program " + command->words[0] + " is not installed");
  auto cpus = machine_processors(plan.config, *host);
  if (auto done = limit_group_of(cgroups_, plan.key, plan.config, host_.facts, *cpus, true); !done)
    return tl::unexpected{done.error()};
  auto output = bounded_output();
  if (!output) return tl::unexpected{output.error()};
  auto process = launch(place_.helper, host->kvm, *groups, std::move(*command), directory, *output);
  if (!process) return tl::unexpected{process.error()};
  auto it = meet(plan.key, directory, *process);
  if (!it) return it;
  auto runs = from ? (*from)(**it) : await_running(**it);
  if (runs && get(plan.config, "limits.cpu.pin_strategy") == "auto" && cpus->pinned.empty())
    runs = pin_processors(process->pid, host_.facts.cpus, place_.directory);
  if (runs) news_->tell(accelerator_news(plan.key, *host));
  if (runs) return it;
  if (auto said = last_words(*output); !said.empty() && (*it)->qmp->over())
    return fail(fault::backend_failed, "QEMU does not start: " + said + failed_server(said, servers));
  return tl::unexpected{runs.error()};
}

outcome<boot_result> driver::start_with(const boot_plan& plan, const origin* from) {
  auto directory = directory_of(plan.key);
  if (read_process(directory)) return fail(fault::wrong_state, "The virtual machine is already running");
  sweep(plan.key);
  auto it = boot(plan, directory, from);
  if (!it) {
    sweep(plan.key);
    return tl::unexpected{it.error()};
  }
  auto process = (*it)->process;
  boot_result result{process.pid, process.pid, process.start, open_process(process.pid), open_process(process.pid)};
  if (result.leader_pidfd && result.monitor_pidfd && read_process(directory)) return result;
  sweep(plan.key);
  return fail(fault::backend_failed, "The virtual machine ended as soon as it was started");
}

std::shared_ptr<machine> driver::known(const std::string& key, machine_process process) {
  std::lock_guard hold{lock_};
  auto at = machines_.find(key);
  bool same =
      at != machines_.end() && at->second->process.start == process.start && at->second->process.pid == process.pid;
  return same && !at->second->qmp->over() ? at->second : nullptr;
}

outcome<std::shared_ptr<machine>> driver::running(const std::string& key) {
  auto process = read_process(directory_of(key));
  if (!process) {
    forget(key);
    return not_running();
  }
  std::unique_lock one_meets{meeting_}; // QEMU talks to one of us only
  if (auto it = known(key, *process)) return it;
  auto it = meet(key, directory_of(key), *process);
  one_meets.unlock();
  if (!it) return it;
  (*it)->console->recover();
  // Whoever was sending it has died, and where it was to go it has not arrived.
  if (auto leaving = directory_of(key) + leaving_mark; ::access(leaving.c_str(), F_OK) == 0 && go_on(**it))
    ::unlink(leaving.c_str());
  return it;
}

outcome<std::optional<instance_found>> driver::find(const std::string& key) {
  auto process = read_process(directory_of(key));
  if (!process) {
    forget(key);
    return std::nullopt;
  }
  instance_found found{process->pid, process->pid, process->start, false};
  auto it = running(key);
  auto status = it ? (*it)->qmp->call("query-status", json::object(), -1, find_patience) : tl::unexpected{it.error()};
  if (auto why = status ? why_still(text_of(*status, "status")) : std::nullopt) {
    found.frozen = true;
    found.halted = *why;
  }
  // It may have ended meanwhile. One that does not answer is there all the same.
  if (!status && status.error().code != fault::timed_out && !read_process(directory_of(key))) return std::nullopt;
  return found;
}

outcome<void> driver::request_stop(const std::string& key, pid_t) {
  if (auto agent = anybody_in(key)) static_cast<void>((*agent)->request_stop(false)); // the button is pressed anyway
  return simply(key, "system_powerdown");
}

outcome<void> driver::unfreeze(const std::string& key) {
  return with_machine(key, [&](machine& m) {
    auto done = go_on(m);
    if (!done) return done;
    ::unlink((directory_of(key) + leaving_mark).c_str());
    if (m.agent) m.agent->set_clock(); // it stood still meanwhile
    if (auto other = m.anybody_inside(); other && other != m.agent) other->set_clock();
    return done;
  });
}

outcome<void> driver::send(const std::string& key, unique_fd disk, unique_fd memory, const moved_bytes& moved) {
  return with_machine(key, [&](machine& m) -> outcome<void> {
    auto mark = directory_of(key) + leaving_mark;
    if (!unique_fd{::open(mark.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)})
      return fail_errno(errno, "Cannot start sending the virtual machine");
    auto sent = send_machine(m, disk, memory, moved);
    if (!sent) static_cast<void>(unfreeze(key));
    return sent;
  });
}

outcome<boot_result> driver::start_arriving(const boot_plan& plan) {
  arrival what;
  {
    std::lock_guard hold{lock_};
    if (auto at = arrivals_.extract(plan.key)) what = std::move(at.mapped());
  }
  if (!what.ready) return fail(fault::not_found, "No incoming migration of the virtual machine is in progress");
  auto layout = parse_layout(what.description);
  if (!layout) return tl::unexpected{layout.error()};
  origin from{*layout, [&](machine& m) { return receive_machine(m, directory_of(plan.key), what); }};
  return start_with(plan, &from);
}

outcome<void> driver::kill(const std::string& key, pid_t leader) {
  auto process = read_process(directory_of(key));
  if (!process || process->pid != leader) return {};
  auto pidfd = open_process(leader);
  if (!pidfd || !read_process(directory_of(key))) return {};
  if (::syscall(SYS_pidfd_send_signal, pidfd.get(), SIGKILL, nullptr, 0) < 0 && errno != ESRCH)
    return fail_errno(errno, "Cannot kill the virtual machine");
  cgroups_.thaw(key);
  return {};
}

outcome<void> driver::end_by_force(const std::string& key, const instance_found& it) {
  lxc::kill_all(cgroups_, key, lxc::group_part::all, kill_patience);
  if (lxc::await_end(it.monitor, kill_patience) || !read_process(directory_of(key))) return {};
  return fail(fault::timed_out, "The virtual machine hangs in the kernel");
}

outcome<void> driver::limit(const std::string& key, const config_map& config, const std::vector<disk_limit>& disks) {
  auto host = host_.measures();
  auto memory = machine_memory(config, host);
  if (!memory) return tl::unexpected{memory.error()};
  auto cpus = machine_processors(config, host);
  if (!cpus) return tl::unexpected{cpus.error()};
  return with_machine(key, [&](machine& m) -> outcome<void> {
    auto has = m.qmp->call("query-memory-size-summary");
    if (!has) return tl::unexpected{has.error()};
    if (static_cast<int64_t>(*memory) > number_of(*has, "base-memory"))
      return fail(fault::unsupported, "limits.memory cannot grow beyond what the virtual machine was started with");
    if (auto done = m.have_processors(cpus->count); !done) return done;
    if (auto done = limit_group_of(cgroups_, key, config, host_.facts, *cpus, false); !done) return done;
    for (const auto& disk : disks)
      if (auto done = m.limit(disk); !done) return done;
    auto balloon = m.qmp->call("balloon", {{"value", *memory}});
    if (!balloon) return tl::unexpected{balloon.error()};
    return {};
  });
}

outcome<unique_fd> driver::write_file(const file_root& root, const std::string& path, const file_write& how) {
  auto agent = agent_of(root);
  if (!agent) return tl::unexpected{agent.error()};
  auto file = (*agent)->write_file(path, how);
  if (file) writings_.begin(*file, *agent);
  return file;
}

outcome<void> driver::finish_write(const unique_fd& file) {
  if (!file) return {};
  auto agent = writings_.end(file);
  return agent ? agent->finish_write(file) : no_agent();
}

std::vector<pid_t> driver::sweep(const std::string& key) {
  forget(key);
  auto hanging = lxc::clear_away(cgroups_, key, kill_patience);
  std::error_code ignored;
  fs::remove_all(directory_of(key), ignored);
  return hanging;
}

} // namespace

std::unique_ptr<instance_driver> make_driver(qemu_place place, parts with) {
  return std::make_unique<driver>(std::move(place), std::move(with));
}

} // namespace troupe::qemu
