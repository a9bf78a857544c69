#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/fiber_requests.hpp"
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
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

// Calls into a pool of block devices that is unavailable may hang, so they are not made.
outcome<void> check_reachable(const pool_data& me) {
  const auto refusal = me.driver->traits().mounts ? unavailability(me) : std::nullopt;
  if (!refusal) return {};
  log().debug("Pool {} refuses a request: {}", me.name, refusal->message);
  return tl::unexpected{*refusal};
}

// A failure may be the first sign that the pool has gone, or is read-only.
void note_failure(pool_data& me, const error& cause) {
  if (cause.code == fault::wrong_state || cause.code == fault::backend_failed) start_pool_check(me, false);
}

// A failed step is repeated before each later change of the pool. This one then gives way, and its warning stays.
outcome<void> growth_result(pool_data& me, const std::string& operation, const outcome<void>& done) {
  constexpr warning_kind not_grown{"Storage pool is smaller than its size", schema::Warning::Severity::MODERATE};
  auto url = "/1.0/storage-pools/" + me.name;
  done ? resolve_warning(me.with, not_grown, "", url)
       : raise_warning(me.with, not_grown, "", url, done.error().message);
  return done || std::exchange(me.failed_growth, operation) != operation ? done : outcome<void>{};
}

/// Runs `work(volume_work, step)` on the pool's thread.
template <class Work>
auto with_driver(pool_data& me, const step_act& act, Work work) {
  return on_pool_thread(me, [&, driver = me.driver, &services = me.with, pool = me.name] {
    warn_if_size_is_ignored(services, *driver, act.step());
    return work(volume_work{services.db, pool, *driver, act.operation()}, act.step());
  });
}

outcome<void> copy_within_pool(pool_data& me, const step_act& act, const cancel_token& stop) {
  return with_driver(me, act, [&](const volume_work& at, const saga_step& step) {
    return make_limited(at, step, [&](const volume_id& volume, volume_request request) {
      request.stop = &stop;
      return at.driver.clone_volume(volume_named(get(step.args, "from")), volume, request);
    });
  });
}

// The other pool's driver is only read from.
outcome<void> copy_from_pool(pool_data& me, const step_act& act, const cancel_token& stop) {
  const borrow_driver request{std::string{act.arg("from_pool")}};
  const driver_ptr source = TRY(await_reply<driver_reply>(me.self, me.with.find(role::pools), request));
  return with_driver(me, act, [&](const volume_work& at, const saga_step& step) {
    return make_limited(at, step, [&](const volume_id& volume, const volume_request& options) {
      const auto from = volume_named(get(step.args, "from"));
      if (is_true(get(step.args, "empty_disk"))) return copy_with_empty_disk(*source, from, at.driver, volume, options);
      return copy_between(*source, from, at.driver, volume, options, &stop);
    });
  });
}

outcome<void> copy_volume(pool_data& me, const step_act& act) {
  const auto stop = std::make_shared<cancel_token>();
  me.copies[act.operation()] = stop;
  const bool is_within_pool = act.arg("from_pool").empty() || act.arg("from_pool") == me.name;
  auto copied = is_within_pool ? copy_within_pool(me, act, *stop) : copy_from_pool(me, act, *stop);
  me.copies.erase(act.operation());
  return copied;
}

outcome<void> clone_image(pool_data& me, const step_act& act) {
  const std::string image{act.arg("image")};
  // The image's volume may have been lost despite its record. It is checked and cloned in one call.
  const auto clone_if_sealed = [&](const volume_work& at, const saga_step& step) -> outcome<bool> {
    if (!at.driver.is_sealed({"images", image})) return false;
    TRY(act_in_pool(at, step));
    return true;
  };
  if (is_unpacked(me, image) && TRY(with_driver(me, act, clone_if_sealed))) return {};
  TRY(await_image(me, image, act.operation()));
  return with_driver(me, act, act_in_pool);
}

outcome<void> import_upload(pool_data& me, const step_act& act) {
  const auto download = input_of<volume_download>(act);
  const auto upload = download ? download->came->upload : input_of<volume_upload>(act);
  if (!upload) return fail(fault::internal, "The uploaded file no longer exists");
  return with_driver(me, act, [&](const volume_work& at, const saga_step& step) {
    return take_name(at, volume_named(get(step.args, "volume")), [&](const volume_id& volume) {
      return import_disk(at.driver, volume, upload->file, volume_request_of(step));
    });
  });
}

// A dir or btrfs pool with a UUID has a file system of its own, which is destroyed with all that is in it.
bool is_erased_with_pool(const pool_data& me) {
  const auto records = me.with.db.read();
  const auto record = load<schema::PoolSpec>(records, table_here(records, table::pools), me.name);
  return has_word("dir btrfs", me.driver->traits().name) && record && config_in(*record).contains("volatile.fs_uuid");
}

outcome<void> vacate_for_deletion(pool_data& me, const step_act& act) {
  const bool is_erased = is_erased_with_pool(me);
  const auto directory = me.with.dir.storage_pools + '/' + me.name;
  return with_driver(me, act, [&](const volume_work& at, const saga_step& step) -> outcome<void> {
    if (is_erased) TRY(check_no_foreign_files(directory));
    return act_in_pool(at, step);
  });
}

// A daemon that has just started may have old records, and would bring back a key that was deleted since.
void await_current_records(const services& services) {
  services.ready->wait_until([&] { return !is_clustered(services.db.read()) || services.cluster->now().current; });
}

outcome<void> change_bucket(pool_data& me, const step_act& act) {
  if (!act.input.has_value()) await_current_records(me.with);
  return with_driver(me, act, [&](const volume_work& at, const saga_step&) { return act_on_bucket(at, act); });
}

// The pool has its new status when the request ends.
outcome<void> change_maintenance(pool_data& me, const step_act& act) {
  TRY(with_driver(me, act, act_in_pool));
  static_cast<void>(check_pool(me, true)); // a pool in maintenance does not open
  return {};
}

outcome<void> change_volumes(pool_data& me, const step_act& act) {
  const auto kind = act.kind();
  if (is_bucket_step(kind)) return change_bucket(me, act);
  if (kind == "pool.vacate") return vacate_for_deletion(me, act);
  if (kind == "pool.grow") return growth_result(me, act.operation(), with_driver(me, act, act_in_pool));
  if (kind == "volume.import") return import_upload(me, act);
  if (kind == "volume.copy") return copy_volume(me, act);
  if (kind == "volume.clone") return clone_image(me, act);
  return with_driver(me, act, act_in_pool);
}

outcome<void> run_pool_step(pool_data& me, const step_act& act) {
  check_invariant(act.arg("pool") == me.name, "a pool runs only its own steps");
  check_invariant(!me.copies.contains(act.operation()), "a step begins after its operation's copy has ended");
  log().debug("Pool {} runs the step {} of operation {}", me.name, act.kind(), act.operation());
  if (act.kind() == "pool.adapt" && act.step().args.contains("maintenance")) return change_maintenance(me, act);
  TRY(check_reachable(me));
  if (act.kind() == "image.unload") return unload_image(me, std::string{act.arg("image")});

  auto done = change_volumes(me, act);
  if (!done) note_failure(me, done.error());
  if (!done || has_word("pool.vacate volume.destroy volume.replace", act.kind())) empty_trash(me);
  checkpoint_later(me);
  return done;
}

outcome<void> undo_pool_step(pool_data& me, const step_undo& undo) {
  check_invariant(!me.copies.contains(undo.operation()), "a copy has ended before it is undone");
  const bool is_of_bucket = is_bucket_step(undo.kind());
  if (is_of_bucket && undo->getRecovered()) await_current_records(me.with);
  // These do not reach the pool, and their leftovers would prevent the end of its maintenance.
  if (!has_word("pool.adapt pool.vacate", undo.kind())) TRY(check_reachable(me));

  auto undone = on_pool_thread(me, [&, driver = me.driver, &db = me.with.db, pool = me.name] {
    const volume_work at{db, pool, *driver, undo.operation(), undo->getRecovered()};
    return is_of_bucket ? undo_on_bucket(at, undo.step()) : undo_in_pool(at, undo.step());
  });
  empty_trash(me);
  checkpoint_later(me);
  return undone;
}

void interrupt(pool_data& me, const std::string& operation) {
  if (const auto copy = me.copies.find(operation); copy != me.copies.end()) copy->second->cancel();
  stop_waiting_for_image(me, operation);
}

outcome<mount_reply> acquire(pool_data& me, const volume_id& volume) {
  TRY(check_reachable(me));
  // Where volumes need no mounting, the answer costs less than the way to another thread.
  const auto use = [&volume, driver = me.driver] { return driver->use(volume); };
  const auto root = me.driver->traits().mounts ? on_pool_thread(me, use) : use();
  if (root) return mount_reply{std::make_shared<root_mount>(*root)};
  note_failure(me, root.error());
  return tl::unexpected{unavailability(me).value_or(root.error())};
}

caf::behavior serving(pool_data& me) {
  return envelope_handlers(
      [&me](const borrow_volume& request) {
        return me.fibers.reply_with([&me, request] { return acquire(me, {request->getKind(), request->getName()}); });
      },
      [&me](const borrow_driver&) { return driver_reply{me.driver}; },
      [&me](const step_act& act) {
        return me.fibers.reply_in_turn(me.with, act,
                                       [&me, act] { return run_pool_step(me, act).map([] { return step_done{}; }); });
      },
      [&me](const step_undo& undo) {
        return me.fibers.reply_in_turn(me.with, undo, [&me, undo] { return undo_pool_step(me, undo); });
      },
      [&me](const step_interrupt& stop) { interrupt(me, stop.operation()); },
      [](const resume& continuation) { continuation.run(); });
}

outcome<void> open_and_serve(pool_data& me) {
  auto opened = check_pool(me, true);
  me.self->set_default_handler(caf::print_and_drop);
  me.self->become(serving(me));
  return opened;
}

} // namespace

caf::behavior pool(caf::event_based_actor* self, services& with, std::string name, driver_ptr driver) {
  const auto owner = std::make_shared<pool_data>(with, self, std::move(name), std::move(driver));
  self->attach_functor([owner] { owner->fibers.abandon(); });
  // What comes before the first attempt to open the pool has ended waits in the mailbox.
  self->set_default_handler(caf::skip);
  return envelope_handlers(
      [&me = *owner](const open_pool&) { return me.fibers.reply_with([&me] { return open_and_serve(me); }); },
      [](const resume& continuation) { continuation.run(); });
}

} // namespace troupe
