#pragma once

#include "actors/instances/host/exit_watch.hpp"
#include "actors/messaging/actor_fibers.hpp"

namespace troupe {

class guest_devices;
class instance;

/// Follows the addresses and the OOM kills of one boot of a guest, as long as it exists. The kernel or the VM's agent
/// reports when to take a sample. Only a VM without Troupe's agent is sampled at intervals.
///
/// A guest decides how often it changes. Each sample and each event therefore spends some of a time budget, and the
/// next sample waits when that is used up.
class guest_observer {
public:
  /// `is_resumed`: the OOM kills in the first report of the VM's agent are from before its migration or stateful stop.
  /// `former`: the observer before a reboot, whose budget stays spent; or null.
  guest_observer(instance& owner, const guest_devices& devices, bool is_resumed, const guest_observer* former);

  void request_sample();
  bool has_recent_oom_kill() const;

private:
  using clock = std::chrono::steady_clock;
  struct sample;

  void take_sample();
  sample sample_container();
  sample sample_vm();
  void renew_watches(sample& taken);
  size_t record(const sample& taken);
  void request_sample_later();

  instance& me_;
  const guest_devices& devices_;
  const clock::time_point began_at_ = clock::now();
  clock::time_point spent_until_, oom_kill_seen_at_;
  std::shared_ptr<void> address_watch_;
  std::unique_ptr<exit_watch> oom_watch_;

  enum class activity : uint8_t { idle, sampling, sampling_again } activity_ = activity::idle;
  bool has_timer_ = false;
  bool has_warned_ = false;
  bool awaits_agent_ = false; // the agent will report its next change
  bool had_agent_report_ = false;
  const bool is_resumed_;
  actor_fibers sampling_;
};

} // namespace troupe
