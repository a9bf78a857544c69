#include "actors/cluster/own_load.hpp"

#include "actors/messaging/pool_drivers.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "backends/host/host_nodes.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/storage/storage_driver.hpp"
#include "runtime/base/text.hpp"

#include <fstream>
#include <set>
#include <sys/sysinfo.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr int64_t notable_percent = 5;

/// Of the first CPU.
std::string host_cpu_features() {
  std::ifstream in{"/proc/cpuinfo"};
  std::set<std::string> words;
  for (std::string line; std::getline(in, line) && !line.empty();) {
    auto name = trimmed(std::string_view{line}.substr(0, line.find(':')));
    if (name != "vendor_id" && name != "CPU implementer" && name != "flags" && name != "Features") continue;
    for (auto word : split_nonempty(std::string_view{line}.substr(line.find(':') + 1), ' ')) words.emplace(word);
  }
  return joined(words, " ");
}

std::vector<std::string> host_device_ids() {
  std::set<std::string> out;
  if (::access("/dev/kvm", F_OK) == 0) out.emplace("kvm");
  auto id = [](const std::string& digits) { return digits.size() == 4 ? lower(digits) : "0000"; };
  for (auto& node : gpu_nodes()) out.insert("gpu " + id(node.vendor) + ':' + id(node.product));
  for (auto& node : usb_nodes()) out.insert("usb " + id(node.vendor) + ':' + id(node.product));
  return {out.begin(), out.end()};
}

// A pool that cannot be measured has a warning of its own.
std::map<std::string, measured_amount> local_pool_space(const services& with) {
  std::vector<std::string> names;
  {
    auto records = with.db.read();
    for (auto& name : keys_of(records, table::own_pools))
      if (holder_of(records, own_member(records), name).empty()) names.push_back(name);
  }
  std::map<std::string, measured_amount> out;
  for (auto& name : names)
    if (auto driver = with.pools->find(name); driver && with.pools->is_available(name))
      if (auto space = driver->space())
        out[name] = {static_cast<int64_t>(space->total), static_cast<int64_t>(space->used)};
  return out;
}

void fill_amount(schema::MemberLoad::Amount::Builder into, measured_amount amount) {
  into.setTotal(amount.total);
  into.setUsed(amount.used);
}

bool is_notable_change(measured_amount before, measured_amount now) {
  auto step = std::max<int64_t>(now.total / 100 * notable_percent, 1);
  return std::abs(now.total - before.total) >= step / notable_percent + 1 || std::abs(now.used - before.used) >= step;
}

struct running_instance {
  std::string key, driver_key;
  schema::InstanceType type;
  pid_t init;
};

std::vector<running_instance> running_instances(const snapshot& records) {
  std::vector<running_instance> out;
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    auto init = status_record::from_bytes(bytes).read([](auto s) { return s.getLeader(); });
    auto project = key.substr(0, key.find('/')), name = key.substr(project.size() + 1);
    if (init > 0)
      out.push_back(
          {std::string{key}, instance_key(project, name), type_of(records, project, name), static_cast<pid_t>(init)});
    return true;
  });
  return out;
}

} // namespace

measured_amount host_memory() {
  std::ifstream in{"/proc/meminfo"};
  int64_t total = 0, available = 0;
  for (std::string word; in >> word;) {
    if (word == "MemTotal:") in >> total;
    if (word == "MemAvailable:") in >> available;
  }
  return {total * 1024, (total - available) * 1024};
}

measured_amount host_cpu_load() {
  double averages[2] = {};
  getloadavg(averages, 2);
  int64_t total = int64_t{get_nprocs()} * 1000;
  return {total, std::min(total, static_cast<int64_t>(averages[1] * 1000))};
}

int64_t host_busy_ns() {
  std::ifstream in{"/proc/stat"};
  std::string label;
  int64_t user = 0, nice = 0, system = 0, idle = 0, waiting = 0, interrupts = 0, soft_interrupts = 0;
  in >> label >> user >> nice >> system >> idle >> waiting >> interrupts >> soft_interrupts;
  return (user + nice + system + interrupts + soft_interrupts) * (second_ns / sysconf(_SC_CLK_TCK));
}

load_record measure_host(const services& with) {
  auto pools = local_pool_space(with);
  auto devices = host_device_ids();
  return load_record::make([&](schema::MemberLoad::Builder out) {
    fill_amount(out.initMemory(), host_memory());
    fill_amount(out.initCpu(), host_cpu_load());
    out.setCpuFeatures(host_cpu_features());
    fill(out.initDevices(static_cast<unsigned>(devices.size())), devices);
    auto list = out.initPools(static_cast<unsigned>(pools.size()));
    for (unsigned i = 0; auto& [name, space] : pools) {
      list[i].setName(name);
      fill_amount(list[i++].initSpace(), space);
    }
  });
}

bool differs_notably(const host_load& reported, const host_load& now) {
  auto is_same_pool = [](auto& a, auto& b) { return a.first == b.first && !is_notable_change(a.second, b.second); };
  return is_notable_change(reported.memory, now.memory) || is_notable_change(reported.cpu, now.cpu) ||
         reported.cpu_features != now.cpu_features || reported.devices != now.devices ||
         !std::ranges::equal(reported.pools, now.pools, is_same_pool);
}

usage_sample sample_usage(const services& with) {
  usage_sample out{.host = measure_host(with)};
  auto running = running_instances(with.db.read());
  out.time = std::chrono::steady_clock::now();
  out.host_cpu_ns = host_busy_ns();
  for (auto& one : running) {
    auto used = with.driver(one.type).measure(one.driver_key, one.init);
    auto memory = with.driver(one.type).count(one.driver_key, one.init).memory;
    out.instances[one.key] = {std::max<int64_t>(used.memory - memory["active_file"] - memory["inactive_file"], 1),
                              used.cpu_ns};
  }
  return out;
}

load_record load_between(const usage_sample& first, const usage_sample& last) {
  auto microseconds =
      std::max<int64_t>(std::chrono::floor<std::chrono::microseconds>(last.time - first.time).count(), 1);
  return changed(last.host, [&](schema::MemberLoad::Builder out) {
    out.getCpu().setUsed((last.host_cpu_ns - first.host_cpu_ns) / microseconds);
    auto list = out.initInstances(static_cast<unsigned>(last.instances.size()));
    for (unsigned i = 0; auto& [key, now] : last.instances) {
      auto before = first.instances.find(key);
      bool has_started = before == first.instances.end() || before->second.cpu_ns > now.cpu_ns;
      list[i].setKey(key);
      list[i].setMemory(now.memory);
      list[i++].setCpu((now.cpu_ns - (has_started ? 0 : before->second.cpu_ns)) / microseconds);
    }
  });
}

} // namespace troupe
