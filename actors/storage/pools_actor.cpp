#include "actors/storage/pool_data.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/try.hpp"

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/change_queues.hpp"
#include "actors/storage/pool_plans.hpp"
#include "actors/storage/pool_site.hpp"
#include "actors/storage/trash_plans.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_import.hpp"
#include "actors/storage/volume_owner.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

// The arguments of the steps that create, take and destroy a pool are its config, and a few keys that begin with "@".

std::string pool_of_step(const saga_step& step) { return std::string{get(step.args, "@pool")}; }

outcome<driver_ptr> new_driver_for(const services& with, const saga_step& step) {
  auto config = step.args;
  std::erase_if(config, [](const auto& entry) { return entry.first.starts_with('@'); });
  auto driver = make_driver(with, pool_of_step(step), std::string{get(step.args, "@driver")}, config);
  if (!driver) return fail(fault::internal, "No driver for pool " + pool_of_step(step));
  return driver;
}

/// The driver of the pool's actor, if there is one, because the calls of one driver wait for each other.
outcome<driver_ptr> driver_for(const services& with, const saga_step& step) {
  if (auto driver = with.pools->find(pool_of_step(step))) return driver;
  return new_driver_for(with, step);
}

/// Blocks.
outcome<void> destroy_storage(services& with, storage_driver& driver, const std::string& operation,
                              const saga_step& step) {
  if (step.args.contains("@keeps")) return driver.close();
  const auto name = pool_of_step(step);
  if (step.kind == "pool.destroy" && driver.open()) // otherwise it has never had volumes, or nothing is left of it
    TRY(vacate_pool({with.db, name, driver, operation}, true));
  return driver.destroy();
}

/// Creates and deletes pools, plans the changes of custom volumes, and passes steps to the actor of their pool.
class pools_actor {
public:
  pools_actor(caf::event_based_actor* self, services& with)
      : self_{self}, with_{with}, children_{self, with, "pool"}, changes_{self, with}, fibers_{self} {
    open_recorded();
    children_.supervise([this](const std::string& name, bool) { start_pool(name, with_.pools->find(name)); });
  }

  handlers messages() { return pool_requests().with(volume_requests()).with(steps()); }

private:
  handlers pool_requests() {
    return handlers{
        [this](const envelope<schema::PoolsPost>& request) {
          return change_pool(request.body.view()->getName(), request);
        },
        [this](const recover_pool& request) { return change_pool(request.request.body.view()->getName(), request); },
        [this](const delete_pool& request) { return change_pool(request.pool, request); },
        [this](const update_pool& request) { return change_pool(request.pool, request); },
        [this](const follow_record_of& request) { return change_pool(request.key, request); },
        [this](const borrow_volume& request) { return pass_to_pool(request->getPool(), request); },
        [this](const borrow_driver& request) { return pass_to_pool(request->getPool(), request); },
    };
  }

  handlers volume_requests() {
    return handlers{
        [this](const create_volume& request) -> answers<operation_record> {
          // A download takes no turn here: its server would decide how long the changes of that name wait.
          if (is_download(request)) return hand_over(self_, with_.find(role::images), request);
          if (member_of_source(with_.db.read(), request) != 0)
            return hand_over(self_, with_.find(role::moves), request);
          return change_volume(request.request.body.view()->getName(), request);
        },
        [this](const update_volume& request) { return change_volume(request.name, request); },
        [this](const move_volume& request) { return change_volume(request.name, request); },
        [this](const delete_volume& request) { return change_volume(request.name, request); },
        [this](const restore_volume& request) { return change_volume(request.name, request); },
        [this](const snapshot_volume& request) { return change_volume(request.name, request); },
        [this](const change_volume_snapshot& request) { return change_volume(request.name, request); },
        [this](const import_volume_backup& request) { return change_volume(request.name, request); },
        // These wait for no other change, and none waits for them, because packing takes long.
        [this](const back_up_volume& request) {
          return backups_.start(self_, with_, plan_of(with_.db.read(), request, backups_));
        },
        [this](const change_volume_backup& request) -> answers<operation_record> {
          const auto plan = plan_of(with_.db.read(), request);
          if (!plan) return plan.error();
          return hand_over(self_, with_.find(role::operations), begin_saga{*plan});
        },
    };
  }

  handlers steps() {
    return handlers{
        [this](const step_act& act) { return run_step(act); },
        [this](const step_undo& undo) { return undo_step(undo); },
        [this](const step_interrupt& step) {
          if (const auto child = children_.find(std::string{step.arg("pool")})) send(self_, child, step);
        },
        [this](const operation_ended& ended) { changes_.end(ended.id()); },
        [](const resume& continuation) { continuation.run(); },
    };
  }

  // ---- the actors of the pools

  void open_recorded() {
    const auto records = with_.db.read();
    records.scan(table_here(records, table::pools), "", [&](std::string_view key, std::string_view bytes) {
      const std::string name{key};
      const auto spec = message<schema::PoolSpec>::from_bytes(bytes).view();
      auto driver = with_.pools->find(name); // from before this actor's restart
      if (!driver) driver = make_driver(with_, name, text(spec->getDriver()), to_map(spec->getConfig()));
      if (driver)
        start_pool(name, driver);
      else
        log().error("Pool {}: no driver \"{}\"", name, view(spec->getDriver()));
      return true;
    });
  }

  void start_pool(const std::string& name, const driver_ptr& driver) {
    with_.pools->enter(name, driver);
    const auto behavior = [&with = with_, name, driver](caf::event_based_actor* child) {
      return pool(child, with, name, driver);
    };
    tell(self_, children_.start(name, behavior, "storage-pool/" + name), open_pool{});
  }

  void stop_pool(const std::string& name) {
    children_.stop(name);
    with_.pools->forget(name);
    resolve_pool_warnings(with_, name);
  }

  bool is_recorded(const std::string& name) const {
    const auto records = with_.db.read();
    return records.get(table_here(records, table::pools), name).has_value();
  }

  template <class Request>
  answers<typename Request::reply_type> pass_to_pool(const std::string& name, const Request& request) {
    const auto child = children_.find(name);
    if (!child) return error{fault::not_found, "Storage pool not found"};
    return hand_over(self_, child, request);
  }

  // ---- requests

  answers<operation_record> queue_change(std::string key, change_queues::planner make_plan) {
    return fibers_.reply_with(
        [this, key = std::move(key), make_plan = std::move(make_plan)] { return changes_.begin(key, make_plan); });
  }

  template <class Request>
  answers<operation_record> change_pool(const std::string& name, const Request& request) {
    return queue_change(name + '/', [&with = with_, request] { return plan_pool(with, request); });
  }

  template <class Request>
  answers<operation_record> change_volume(const std::string& name, const Request& request) {
    constexpr bool creates = std::is_same_v<Request, create_volume> || std::is_same_v<Request, import_volume_backup>;
    std::shared_ptr<const header> head;
    if constexpr (requires { request.head; })
      head = request.head;
    else
      head = request.request.head;
    const auto place = place_of(with_.db.read(), *head, request.pool, name);
    return queue_change(place.key(), [&with = with_, request, place]() -> outcome<std::shared_ptr<saga>> {
      const auto records = with.db.read();
      if (!creates) TRY(check_not_on_other_member(records, place)); // it may have moved while the request waited
      auto plan = TRY(plan_of(records, request));
      TRY(keep_in_trash(with, *plan));
      return plan;
    });
  }

  // ---- steps

  answers<step_done> run_step(const step_act& act) {
    const auto kind = act.kind();
    if (kind == "pool.create" || kind == "pool.take")
      return fibers_.reply_in_turn(with_, act, [this, act] { return as_step_reply(add_pool(act.step())); });
    if (kind == "pool.destroy")
      return fibers_.reply_in_turn(with_, act,
                                   [this, act] { return as_step_reply(destroy_pool(act.operation(), act.step())); });
    const std::string name{act.arg("pool")};
    const bool removes = has_word("volume.destroy image.unload bucket.verify", kind);
    if (removes && (is_deleted(name) || is_released(with_, name))) return step_done{};
    return pass_to_pool(name, act);
  }

  answers<void> undo_step(const step_undo& undo) {
    if (undo.kind() == "pool.take")
      return fibers_.reply_in_turn(with_, undo, [this, undo] { return release_pool(undo.step()); });
    if (undo.kind() == "pool.create")
      return fibers_.reply_in_turn(with_, undo, [this, undo] { return destroy_pool(undo.operation(), undo.step()); });
    const std::string name{undo.arg("pool")};
    if (is_deleted(name)) return {};
    return pass_to_pool(name, undo);
  }

  /// Its volumes were deleted with it.
  bool is_deleted(const std::string& name) const { return !children_.find(name) && !is_recorded(name); }

  /// "pool.create" creates the storage, and "pool.take" opens one that exists.
  outcome<void> add_pool(const saga_step& step) {
    const bool creates = step.kind == "pool.create";
    const auto name = pool_of_step(step);
    const auto driver = TRY(creates ? driver_for(with_, step) : new_driver_for(with_, step));
    TRY(run_blocking(with_.pools->threads_of(name), [&]() -> outcome<void> {
      if (creates) TRY(driver->create());
      return driver->open();
    }));
    start_pool(name, driver);
    return {};
  }

  outcome<void> destroy_pool(const std::string& operation, const saga_step& step) {
    const auto name = pool_of_step(step);
    if (is_recorded(name)) return {}; // another operation has created it again
    const auto driver = TRY(driver_for(with_, step));
    stop_pool(name);
    return run_blocking(with_.pools->threads_of(name),
                        [&, &with = with_] { return destroy_storage(with, *driver, operation, step); });
  }

  /// Undoes "pool.take". The storage existed before, so it is never destroyed.
  outcome<void> release_pool(const saga_step& step) {
    const auto name = pool_of_step(step);
    if (is_recorded(name)) return {};
    stop_pool(name);
    const auto driver = new_driver_for(with_, step);
    if (!driver) return {}; // so it was never opened
    auto closed = run_blocking(with_.pools->threads_of(name), [&] { return (*driver)->close(); });
    const bool has_running_instances = !closed && closed.error().code == fault::in_use;
    return has_running_instances ? outcome<void>{} : closed;
  }

  caf::event_based_actor* const self_;
  services& with_;
  child_set children_;
  change_queues changes_;
  backup_starter backups_;
  actor_fibers fibers_;
};

} // namespace

driver_ptr make_driver(const services& with, const std::string& pool, const std::string& driver,
                       const config_map& config) {
  pool_place place{pool, with.dir.storage_pools + "/" + pool, with.dir.disks};
  place.aside = [all = with.pools.get(), pool](const std::function<void()>& work) {
    if (!all->threads_of(pool).submit(work)) work();
  };
  return make_storage_driver(driver, std::move(place), config);
}

outcome<driver_ptr> await_driver(const services& with, std::string_view pool) {
  if (auto driver = with.pools->find_opened(pool)) return driver;
  // The answer is not needed: the driver outlives a pool's actor that has failed.
  ask_and_wait(with.system, with.find(role::pools), borrow_driver{std::string{pool}});
  return driver_of_pool(with, pool);
}

outcome<driver_ptr> driver_of_pool(const services& with, std::string_view pool) {
  auto driver = with.pools->find(pool);
  if (!driver) return fail(fault::not_found, "Storage pool not found");
  return driver;
}

caf::behavior pools(caf::event_based_actor* self, services& with) {
  return make_actor_state<pools_actor>(self, with).messages();
}

saga_step copy_step(const std::string& pool, const std::string& volume, const std::string& from_pool,
                    const std::string& from, const std::string& size) {
  saga_step step{"volume.copy", {{"pool", pool}, {"volume", volume}, {"from", from}}};
  if (from_pool != pool) step.args.emplace("from_pool", from_pool);
  if (!size.empty()) step.args.emplace("size", size);
  return step;
}

} // namespace troupe
