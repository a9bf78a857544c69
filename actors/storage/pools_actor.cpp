#include "actors/storage/pool_data.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/try.hpp"

#include "actors/messaging/ask.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/records/member_parts.hpp"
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
#include <deque>

namespace troupe {
namespace {

struct pools_data {
  services& with;
  caf::event_based_actor* self;
  child_set all;
  // PROJECT/POOL/VOLUME, or POOL/ for the pool itself -> what waits for the end of its change.
  std::map<std::string, std::deque<std::function<void()>>> changing;
  std::map<std::string, std::pair<std::string, std::string>> ends; // operation -> what it changes, and what it claimed
  backup_starter backups;
};
using pools_ptr = std::shared_ptr<pools_data>;

caf::actor add(const pools_ptr& me, const std::string& name, const driver_ptr& driver) {
  me->with.pools->enter(name, driver);
  auto start = [&with = me->with, name, driver](caf::event_based_actor* actor) {
    return pool(actor, with, name, driver);
  };
  return me->all.start(name, start, "storage-pool/" + name);
}

void remove(const pools_ptr& me, const std::string& name) {
  me->all.stop(name);
  me->with.pools->forget(name);
  resolve_pool_warnings(me->with, name);
}

void open_recorded(const pools_ptr& me) {
  auto records = me->with.db.read();
  records.scan(table_here(records, table::pools), "", [&](std::string_view key, std::string_view bytes) {
    message<schema::PoolSpec>::from_bytes(bytes).read([&](schema::PoolSpec::Reader p) {
      auto driver = me->with.pools->find(key); // of the actor that was here before
      if (!driver) driver = make_driver(me->with, std::string{key}, text(p.getDriver()), to_map(p.getConfig()));
      if (driver)
        tell(me->self, add(me, std::string{key}, driver), open_pool{});
      else
        log().error("Pool {}: no driver \"{}\"", key, view(p.getDriver()));
    });
    return true;
  });
}

answers<operation_record> begin(const pools_ptr& me, outcome<std::shared_ptr<saga>> plan) {
  if (!plan) return plan.error();
  return hand_over(me->self, me->with.find(role::operations), begin_saga{*plan});
}

// ---- one change of each pool and of each custom volume after the other

using planner = std::function<outcome<std::shared_ptr<saga>>()>;

void serve_next(const pools_ptr& me, const std::string& what) {
  auto at = me->changing.find(what);
  if (at == me->changing.end()) return;
  if (at->second.empty()) {
    me->changing.erase(at);
    return;
  }
  auto next = std::move(at->second.front());
  at->second.pop_front();
  next();
}

void change_ended(const pools_ptr& me, const std::string& what, const std::string& claimant) {
  if (!claimant.empty()) send(me->self, me->with.find(role::instances), release_use{claimant});
  serve_next(me, what);
}

void submit(const pools_ptr& me, const std::shared_ptr<saga>& plan, const std::string& what,
            const sure_promise& promise) {
  auto claimant = plan->claim ? plan->claimant : std::string{};
  auto begun = [me, what, claimant, promise](const outcome<operation_record>& record) {
    if (record)
      me->ends.emplace(id_of(*record), std::pair{what, claimant});
    else
      change_ended(me, what, claimant);
    answer(promise, record);
  };
  ask<operation_record>(me->self, me->with.find(role::operations), begin_saga{plan}, begun);
}

void begin_change(const pools_ptr& me, const planner& make, const std::string& what, const sure_promise& promise) {
  auto made = make();
  if (!made) {
    promise.deliver(made.error());
    return serve_next(me, what);
  }
  auto plan = *made;
  plan->owner = me->self;
  if (!plan->claim) return submit(me, plan, what, promise);
  auto granted = [me, plan, what, promise](const outcome<void>& yes) {
    if (yes) return submit(me, plan, what, promise);
    promise.deliver(yes.error());
    serve_next(me, what);
  };
  ask<void>(me->self, me->with.find(role::instances), claim_use{plan->claimant, plan->claimant, *plan->claim}, granted);
}

answers<operation_record> change(const pools_ptr& me, const std::string& what, const planner& make) {
  constexpr size_t waiting_most = 64;
  auto promise = promise_of(me->self);
  auto work = [me, make, what, promise] { begin_change(me, make, what, promise); };
  auto [at, idle] = me->changing.try_emplace(what);
  if (idle)
    work();
  else if (at->second.size() >= waiting_most)
    promise.deliver(error{fault::busy, "Too many changes of " + what + " are waiting; try again"});
  else
    at->second.push_back(work);
  return promise;
}

// The volume may move to another member while the request waits for its turn.
template <class Request>
answers<operation_record> change_volume(const pools_ptr& me, const std::string& name, const Request& request) {
  constexpr bool creates = std::is_same_v<Request, create_volume> || std::is_same_v<Request, import_volume_backup>;
  std::shared_ptr<const header> head;
  if constexpr (requires { request.head; })
    head = request.head;
  else
    head = request.request.head;
  auto where = place_of(me->with.db.read(), *head, request.pool, name);
  return change(me, where.key(), [me, request, where]() -> outcome<std::shared_ptr<saga>> {
    auto records = me->with.db.read();
    if (!creates) TRY(check_not_on_other_member(records, where));
    auto plan = TRY(plan_of(records, request));
    TRY(keep_in_trash(me->with, *plan));
    return plan;
  });
}

void on_end(const pools_ptr& me, const operation_ended& over) {
  auto at = me->ends.find(over.id());
  if (at == me->ends.end()) return;
  auto [volume, claimant] = std::move(at->second);
  me->ends.erase(at);
  change_ended(me, volume, claimant);
}

// ---- steps

config_map config_of(const saga_step& step) {
  auto config = step.args;
  std::erase_if(config, [](auto& entry) { return entry.first.starts_with('@'); });
  return config;
}

bool has_pool(const pools_ptr& me, const std::string& name) {
  auto records = me->with.db.read();
  return records.get(table_here(records, table::pools), name).has_value();
}

// Makes or removes the pool itself; what lies in it belongs to its actor.
void change_pool(const pools_ptr& me, const std::string& operation, const saga_step& step, bool make,
                 const std::function<void(const outcome<void>&)>& then) {
  auto name = std::string{get(step.args, "@pool")};
  if (!make && has_pool(me, name)) return then({}); // another operation has created it again
  // The one that its actor has, if there is one: its calls wait for each other.
  auto driver = me->with.pools->find(name);
  if (!driver) driver = make_driver(me->with, name, std::string{get(step.args, "@driver")}, config_of(step));
  if (!driver) return then(fail(fault::internal, "No driver for pool " + name));
  if (!make) remove(me, name);
  on_thread_of(
      me->with.pools->threads_of(name), me->self,
      [driver, make, had_volumes = step.kind == "pool.destroy", keeps = step.args.contains("@keeps"), name, operation,
       &db = me->with.db]() -> outcome<void> {
        if (keeps) return driver->close();
        if (had_volumes && driver->open()) // else there is nothing left of it
          TRY(vacate_pool({db, name, *driver, operation}, true));
        if (!make) return driver->destroy();
        TRY(driver->create());
        return driver->open();
      },
      [me, then, name, driver, make](const outcome<void>& done) {
        if (done && make) tell(me->self, add(me, name, driver), open_pool{});
        then(done);
      });
}

// A pool that was there before: it is brought up, and never destroyed.
void take_pool(const pools_ptr& me, const saga_step& step, const step_promise& promise) {
  auto name = std::string{get(step.args, "@pool")};
  auto driver = make_driver(me->with, name, std::string{get(step.args, "@driver")}, config_of(step));
  if (!driver) return promise.deliver(error{fault::internal, "No driver for pool " + name});
  on_thread_of(
      me->with.pools->threads_of(name), me->self, [driver] { return driver->open(); },
      [me, promise, name, driver](const outcome<void>& done) {
        if (!done) return promise.deliver(done.error());
        tell(me->self, add(me, name, driver), open_pool{});
        promise.deliver(step_done{});
      });
}

void let_pool_go(const pools_ptr& me, const saga_step& step, const undo_promise& promise) {
  auto name = std::string{get(step.args, "@pool")};
  if (has_pool(me, name)) return promise.deliver();
  remove(me, name);
  on_thread_of(
      me->with.pools->threads_of(name), me->self,
      [driver = make_driver(me->with, name, std::string{get(step.args, "@driver")}, config_of(step))] {
        return driver ? driver->close() : outcome<void>{};
      },
      [promise](const outcome<void>& done) { // instances of before may run there
        !done&& done.error().code != fault::in_use ? promise.deliver(done.error()) : promise.deliver();
      });
}

step_promise change_pool_in_turn(const pools_ptr& me, const step_act& act) {
  return in_turn(me->self, me->with, act, [me, act](const step_promise& promise) {
    change_pool(me, act.operation(), act.step(), act.kind() == "pool.create",
                [promise](auto& done) { answer_step(promise, done); });
  });
}

undo_promise undo_pool_in_turn(const pools_ptr& me, const step_undo& undo) {
  return in_turn(me->self, me->with, undo, [me, undo](const undo_promise& promise) {
    change_pool(me, undo.operation(), undo.step(), false, [promise](auto& done) { answer(promise, done); });
  });
}

template <class Request>
answers<typename Request::reply_type> to_pool(const pools_ptr& me, const std::string& name, const Request& request) {
  auto child = me->all.find(name);
  if (!child) return error{fault::not_found, "Storage pool not found"};
  return hand_over(me->self, child, request);
}

// What lay in a pool went with it.
bool went_with_pool(const pools_ptr& me, const saga_step& step) {
  auto pool = std::string{get(step.args, "pool")};
  return !me->all.find(pool) && !has_pool(me, pool);
}

answers<step_done> do_in_pool(const pools_ptr& me, const step_act& act) {
  bool removes = has_word("volume.destroy image.unload bucket.verify", act.kind());
  if (removes && (went_with_pool(me, act.step()) || is_released(me->with, act.arg("pool")))) return step_done{};
  return to_pool(me, std::string{act.arg("pool")}, act);
}

answers<void> undo_by_pool(const pools_ptr& me, const step_undo& undo) {
  if (went_with_pool(me, undo.step())) return {};
  return to_pool(me, std::string{undo.arg("pool")}, undo);
}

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
  auto me = std::make_shared<pools_data>(pools_data{with, self, {self, with, "pool"}});
  self->attach_functor([me] { me->changing.clear(); }); // what waits refers to us, and would never be answered
  open_recorded(me);
  me->all.supervise(
      [me](const std::string& name, bool) { tell(me->self, add(me, name, me->with.pools->find(name)), open_pool{}); });
  return handlers{
      [me](const envelope<schema::PoolsPost>& request) {
        auto name = request.body.read([](auto post) { return text(post.getName()); });
        return change(me, name + '/', [me, request] { return plan_pool(me->with, request); });
      },
      [me](const recover_pool& request) {
        auto name = request.request.body.read([](auto post) { return text(post.getName()); });
        return change(me, name + '/', [me, request] { return plan_pool(me->with, request); });
      },
      [me](const delete_pool& request) {
        return change(me, request.pool + '/', [me, request] { return plan_pool(me->with, request); });
      },
      [me](const update_pool& request) {
        return change(me, request.pool + '/', [me, request] { return plan_pool(me->with, request); });
      },
      [me](const follow_record_of& request) {
        return change(me, request.key + '/', [me, request] { return plan_pool(me->with, request); });
      },
      [me](const create_volume& request) -> answers<operation_record> {
        // It takes no turn here: its server would decide how long the changes of that name wait.
        if (is_download(request)) return hand_over(me->self, me->with.find(role::images), request);
        if (member_of_source(me->with.db.read(), request) != 0)
          return hand_over(me->self, me->with.find(role::moves), request);
        auto name = request.request.body.read([](auto post) { return text(post.getName()); });
        return change_volume(me, name, request);
      },
      [me](const update_volume& request) { return change_volume(me, request.name, request); },
      [me](const move_volume& request) { return change_volume(me, request.name, request); },
      [me](const delete_volume& request) { return change_volume(me, request.name, request); },
      [me](const restore_volume& request) { return change_volume(me, request.name, request); },
      [me](const snapshot_volume& request) { return change_volume(me, request.name, request); },
      [me](const change_volume_snapshot& request) { return change_volume(me, request.name, request); },
      [me](const import_volume_backup& request) { return change_volume(me, request.name, request); },
      // These wait for no other change, and none waits for them: packing takes its time.
      [me](const back_up_volume& request) {
        return me->backups.start(me->self, me->with, plan_of(me->with.db.read(), request, me->backups));
      },
      [me](const change_volume_backup& request) { return begin(me, plan_of(me->with.db.read(), request)); },
      [me](const operation_ended& over) { on_end(me, over); },
      [me](const borrow_volume& request) { return to_pool(me, request->getPool(), request); },
      [me](const borrow_driver& request) { return to_pool(me, request->getPool(), request); },
      [me](const step_act& act) -> answers<step_done> {
        if (act.kind() == "pool.create" || act.kind() == "pool.destroy") return change_pool_in_turn(me, act);
        if (act.kind() == "pool.take")
          return in_turn(me->self, me->with, act,
                         [me, act](const auto& promise) { take_pool(me, act.step(), promise); });
        return do_in_pool(me, act);
      },
      [me](const step_undo& undo) -> answers<void> {
        if (undo.kind() == "pool.take")
          return in_turn(me->self, me->with, undo,
                         [me, undo](const auto& promise) { let_pool_go(me, undo.step(), promise); });
        if (undo.kind() == "pool.create") return undo_pool_in_turn(me, undo);
        return undo_by_pool(me, undo);
      },
      [me](const step_interrupt& stop) {
        if (auto child = me->all.find(std::string{stop.arg("pool")})) send(me->self, child, stop);
      },
      [](const resume& back) { back.run(); },
  };
}

saga_step copy_step(const std::string& pool, const std::string& volume, const std::string& from_pool,
                    const std::string& from, const std::string& size) {
  saga_step step{"volume.copy", {{"pool", pool}, {"volume", volume}, {"from", from}}};
  if (from_pool != pool) step.args.emplace("from_pool", from_pool);
  if (!size.empty()) step.args.emplace("size", size);
  return step;
}

} // namespace troupe
