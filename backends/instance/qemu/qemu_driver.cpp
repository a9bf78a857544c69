#include "backends/instance/qemu/qemu_driver.hpp"

#include "backends/instance/lxc/leftovers.hpp"
#include "backends/instance/qemu/disk_mirror.hpp"
#include "backends/instance/qemu/driver_class.hpp"
#include "backends/instance/qemu/machine_folder.hpp"
#include "backends/instance/qemu/machine_memory.hpp"
#include "backends/instance/qemu/machine_pins.hpp"
#include "backends/instance/qemu/machine_servers.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/qemu/volume_switch.hpp"
#include "messages/try.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/size.hpp"

#include <csignal>
#include <fcntl.h>
#include <sys/syscall.h>

namespace troupe::qemu {
namespace {

namespace fs = std::filesystem;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr milliseconds find_patience{2000};
constexpr seconds kill_patience{5};
constexpr size_t folder_max = 40;
constexpr const char* leaving_mark = "/leaving"; // of a machine that is being sent away

/// A machine's folder in the run directory: paths of sockets must stay short.
std::string folder_of(const std::string& key) {
  return key.size() <= folder_max ? key : key.substr(0, folder_max / 2) + part_name("", key);
}

unique_fd open_process(pid_t pid) { return unique_fd{static_cast<int>(::syscall(SYS_pidfd_open, pid, 0))}; }

tl::unexpected<error> not_running() { return fail(fault::wrong_state, "The virtual machine is not running"); }

} // namespace

std::string driver::directory_of(const std::string& key) const { return place_.directory + "/" + folder_of(key); }

// The strategy "auto" chooses only when the VM starts.
outcome<void> driver::place_processors(const std::string& key, const config_map& config, pid_t qemu,
                                       const cpu_placement& placement, bool starts) {
  bool is_automatic = placement.allowed.empty() && get(config, "limits.cpu.pin_strategy") == "auto";
  if (is_automatic) return starts ? pin_processors(qemu, *place_.cpus, key) : outcome<void>{};
  cpu_claim pinned;
  for (const auto& cpus : placement.allowed)
    if (cpus.size() == 1) pinned.cpus.push_back(cpus.front());
  place_.cpus->set(key, pinned);
  return starts && placement.allowed.empty() ? outcome<void>{} : apply_placement(qemu, placement, host_.facts.cpus);
}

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
  auto host = host_.offer(plan, from ? &from->layout : nullptr);
  if (!host) return tl::unexpected{host.error()};
  if (from) host->shared_disks = from->shared_disks;
  auto agent = TRY(qemu_host::agent_for(plan.architecture, place_.agent));
  auto ends = hardware_for(plan, from ? &from->layout : nullptr).and_then([&](hardware_layout hardware) {
    return fill_folder(plan, hardware, directory, parts_, agent);
  });
  if (!ends) return tl::unexpected{ends.error()};
  host->firmware_root = parts_.firmware_root;
  auto groups = make_groups(place_.cgroup, plan.key);
  if (!groups) return tl::unexpected{groups.error()};
  if (auto served = start_servers(*ends, {place_.helper, *groups, directory}, plan); !served)
    return tl::unexpected{served.error()};
  auto servers = outputs_of(*ends);
  auto command = make_command(plan, *host, std::move(*ends));
  if (!command) return tl::unexpected{command.error()};
  command->words[0] = TRY(require_program(command->words[0]));
  auto cpus = machine_processors(plan.config, *host);
  if (auto done = limit_group_of(cgroups_, plan.key, plan.config, host_.facts, *cpus, true); !done)
    return tl::unexpected{done.error()};
  TRY(write_guest_hardware(directory, command->guest));
  auto placement = command->placement;
  auto output = bounded_output();
  if (!output) return tl::unexpected{output.error()};
  auto process = launch(place_.helper, host->kvm, *groups, std::move(*command), directory, *output);
  if (!process) return tl::unexpected{process.error()};
  auto it = meet(plan.key, directory, *process);
  if (!it) return it;
  auto runs = await_allocation(**it, [&](uint64_t bytes) {
    news_->tell({plan.key, "allocating", "QEMU has allocated " + size_text(bytes >> 20 << 20)});
  });
  if (runs) runs = from ? (*from)(**it) : await_running(**it);
  if (runs) runs = place_processors(plan.key, plan.config, process->pid, placement, true);
  if (runs) news_->tell(accelerator_news(plan, *host));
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
  result.machine_type = read_machine_type(*(*it)->qmp).value_or("");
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
  auto leaving = directory_of(key) + leaving_mark;
  if (::access(leaving.c_str(), F_OK) != 0) return it;
  if (go_on(**it)) ::unlink(leaving.c_str());
  clear_mirrors(**it);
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
  return with_machine(key, [](machine& m) { return m.press_power_button(); });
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

outcome<void> driver::send(const std::string& key, unique_fd disk, unique_fd memory, const moved_bytes& moved,
                           const send_options& more) {
  return with_machine(key, [&](machine& m) -> outcome<void> {
    auto mark = directory_of(key) + leaving_mark;
    if (!unique_fd{::open(mark.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)})
      return fail_errno(errno, "Cannot start sending the virtual machine");
    auto sent = send_machine(m, disk, memory, moved, more);
    if (!sent) static_cast<void>(unfreeze(key));
    if (sent && more.shares_disks && ::unlink(mark.c_str()) != 0) return fail_errno(errno, "Cannot remove " + mark);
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
  auto disks = TRY(sort_arriving_disks(plan, *layout, what.received, what.shared));
  origin from{*layout, [&](machine& m) { return receive_machine(m, directory_of(plan.key), what, disks); },
              disks.shared};
  return start_with(plan, &from);
}

outcome<void> driver::mirror_volume(const std::string& key, const volume_change& change, const moved_bytes& moved) {
  return with_machine(key, [&](machine& m) { return mirror_to_volume(m, change, moved); });
}

void driver::stop_mirror(const std::string& key, bool clear) {
  if (auto it = running(key)) clear ? clear_mirrors(**it) : cancel_mirrors(**it);
}

outcome<void> driver::switch_volume(const std::string& key, const volume_change& change) {
  return with_machine(key, [&](machine& m) {
    return switch_to_volume(m, change, {place_.helper, {}, directory_of(key)},
                            cgroups_.processes(key, lxc::group_part::payload));
  });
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
  auto cpus = TRY(machine_processors(config, host));
  return with_machine(key, [&](machine& m) -> outcome<void> {
    TRY(resize_memory(m, config, host));
    TRY(m.have_processors(cpus.count));
    TRY(limit_group_of(cgroups_, key, config, host_.facts, cpus, false));
    TRY(place_processors(key, config, m.process.pid, placement_of(config, cpus, host), false));
    for (const auto& disk : disks) TRY(m.limit(disk));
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
  place_.cpus->set(key, {});
  std::error_code ignored;
  fs::remove_all(directory_of(key), ignored);
  return hanging;
}

std::unique_ptr<instance_driver> make_driver(qemu_place place, parts with) {
  return std::make_unique<driver>(std::move(place), std::move(with));
}

} // namespace troupe::qemu
