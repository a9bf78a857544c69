#pragma once

#include "actors/instances/host/exit_watch.hpp"
#include "actors/instances/host/instance_volumes.hpp"
#include "actors/instances/host/path_watch.hpp"
#include "actors/instances/move_guard.hpp"
#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/records.hpp"
#include "actors/storage/backup_names.hpp"
#include "backends/instance/instance_driver.hpp"
#include "runtime/child.hpp"

#include <deque>
#include <set>

namespace troupe {

/// For whom a request is; the instances actor activates that instance and passes the request on.
struct to_instance {
  std::string project, name;
};
struct instance_request {
  to_instance to;
  letter request;
};
inline std::optional<typed_bytes> content_of(const instance_request* routed) { return routed->request.content(); }
template <is_envelope Request>
struct letter_to_instance : instance_request {
  using reply_type = typename Request::reply_type;
  using sent_as = instance_request;
  letter_to_instance(to_instance whom, Request what) : instance_request{std::move(whom), std::move(what)} {}
};

using exec_session_ptr = std::shared_ptr<exec_session>;
using session_reply = handle_reply<exec_session>;
/// Runs a command or attaches to the console, for which only the plan's size counts. The plan holds the command's
/// descriptors, and is consumed.
struct run_exec : command<mail::RunCommand, session_reply> {
  std::shared_ptr<exec_plan> plan;
  run_exec(std::shared_ptr<const header> by, std::shared_ptr<exec_plan> what, bool console = false)
      : command{[&](auto m) { m.setConsole(console); }, std::move(by)}, plan{std::move(what)} {}
};

/// Deletes the record, then the volume.
using delete_instance = command<mail::DeleteInstance, operation_record>;

struct located_root : file_root {
  instance_driver* driver = nullptr; // of the services
  std::shared_ptr<void> visit;       // a move to another member waits until all copies have gone
};
using file_root_ptr = std::shared_ptr<const located_root>;
using root_reply = handle_reply<const located_root>;
enum class file_access : uint8_t { read, write };
/// How the files of an instance can be reached now. For writing, the reply's `visit` holds a write pin, so a transfer
/// of the stopped instance sees all of the write or none of it. fault::busy: a transfer is reading the instance.
struct locate_root : command<mail::LocateRoot, root_reply> {
  explicit locate_root(std::shared_ptr<const header> by, file_access access = file_access::read)
      : command{[&](auto m) { m.setWrite(access == file_access::write); }, std::move(by)} {}
};

/// Devices of the host have come or gone.
using host_changed = command<mail::HostChanged>;

struct vm_event : command<mail::VmEvent> {
  explicit vm_event(const machine_news& from)
      : command{[&](auto m) {
          m.setKey(from.key);
          m.setWhat(from.what);
          m.setDetail(from.detail);
        }} {}
};

/// The actor's own timers and watches; `life` tells this boot from an older one.
struct monitor_ended {
  static constexpr bool own = true;
  uint64_t life = 0;
};
struct leader_ended {
  static constexpr bool own = true;
  uint64_t life = 0;
};
struct halt_timeout {
  static constexpr bool own = true;
  uint64_t life = 0;
  bool forced = false; // of a forced stop
};

struct instance_data {
  services& with;
  caf::event_based_actor* self;
  std::string project, name;
  schema::InstanceType type = schema::InstanceType::CONTAINER; // it never changes
  instance_state now = instance_state::STOPPED;
  status_record status;
  uint64_t life = 0; // grows with every boot and reboot
  std::unique_ptr<exit_watch> monitor_watch, leader_watch;

  std::string busy_with; // id of the running operation
  bool busy = false;     // from a request's acceptance to its operation's end
  std::string claimed;   // for which instance (PROJECT/NAME) the operation took of a project's limits; empty: none
  std::deque<std::function<void()>> queue;
  backup_starter backups;

  expansion live;           // the devices and limits that the running one has
  device_map booted;        // the devices it began with
  instance_volumes volumes; // what it is made of, lent while it runs; dropped with it
  std::map<std::string, std::shared_ptr<child>, std::less<>> forwarding; // proxies, by device
  std::unique_ptr<path_watch> node_watch;          // the host's nodes of devices with required=false
  std::shared_ptr<struct nic_upkeep> nics;         // repairs its NICs and firewall rules while it runs
  std::shared_ptr<struct guest_observer> observer; // follows its addresses and OOM kills while it runs
  std::shared_ptr<struct health_monitor> health;   // runs its probes
  unsigned health_restarts = 0;                    // since it was last healthy for long
  std::string status_taken_by;                     // the last operation whose commit may have a copy of the status
  bool stores_conditions = false;                  // a commit of the status is due because of them
  bool adapting = false;
  bool live_is_restored = false; // `live` comes from the stored status, and was not compared with the record yet
  std::deque<std::function<void()>> adaptations;

  std::vector<message<schema::Event>> untold; // transitions; they go with the next commit of the status
  std::optional<std::vector<message<schema::Event>>> unstored; // set if that commit has failed: its events

  step_promise halting;                    // a halt step that waits for the end
  std::shared_ptr<const header> halted_by; // whose step that is
  bool halt_forced = false;
  bool halts_for_restart = false;
  bool boot_abandoned = false; // a forced stop came while it was starting
  std::string changed_by;      // the operation that began the last boot, freeze or thaw; empty: unknown

  uint64_t guest_door = 0;    // the id by which its guest API was opened; 0: by a daemon of before, or not at all
  bool telling_ready = false; // what the guest has said of itself is on its way to the disk
  std::optional<uint64_t> ready_life; // the life that is known to have become ready

  std::set<std::string> still_for;                  // operations that copy its volume while it is frozen
  std::vector<std::function<void()>> when_released; // requests that wait for those, or for `freezer_changes`
  bool freezer_changes = false;                     // it is being frozen or thawed for a copy

  std::string last_words; // of a virtual machine, why it is about to end
  bool has_panicked = false;

  std::deque<std::chrono::steady_clock::time_point> restarts; // after ends that nobody asked for
  unsigned quick_exits = 0;                                   // of an application, in a row
  bool awaits_restart = false;                                // an application, in the pause before that
  bool start_is_open = false; // of an application: the operation `changed_by` may not have ended yet

  std::weak_ptr<void> file_visits; // of those who have located its root
  bool files_closed = false;       // while it moves to another member
  std::function<void()> when_files_rest;
  std::shared_ptr<move_guard> moved; // to another server

  int clearing = 0; // jobs that remove what the last life left on the host; a boot waits for them
  std::vector<std::function<void()>> when_clear;

  std::string id() const { return in_project(project, name); }
  std::string key() const { return instance_key(project, name); }
  std::string url() const { return "/1.0/instances/" + name; }
  bool is_machine() const { return type == schema::InstanceType::VIRTUAL_MACHINE; }
  instance_driver& driver() const { return with.driver(type); }
  std::string volume() const { return volume_word(type, key()); } // as steps name it
  std::optional<spec_record> spec() const { return load<schema::InstanceSpec>(with.db.read(), table::instances, id()); }
};

/// The INSTANCE actor: owns one instance's life. Restores itself from the record and from what runs on the host.
caf::behavior instance(caf::event_based_actor* self, services& with, std::string project, std::string name);

// Parts of its behaviour, each in its file.

/// instance_change.cpp: requests that become sagas.
id_range choose_ids(const services& with, const snapshot& records, const config_map& config, std::string_view except);
write put_record(const instance_data& me, const spec_record& spec);
/// PUT and PATCH; `down`: judge it as of an instance that does not run.
outcome<std::shared_ptr<saga>> plan_change(const instance_data& me, const envelope<schema::UpdateInstance>& request,
                                           bool down);
bool is_down(const instance_data& me);
/// A saga about this instance, still without steps and commit.
std::shared_ptr<saga> instance_saga(const instance_data& me, std::shared_ptr<const header> head, std::string kind,
                                    std::string description);
saga_step step_of(const instance_data& me, std::string kind, config_map args = {});
outcome<std::shared_ptr<saga>> plan_update(const instance_data& me, const envelope<schema::UpdateInstance>& request);
outcome<std::shared_ptr<saga>> plan_delete(const instance_data& me, const delete_instance& request);
outcome<std::shared_ptr<saga>> plan_state_change(const instance_data& me,
                                                 const envelope<schema::ChangeInstanceState>& request);

/// A boot after the commit, which a crash may repeat. If it fails, the instance is there all the same.
saga_step start_step(const to_instance& whom);
/// A change of state that the server itself asks for; as of the API.
envelope<schema::ChangeInstanceState> change_to(const std::string& project, const char* action, int64_t timeout = -1,
                                                bool force = false, bool stateful = false);

/// instance_move.cpp: another name, pool or project.
outcome<std::shared_ptr<saga>> plan_rename(const instance_data& me, const envelope<schema::RenameInstance>& request);
/// Whether that would be allowed on that member of a cluster, if the instance were stopped.
outcome<void> check_rename(const instance_data& me, const envelope<schema::RenameInstance>& request, uint32_t member);
/// instance_rebuild.cpp: the volume anew from an image, or empty.
outcome<std::shared_ptr<saga>> plan_rebuild(const instance_data& me, const envelope<schema::RebuildInstance>& request);

/// instance_boot.cpp: what a boot needs, from the records, and the expansion it comes from; blocking (reads templates).
struct planned_boot {
  boot_plan plan;
  expansion effective;
  instance_volumes volumes;
};
outcome<planned_boot> make_boot_plan(services& with, const spec_record& spec, root_mount root);

/// instance_power.cpp: the steps that boot, halt, freeze and thaw.
step_promise perform(const instance_ptr& me, const step_act& act);
/// If it has been asked to stop: once more, for who inside can only hear it now.
void repeat_stop(const instance_ptr& me);

/// instance_volumes.cpp: acquires the volumes of an instance that an earlier daemon started, and waits for pools that
/// are not open. A driver syncs a volume for a snapshot, and releases it after a stop, only if it was acquired.
void borrow_again(const instance_ptr& me);

/// instance_machine.cpp: what a running virtual machine tells.
void on_machine_news(const instance_ptr& me, const machine_news& told);

/// instance_host.cpp: what the host reports of the instance's processes.
void restore(const instance_ptr& me, const status_record& recorded);
/// Ends one of the jobs that `instance_data::clearing` counts.
void end_clearing(const instance_ptr& me);
void on_monitor_ended(const instance_ptr& me, uint64_t life);
void on_leader_ended(const instance_ptr& me, uint64_t life);
void on_halt_timeout(const instance_ptr& me, const halt_timeout& late);
/// Whoever waits for the halt is told why there is none. It may go down all the same; then the host reports it.
void give_up_halting(const instance_ptr& me, const error& why);

/// Whether a move also changes the instance's config, devices or profiles.
inline bool has_overrides(schema::RenameInstance::Reader post) {
  return post.hasProfiles() || post.getConfig().size() > 0 || post.getDevices().size() > 0;
}

} // namespace troupe
