#pragma once

#include "actors/cluster/own_load.hpp"

namespace troupe {

/// Reports this member's load to the cluster, and measures its instances on request. No event announces a change of
/// the load, so it is sampled. It belongs to an actor that takes `resume`.
class load_monitor : public std::enable_shared_from_this<load_monitor> {
public:
  /// `on_sample` runs at each periodic sample while the cluster has a leader.
  load_monitor(services& with, caf::event_based_actor* self, std::function<void()> on_sample)
      : with_{with}, self_{self}, on_sample_{std::move(on_sample)} {}

  /// Starts the sampling, if this server is a member by now.
  void watch();
  /// The load with that of the instances. The CPU loads are means since an earlier request, over at least a second.
  void measure(const std::function<void(const outcome<load_record>&)>& then);

private:
  void tick();
  void report(const load_record& load);
  void check_overcommitment(const host_load& load);
  void add_sample(const usage_sample& now);

  services& with_;
  caf::event_based_actor* self_;
  std::function<void()> on_sample_;
  std::optional<usage_sample> older_, newer_;
  bool is_watching_ = false, is_reporting_ = false;
};

} // namespace troupe
