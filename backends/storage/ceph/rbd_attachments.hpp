#pragma once

#include "backends/storage/ceph/rados_catalog.hpp"

#include <array>
#include <atomic>

namespace troupe {

/// The block devices that this member has of the pool's parts. The catalog names the Ceph client of each device
/// before anything is written through it. The next member that attaches the part blocklists a client that is still
/// named there, so an image never has two writers. Only the two ends of a live migration attach it at once.
/// Thread-safe.
class rbd_attachments {
public:
  /// Creates the image of that name and returns its id.
  using image_maker = std::function<outcome<std::string>(const std::string& name)>;

  rbd_attachments(pool_place place, std::shared_ptr<ceph_calls> calls, std::shared_ptr<rados_catalog> entries,
                  const rbd_mapper& mapper)
      : place_{std::move(place)}, calls_{std::move(calls)}, catalog_{std::move(entries)}, mapper_{mapper} {}

  /// Finds the devices that an earlier daemon has left. `tidy` ends those that nothing has open.
  outcome<void> load();
  outcome<attached_part> attach_image(const std::string& handle, const std::string& id);
  /// A snapshot is attached through a view, a temporary clone: its file system may have to replay a journal.
  outcome<attached_part> attach_view(const std::string& handle, const image_maker& make);
  /// A view of the image `id` that all readers on this host share. `make` also takes a snapshot of the view's name.
  outcome<attached_part> attach_copy(const std::string& handle, const std::string& id, const image_maker& make);
  void detach(attached_part part);
  /// Blocklists the other member that has the part's image attached, if one has.
  outcome<void> fence_others(const std::string& handle);
  /// Before the part is removed: ends all its attachments, of any member. `in_use` if this host has one open.
  outcome<void> end_all(const std::string& handle);
  void tidy();
  bool needs_tidying() const;
  /// Whether a reader's view was removed since the last call. It may have kept a deleted image.
  bool take_freed() { return has_freed_.exchange(false); }

private:
  /// The value of a key `map/HANDLE/image`, `map/HANDLE/image.HOLDER` or `map/HANDLE/VIEW`.
  struct record {
    std::string holder;
    std::string image = {};  // its id; empty while a view is being created
    std::string client = {}; // empty while it is being mapped
    std::string source = {}; // the image that has a snapshot only for this view
    std::string text() const;
    static record parse(const std::string& text);
  };

  std::mutex& lock_of(const std::string& key);
  outcome<attached_part> map(const std::string& handle, const std::string& key, record now, const std::string& before);
  outcome<attached_part> open_device(const std::string& handle, const std::string& key, const record& now,
                                     const std::string& node);
  outcome<attached_part> map_view(const std::string& handle, const std::string& key, record now,
                                  const image_maker& make);
  outcome<void> remove_view(const std::string& name, const record& was);
  outcome<void> unmap_here(const record& was);
  bool has_client_elsewhere(const record& was) const;
  outcome<void> release(const std::string& key, const std::string& text);
  outcome<void> end(const std::string& key, const std::string& text);
  outcome<void> end_own(const std::string& key);

  struct own_attachment {
    record as;
    int users = 0;
    bool was_used = false; // by this daemon
  };

  std::atomic<bool> has_freed_ = false;
  const pool_place place_;
  const std::shared_ptr<ceph_calls> calls_;
  const std::shared_ptr<rados_catalog> catalog_;
  const rbd_mapper& mapper_;
  std::array<std::mutex, 64> locks_; // one thread at a time maps or unmaps an image or view
  mutable std::mutex mutex_;
  std::map<std::string, own_attachment> own_; // by key
};

} // namespace troupe
