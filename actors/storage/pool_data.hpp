#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_owner.hpp"
#include "backends/cancel_token.hpp"
#include "runtime/fiber_mutex.hpp"

namespace troupe {

// The state of a POOL actor, which its files share. Its requests run on fibers.

/// One unpacking of an image, and the operations that wait for it.
struct image_load {
  struct waiter {
    std::string operation;
    awaited<outcome<void>> result = {};
  };
  std::vector<waiter> waiters;
  std::shared_ptr<cancel_token> stop = std::make_shared<cancel_token>();
};

struct pool_data {
  services& with;
  caf::event_based_actor* self;
  std::string name;
  driver_ptr driver;
  std::map<std::string, image_load> loading = {};                   // by image
  std::map<std::string, std::shared_ptr<cancel_token>> copies = {}; // by operation
  std::string failed_growth = {};                                   // the operation
  bool emptying = false, empty_again = false;
  bool has_stuck_trash = false, is_checkpoint_due = false;

  std::map<pool_trouble, std::string> troubles = {}; // as last reported
  fiber_mutex checking = {};
  bool was_checked = false;
  uint64_t checks = 0; // a timer counts only if no check has started since it was set
  std::chrono::seconds retry_after{0};
  actor_fibers fibers{self};
};

/// Runs `work` on one of the pool's own threads, and waits for its result.
template <class Work>
auto on_pool_thread(pool_data& me, Work work) {
  return run_blocking(me.with.pools->threads_of(me.name), std::move(work));
}

// ---- pool_images.cpp

/// According to the records, and nobody is unpacking it again.
bool is_unpacked(const pool_data& me, const std::string& fingerprint);
/// Returns when the image is unpacked in the pool. Many may ask at once; it is unpacked once.
outcome<void> await_image(pool_data& me, const std::string& fingerprint, const std::string& operation);
/// An operation that waits for an image fails at once. The unpacking ends with the last of them.
void stop_waiting_for_image(pool_data& me, const std::string& operation);
/// Destroys the volume of an image that has no record, unless an overlay stands on it.
outcome<void> unload_image(pool_data& me, const std::string& fingerprint);
/// Destroys the image volumes that have no record. Blocks.
outcome<void> sweep_images(const store& db, const std::string& pool, storage_driver& driver);

// ---- pool_watch.cpp

/// In the background.
void empty_trash(pool_data& me);
/// Sets a timer for the driver's checkpoint, so that the changes until then share one.
void checkpoint_later(pool_data& me);
/// Opens the pool if it needs that, reports its troubles as warnings and events, and sets the timer for the next check.
/// Returns the result of opening.
outcome<void> check_pool(pool_data& me, bool opens);
/// The same in the background, unless a check is under way.
void start_pool_check(pool_data& me, bool opens);
/// The error for a request while the pool is known to be unavailable.
std::optional<error> unavailability(const pool_data& me);
void resolve_pool_warnings(const services& with, const std::string& pool);

// ---- pool_steps.cpp

/// Runs a step that needs nothing but the driver. Blocks.
outcome<void> act_in_pool(const volume_work& at, const saga_step& step);
outcome<void> undo_in_pool(const volume_work& at, const saga_step& step);
/// Creates the step's volume by `make`, and gives it the step's size.
outcome<void> make_limited(const volume_work& at, const saga_step& step,
                           const std::function<outcome<void>(const volume_id&, const volume_request&)>& make);

} // namespace troupe
