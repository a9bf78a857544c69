#include "actors/usage/usage_sampler.hpp"

#include "actors/cluster/own_load.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/storage/storage_driver.hpp"
#include "net/links.hpp"

#include <filesystem>
#include <fstream>

namespace troupe {
namespace {

using usage_counters = std::array<int64_t, std::tuple_size_v<usage_values>>;

struct sampled_instance {
  std::string series, key;
  schema::InstanceType type;
  status_record status;
  std::string project; // its ID; empty for default, so that a server without tenants commits nothing while it is idle
};

// Only hardware: the traffic of bridges, loop devices and logical volumes passes through it as well.
void add_host_traffic(usage_counters& into, const std::map<std::string, link_facts>& links) {
  for (const auto& [_, link] : links) {
    if (!link.kind.empty() || link.type == "loopback") continue;
    into[usage_received] += static_cast<int64_t>(link.counters.rx_bytes);
    into[usage_sent] += static_cast<int64_t>(link.counters.tx_bytes);
  }
  constexpr int64_t sector_bytes = 512;
  std::error_code none;
  for (const auto& disk : std::filesystem::directory_iterator{"/sys/block", none}) {
    if (!std::filesystem::exists(disk.path() / "device", none)) continue;
    std::array<int64_t, 7> fields{};
    std::ifstream in{disk.path() / "stat"};
    for (auto& field : fields) in >> field;
    into[usage_read] += fields[2] * sector_bytes;
    into[usage_written] += fields[6] * sector_bytes;
  }
}

// The host's ends of the NICs come from one dump. Only a container without any is entered.
void add_instance_traffic(usage_counters& into, const sampled_instance& one,
                          const std::map<std::string, link_facts>& links) {
  one.status.read([&](schema::InstanceStatus::Reader status) {
    bool has_host_end = false;
    for (auto nic : status.getNics()) {
      auto at = links.find(text(nic.getHostName()));
      if (at == links.end()) continue;
      has_host_end = true;
      bool is_mirrored = at->second.kind == "veth" || at->second.kind == "tun";
      into[is_mirrored ? usage_sent : usage_received] += static_cast<int64_t>(at->second.counters.rx_bytes);
      into[is_mirrored ? usage_received : usage_sent] += static_cast<int64_t>(at->second.counters.tx_bytes);
    }
    if (has_host_end || one.type != schema::InstanceType::CONTAINER) return;
    auto is_nic = [](const auto& device) { return get(device.second, "type") == "nic"; };
    if (std::ranges::none_of(to_map(status.getDevices()), is_nic)) return;
    for (const auto& link : list_links_of(status.getLeader()).value_or(std::vector<link_facts>{})) {
      if (link.type == "loopback") continue;
      into[usage_received] += static_cast<int64_t>(link.counters.rx_bytes);
      into[usage_sent] += static_cast<int64_t>(link.counters.tx_bytes);
    }
  });
}

usage_counters count_instance(const services& with, const sampled_instance& one) {
  auto counted = with.driver(one.type).count(one.key, one.status.read([](auto s) { return s.getLeader(); }));
  usage_counters out{};
  for (const auto& cpu : counted.cpus) out[usage_cpu] += cpu.user_ns + cpu.system_ns;
  out[usage_memory] = counted.memory["active_anon"] + counted.memory["inactive_anon"] + counted.memory["unevictable"];
  // A request to a stacked device is counted at each layer.
  for (const auto& disk : counted.disks) {
    out[usage_read] = std::max(out[usage_read], disk.read_bytes);
    out[usage_written] = std::max(out[usage_written], disk.written_bytes);
  }
  return out;
}

std::vector<sampled_instance> running_here(const snapshot& records, std::set<std::string>& existing) {
  std::vector<sampled_instance> out;
  each_own_instance(records, "", [&](const std::string& key, schema::InstanceSpec::Reader spec) {
    const auto& series = *existing.insert(instance_series(spec)).first;
    auto status = load<schema::InstanceStatus>(records, table::statuses, key);
    if (status && status->read([](auto s) { return s.getLeader() > 0; }))
      out.push_back(
          {series, instance_key(view(spec.getProject()), view(spec.getName())), spec.getType(), *status,
           spec.getProject() == "default" ? "" : id_of_record(records, {table::projects, text(spec.getProject())}).id});
  });
  return out;
}

} // namespace

std::string instance_series(schema::InstanceSpec::Reader instance) {
  return "instance " + std::to_string(instance.getId());
}

usage_sampler::readings usage_sampler::read_counters(const services& with, std::set<std::string>& existing) {
  std::map<std::string, link_facts> links;
  for (auto& link : list_links().value_or(std::vector<link_facts>{})) links.emplace(link.name, link);
  readings out;
  auto& host = out[host_series].values;
  host[usage_cpu] = host_busy_ns();
  host[usage_memory] = host_memory().used;
  add_host_traffic(host, links);
  auto running = running_here(with.db.read(), existing); // the read view ends before anything is measured
  for (const auto& one : running) {
    auto values = count_instance(with, one);
    // It has stopped since. CPU time alone does not tell: cgroup v1 counts it in ticks, which an idle guest can miss.
    if (values[usage_cpu] == 0 && values[usage_memory] == 0) continue;
    add_instance_traffic(values, one, links);
    out[one.series] = {values, one.status.read([](auto s) { return s.getBootedAt(); }), one.project};
  }
  auto pools = keys_of(with.db.read(), table::pools);
  for (const auto& name : pools) {
    existing.insert(pool_series(name));
    if (auto driver = with.pools->find(name); driver && with.pools->is_available(name))
      if (auto space = driver->space()) out[pool_series(name)].values[usage_memory] = static_cast<int64_t>(space->used);
  }
  return out;
}

void usage_sampler::add_to_totals(const reading& before, const reading& now, double seconds) {
  constexpr int64_t millisecond_ns = 1'000'000;
  auto& to = unstored[now.project];
  to[usage_cpu] +=
      std::max<int64_t>(now.values[usage_cpu] / millisecond_ns - before.values[usage_cpu] / millisecond_ns, 0);
  to[usage_memory] += static_cast<uint64_t>(static_cast<double>(now.values[usage_memory]) * seconds) >> 20;
  for (auto field : {usage_received, usage_sent, usage_read, usage_written})
    to[field] += std::max<int64_t>(now.values[field] - before.values[field], 0);
}

outcome<void> usage_sampler::sample(const services& with, usage_store& into) {
  auto time = std::chrono::steady_clock::now();
  std::set<std::string> existing;
  auto before = std::exchange(last_, read_counters(with, existing));
  auto since = std::exchange(last_time_, time);
  if (!since) return {};
  auto seconds = std::chrono::duration<double>(time - *since).count();
  std::map<std::string, usage_values> samples;
  for (const auto& [series, now] : last_) {
    auto at = before.find(series);
    auto base = at != before.end() && at->second.started_at == now.started_at ? at->second : reading{};
    if (!now.project.empty()) add_to_totals(base, now, seconds);
    auto& sample = samples[series];
    for (size_t i = 0; i < sample.size(); ++i) // a counter falls when a NIC or a disk is removed
      sample[i] =
          static_cast<float>(static_cast<double>(std::max<int64_t>(now.values[i] - base.values[i], 0)) / seconds);
    sample[usage_cpu] /= 1e6F; // nanoseconds per second, to thousandths of a CPU
    sample[usage_memory] = static_cast<float>(now.values[usage_memory]);
  }
  // The middle of the sampled time decides the step.
  return into.add(now_seconds() - static_cast<int64_t>(std::min(seconds, 60.0) / 2), samples, existing);
}

} // namespace troupe
