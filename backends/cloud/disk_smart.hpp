#pragma once

#include <string>
#include <string_view>

namespace troupe::cloud {

struct smart_state {
  std::string verdict; // passed or failing; empty: the disk has no SMART, or smartctl is not installed
  int wear = -1;       // percent of an SSD's endurance
  bool operator==(const smart_state&) const = default;
};

/// Reads the output of `smartctl --json`.
smart_state parse_smart(std::string_view printed);
/// Blocks.
smart_state smart_of(const std::string& device);

} // namespace troupe::cloud
