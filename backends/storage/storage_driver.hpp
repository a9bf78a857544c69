#pragma once

#include "backends/instance/root_mount.hpp"
#include "backends/storage/pool_content.hpp"
#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

class bucket_store;
class cancel_token;
class concurrent_volumes;
class shared_volumes;
class volume_labels;
class volume_streams;

/// What a driver can do, whichever pool it is for.
struct storage_traits {
  std::string_view name;              // "btrfs"
  bool snapshots = false;             // of one moment, at once, also while the volume is written
  bool mounts = false;                // volumes are brought up when they are used: `use` may take its time
  std::string_view streams = {};      // whose streams its pools send and receive, "btrfs"; empty: it has no `streams`
  bool kernel_parses_streams = false; // a hostile stream could crash the host
  bool backs_up_streams = false;      // an optimized backup holds them
  bool is_remote = false;             // its pools are not stored on the host, and all cluster members reach them
  bool is_concurrent = false;         // several cluster members can mount a volume at once: see `concurrent`
  pool_content holds = pool_content::volumes;
};

/// `containers/c1`, `virtual-machines/v1`, `snapshots/UUID`, `images/FINGERPRINT`, `custom/default_v1`,
/// `disks/default_v2`: the name of a volume inside a pool.
struct volume_id {
  std::string kind; // containers, virtual-machines, snapshots, images, custom, disks (custom ones that are disks)
  std::string name;
  /// Which operation makes the volume, or made it: a name may belong to another one's by now. Empty: any.
  std::string maker = {};
  bool operator==(const volume_id& other) const { return kind == other.kind && name == other.name; }
};

/// Whether the volume is a snapshot, or a private copy of one moment. Only the names of custom volumes have a "_".
inline bool is_snapshot_volume(const volume_id& id) {
  bool is_named_so = id.name.starts_with("snapshot-") || id.name.starts_with("backup-");
  bool is_custom = id.kind == "custom" || id.kind == "disks";
  return id.kind == "snapshots" || (is_custom && is_named_so && id.name.find('_') == std::string::npos);
}

/// The maker of a volume that bears no mark: one of a release before there were marks, or of an image. And that of any
/// where the file system knows no marks.
inline constexpr std::string_view nobody = "-", anybody = "*";

struct pool_space {
  uint64_t used = 0, total = 0;               // bytes
  uint64_t inodes_used = 0, inodes_total = 0; // 0 where the file system has no such count
};

enum class pool_trouble : uint8_t { unavailable, read_only, degraded, data_low, metadata_low, full };

struct pool_health {
  std::map<pool_trouble, std::string> troubles; // with a sentence for the administrator
  std::string grew = {};                        // what the check has enlarged, if anything
  bool needs_tidying = false;                   // `empty_trash` has work to do
  std::vector<std::string> repairs = {};        // what the driver has done to the pool since the last check
};

/// What a driver may need to know of a volume before it creates it.
struct volume_request {
  uint64_t size = 0;       // what `limit_volume` will be given; 0: the pool's default
  uint64_t content = 0;    // bytes of files that will be copied in, if known; the default size grows to hold them
  config_map options = {}; // the driver's volume keys, such as block.filesystem
  bool is_vm = false;      // of an image or a snapshot; the kind of other volumes says it
  bool is_iso = false;
  bool replaces = false;              // it is a restore, and will take the place of its source's owner
  bool is_followed = false;           // the next clone makes this one durable, or both are undone
  std::string snapshot = {};          // the name that users know it by
  std::optional<volume_id> base = {}; // `begin_volume`: it starts with the files of this volume
  const cancel_token* stop = nullptr; // `clone_volume`: ends a copy of the files
  /// `begin_volume` on a shared pool: it has the very disk of that holder's volume of the same name. Such twins exist
  /// during a live migration, and the disk goes with the last of them.
  std::string disk_holder = {};
};

/// A volume that is being filled. It is invisible until it is published, and is deleted if this object ends first.
class new_volume {
public:
  virtual ~new_volume() = default;
  /// Where its files go. A custom volume that is a disk may have none.
  virtual const std::string& directory() const = 0;
  /// Creates its disk, which reads as zeros and may be rounded up. The descriptor is open for writing.
  virtual outcome<unique_fd> create_disk(uint64_t bytes) = 0;
  /// Writes everything to the disk and gives the volume its name. Close all descriptors into it first.
  virtual outcome<void> publish() = 0;
};
using new_volume_ptr = std::unique_ptr<new_volume>;
using volume_filler = std::function<outcome<void>(new_volume& into)>;

/// One pool on one backend. Calls may block and come from several blocking threads. Every call may be repeated:
/// creating what exists and destroying what is gone succeed. What a call has made, renamed or destroyed is so after a
/// power cut. A volume is marked with its maker before it gets its name. Who names a maker in a volume_id means that
/// one's volume only: another's is `already_exists` where one is made, and stays where one is renamed or destroyed.
/// Making the object does nothing yet. Each pool of the daemon has one, since it may count who uses its volumes.
class storage_driver {
public:
  virtual ~storage_driver() = default;
  virtual storage_traits traits() const noexcept = 0;
  /// Completes and checks the config of a new pool ("source", "size" defaults); changes nothing on the host.
  virtual outcome<config_map> complete(config_map config) = 0;
  /// Makes the pool (file system, directories). `destroy` is its undo and removes everything that `create` made.
  virtual outcome<void> create() = 0;
  virtual outcome<void> destroy() = 0;
  /// Brings the pool up after a boot or a daemon start (mounts it). A pool that is up stays untouched. What an earlier
  /// daemon had lent is let go: instances that run keep what they have open, and who watches over them borrows it anew.
  virtual outcome<void> open() = 0;
  virtual outcome<void> close() = 0;
  /// What is really there, to reconcile with.
  virtual outcome<std::vector<volume_id>> list() = 0;
  /// Empty, with rootfs/ for kinds containers and images, with a disk for virtual-machines and disks.
  virtual outcome<void> create_volume(const volume_id& id, const volume_request& request = {}) = 0;
  /// nullptr: the volume exists already.
  virtual outcome<new_volume_ptr> begin_volume(const volume_id& id, const volume_request& request = {}) = 0;
  /// Begins, fills and publishes. A volume that exists stays, and `fill` is not called.
  outcome<void> fill_volume(const volume_id& id, const volume_filler& fill, const volume_request& request = {});
  /// A copy-on-write clone (or overlay, or copy) of `source`, writable unless it is a snapshot. The source may be in
  /// use.
  virtual outcome<void> clone_volume(const volume_id& source, const volume_id& target,
                                     const volume_request& request = {}) = 0;
  /// Makes an image volume read-only and safe to clone from. Only a sealed image volume is complete.
  virtual outcome<void> seal_volume(const volume_id& id) = 0;
  virtual bool is_sealed(const volume_id& id) = 0;
  /// It is `to.maker`'s from then on, if one is named.
  virtual outcome<void> rename_volume(const volume_id& from, const volume_id& to) = 0;
  /// Fast: moves it to the pool's trash. `empty_trash` then does the slow part.
  virtual outcome<void> destroy_volume(const volume_id& id) = 0;
  virtual outcome<void> empty_trash() = 0;
  /// Empties the trash before the pool is destroyed. `in_use` if a deleted volume has to stay.
  virtual outcome<void> purge_trash() { return empty_trash(); }
  /// Destroys the volume `id` regardless of its maker, and gives `by` its name. The name of `by` is never reused.
  virtual outcome<void> replace_volume(const volume_id& id, const volume_id& by);
  /// Gives `by`, which is about to replace `id`, what an administrator has set with the pool's own tools. `check`
  /// reports a failure, because the replacement must go on.
  virtual void pass_on_settings(const volume_id& /*id*/, const volume_id& /*by*/) {}
  /// Makes the changes in the driver's redo log durable in the pool itself. Called in the background after changes.
  virtual outcome<void> checkpoint() { return {}; }
  /// Empty: the volume is not there. `anybody` while the pool is unavailable.
  virtual std::string maker_of(const volume_id& id) const = 0;
  /// Lends the volume: it is where the answer says until the last copy of that has gone, whatever the driver has to do
  /// for it. To as many as ask; the copies may go on any thread. Nobody else knows where volumes are.
  virtual outcome<root_mount> use(const volume_id& id) = 0;
  /// Lends a read-only copy of the volume as it is at this moment. Only where there are `snapshots`.
  virtual outcome<root_mount> use_copy(const volume_id& id);
  /// Before another member takes the volume over: writes what this host has cached of it, and detaches it. It stays
  /// this member's, and can be used again. Only where the pool is `shared`.
  virtual outcome<void> release_volume(const volume_id&) { return {}; }
  /// For reading a volume that nothing writes, and that the first of these holders has. Only where the pool is
  /// `shared`.
  virtual outcome<root_mount> use_from(const std::vector<std::string>& /*holders*/, const volume_id&) {
    return fail(fault::unsupported, "The storage pool is not shared");
  }
  /// Destroys the volume of `holder` if that of `keeper` has the same disk. See `volume_request::disk_holder`.
  virtual outcome<void> destroy_twin(const std::string& /*holder*/, const std::string& /*keeper*/, const volume_id&) {
    return {};
  }
  /// What the volume may hold, in bytes; 0: no limit. fault::unsupported where the driver cannot. Of what is a
  /// disk: how large it is, which every driver can, and which only grows (fault::invalid); 0: it stays.
  virtual outcome<void> limit_volume(const volume_id& id, uint64_t bytes);
  /// Sets the driver's volume keys; an empty value unsets one. fault::invalid for a key that is fixed at creation.
  virtual outcome<void> configure_volume(const volume_id&, const config_map&) { return {}; }
  /// Prepares a volume that is in use for a container that manages it itself (zfs.delegate), and returns the name of
  /// its dataset. Empty: the volume does not have that option.
  virtual outcome<std::string> delegate_volume(const volume_id&) { return {}; }
  /// `unsupported` if the volume has data that `use` does not show, and that a copy of its files would lack.
  virtual outcome<void> check_exportable(const volume_id&) { return {}; }
  /// Makes sure that so many more bytes fit beside a VM's disk, where its files have a file system of their own.
  virtual outcome<void> reserve_files(const volume_id&, uint64_t) { return {}; }
  /// Says whose snapshot a volume is and what users call it. Drivers that use LXD's names on disk follow in
  /// `empty_trash`.
  virtual void title_snapshot(const volume_id&, const volume_id&, const std::string&) {}
  /// Whether it can limit what is no disk in a pool of this config. Asks the kernel, not the disk.
  virtual bool has_quotas() const { return false; }
  virtual outcome<uint64_t> usage(const volume_id& id) = 0; // bytes; may walk the tree
  /// The same where it takes no walk.
  virtual std::optional<uint64_t> quick_usage(const volume_id&) { return std::nullopt; }
  virtual outcome<pool_space> space() = 0;
  /// Looks at the state of the pool without waiting for its disks, and enlarges a thin pool that is filling up.
  virtual pool_health check() = 0;
  /// nullptr: volumes of this driver do not travel as streams.
  virtual volume_streams* streams() { return nullptr; }
  /// nullptr: no other server reaches this pool's volumes.
  virtual const shared_volumes* shared() const { return nullptr; }
  /// nullptr: only the member that holds a volume can mount it.
  virtual concurrent_volumes* concurrent() { return nullptr; }
  /// nullptr: the pool holds no buckets.
  virtual bucket_store* buckets() { return nullptr; }
  virtual volume_labels labels() const;
  /// Completes and checks a new config of the pool, which has the config `now`; changes nothing on the host.
  virtual outcome<config_map> judge_change(const config_map& now, config_map wanted) const;
  /// The pool works as `config` says, while its volumes are in use, but for its size. Done with the config of before,
  /// it takes that back.
  virtual outcome<void> adapt(const config_map& config);
  /// It is as large as `config` says. Pools do not shrink: a larger one stays.
  virtual outcome<void> grow(const config_map& config);
  /// Completes the config of a pool that there is already, and that no record tells of: `source` says where, as for a
  /// new one. not_found: there is none. Changes nothing on the host; `open` then brings it up.
  virtual outcome<config_map> recognise(config_map config);
};

/// `directory` is DIR/storage-pools/NAME (the mount point or link), `disks` is DIR/disks (loop files).
struct pool_place {
  std::string name;
  std::string directory;
  std::string disks;
  /// Runs work that may take its time, and that nobody waits for, on another thread. Empty: here and now.
  std::function<void(std::function<void()>)> aside = {};
};

/// nullptr: there is no such driver. See storage_drivers.hpp.
std::unique_ptr<storage_driver> make_storage_driver(std::string_view driver, pool_place place, config_map config);
/// What pools of that driver can do; of one that there is not: nothing.
storage_traits traits_of(std::string_view driver);
/// Drivers this host can use, with the version of what stands behind each.
std::vector<std::pair<std::string, std::string>> supported_storage_drivers();

} // namespace troupe
