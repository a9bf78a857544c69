#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/usage_totals.hpp"
#include "backends/host/usage_store.hpp"

namespace troupe {

/// The places in usage_values. A pool has its used space in that of the memory.
enum usage_field : uint8_t { usage_cpu, usage_memory, usage_received, usage_sent, usage_read, usage_written };

/// The names of the series. An instance keeps its own when it is renamed.
inline constexpr const char* host_series = "host";
std::string instance_series(schema::InstanceSpec::Reader instance);
inline std::string pool_series(const std::string& pool) { return "pool " + pool; }

/// Turns the kernel's counters into rates. One thread at a time; `sample` blocks.
class usage_sampler {
public:
  /// The first call only reads the counters.
  outcome<void> sample(const services& with, usage_store& into);

  /// What the samples add to the totals of the projects, by their IDs. The caller clears it when it is stored.
  std::map<std::string, usage_amounts> unstored;

private:
  struct reading {
    std::array<int64_t, std::tuple_size_v<usage_values>> values = {}; // counters, except for the memory
    int64_t started_at = 0;                                           // when the counters were 0
    std::string project = {};                                         // the ID of the one whose totals it adds to
  };
  using readings = std::map<std::string, reading>;
  static readings read_counters(const services& with, std::set<std::string>& existing);

  void add_to_totals(const reading& before, const reading& now, double seconds);

  readings last_;
  std::optional<std::chrono::steady_clock::time_point> last_time_;
};

} // namespace troupe
