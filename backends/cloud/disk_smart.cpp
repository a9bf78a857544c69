#include "backends/cloud/disk_smart.hpp"

#include "backends/storage/run_program.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe::cloud {

smart_state parse_smart(std::string_view printed) {
  using nlohmann::json;
  auto all = try_parse_json(printed);
  auto at = [&](const char* path) {
    return all.contains(json::json_pointer{path}) ? all.at(json::json_pointer{path}) : json{};
  };
  smart_state out;
  if (auto passed = at("/smart_status/passed"); passed.is_boolean())
    out.verdict = passed.get<bool>() ? "passed" : "failing";
  for (const auto* path : {"/nvme_smart_health_information_log/percentage_used",
                           "/scsi_percentage_used_endurance_indicator", "/endurance_used/current_percent"})
    if (auto used = at(path); used.is_number_unsigned()) out.wear = used.get<int>();
  return out;
}

// smartctl also reports the disk's faults in its exit status.
smart_state smart_of(const std::string& device) {
  return parse_smart(
      run_program({"sh", "-c", R"(/usr/sbin/smartctl --json --health --attributes "$0" || true)", device},
                  {.deadline = std::chrono::seconds{20}})
          .value_or(""));
}

} // namespace troupe::cloud
