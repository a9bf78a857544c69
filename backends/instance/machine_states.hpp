#pragma once

#include "backends/instance/instance_driver.hpp"

#include <set>

namespace troupe {

/// What no two machines may have in common, though they go on from the same state.
struct machine_identity {
  std::string name, uuid;         // host name; also its machine-id
  std::string entropy;            // random bytes in hexadecimal digits, for the guest's own random numbers
  std::vector<std::string> cards; // devices
};

/// The stream of a disk other than the root disk during a live migration. It goes both ways.
struct disk_connection {
  std::string device;
  unique_fd stream;
};

/// The state of the memory transfer of a live migration.
struct memory_progress {
  uint64_t remaining = 0, dirty_rate = 0; // bytes; bytes a second that the guest changes
  uint64_t expected_downtime = 0;         // ms, if the VM were paused now
  uint64_t throttle = 0;                  // percent of its CPU time that the guest loses, so that the transfer ends
  uint64_t passes = 0;                    // iterations over the guest's memory so far
};

struct send_options {
  std::string root = "root";               // the device of the root disk; empty: the target has that very disk
  std::vector<disk_connection> disks = {}; // that the target has asked for
  std::function<void(const memory_progress&)> progress = {};
  std::function<void()> paused = {}; // the guest has just stopped running
  bool shares_disks = false;         // once it is sent, only `unfreeze` resumes it, also after this process has died
  uint64_t bandwidth = 0;            // bytes a second; 0: no limit
};

/// The move of a running VM to a volume of another pool, which has a copy of its files and a disk of the same size.
struct volume_change {
  root_mount from, to; // only `mirror_volume` needs `from`
  drive_plan root;     // in `to`, as is the TPM's state
  std::optional<tpm_plan> tpm;
  id_range ids;
};

/// What only virtual machines can: to be written down while they run, and to go on from there. Thread-safe; every call
/// may block for as long as the data takes. `wrong_state`: no such machine runs.
class machine_states {
public:
  /// nullptr: the driver's instances have no states.
  static machine_states* of(instance_driver& driver) { return dynamic_cast<machine_states*>(&driver); }

  /// Stops it, and writes its memory and devices to a file, from its beginning on. It stands still until
  /// `instance_driver::unfreeze`, also when the writing fails. The file is not synced.
  virtual outcome<void> save(const std::string& key, const unique_fd& to) = 0;
  /// As `instance_driver::start`, but it goes on from what `save` wrote instead of booting, once it is unfrozen.
  /// `wrong_state`: it would be another machine, by its devices; `corrupt`: that is no state.
  virtual outcome<boot_result> start_from(const boot_plan& plan, const unique_fd& state) = 0;
  /// Whose state that is: its `boot_plan::uuid`. `corrupt`: that is no state.
  virtual outcome<std::string> owner_of(const unique_fd& state) = 0;
  /// Lets one go on that stands still in another machine's state, as itself: nobody hears of it before its agent has
  /// given it what must be its own. On error it may have begun to, and must not stay. `timed_out`: it has no agent.
  virtual outcome<void> wake_as(const std::string& key, const machine_identity& who) = 0;

  /// Has the agent inside bring to the disks what was written, and keep more from them: for a snapshot. It lets go by
  /// itself, whatever becomes of us. An error: nobody does, and the snapshot is what a power cut would leave.
  virtual outcome<void> hold_writes(const std::string& key) = 0;
  /// `timed_out`: it had let go before.
  virtual outcome<void> release_writes(const std::string& key) = 0;
  /// Gives the guest API, whose socket is in `directory`, to a VM that has started without it. May be repeated.
  virtual outcome<void> add_guest_api(const std::string& key, const std::string& directory) = 0;

  // Moves of machines that run, from one driver to another, mostly of another host. Between the two are two streams of
  // bytes, which somebody else carries: the disk's goes both ways, the memory's one.

  /// What a machine is made of, for who receives it.
  virtual outcome<std::string> describe(const std::string& key) = 0;
  /// Sends the content of its disks, then its memory and devices. It runs on until the last instant, without KVM
  /// until the disk is there. On success it stands still until whoever asked knows what became of it. On error it goes
  /// on; also if this process dies, once another one has found it.
  using moved_bytes = std::function<void(uint64_t)>; // since the last call
  virtual outcome<void> send(const std::string& key, unique_fd disk, unique_fd memory, const moved_bytes& moved,
                             const send_options& more = {}) = 0;
  /// One that is on its way here.
  struct arrival {
    std::string description;
    /// Called when its QEMU waits for the streams: they have to come from the sender now.
    std::function<outcome<void>(unique_fd disk, unique_fd memory, std::vector<disk_connection> more)> ready;
    std::set<std::string> received = {}; // devices whose volumes were created for it, and are to be filled
    std::set<std::string> shared = {};   // devices whose very disks the source has open; "" is the root disk
    /// Called when all has come. Fails unless the source is sure to stay paused.
    std::function<outcome<void>()> await_source = {};
  };
  /// The next `start_arriving` of that machine is this one; without `ready`: none is on its way any more.
  virtual void expect(const std::string& key, arrival what) = 0;
  /// As `start_from`, with what is expected. Its root disk is there, as large as the sender's, and its content does not
  /// count. Returns when all has come; then it stands still. `not_found`: nothing is expected.
  virtual outcome<boot_result> start_arriving(const boot_plan& plan) = 0;

  /// Copies the root disk of a running VM to another volume, pauses the VM, and makes that volume equal to its own.
  /// The VM still uses its own, and may be paused after an error too.
  virtual outcome<void> mirror_volume(const std::string& key, const volume_change& change,
                                      const moved_bytes& moved) = 0;
  /// Makes a `mirror_volume` that runs fail. With `clear` it also removes what one has left when its daemon died.
  virtual void stop_mirror(const std::string& key, bool clear) = 0;
  /// Has the paused VM use the other volume from now on. May be repeated.
  virtual outcome<void> switch_volume(const std::string& key, const volume_change& change) = 0;

protected:
  ~machine_states() = default;
};

} // namespace troupe
