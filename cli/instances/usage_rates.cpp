#include "cli/instances/usage_rates.hpp"

#include "cli/base/fields.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

struct usage_metric {
  std::string_view name;
  double instance_usage::*into;
  double sign;
};
constexpr usage_metric usage_metrics[] = {
    {"lxd_cpu_seconds_total", &instance_usage::cpu, 1},
    {"lxd_memory_MemTotal_bytes", &instance_usage::memory, 1},
    {"lxd_memory_MemAvailable_bytes", &instance_usage::memory, -1},
    {"lxd_disk_read_bytes_total", &instance_usage::disk, 1},
    {"lxd_disk_written_bytes_total", &instance_usage::disk, 1},
    {"lxd_network_receive_bytes_total", &instance_usage::network, 1},
    {"lxd_network_transmit_bytes_total", &instance_usage::network, 1},
};

std::string metric_label(std::string_view line, const std::string& name) {
  auto at = std::min(line.find('{' + name + "=\""), line.find(',' + name + "=\""));
  if (at == line.npos) return {};
  line.remove_prefix(at + name.size() + 3);
  return std::string{line.substr(0, line.find('"'))};
}

void add_metric_line(usage_counters& to, std::string_view line) {
  auto metric = std::ranges::find(usage_metrics, line.substr(0, line.find('{')), &usage_metric::name);
  if (metric == std::end(usage_metrics) || metric_label(line, "device") == "lo") return;
  if (auto mode = metric_label(line, "mode"); mode == "idle" || mode == "iowait" || mode == "steal") return;
  auto project = metric_label(line, "project"), name = metric_label(line, "name");
  auto& one = to.instances.try_emplace(project + '/' + name, instance_usage{project, name}).first->second;
  one.*metric->into += metric->sign * std::atof(std::string{line.substr(line.rfind(' ') + 1)}.c_str());
}

outcome<std::vector<std::string>> metrics_targets(const server& from, const std::string& target) {
  if (!TRY(from.get("/1.0/cluster")).value("enabled", false)) return std::vector{target};
  std::vector<std::string> out;
  auto members = TRY(from.get("/1.0/cluster/members?recursion=1"));
  for (auto& member : members)
    if (text_of(member, "status") != "Offline")
      out.push_back(target + (target.find('?') == target.npos ? "?target=" : "&target=") +
                    percent_encoded(text_of(member, "server_name")));
  return out;
}

} // namespace

outcome<usage_counters> read_usage_counters(const server& from, const std::string& target) {
  usage_counters out{std::chrono::steady_clock::now(), {}};
  auto targets = TRY(metrics_targets(from, target));
  for (auto& each : targets) {
    std::string text;
    TRY(from.download({.target = each, .taker = [&](auto, std::string_view bytes) {
                         text += bytes;
                         return outcome<void>{};
                       }}));
    for (auto line : split(text, '\n')) add_metric_line(out, line);
  }
  return out;
}

std::vector<instance_usage> usage_between(const usage_counters& before, const usage_counters& after) {
  auto seconds = std::chrono::duration<double>{after.time - before.time}.count();
  std::vector<instance_usage> out;
  for (auto& [key, now] : after.instances) {
    auto& one = out.emplace_back(now);
    auto found = before.instances.find(key);
    auto& earlier = found == before.instances.end() ? now : found->second;
    for (auto total : {&instance_usage::cpu, &instance_usage::disk, &instance_usage::network})
      one.*total = std::max(0.0, now.*total - earlier.*total) / seconds; // a restart resets the totals
    one.memory = std::max(0.0, now.memory);
  }
  return out;
}

} // namespace troupe
