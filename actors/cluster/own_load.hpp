#pragma once

#include "actors/cluster/placement_records.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

// Measures this member. The functions that take `services` block.

measured_amount host_memory();
/// The load average of five minutes, in thousandths of a CPU.
measured_amount host_cpu_load();
/// The time that all CPUs have worked since the boot.
int64_t host_busy_ns();

/// The host's load, as it is reported to the cluster. The CPU load is the load average of five minutes.
load_record measure_host(const services& with);
/// Whether the cluster should get the new report. Small changes are not worth a commit.
bool differs_notably(const host_load& reported, const host_load& now);

struct usage_sample {
  struct instance {
    int64_t memory = 0, cpu_ns = 0; // without the page cache; since its start
  };
  std::chrono::steady_clock::time_point time;
  int64_t host_cpu_ns = 0;
  std::map<std::string, instance> instances; // those that run, by PROJECT/NAME
  load_record host;
};
usage_sample sample_usage(const services& with);
/// The load at `last`, with that of the instances. The CPU loads are means over the time since `first`.
load_record load_between(const usage_sample& first, const usage_sample& last);

} // namespace troupe
