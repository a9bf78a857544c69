#include "backends/instance/cpu_allocator.hpp"

#include "backends/instance/lxc/lxc_limits.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>

namespace troupe {
namespace {

std::vector<int> list_in(const std::string& file) { return lxc::parse_cpu_list(trimmed(lxc::read_small(file))); }

// A single number would mean a count.
std::string cpu_list_text(const std::vector<int>& cpus) {
  std::string out;
  for (int cpu : cpus)
    out.append(out.empty() ? "" : ",").append(std::to_string(cpu)).append("-").append(std::to_string(cpu));
  return out;
}

} // namespace

std::vector<host_cpu> read_host_cpus(const std::string& sys) {
  auto system = sys + "/devices/system/";
  std::map<int, int> node_of;
  for (int node : list_in(system + "node/online"))
    for (int cpu : list_in(system + "node/node" + std::to_string(node) + "/cpulist")) node_of[cpu] = node;
  std::vector<host_cpu> out;
  for (int cpu : list_in(system + "cpu/online")) {
    auto siblings = list_in(system + "cpu/cpu" + std::to_string(cpu) + "/topology/thread_siblings_list");
    out.push_back({cpu, siblings.empty() ? cpu : siblings.front(), node_of[cpu]});
  }
  return out;
}

cpu_allocator::cpu_allocator(std::string directory, std::string cgroup_prefix)
    : directory_{std::move(directory)}, cgroups_{std::move(cgroup_prefix)},
      controller_{cgroups_.path("any", "cpuset").empty() ? "" : "cpuset"} {
  std::error_code missing;
  for (const auto& file : std::filesystem::directory_iterator{directory_, missing}) {
    std::string key = file.path().filename(), text = lxc::read_small(file.path());
    if (auto fields = split(text, ' ');
        fields.size() == 3 && std::filesystem::exists(cgroups_.path(key, controller_), missing))
      balance_.add(key, {parse_number<size_t>(fields[0]).value_or(0), lxc::parse_cpu_list(fields[1]),
                         lxc::parse_cpu_list(fields[2])});
    else
      store(key, {});
  }
}

void cpu_allocator::read_usable() {
  if (auto now = lxc::read_small("/sys/devices/system/cpu/online"); std::exchange(online_, now) != now)
    topology_ = read_host_cpus();
  auto own = std::filesystem::path{cgroups_.path("any", controller_)}.parent_path();
  const char* file = controller_.empty() ? "cpuset.cpus.effective" : "cpuset.effective_cpus";
  auto allowed = list_in(own / file), isolated = list_in("/sys/devices/system/cpu/isolated");
  if (allowed.empty()) allowed = list_in(own.parent_path() / file); // no instance has run yet
  auto usable = topology_;
  std::erase_if(usable, [&](auto& cpu) {
    return (!allowed.empty() && !std::ranges::binary_search(allowed, cpu.id)) ||
           std::ranges::binary_search(isolated, cpu.id);
  });
  balance_.set_usable(usable.empty() ? topology_ : usable);
}

bool cpu_allocator::write_cpuset(const std::string& key, const cpu_claim& claim) const {
  return claim.count > 0 && cgroups_.write(key, controller_, "cpuset.cpus", cpu_list_text(claim.cpus));
}

// If this fails, the next daemon only balances less well.
void cpu_allocator::store(const std::string& key, const cpu_claim& claim) const {
  std::error_code ignored;
  std::filesystem::remove(directory_ + '/' + key, ignored);
  if (claim.cpus.empty()) return;
  std::filesystem::create_directory(directory_, ignored);
  std::ofstream{directory_ + '/' + key} << claim.count << ' ' << cpu_list_text(claim.nodes) << ' '
                                        << cpu_list_text(claim.cpus);
}

void cpu_allocator::commit(const std::string& key, const cpu_claim& claim) {
  balance_.remove(key);
  if (!claim.cpus.empty()) balance_.add(key, claim);
  store(key, claim);
  balance_.rebalance([&](const std::string& other, const cpu_claim& moved) {
    if (!write_cpuset(other, moved)) return false;
    store(other, moved);
    return true;
  });
}

std::string cpu_allocator::claim(const std::string& key, const config_map& config) {
  auto limit = get(config, "limits.cpu");
  cpu_claim wanted{parse_number<size_t>(limit).value_or(0), lxc::parse_cpu_list(get(config, "limits.cpu.nodes"))};
  if (wanted.count == 0 && (!limit.empty() || wanted.nodes.empty())) {
    set(key, {.cpus = lxc::parse_cpu_list(limit)});
    return std::string{limit};
  }
  std::lock_guard lock{mutex_};
  read_usable();
  if (wanted.count == 0) wanted.count = topology_.size();
  auto former = balance_.remove(key);
  if (former.count > 0) wanted.cpus = former.cpus;
  wanted.cpus = balance_.choose(wanted);
  if (wanted.cpus.size() == topology_.size()) wanted = {};
  bool is_overridden = get(config, "raw.lxc").find("cpuset.cpus") != std::string_view::npos;
  commit(key, is_overridden ? cpu_claim{} : wanted);
  return cpu_list_text(wanted.cpus);
}

std::vector<int> cpu_allocator::claim_fixed(const std::string& key, size_t count) {
  std::lock_guard lock{mutex_};
  read_usable();
  auto cpus = balance_.choose({count});
  if (cpus.size() < count) return {};
  commit(key, {.cpus = cpus});
  return cpus;
}

void cpu_allocator::set(const std::string& key, const cpu_claim& claim) {
  std::lock_guard lock{mutex_};
  if (claim.cpus.empty() && balance_.find(key) == nullptr) return;
  read_usable();
  write_cpuset(key, claim);
  commit(key, claim);
}

cpu_claim cpu_allocator::claim_of(const std::string& key) {
  std::lock_guard lock{mutex_};
  const auto* found = balance_.find(key);
  return found != nullptr ? *found : cpu_claim{};
}

void cpu_allocator::enforce(const std::string& key) {
  std::lock_guard lock{mutex_};
  if (const auto* found = balance_.find(key)) write_cpuset(key, *found);
}

} // namespace troupe
