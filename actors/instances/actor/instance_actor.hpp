#pragma once

#include "actors/instances/actor/change_queue.hpp"
#include "actors/instances/actor/freezer.hpp"
#include "actors/instances/actor/guest_api_socket.hpp"
#include "actors/instances/actor/instance_files.hpp"
#include "actors/instances/actor/lifecycle.hpp"
#include "actors/instances/actor/move_guard.hpp"
#include "actors/instances/actor/restart_policy.hpp"
#include "actors/instances/actor/state_machine.hpp"
#include "actors/instances/actor/status_store.hpp"
#include "actors/instances/plans/instance_plans.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/try.hpp"

namespace troupe {

/// The actor of one instance. Each of its parts keeps its own state private.
///
/// Every request runs on a fiber of its own, from top to bottom. While a fiber waits, others run, and the guest may
/// exit. Code that has waited therefore checks whether the guest is still the same.
class instance : public instance_ref {
public:
  instance(caf::event_based_actor* self, const instance_ref& identity) : instance_ref{identity}, actor{self} {}

  caf::event_based_actor* const actor;
  status_store status{*this};
  state_machine state{*this};
  change_queue changes{*this};
  troupe::lifecycle lifecycle{*this, actor};
  troupe::freezer freezer{*this};
  restart_policy restarts{*this, actor};
  guest_api_socket guest_api{*this};
  instance_files files{*this};
  troupe::move_guard move_guard{*this, actor};
  backup_starter backups;
  /// The requests, and the background work that ends only with the actor.
  actor_fibers fibers{actor};

  /// A copy of the identity, for blocking work.
  instance_ref ref() const { return *this; }
  instance_facts facts() const;
  /// Refuses a request, with a line in the debug log.
  tl::unexpected<error> refuse(fault code, std::string_view reason) const;

  // ---- waits, for a fiber

  template <class Reply>
  outcome<Reply> ask(role whom, question<Reply> request) const {
    return await_reply<Reply>(actor, services.find(whom), std::move(request));
  }
  outcome<void> commit(const batch& change) const { return await_commit(actor, services, change); }
  /// Waits for the end of an operation, and returns its result.
  outcome<void> await_end(const std::string& operation) const;
  /// Starts, stops or freezes the instance as a client would, and waits for the end of that operation.
  outcome<void> change_state(const envelope<schema::ChangeInstanceState>& request);
  /// The volume stays mounted until the last copy of the result is destroyed.
  outcome<root_mount> mount_root(const std::string& pool) const;

  // These run `work` on another thread. It may use the fiber's local variables, but no part of the actor.

  template <class Work>
  auto blocking(Work work) const {
    return run_blocking(services.blocking, std::move(work));
  }
  /// For short work that must not wait for other work, such as a kill.
  template <class Work>
  auto urgent(Work work) const {
    return run_blocking(*services.urgent, std::move(work));
  }
  /// For work that enters the guest and may hang there. It takes no thread from other instances.
  template <class Work>
  std::invoke_result_t<Work&> inside_guest(Work work) const {
    auto result = await_task(keyed_submitter(services.blocking, key()), std::move(work));
    if (!result) return refuse(fault::busy, "The instance is handling too many requests; try again");
    return std::move(*result);
  }
};

} // namespace troupe
