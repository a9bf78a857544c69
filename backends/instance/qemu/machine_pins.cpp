#include "backends/instance/qemu/machine_pins.hpp"

#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <filesystem>
#include <map>
#include <sched.h>

namespace troupe::qemu {
namespace {

namespace fs = std::filesystem;

std::vector<pid_t> threads_of(pid_t process) {
  std::vector<pid_t> out;
  std::error_code gone;
  for (auto& each : fs::directory_iterator{"/proc/" + std::to_string(process) + "/task", gone})
    out.push_back(parse_number<pid_t>(each.path().filename().string()).value_or(0));
  return out;
}

std::string thread_name(pid_t process, pid_t thread) {
  return lxc::read_small("/proc/" + std::to_string(process) + "/task/" + std::to_string(thread) + "/comm");
}

bool set_affinity(pid_t thread, const std::vector<int>& cpus) {
  cpu_set_t set;
  CPU_ZERO(&set);
  for (int cpu : cpus) CPU_SET(static_cast<size_t>(cpu), &set);
  return ::sched_setaffinity(thread, sizeof set, &set) == 0;
}

/// By the name that QEMU gives it: "CPU 0/KVM", or "ALL CPUs/TCG" where they are emulated by one.
bool is_processor(pid_t process, pid_t thread) {
  auto name = thread_name(process, thread);
  return name.starts_with("CPU ") || name.starts_with("ALL CPUs");
}

} // namespace

outcome<void> pin_processors(pid_t process, cpu_allocator& allocator, const std::string& key) {
  std::vector<pid_t> processors;
  for (auto thread : threads_of(process))
    if (is_processor(process, thread)) processors.push_back(thread);
  auto cpus = allocator.claim_fixed(key, processors.size());
  for (size_t i = 0; i < cpus.size(); ++i)
    if (!set_affinity(processors[i], {cpus[i]})) return fail_errno(errno, "Cannot pin a vCPU");
  return {};
}

outcome<void> apply_placement(pid_t process, const cpu_placement& placement, const std::vector<int>& cpus) {
  for (auto thread : threads_of(process)) {
    size_t number = 0;
    if (std::sscanf(thread_name(process, thread).c_str(), "CPU %zu/", &number) != 1) continue;
    bool is_placed = number < placement.allowed.size();
    if (!set_affinity(thread, is_placed ? placement.allowed[number] : cpus) && is_placed)
      return fail_errno(errno, "Cannot pin vCPU " + std::to_string(number));
  }
  return {};
}

} // namespace troupe::qemu
