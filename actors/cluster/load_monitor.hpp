#pragma once

#include "actors/cluster/own_load.hpp"
#include "actors/messaging/serial_task.hpp"

namespace troupe {

/// Reports this member's load to the cluster, and measures its instances on request. No event announces a change of
/// the load, so it is sampled. It belongs to an actor that takes `resume`.
class load_monitor {
public:
  /// `on_sample` runs at each periodic sample while the cluster has a leader.
  load_monitor(caf::event_based_actor* self, services& with, std::function<void()> on_sample)
      : with_{with}, self_{self}, on_sample_{std::move(on_sample)}, reports_{self, [this] { report(); }},
        sampling_{self, [this] { sample_periodically(); }} {}

  /// Starts the sampling, if this server is a member by now.
  void watch();
  /// For a fiber: the load with that of the instances. The CPU loads are means since an earlier request, over at least
  /// a second.
  outcome<load_record> measure();

private:
  void sample_periodically();
  void report();
  void check_overcommitment(const host_load& load);
  void add_sample(const usage_sample& now);

  services& with_;
  caf::event_based_actor* self_;
  std::function<void()> on_sample_;
  std::optional<usage_sample> older_, newer_;
  serial_task reports_, sampling_;
};

} // namespace troupe
