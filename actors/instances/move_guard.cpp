#include "actors/instances/move_guard.hpp"

#include "actors/instances/instance.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/storage/pools.hpp"
#include "backends/transfer/changed_files.hpp"
#include "messages/json_text.hpp"
#include "messages/move_guard.capnp.h"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {

using guard_record = message<mail::MoveGuard>;

struct move_guard {
  std::string key;
  guard_record record;
  std::optional<guard_record> refresh = {}; // takes the place of `record` if its transfer succeeds
  std::vector<std::function<void()>> after_refresh = {};
  bool deleting = false;
};

namespace {

using guard_builder = mail::MoveGuard::Builder;
using guard_reader = mail::MoveGuard::Reader;
using guard_edit = std::function<void(guard_builder)>;

constexpr std::string_view guard_prefix = "move guard/"; // of table::meta; the instance's ID follows
// A deletion that comes later than this after the copy is not part of the move.
constexpr std::chrono::nanoseconds guard_duration = std::chrono::minutes{10};
// A paused instance resumes if the client has not deleted it this long after the copy.
constexpr std::chrono::nanoseconds pause_after_copy = std::chrono::minutes{1};
// The target reports the end of a refresh to the client as soon as to us.
constexpr std::chrono::seconds refresh_end_patience{5};
constexpr warning_kind ephemeral_kept{"Ephemeral instance was not deleted", schema::Warning::Severity::MODERATE};

// Without the volatile keys, which the server changes by itself, and the protection, which `lxc move` lifts before it
// deletes the source.
std::string settings_part(schema::InstanceSpec::Reader spec) {
  auto config = to_map(spec.getConfig());
  std::erase_if(config, [](auto& entry) {
    return entry.first.starts_with("volatile.") || entry.first == "security.protection.delete";
  });
  auto notes = spec.getVolumeNotes();
  auto all =
      nlohmann::json::array({text(spec.getDescription()), to_vector(spec.getProfiles()), config,
                             to_map(spec.getDevices()), text(notes.getDescription()), to_map(notes.getConfig())});
  return "settings/" + etag_of(dump_json(all, {.on_bad_utf8 = bad_utf8::replace}));
}

std::string guard_key(const spec_record& spec) {
  return std::string{guard_prefix} + std::to_string(spec.read([](auto s) { return s.getId(); }));
}

std::string transfer_of(const guard_record& record) {
  return record.read([](guard_reader guard) { return text(guard.getOperation()); });
}

bool is_in_time(guard_reader guard) { return guard.getUntil() == 0 || guard.getUntil() > now_ns(); }
bool is_guarded(const instance_data& me) {
  return me.moved && (me.moved->refresh || me.moved->record.read(is_in_time));
}

bool guards_transfer(const instance_data& me, const std::string& operation) {
  return me.moved && transfer_of(me.moved->record) == operation;
}

bool guards_refresh(const instance_data& me, const std::string& operation) {
  return me.moved && me.moved->refresh && transfer_of(*me.moved->refresh) == operation;
}

bool is_paused_by_move(const instance_data& me) {
  return me.now == instance_state::FROZEN && me.moved &&
         me.moved->record.read([](guard_reader guard) { return guard.getIsPaused(); });
}

void change_guard(const instance_ptr& me, const guard_edit& change, const guard_then& then) {
  me->moved->record = changed(me->moved->record, change);
  commit(me->self, me->with, {{}, {put(table::meta, me->moved->key, me->moved->record)}}, then);
}

// For a change without which the guard only refuses more.
void change_guard_quietly(
    const instance_ptr& me, const guard_edit& change, std::function<void()> then = [] {}) {
  change_guard(me, change, [id = me->id(), then = std::move(then)](const outcome<void>& done) {
    if (!done) log().warn("The state of the move of instance {} was not stored: {}", id, done.error().message);
    then();
  });
}

void note_change(const instance_ptr& me, const char* what, const guard_then& then) {
  if (!is_guarded(*me)) return then({});
  auto note = [&](guard_builder guard) {
    if (!guard.hasChange()) guard.setChange(what);
    if (is_down(*me)) guard.setIsPaused(false);
  };
  if (auto& refresh = me->moved->refresh) refresh = changed(*refresh, note);
  change_guard(me, note, then);
}

/// 0: the files cannot be compared.
void digest_files(const instance_ptr& me, const std::function<void(uint64_t)>& then) {
  auto spec = me->spec();
  if (!spec || me->is_machine()) return then(0);
  auto digested = [id = me->id(), then](const outcome<uint64_t>& digest) {
    if (!digest) log().warn("The files of instance {} cannot be checked for changes: {}", id, digest.error().message);
    then(digest.value_or(0));
  };
  auto mounted = [me, digested](const outcome<root_mount_ptr>& root) {
    if (!root) return digested(tl::unexpected{root.error()});
    on_thread_of(
        *me->with.long_work, me->self,
        [volume = *root]() mutable { return digest_of_changes(std::exchange(volume, nullptr)->written(), "rootfs"); },
        digested);
  };
  borrow_volume request{spec->read([](auto s) { return text(s.getPool()); }), volume_named(me->volume())};
  ask<mount_reply>(me->self, me->with.find(role::pools), request, mounted);
}

void change_own_state(const instance_ptr& me, const char* action, const guard_then& then) {
  run_operation(me->self, me->with, role::instances,
                letter_to_instance{{me->project, me->name}, change_to(me->project, action)}, then);
}

/// Not if another transfer has begun by then.
void in_this_move_after(const instance_ptr& me, std::chrono::nanoseconds delay, const std::function<void()>& work) {
  send_later(me->self, delay, resume{[me, operation = transfer_of(me->moved->record), work] {
               if (guards_transfer(*me, operation)) work();
             }});
}

void resume_source(const instance_ptr& me, const std::function<void()>& then) {
  if (!is_paused_by_move(*me)) return then();
  change_own_state(me, "unfreeze", [me, then](const outcome<void>& done) {
    if (!done && is_paused_by_move(*me))
      in_this_move_after(me, std::chrono::seconds{5}, [me] { resume_source(me, [] {}); });
    then();
  });
}

void expire_guard_later(const instance_ptr& me) {
  in_this_move_after(me, guard_duration, [me] {
    if (me->moved->refresh) return expire_guard_later(me);
    propose_quietly(me->self, me->with, {{}, {erase(table::meta, std::exchange(me->moved, nullptr)->key)}});
  });
}

void set_guard_timers(const instance_ptr& me) {
  std::chrono::nanoseconds left{me->moved->record.read([](auto guard) { return guard.getResumeAt(); }) - now_ns()};
  in_this_move_after(me, std::clamp(left, {}, pause_after_copy), [me] { resume_source(me, [] {}); });
  expire_guard_later(me);
}

// The target may have committed before the transfer was interrupted, so the guard stays.
void end_interrupted(const instance_ptr& me, const std::string& operation, int64_t ended_at) {
  if (!guards_transfer(*me, operation) || me->moved->record.read([](auto guard) { return guard.getUntil() != 0; }))
    return;
  change_guard_quietly(me, [&](guard_builder guard) { guard.setUntil(ended_at + guard_duration.count()); });
  set_guard_timers(me);
}

guard_record new_guard(const instance_data& me, mail::MoveBegan::Reader move) {
  bool runs = !is_down(me) && me.now != instance_state::FROZEN && !move.getFollowsGuest();
  bool pauses = runs && move.getMayPause() && !move.getIsRefresh() && me.now == instance_state::RUNNING;
  return guard_record::make([&](guard_builder guard) {
    guard.setOperation(move.getOperation());
    guard.setTarget(move.getTarget());
    guard.setSent(move.getSent());
    guard.setBeganAt(now_ns());
    guard.setIsPaused(pauses || is_paused_by_move(me));
    guard.setKeptRunning(runs && !pauses);
  });
}

void begin_guarded_move(const instance_ptr& me, const guard_record& record, const guard_then& then) {
  auto spec = me->spec();
  if (!spec) return then(fail(fault::not_found, "Instance not found"));
  me->moved = std::make_shared<move_guard>(move_guard{guard_key(*spec), record});
  if (record.read([](guard_reader guard) { return guard.getKeptRunning(); }))
    return digest_files(me, [me, record, then](uint64_t digest) {
      if (!guards_transfer(*me, transfer_of(record))) return then({});
      change_guard(
          me, [&](guard_builder guard) { guard.setFiles(digest); }, then);
    });
  bool pauses = me->now == instance_state::RUNNING && record.read([](auto guard) { return guard.getIsPaused(); });
  change_guard(
      me, [](guard_builder) {},
      [me, pauses, then](const outcome<void>& done) {
        done&& pauses ? change_own_state(me, "freeze", then) : then(done);
      });
}

// The refresh of another copy brings nothing to the target of the move.
void begin_guarded_refresh(const instance_ptr& me, const guard_record& record, const guard_then& then) {
  auto target = [](guard_reader guard) { return guard.getTarget(); };
  if (!is_guarded(*me) || me->moved->record.read(target) != record.read(target)) return then({});
  me->moved->refresh = record;
  if (!record.read([](guard_reader guard) { return guard.getKeptRunning(); })) return then({});
  digest_files(me, [me, record, then](uint64_t digest) {
    if (guards_refresh(*me, transfer_of(record)))
      me->moved->refresh = changed(*me->moved->refresh, [&](guard_builder guard) { guard.setFiles(digest); });
    then({});
  });
}

void check_files_unchanged(const instance_ptr& me, const std::function<void()>& then) {
  auto is_open = [](guard_reader guard) { return guard.getKeptRunning() && guard.getFiles() != 0; };
  if (!is_guarded(*me) || !is_down(*me) || !me->moved->record.read(is_open)) return then();
  digest_files(me, [me, then](uint64_t digest) {
    if (digest != 0 && me->moved && me->moved->record.read([](auto guard) { return guard.getFiles(); }) == digest)
      me->moved->record = changed(me->moved->record, [](guard_builder guard) { guard.setKeptRunning(false); });
    then();
  });
}

// A restore, a rebuild or a refresh. It counts at its end, because it may have waited for the move since before that
// began.
bool has_replaced_files(const snapshot& records, const std::string& instance, int64_t since) {
  auto replaces = [](const saga_step& step) { return step.kind == "volume.replace"; };
  return std::ranges::any_of(operations_of(records, "instance/" + instance), [&](const std::string& id) {
    auto record = load<schema::Operation>(records, table::operations, id);
    return record && outcome_of(*record) && record->read([&](auto op) { return op.getUpdatedAt() >= since; }) &&
           std::ranges::any_of(steps_of(*record, true), replaces);
  });
}

/// Empty: the deletion loses nothing that the client does not know of.
std::string change_since_copy(const instance_data& me, guard_reader guard) {
  if (guard.getHasRefused()) return {};
  if (guard.hasChange()) return text(guard.getChange());
  if (guard.getKeptRunning()) return "it kept running, and may have written to its disk";
  auto records = me.with.db.read();
  if (has_replaced_files(records, me.id(), guard.getBeganAt())) return "its files were replaced";
  bool is_sent = std::ranges::includes(to_vector(guard.getSent()), parts_of_instance(records, me.project, me.name));
  return is_sent ? "" : "its configuration, snapshots or backups changed";
}

} // namespace

instance_parts parts_of_instance(const snapshot& records, std::string_view project, std::string_view name) {
  instance_parts out;
  if (auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(project, name)))
    out.insert(spec->read(settings_part));
  for (auto& each : snapshots_of(records, project, name)) out.insert(volume_of(each));
  for (auto& each : backups_of(records, project, name))
    out.insert("backups/" + std::to_string(each.read([](auto backup) { return backup.getCreatedAt(); })));
  return out;
}

void load_move_guard(const instance_ptr& me) {
  auto spec = me->spec();
  auto stored = spec ? load<mail::MoveGuard>(me->with.db.read(), table::meta, guard_key(*spec)) : std::nullopt;
  if (!stored) return;
  me->moved = std::make_shared<move_guard>(move_guard{guard_key(*spec), *stored});
  if (stored->read([](guard_reader guard) { return guard.getUntil() != 0; })) return set_guard_timers(me);
  auto operation = transfer_of(*stored);
  auto operations = me->with.find(role::operations);
  if (!operations) return end_interrupted(me, operation, now_ns()); // the daemon starts
  ask<operation_record>(
      me->self, operations, await_operation{operation}, [me, operation](const outcome<operation_record>& ended) {
        end_interrupted(me, operation, ended ? ended->read([](auto op) { return op.getUpdatedAt(); }) : now_ns());
      });
}

void begin_move_guard(const instance_ptr& me, const move_began& move, const guard_then& then) {
  move.body.read([&](mail::MoveBegan::Reader began) {
    (began.getIsRefresh() ? begin_guarded_refresh : begin_guarded_move)(me, new_guard(*me, began), then);
  });
}

void end_guarded_transfer(const instance_ptr& me, const move_ended& move, const std::function<void()>& then) {
  auto operation = move.body.read([](auto ended) { return text(ended.getOperation()); });
  bool has_succeeded = move.body.read([](auto ended) { return ended.getSucceeded(); });
  if (guards_refresh(*me, operation)) {
    auto refreshed = *std::exchange(me->moved->refresh, std::nullopt);
    if (has_succeeded) me->moved->record = refreshed;
    for (auto& go_on : std::exchange(me->moved->after_refresh, {})) send(me->self, me->self, resume{go_on});
  }
  if (!guards_transfer(*me, operation)) return then();
  auto note_end = [&](guard_builder guard) {
    guard.setUntil(has_succeeded ? now_ns() + guard_duration.count() : -1);
    guard.setResumeAt(now_ns() + pause_after_copy.count());
  };
  change_guard_quietly(me, note_end, [=] { has_succeeded ? then() : resume_source(me, then); });
  set_guard_timers(me);
}

void before_file_write(const instance_ptr& me, const guard_then& then) {
  if (me->moved && !me->busy) me->moved->deleting = false; // the deletion has failed
  if (me->moved && me->moved->deleting) return then(fail(fault::not_found, "The instance has moved to another server"));
  note_change(me, "a file was written", then);
}

// A paused guest is resumed for a shutdown.
void before_step(const instance_ptr& me, const step_act& step, const guard_then& then) {
  auto kind = step.kind();
  bool shuts_down = kind == "instance.halt" && !is_true(step.arg("force")) && is_paused_by_move(*me);
  if (kind == "instance.boot") return note_change(me, "it was started", then);
  kind == "instance.thaw" || shuts_down ? note_change(me, "it was resumed", then) : then({});
}

void after_thaw(const instance_ptr& me) {
  if (!me->moved) return;
  auto end_pause = [](guard_builder guard) { guard.setIsPaused(false); };
  if (auto& refresh = me->moved->refresh) refresh = changed(*refresh, end_pause);
  change_guard_quietly(me, end_pause);
}

void before_deletion(const instance_ptr& me, const std::function<void()>& then) {
  if (!me->moved || !me->moved->refresh) return check_files_unchanged(me, then);
  auto go_on = [me, then, has_run = std::make_shared<bool>()] {
    if (!std::exchange(*has_run, true)) check_files_unchanged(me, then);
  };
  me->moved->after_refresh.emplace_back(go_on);
  send_later(me->self, refresh_end_patience, resume{go_on});
}

outcome<void> guard_deletion(const instance_ptr& me, saga& plan, bool is_automatic) {
  if (!me->moved) return {};
  plan.commit.writes.push_back(erase(table::meta, me->moved->key));
  if (!is_guarded(*me)) return {};
  auto change = me->moved->record.read([&](guard_reader guard) { return change_since_copy(*me, guard); });
  if (!plan.head->plan) me->moved->deleting = change.empty();
  if (change.empty()) return {};
  auto refusal = "The instance has changed since it was copied to the other server: " + change;
  if (is_automatic)
    raise_warning(me->with, ephemeral_kept, me->project, me->url(), refusal);
  else if (!plan.head->plan)
    change_guard_quietly(me, [](guard_builder guard) { guard.setHasRefused(true); });
  return fail(fault::wrong_state, refusal + ". Copy it again with --refresh, or delete it again to discard the change");
}

// The actor of a paused instance still has to resume it.
batch expired_move_guards(const snapshot& records) {
  batch out;
  records.scan(table::meta, guard_prefix, [&](std::string_view key, std::string_view bytes) {
    if (guard_record::from_bytes(bytes).read([](auto guard) { return !is_in_time(guard) && !guard.getIsPaused(); })) {
      out.conditions.push_back({table::meta, std::string{key}, std::string{bytes}});
      out.writes.push_back(erase(table::meta, std::string{key}));
    }
    return true;
  });
  return out;
}

} // namespace troupe
