#pragma once

#include "actors/instances/actor/state_machine.hpp"
#include "actors/instances/instance_steps.hpp"
#include "actors/instances/running/exit_cause.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/usage_counter.hpp"

namespace troupe {

struct boot_result;
struct launched_guest;
class guest_devices;

enum class start_kind : uint8_t {
  start,
  restart,
  after_commit, // of a creation or a restore. A crash of the daemon repeats this start
  arrival,      // the target of a live migration. The VM stays paused
};

struct start_request {
  std::string operation;
  std::shared_ptr<const header> requestor;
  start_kind kind = start_kind::start;
  bool from_state = false;                       // a VM loads its saved state, and stays paused
  std::optional<spec_record> arriving_spec = {}; // an arriving VM has no record yet
};

/// Starts and stops an instance, and follows what its processes do by themselves. The functions that return a
/// `step_result` are steps of an operation: they run on a fiber, and that operation commits the new status.
class lifecycle {
public:
  lifecycle(instance& owner, caf::event_based_actor* actor) : me_{owner}, while_stopped_{actor} {}

  // ---- start.cpp

  /// Boots a stopped instance. After a failure it is stopped again, and has released its devices.
  outcome<step_result> start(const start_request& request);
  /// The operation has failed, or the daemon has crashed before its commit. Kills the guest if that operation has
  /// started it.
  outcome<void> undo_start(const std::string& operation, start_kind kind);

  // ---- stop.cpp

  /// Returns when the guest has exited. After a failure it counts as running, but may have got its signal.
  outcome<step_result> stop(pending_stop request, const stop_options& options);
  /// Ends the wait of that operation's clean stop. The guest has got its signal, so it may still exit.
  void cancel_stop(const std::string& operation);
  /// A stop is not reversed. This only commits that the guest has exited.
  void undo_stop();
  /// Sends the stop signal again, because a VM's agent has only now started, or a container has rebooted.
  void repeat_stop_signal();
  /// Ends a VM after its live migration. The target resumes the VM only when this host can no longer run it. QEMU's
  /// exit would prove that, but takes longer the more memory the VM has. So this returns when the status has the mark
  /// `migrated_reason` on disk, and QEMU has been sent SIGKILL.
  outcome<void> abandon_migrated_vm();

  // ---- recovery.cpp

  /// At the start of the actor: compares the stored status with the processes on the host.
  void recover();
  /// For a fiber: if a guest has got the signal of a stop that was interrupted, waits up to its grace period for its
  /// exit.
  void await_interrupted_stop();
  /// For a fiber: starts the instance that this operation has stopped. A failure is in the status and the log.
  void start_after_rollback(const std::string& operation);
  /// An undo has failed. The instance is in the state Error until the operations actor has repeated it.
  void enter_error(const error& cause);

private:
  // start.cpp
  outcome<spec_record> prepare_spec(const start_request& request);
  outcome<launched_guest> launch(const start_request& request, guest_devices& devices);
  void end_unfinished_guest(launched_guest& guest);
  step_result finish_start(const start_request& request, launched_guest& launched,
                           std::shared_ptr<guest_devices> devices);
  void fail_start(const start_request& request, const error& cause);

  // stop.cpp
  void await_start_or_kill();
  outcome<void> shut_down(pid_t init, const config_map& config, std::optional<std::chrono::nanoseconds> timeout,
                          const std::function<bool()>& has_ended);
  outcome<void> kill(const pending_stop& stop);
  outcome<void> send_sigkill();
  outcome<void> send_sigkill_and_remove_nics();
  void give_up_stop(const error& cause);

  // exit.cpp
  void watch_processes(const guest_ptr& guest, boot_result& processes);
  void handle_exit(const guest_ptr& guest);
  void handle_init_exit(const guest_ptr& guest);
  void continue_after_reboot(const guest_ptr& guest, boot_result& processes);
  bool is_exit_expected() const;
  void finish_expected_exit();
  void finish_unexpected_exit();
  void enter_stopped(const exit_cause& cause = {});
  void release_host(std::shared_ptr<guest_devices> devices);
  void delete_if_ephemeral();

  // recovery.cpp
  void adopt_guest(const status_record& stored, boot_result processes, std::shared_ptr<guest_devices> devices);
  void recover_exited_guest(instance_state recorded, std::shared_ptr<guest_devices> devices);
  void repeat_start_if_committed();
  bool has_unfinished_temporary_stop() const;

  instance& me_;
  usage_counter arriving_stops_; // forced stops that have not yet entered the state Stopping
  usage_counter cleanups_; // work that removes what a guest had on the host; the next guest would use the same names
  actor_fibers while_stopped_; // the next start ends them
};

} // namespace troupe
