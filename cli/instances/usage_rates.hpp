#pragma once

#include "cli/http/server.hpp"

#include <chrono>
#include <vector>

namespace troupe {

/// Of a running instance. In `usage_counters`, all but the memory are totals; otherwise they are rates per second.
struct instance_usage {
  std::string project, name;
  double cpu = 0, memory = 0, disk = 0, network = 0; // seconds; the others are bytes
};

struct usage_counters {
  std::chrono::steady_clock::time_point time;
  std::map<std::string, instance_usage> instances; // by PROJECT/NAME
};

/// Reads the metrics at `target`, from each member of a cluster that is online.
outcome<usage_counters> read_usage_counters(const server& from, const std::string& target);

std::vector<instance_usage> usage_between(const usage_counters& before, const usage_counters& after);

} // namespace troupe
