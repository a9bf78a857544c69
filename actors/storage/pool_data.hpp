#pragma once

#include "actors/messaging/pool_drivers.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_owner.hpp"
#include "backends/cancel_token.hpp"

namespace troupe {

// The state of a POOL actor, which its files share.

/// One unpacking of an image, and the operations that wait for it.
struct image_load {
  struct waiter {
    std::string operation;
    std::function<void(outcome<void>)> then;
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
  std::string failed_growth;                                        // the operation
  bool emptying = false, empty_again = false;
  bool has_stuck_trash = false, is_checkpoint_due = false;

  std::map<pool_trouble, std::string> troubles = {}; // as last reported
  bool was_checked = false, is_checking = false;
  uint64_t checks = 0; // a timer counts only if no check has started since it was set
  std::chrono::seconds retry_after{0};
};
using pool_ptr = std::shared_ptr<pool_data>;

/// Runs `work` on one of the pool's own threads, and `then(result)` back in the actor.
template <class Work, class Then>
void on_pool_thread(const pool_ptr& me, Work work, Then then) {
  on_thread_of(me->with.pools->threads_of(me->name), me->self, std::move(work), std::move(then));
}

// ---- pool_images.cpp

/// According to the records, and nobody is unpacking it again.
bool is_unpacked(const pool_data& me, const std::string& fingerprint);
/// Calls `then` when the image is unpacked in the pool. Many may ask at once; it is unpacked once.
void with_image(const pool_ptr& me, const std::string& fingerprint, const std::string& operation,
                std::function<void(outcome<void>)> then);
/// An operation that waits for an image fails at once. The unpacking ends with the last of them.
void stop_waiting_for_image(const pool_ptr& me, const std::string& operation);
/// Destroys the volume of an image that has no record, unless an overlay stands on it.
void unload_image(const pool_ptr& me, const std::string& fingerprint, const step_promise& promise);
/// Destroys the image volumes that have no record. Blocks.
outcome<void> sweep_images(const store& db, const std::string& pool, storage_driver& driver);

// ---- pool_watch.cpp

void empty_trash(const pool_ptr& me);
/// Sets a timer for the driver's checkpoint, so that the changes until then share one.
void checkpoint_later(const pool_ptr& me);
/// Opens the pool if it needs that, reports its troubles as warnings and events, and sets the timer for the next check.
/// `then` gets the result of opening.
void check_pool(const pool_ptr& me, bool opens, const std::function<void(const outcome<void>&)>& then = nullptr);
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
