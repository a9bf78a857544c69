#pragma once

#include "actors/messaging/mail.hpp"
#include "actors/messaging/step_turns.hpp"
#include "backends/instance/id_range.hpp"
#include "messages/instance.capnp.h"
#include "persist/store.hpp"
#include "runtime/blocking_pool.hpp"
#include "runtime/log.hpp"
#include "runtime/state_dir.hpp"

#include <atomic>
#include <caf/actor.hpp>
#include <caf/fwd.hpp>
#include <memory>
#include <optional>
#include <string>

namespace troupe {

class share_ledger;
std::shared_ptr<share_ledger> make_share_ledger();

/// The addressable parts of the tree. A restarted actor has a new handle: look it up by its role at every use.
enum class role : uint8_t {
  store,
  events,
  operations,
  images,
  pools,
  archives,
  networks,
  ovn,
  resources,
  instances,
  server,
  sinks,
  certificates,
  scheduler,
  backups,
  identities,
  members,
  news,
  follower,
  moves,
  lease,
  cloud,
  usage,
  trash,
  doors, // from here on the gateway's actors; this one has the listeners
  apply,
  acme,
  rest_door,
  bus_door,
};
constexpr size_t role_count = 29;

// Only declared: nearly every actor includes this header, and would be compiled again when one of them changes.
class image_store;
class instance_driver;
class loop;
class actor_directory;
std::shared_ptr<actor_directory> make_actor_directory();
class figures;
std::shared_ptr<figures> make_figures();
class pool_drivers;
std::shared_ptr<pool_drivers> make_pool_drivers();
class network_driver;
using driver_lookup = const network_driver* (*)(std::string_view type);
class host_watch;
class cluster_view;
std::shared_ptr<cluster_view> make_cluster_view();
struct pin_table;
std::shared_ptr<pin_table> make_pin_table();
class readiness;
std::shared_ptr<readiness> make_readiness();
class saga_owners;
std::shared_ptr<saga_owners> make_saga_owners();

/// What the actors share: the outside world behind narrow interfaces. Built by main, outlives every actor.
/// All members are thread-safe.
struct services {
  caf::actor_system& system;
  loop& io;
  blocking_pool& blocking;
  store& db;
  instance_driver& containers;
  instance_driver& machines; // runs virtual machines
  image_store& image_files;
  state_dir dir;
  std::string server_name; // of the host; own_name has that of a member
  id_range ids; // what unprivileged instances may use on this host (root's line of /etc/subuid, or LXD's default)
  std::shared_ptr<step_turns> turns = std::make_shared<step_turns>();
  std::shared_ptr<figures> counted = make_figures();
  std::shared_ptr<actor_directory> actors = make_actor_directory();
  std::shared_ptr<pool_drivers> pools = make_pool_drivers();
  std::shared_ptr<cluster_view> cluster = make_cluster_view();
  std::shared_ptr<readiness> ready = make_readiness();
  std::shared_ptr<pin_table> pins = make_pin_table();
  std::shared_ptr<saga_owners> owners = make_saga_owners();
  // Beside `blocking`, which is for short work: see "Threads" in docs/architecture.md.
  std::shared_ptr<blocking_pool> urgent = std::make_shared<blocking_pool>(24); // stops, firewall repairs, revocation
  /// Work that takes as long as its data. Archives and migrations are keyed by their project.
  std::shared_ptr<blocking_pool> long_work = std::make_shared<blocking_pool>(64, keyed_limits{1024, 64, 4096});
  /// For work that takes as long as its client. An export is keyed by its project.
  std::shared_ptr<blocking_pool> exports = std::make_shared<blocking_pool>(32, keyed_limits{1024, 32, 1024});
  /// Health probes, keyed by their project.
  std::shared_ptr<blocking_pool> probes = std::make_shared<blocking_pool>(1, keyed_limits{1024, 64, 65536});
  /// The number of open watches. Without one, the store does not collect the keys of changed records for them.
  std::shared_ptr<std::atomic<size_t>> watches = std::make_shared<std::atomic<size_t>>();
  std::shared_ptr<share_ledger> shares = make_share_ledger();
  /// The daemon ends. Jobs stay at their waits from then on, and the next daemon resumes them.
  std::shared_ptr<std::atomic<bool>> is_stopping = std::make_shared<std::atomic<bool>>();
  driver_lookup network_drivers = nullptr;
  host_watch* kernel = nullptr; // reports changes of the host's network; null in tests without a host
  std::chrono::steady_clock::time_point started = std::chrono::steady_clock::now();

  instance_driver& driver(schema::InstanceType type) const {
    return type == schema::InstanceType::VIRTUAL_MACHINE ? machines : containers;
  }
  caf::actor find(role who) const;
  void enter(role who,
             const caf::actor& self) const; // whoever starts the actor makes it known, before it can be asked for
  void forget_all() const;                  // at the end, when none of them runs any more
};

/// A task for any thread, which runs `work` and then has the actor run `then(result)`.
template <class Work, class Then>
auto reporting_to(caf::event_based_actor* self, Work work, Then then) {
  return [back = handle_of(self), work = std::move(work), then = std::move(then)]() mutable {
    auto value = std::make_shared<std::invoke_result_t<Work&>>(work());
    post(back, resume{[then, value]() mutable { then(std::move(*value)); }});
  };
}

/// Runs `work` on one of these threads and `then(result)` back in the actor.
template <class Work, class Then>
void on_thread_of(blocking_pool& threads, caf::event_based_actor* self, Work work, Then then) {
  if (!threads.submit(reporting_to(self, std::move(work), then)))
    then(std::invoke_result_t<Work&>{fail(fault::busy, "The server is overloaded; try again")});
}

/// The same on a blocking thread that all share.
template <class Work, class Then>
void on_blocking_thread(caf::event_based_actor* self, services& with, Work work, Then then) {
  on_thread_of(with.blocking, self, std::move(work), std::move(then));
}

/// Performs a step when its operation's turn comes: perform(promise), whose answer ends the turn.
template <class Step, class Perform, class Promise = reply_promise<typename Step::reply_type>>
Promise in_turn(caf::event_based_actor* self, services& with, const Step& step, Perform perform) {
  auto promise = promise_of(self);
  auto back = handle_of(self);
  auto turn = with.turns->take(step.operation(), [back, promise, perform](step_turns::turn mine) {
    promise.hold(std::move(mine));
    post(back, resume{[promise, perform] { perform(Promise{promise}); }});
  });
  if (turn) {
    promise.hold(std::move(turn));
    perform(Promise{promise});
  }
  return promise;
}

} // namespace troupe
