#include "tests/sim/host.hpp"

#include "backends/instance/fence/fence.hpp"
#include "runtime/base/text.hpp"
#include "runtime/child.hpp"
#include "runtime/process.hpp"
#include "tests/sim/daemon.hpp"

#include <sys/eventfd.h>
#include <unistd.h>

namespace troupe {

namespace sim {
namespace {

// What troupe-fence does.
void enforce_fence(host& on, pid_t self) {
  fence around{on.directory + "/fence"};
  for (; on.processes.contains(self); wait_for(200ms)) {
    if (!around.is_closed()) continue;
    std::vector<pid_t> inside;
    for (auto& [pid, one] : on.processes)
      if (is_guest(one) && ::truncate((around.inside_folder() + '/' + one.name).c_str(), 1) == 0) inside.push_back(pid);
    for (auto pid : inside) on.end_process(pid);
  }
}

// It ends only by its daemon's signal or with its host, so no daemon has to hear of that.
struct simulated_child final : child {
  explicit simulated_child(pid_t of) : id{of} {}
  pid_t pid() const noexcept override { return id; }
  void signal(int) noexcept override {
    require(id != current_host().find_process(fence_process), "The daemon has signalled troupe-fence");
    current_host().end_process(id);
  }
  pid_t id;
};

std::string process_name_of(const std::vector<std::string>& command) {
  return command.front().ends_with(fence_process) ? fence_process : joined(command, " ");
}

} // namespace

std::vector<host*>& hosts() {
  static std::vector<host*> all;
  return all;
}

pid_t host::start_process(const std::string& process_name, std::function<void()> at_exit) {
  static pid_t last = 1 << 23; // no real process has such an ID
  processes.emplace(++last, host_process{process_name, unique_fd{eventfd(0, EFD_CLOEXEC)}, std::move(at_exit)});
  return last;
}

void host::end_process(pid_t pid) {
  auto ended = processes.extract(pid);
  if (!ended) return;
  ended.mapped().at_exit();
  eventfd_write(ended.mapped().ended.get(), 1);
  notify_readable();
}

pid_t host::find_process(const std::string& process_name) const {
  for (auto& [pid, one] : processes)
    if (one.name == process_name) return pid;
  return 0;
}

void host::cut_power() {
  crash_daemon(*this);
  while (!processes.empty()) end_process(processes.begin()->first);
  boot_id = std::to_string(now().count());
  if (fence around{directory + "/fence"}; around.deadline()) require(around.set_deadline({})); // as of an earlier boot
}

} // namespace sim

// In place of runtime/child.cpp and runtime/process.cpp.

outcome<std::unique_ptr<child>> spawn(loop&, const child_spec& spec, std::function<void(child_exit)>) {
  auto name = sim::process_name_of(spec.command);
  sim::require(name == sim::fence_process || name.starts_with("/usr/bin/ceph-"), "There is no model of " + name);
  auto& on = sim::current_host();
  auto pid = on.start_process(name, [] {});
  if (name == sim::fence_process) sim::start_fiber(nullptr, [&on, pid] { sim::enforce_fence(on, pid); });
  return std::make_unique<sim::simulated_child>(pid);
}

outcome<std::unique_ptr<child>> adopt(loop&, pid_t pid, uint64_t, std::function<void()>) {
  if (!sim::current_host().processes.contains(pid)) return fail(fault::not_found, "The process has ended");
  return std::make_unique<sim::simulated_child>(pid);
}

unique_fd open_pidfd(pid_t pid) {
  auto& all = sim::current_host().processes;
  return unique_fd{all.contains(pid) ? ::dup(all.at(pid).ended.get()) : -1};
}

uint64_t process_start_time(pid_t pid) { return sim::current_host().processes.count(pid); }

pid_t find_process(const std::vector<std::string>& command) {
  return sim::current_host().find_process(sim::process_name_of(command));
}

bool handles_signal(pid_t, int) { return true; }
const std::string& boot_id() { return sim::current_host().boot_id; }

} // namespace troupe
