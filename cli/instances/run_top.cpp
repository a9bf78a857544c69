#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/usage_rates.hpp"
#include "cli/list/terminal.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"

#include <cmath>
#include <iostream>
#include <sys/ioctl.h>

namespace troupe {

using nlohmann::json;

namespace {

std::string percent_of_cpu(double cpus) {
  auto tenths = std::lround(cpus * 1000);
  return std::to_string(tenths / 10) + '.' + std::to_string(tenths % 10) + '%';
}

void sort_usage(std::vector<instance_usage>& all, const std::string& by) {
  const std::map<std::string, double instance_usage::*> keys{{"cpu", &instance_usage::cpu},
                                                             {"memory", &instance_usage::memory},
                                                             {"disk", &instance_usage::disk},
                                                             {"network", &instance_usage::network}};
  if (auto key = keys.find(by); key != keys.end()) std::ranges::stable_sort(all, std::greater{}, key->second);
}

void print_usage_table(const invocation& call, std::vector<instance_usage> all) {
  constexpr size_t frame_lines = 5;
  sort_usage(all, call.text("--sort"));
  if (winsize window{};
      is_terminal() && ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_row > frame_lines)
    all.resize(std::min(all.size(), window.ws_row - frame_lines));
  auto size = [](double bytes) { return human_size(static_cast<uint64_t>(bytes)); };
  text_table shown{{"NAME", "CPU", "MEMORY", "DISK I/O", "NETWORK"}, {}};
  for (auto& one : all)
    shown.rows.push_back({call.flag("--all-projects") ? one.project + '/' + one.name : one.name,
                          percent_of_cpu(one.cpu), size(one.memory), size(one.disk) + "/s", size(one.network) + "/s"});
  if (is_terminal()) std::cout << "\033[H\033[2J";
  std::cout << to_text(shown, terminal_look(table_form::boxed)) << std::flush;
}

} // namespace

outcome<void> run_top(const invocation& call) {
  constexpr int first_interval_ms = 1000, interval_ms = 3000;
  auto on = TRY(chosen_server(call));
  auto left = TRY(call.number("--count", is_terminal() ? -1 : 1));
  auto target = call.flag("--all-projects") ? std::string{"/1.0/metrics"} : on.url("/1.0/metrics");
  auto before = TRY(read_usage_counters(on.at, target));
  interrupt stop;
  for (int pause = first_interval_ms; left-- != 0 && stop.wait(-1, 0, pause); pause = interval_ms) {
    auto now = TRY(read_usage_counters(on.at, target));
    print_usage_table(call, usage_between(before, now));
    before = std::move(now);
  }
  return {};
}

} // namespace troupe
