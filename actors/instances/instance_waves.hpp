#pragma once

#include "actors/records/records.hpp"

#include <chrono>
#include <set>
#include <string>
#include <vector>

namespace troupe {

/// Instances that start or stop at the same time, with what each may take to stop.
struct wave {
  std::vector<std::pair<std::string, std::chrono::seconds>> members; // PROJECT/NAME
  std::chrono::seconds pause{0};                                     // before the next one
  std::vector<std::vector<wave>> branches;                           // they begin with it, and nothing waits for them
};

/// Who shall run now that the daemon has begun: boot.autostart says so, or it is not set and `ran` has it. The highest
/// boot.autostart.priority comes first. Each restricted project is a branch of the wave with the priority 0.
std::vector<wave> waves_to_start(const snapshot& records, const std::set<std::string>& ran);
/// Who runs, in the order in which they stop when the host goes down (boot_order.hpp). There are no branches.
std::vector<wave> waves_to_stop(const snapshot& records);

/// Those that ran when the host crashed or lost power, and those that wait for a restart (`has_gone_down`).
std::set<std::string> cut_off(const snapshot& records);

} // namespace troupe
