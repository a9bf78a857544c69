#pragma once

#include "backends/storage/managed/catalog.hpp"
#include "backends/storage/shared_volumes.hpp"

#include <span>

namespace troupe {

struct managed_pool;

// A volume of a managed pool consists of up to two parts, its files and its disk. A part is a logical volume, a dataset
// or a snapshot. It is known by a handle that never changes: a UUID, which for a disk is followed by `disk_suffix`.

inline constexpr std::string_view disk_suffix = ".block";

/// What a part is called on disk. Each store spells it as LXD does.
struct part_name {
  std::string kind;          // containers, virtual-machines, images or custom
  std::string name = {};     // empty: the part is named by its handle
  std::string snapshot = {}; // of that volume
  bool is_iso = false;
};

struct part_request {
  std::string handle;
  part_name name;
  std::string source = {}; // of a clone or a snapshot
  bool is_block = false;   // a block device; else a file system of the store's own
  uint64_t bytes = 0;      // the size of a new block device, or the limit of a file system
  config_map options = {};
};

/// A part that LXD has created.
struct foreign_part {
  std::string handle;
  part_name name;
  bool is_snapshot = false;   // without a name of its own, it is the snapshot of an image
  bool needs_writing = false; // a snapshot whose file system is changed before it is mounted
};

struct attached_part {
  std::string handle;
  std::string source; // what mount(2) takes: a device node, or a dataset
  /// Of a block device. While it is open, the node cannot come to mean another part.
  unique_fd device = {};
  std::string view = {};                // a temporary object of the store that shows the part
  std::shared_ptr<void> name_lock = {}; // keeps a dataset from being renamed until it is mounted
  std::string record = {};              // the key by which a shared store knows the attachment
};

enum class usage_of : uint8_t {
  contents, // all that the part holds, shared or not
  quickly,  // what it takes in the pool; `unsupported` if the answer needs a program
};

struct store_abilities {
  bool clones = true; // writable clones share data; else they are copies
  /// Only snapshots can be cloned. They cannot be copied, so several volumes may refer to one.
  bool shares_snapshots = false;
  bool is_sparse = true;             // an unwritten block takes no space
  uint64_t size_step = 4 << 20;      // sizes are rounded up to at most this
  uint64_t vm_files_bytes = 1 << 30; // where the files beside a VM's disk need a block device
};

using handle_test = std::function<bool(const std::string& handle)>;

/// A store that all members of a cluster reach.
class shared_parts : public shared_volumes {
public:
  /// The entry of the first of `holders` that has the volume.
  virtual outcome<volume_entry> entry_at(const std::vector<std::string>& holders, const volume_id& id) const = 0;
  /// Attaches a private copy of another member's part, which all readers on this host share.
  virtual outcome<attached_part> attach_copy(const std::string& handle) = 0;
  /// Moves the twin (storage_driver::destroy_twin) into this member's trash, and returns its name there.
  virtual outcome<std::optional<volume_id>> take_twin(const std::string& holder, const std::string& keeper,
                                                      const volume_id& id) = 0;

protected:
  ~shared_parts() = default;
};

/// The backend of a managed pool: LVM, ZFS or Ceph. It keeps no record of volumes. Calls block, and come from several
/// threads. The calls that concern the pool are those of `storage_driver`; `catalog` is the directory on which the
/// store mounts a small file system of the pool.
class part_store {
public:
  virtual ~part_store() = default;
  virtual store_abilities abilities() const = 0;

  /// By default, the links in that directory.
  virtual std::shared_ptr<catalog> make_catalog(const std::string& directory);
  virtual outcome<config_map> complete(config_map config) = 0;
  virtual outcome<config_map> recognise(config_map config) = 0;
  virtual outcome<void> create(const config_map& config, const std::string& catalog) = 0;
  /// Activates the pool, mounts the catalog, and finds the parts. May be called while the pool is in use.
  virtual outcome<void> open(const config_map& config, const std::string& catalog) = 0;
  /// The catalog is unmounted before these two.
  virtual outcome<void> close(const config_map& config) = 0;
  virtual outcome<void> destroy(const config_map& config) = 0;
  /// The keys of the pool's config that `recognise` needs beside `source`.
  virtual std::string_view site_keys() const { return {}; }
  /// The pool's config has changed.
  virtual void adapt(const config_map&) {}
  /// Takes all of the loop file, which has grown.
  virtual outcome<void> grow(const config_map& config) = 0;
  virtual outcome<pool_space> space() = 0;
  virtual pool_health check() = 0;
  /// False if the last check found that calls would hang.
  virtual bool is_responsive() const { return true; }

  /// Whether files with these options need a block device with a file system on it.
  virtual bool needs_block(const config_map& options) const = 0;
  virtual bool has(const std::string& handle) const = 0;
  /// These three are durable when they return. A disk reads as zeros.
  virtual outcome<void> create_part(const part_request& part) = 0;
  virtual outcome<void> clone_part(const part_request& part) = 0;
  virtual outcome<void> snapshot_parts(std::span<const part_request> parts) = 0;
  /// Finds it attached if an earlier daemon left it so.
  virtual outcome<attached_part> attach(const std::string& handle) = 0;
  /// A part that an instance still has open stays usable for it.
  virtual void detach(attached_part part) = 0;
  /// Of a block device.
  virtual outcome<uint64_t> size_of(const std::string& handle) = 0;
  /// Enlarges a block device, or sets the limit of a file system; applies the options.
  virtual outcome<void> resize(const part_request& part) = 0;
  virtual outcome<uint64_t> usage(const std::string& handle, usage_of what) = 0;
  /// False: it cannot have that name now.
  virtual outcome<bool> rename(const std::string& handle, const part_name& name) = 0;
  /// False: other parts depend on it, and it is hidden until they are gone. `in_use`: something has it open.
  virtual outcome<bool> remove(const std::string& handle, const handle_test& is_in_catalog) = 0;
  /// Prepares a file system for a container that manages it, and returns its name.
  virtual outcome<std::string> delegate(const part_request&) { return std::string{}; }
  /// Whether a container has created file systems below it, which its mount does not show.
  virtual outcome<bool> has_children(const std::string&) { return false; }
  /// See `storage_driver::pass_on_settings`. `source` is the replaced part, and `bytes` its limit.
  virtual outcome<void> pass_on_settings(const part_request&) { return {}; }
  /// Returns what `open` has done to the pool since the last call.
  virtual std::vector<std::string> take_repairs() { return {}; }
  /// Removes what `detach` could not.
  virtual void tidy() {}
  /// Whether it has read the list of its parts since the last call, so that `has` may contradict the catalog.
  virtual bool take_new_listing() { return false; }
  /// `in_use` if a part has a handle that the catalog does not name. Such a part is never destroyed.
  virtual outcome<void> require_no_strays(const handle_test&) { return {}; }
  /// How a volume of another member gets into this one's catalog. Null: no other member reaches the pool.
  virtual shared_parts* shared() { return nullptr; }
  virtual std::unique_ptr<volume_streams> make_streams(const std::shared_ptr<managed_pool>& pool);

  // The takeover of a pool from LXD. By default, it is refused.
  /// As `create`, in LXD's pool. The parts get their handles, and keep their names.
  virtual outcome<void> adopt(const config_map& config, const std::string& catalog, std::span<const foreign_part>);
  /// Whether LXD would find the part under that name.
  virtual outcome<bool> has_name(const foreign_part&) { return false; }
  /// Removes the catalog, which is unmounted, and the handles. Can be repeated, and follow a failed `adopt`.
  virtual outcome<void> give_back(const config_map&) { return {}; }
  /// Gives handles to the parts that LXD has kept only for their clones, and returns them. May return other parts too.
  virtual outcome<std::vector<std::string>> claim_leftovers() { return {}; }
};

/// Mounts a pool's catalog, read-only if the pool allows no more. A read-only mount is renewed, in case that has ended.
outcome<void> mount_catalog(const std::string& source, const std::string& type, const std::string& catalog);

/// Takes a shared lock on the pool's directory. A program that changes the pool inherits it, so that a daemon which
/// starts after a crash can wait for that program.
outcome<unique_fd> lock_for_change(const pool_place& place);

} // namespace troupe
