#pragma once

#include "actors/operations/saga.hpp"
#include "backends/storage/storage_driver.hpp"
#include "runtime/awaited.hpp"

#include <condition_variable>
#include <map>
#include <mutex>

namespace troupe {

/// Temporary copies of an instance's root and custom volumes from one instant, which migrations send in their place.
/// A saga creates the copies, waits in its step "instance.serve", and destroys them. Thread-safe.
class source_view {
public:
  /// By the key of the instance or custom volume, followed by its ID.
  using copies = std::map<std::string, volume_id>;
  static std::string key_of(const snapshot& records, const record_key& of);

  explicit source_view(copies all) : copies_{std::move(all)} {}

  /// The step. Blocks until the view is closed or has been unused for too long, and no migration reads it any more.
  void serve(const std::string& operation);
  bool is_served_by(const std::string& operation);
  void close();
  /// The copy, which stays for as long as the pointer. The caller keeps this object alive meanwhile.
  outcome<std::shared_ptr<const volume_id>> use(const std::string& key);

  std::function<void()> on_ready; // set before the saga begins
  completion ended;               // the saga

private:
  const copies copies_;
  std::mutex lock_; // guards all below
  std::condition_variable changed_;
  std::string operation_; // empty until the copies exist
  size_t users_ = 0, uses_ = 0;
  bool is_closed_ = false;
};

/// The views of this daemon, by the secret names that their clients have chosen. Thread-safe.
class source_views {
public:
  /// Runs the view's saga on a blocking thread. `ready` is called once: when the copies exist, or with the failure.
  void open(services& with, const std::string& name, std::shared_ptr<source_view> taken, saga plan,
            std::function<void(const outcome<void>&)> ready);
  /// fault::not_found: it has ended.
  outcome<std::shared_ptr<source_view>> find(const std::string& name) const;
  void close_of(const std::string& operation) const;
  /// No view opens after this.
  void close_all() const;

private:
  struct registry {
    std::mutex lock;
    std::map<std::string, std::shared_ptr<source_view>> views;
    bool is_closed = false;
  };
  const std::shared_ptr<registry> all_ = std::make_shared<registry>(); // shared with the threads of the sagas
};

/// Whether a migration with this view expects a stopped instance, for which no view was necessary.
inline bool is_no_view(std::string_view name) { return name == "none"; }

struct view_plan {
  saga plan;
  std::shared_ptr<source_view> taken; // null: the migration of the instance alone is of one instant
  std::vector<std::string> omitted;   // POOL/NAME of the volumes that other members have, or the client may not read
};
/// Instances that write to the copied volumes are held until all copies exist.
outcome<view_plan> plan_view(const snapshot& records, const std::shared_ptr<const header>& head,
                             const std::string& instance);

/// fault::too_large if the plan's copies would take the free space that a pool keeps in reserve. Blocks.
outcome<void> check_view_space(const services& with, const saga& plan);

} // namespace troupe
