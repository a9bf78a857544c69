#include "actors/messaging/ask.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/members.hpp"
#include "actors/storage/bucket_steps.hpp"
#include "actors/storage/pool_data.hpp"
#include "actors/storage/volume_download.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volumes.hpp"
#include "backends/storage/disk_import.hpp"
#include "backends/storage/foreign_files.hpp"
#include "backends/storage/volume_tree.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

// Calls into a pool of block devices that is unavailable may hang, so they are not made.
std::optional<error> refusal_of(const pool_ptr& me) {
  return me->driver->traits().mounts ? unavailability(*me) : std::nullopt;
}

// A failure may be the first sign that the pool has gone, or is read-only.
void note_failure(const pool_ptr& me, const error& why) {
  if (why.code == fault::wrong_state || why.code == fault::backend_failed) check_pool(me, false);
}

void end_step(const pool_ptr& me, const step_promise& promise, const saga_step& step, const outcome<void>& done) {
  answer_step(promise, done);
  if (!done) note_failure(me, done.error());
  bool fills_trash = has_word("pool.vacate volume.destroy volume.replace", step.kind);
  if (fills_trash || !done) empty_trash(me);
  checkpoint_later(me);
}

// A failed step is repeated before each later change of the pool. This one then gives way, and its warning stays.
outcome<void> growth_result(pool_data& me, const std::string& operation, const outcome<void>& done) {
  constexpr warning_kind not_grown{"Storage pool is smaller than its size", schema::Warning::Severity::MODERATE};
  auto url = "/1.0/storage-pools/" + me.name;
  done ? resolve_warning(me.with, not_grown, "", url)
       : raise_warning(me.with, not_grown, "", url, done.error().message);
  return done || std::exchange(me.failed_growth, operation) != operation ? done : outcome<void>{};
}

template <class Work>
void run_step(const pool_ptr& me, const step_act& act, const step_promise& promise, Work work) {
  on_pool_thread(
      me,
      [driver = me->driver, &with = me->with, pool = me->name, act, work] {
        warn_if_size_is_ignored(with, *driver, act.step());
        return work(volume_work{with.db, pool, *driver, act.operation()}, act.step());
      },
      [me, promise, act](const outcome<void>& done) {
        me->copies.erase(act.operation());
        end_step(me, promise, act.step(),
                 act.step().kind == "pool.grow" ? growth_result(*me, act.operation(), done) : done);
      });
}

// The other pool's driver is only read from.
void copy_from_pool(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  auto stop = me->copies[act.operation()] = std::make_shared<cancel_token>();
  auto found = [me, act, promise, stop](const outcome<driver_ptr>& other) {
    run_step(me, act, promise, [other, stop](const volume_work& at, const saga_step& step) -> outcome<void> {
      if (!other) return tl::unexpected{other.error()};
      return make_limited(at, step, [&](auto& volume, auto& request) {
        auto from = volume_named(get(step.args, "from"));
        if (is_true(get(step.args, "empty_disk")))
          return copy_with_empty_disk(**other, from, at.driver, volume, request);
        return copy_between(**other, from, at.driver, volume, request, stop.get());
      });
    });
  };
  ask<driver_reply>(me->self, me->with.find(role::pools), borrow_driver{std::string{act.arg("from_pool")}}, found);
}

void copy_within_pool(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  auto stop = me->copies[act.operation()] = std::make_shared<cancel_token>();
  run_step(me, act, promise, [stop](const volume_work& at, const saga_step& step) {
    return make_limited(at, step, [&](const volume_id& volume, volume_request request) {
      request.stop = stop.get();
      return at.driver.clone_volume(volume_named(get(step.args, "from")), volume, request);
    });
  });
}

void unpack_and_clone_image(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  with_image(me, std::string{act.arg("image")}, act.operation(), [me, act, promise](const outcome<void>& there) {
    there ? run_step(me, act, promise, act_in_pool) : end_step(me, promise, act.step(), there);
  });
}

// The image's volume is checked and cloned in one call on the pool's thread. It may have been lost despite its record.
void clone_unpacked_image(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  on_pool_thread(
      me,
      [driver = me->driver, &with = me->with, pool = me->name, act]() -> outcome<bool> {
        if (!driver->is_sealed({"images", std::string{act.arg("image")}})) return false;
        warn_if_size_is_ignored(with, *driver, act.step());
        return act_in_pool({with.db, pool, *driver, act.operation()}, act.step()).map([] { return true; });
      },
      [me, act, promise](const outcome<bool>& cloned) {
        if (cloned && !*cloned) return unpack_and_clone_image(me, act, promise);
        end_step(me, promise, act.step(), cloned.map([](bool) {}));
      });
}

void import_upload(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  run_step(me, act, promise, [act](const volume_work& at, const saga_step& step) -> outcome<void> {
    auto download = input_of<volume_download>(act);
    auto upload = download ? download->came->upload : input_of<volume_upload>(act);
    if (!upload) return fail(fault::internal, "The uploaded file no longer exists");
    return take_name(at, volume_named(get(step.args, "volume")), [&](auto& volume) {
      return import_disk(at.driver, volume, upload->file, volume_request_of(step));
    });
  });
}

// A dir or btrfs pool with a UUID has a file system of its own, which is destroyed with all that is in it.
void vacate_for_deletion(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  auto records = me->with.db.read();
  auto record = load<schema::PoolSpec>(records, table_here(records, table::pools), me->name);
  bool is_erased =
      has_word("dir btrfs", me->driver->traits().name) && record && config_in(*record).contains("volatile.fs_uuid");
  auto directory = me->with.dir.storage_pools + '/' + me->name;
  run_step(me, act, promise, [is_erased, directory](const volume_work& at, const saga_step& step) {
    auto checked = is_erased ? check_no_foreign_files(directory) : outcome<void>{};
    return checked ? act_in_pool(at, step) : checked;
  });
}

// A daemon that has just started may have old records, and would bring back a key that was deleted since.
void with_current_records(const pool_ptr& me, const std::function<void()>& then) {
  auto is_current = [&with = me->with] { return !is_clustered(with.db.read()) || with.cluster->now().current; };
  when_ready(me->self, me->with, is_current, then);
}

void perform_on_bucket(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  auto run = [=] {
    run_step(me, act, promise, [act](const volume_work& at, const saga_step&) { return act_on_bucket(at, act); });
  };
  act.input.has_value() ? run() : with_current_records(me, run);
}

bool changes_maintenance(const saga_step& step) {
  return step.kind == "pool.adapt" && step.args.contains("maintenance");
}

// The pool has its new status when the request ends.
void change_maintenance(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  on_pool_thread(
      me,
      [driver = me->driver, &db = me->with.db, pool = me->name, act] {
        return act_in_pool({db, pool, *driver, act.operation()}, act.step());
      },
      [me, promise](const outcome<void>& done) {
        if (!done) return answer_step(promise, done);
        when_ready(
            me->self, me->with, [me] { return !me->is_checking; },
            [me, promise] {
              check_pool(me, true, [promise](const outcome<void>&) { answer_step(promise, outcome<void>{}); });
            });
      });
}

void perform(const pool_ptr& me, const step_act& act, const step_promise& promise) {
  if (changes_maintenance(act.step())) return change_maintenance(me, act, promise);
  if (auto refusal = refusal_of(me)) return promise.deliver(*refusal);
  auto from = act.arg("from_pool");
  std::string image{act.arg("image")};
  if (is_bucket_step(act.kind())) return perform_on_bucket(me, act, promise);
  if (act.kind() == "pool.vacate") return vacate_for_deletion(me, act, promise);
  if (act.kind() == "volume.import") return import_upload(me, act, promise);
  if (act.kind() == "volume.copy")
    return (from.empty() || from == me->name ? copy_within_pool : copy_from_pool)(me, act, promise);
  if (act.kind() == "image.unload") return unload_image(me, image, promise);
  if (act.kind() != "volume.clone") return run_step(me, act, promise, act_in_pool);
  (is_unpacked(*me, image) ? clone_unpacked_image : unpack_and_clone_image)(me, act, promise);
}

void roll_back(const pool_ptr& me, const step_undo& what, const undo_promise& promise) {
  // These do not reach the pool, and their leftovers would prevent the end of its maintenance.
  if (auto refusal = refusal_of(me); refusal && !has_word("pool.adapt pool.vacate", what.kind()))
    return promise.deliver(*refusal);
  on_pool_thread(
      me,
      [driver = me->driver, &db = me->with.db, pool = me->name, what] {
        auto* undo = is_bucket_step(what.kind()) ? undo_on_bucket : undo_in_pool;
        return undo({db, pool, *driver, what.operation(), what->getRecovered()}, what.step());
      },
      [me, promise](const outcome<void>& done) {
        answer(promise, done);
        empty_trash(me);
        checkpoint_later(me);
      });
}

void interrupt(const pool_ptr& me, const std::string& operation) {
  if (auto copy = me->copies.find(operation); copy != me->copies.end()) copy->second->cancel();
  stop_waiting_for_image(me, operation);
}

// Where volumes need no mounting, the answer costs less than the way to another thread.
reply_promise<mount_reply> acquire(const pool_ptr& me, const volume_id& volume) {
  reply_promise<mount_reply> promise = promise_of(me->self);
  auto answer_with = [me, promise](const outcome<root_mount>& root) {
    if (root) return promise.deliver(mount_reply{std::make_shared<root_mount>(*root)});
    promise.deliver(unavailability(*me).value_or(root.error()));
    note_failure(me, root.error());
  };
  if (auto refusal = refusal_of(me))
    promise.deliver(*refusal);
  else if (me->driver->traits().mounts)
    on_pool_thread(
        me, [driver = me->driver, volume] { return driver->use(volume); }, answer_with);
  else
    answer_with(me->driver->use(volume));
  return promise;
}

caf::behavior serving(const pool_ptr& me) {
  return envelope_handlers(
      [me](const borrow_volume& request) {
        return acquire(me, {request->getKind(), request->getName()});
      },
      [me](const borrow_driver&) { return driver_reply{me->driver}; },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const auto& promise) { perform(me, act, promise); });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo, [me, undo](const auto& promise) {
          auto run = [=] { roll_back(me, undo, promise); };
          is_bucket_step(undo.kind()) && undo->getRecovered() ? with_current_records(me, run) : run();
        });
      },
      [me](const step_interrupt& stop) { interrupt(me, stop.operation()); }, [](const resume& back) { back.run(); });
}

} // namespace

caf::behavior pool(caf::event_based_actor* self, services& with, std::string name, driver_ptr driver) {
  auto me = std::make_shared<pool_data>(pool_data{with, self, std::move(name), std::move(driver)});
  self->attach_functor([me] { // they refer to us
    for (auto& [fingerprint, load] : me->loading) load.waiters.clear();
  });
  // What comes before the first attempt to open the pool has ended waits in the mailbox.
  self->set_default_handler(caf::skip);
  return envelope_handlers(
      [me](const open_pool&) {
        reply_promise<void> promise = promise_of(me->self);
        check_pool(me, true, [me, promise](const outcome<void>& opened) {
          me->self->set_default_handler(caf::print_and_drop);
          me->self->become(serving(me));
          answer(promise, opened);
        });
        return promise;
      },
      [](const resume& back) { back.run(); });
}

} // namespace troupe
