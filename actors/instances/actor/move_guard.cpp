#include "actors/instances/actor/move_guard.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"
#include "backends/transfer/changed_files.hpp"
#include "messages/time.hpp"

namespace troupe {
namespace {

using guard_builder = mail::MoveGuard::Builder;

// A deletion that comes later than this after the copy is not part of the move.
constexpr std::chrono::nanoseconds guard_duration = std::chrono::minutes{10};
// A paused instance resumes if the client has not deleted it this long after the copy.
constexpr std::chrono::nanoseconds pause_after_copy = std::chrono::minutes{1};
// The target reports the end of a refresh to the client as soon as to us.
constexpr std::chrono::seconds refresh_end_patience{5};
constexpr std::chrono::seconds failed_resume_pause{5};
constexpr warning_kind ephemeral_kept{"Ephemeral instance was not deleted", schema::Warning::Severity::MODERATE};

std::string transfer_of(const move_guard_record& record) { return text(record.view()->getOperation()); }

/// For a fiber. 0: the files cannot be compared.
uint64_t digest_files(const instance& me) {
  if (!me.spec() || me.is_vm()) return 0;
  const auto digest = me.mount_root(me.pool()).and_then([&](const root_mount& root) {
    return run_blocking(*me.services.long_work, [&root] { return digest_of_changes(root.written(), "rootfs"); });
  });
  if (!digest)
    log().warn("The files of instance {} cannot be checked for changes: {}", me.id(), digest.error().message);
  return digest.value_or(0);
}

// A restore, a rebuild or a refresh. It counts at its end, because it may have waited for the move since before that
// began.
bool has_replaced_files(const snapshot& records, const std::string& id, int64_t since) {
  return std::ranges::any_of(operations_of(records, "instance/" + id), [&](const std::string& operation) {
    const auto record = load<schema::Operation>(records, table::operations, operation);
    return record && outcome_of(*record) && record->view()->getUpdatedAt() >= since &&
           std::ranges::contains(steps_of(*record, true), "volume.replace", &saga_step::kind);
  });
}

/// Empty: the deletion loses nothing that the client does not know of.
std::string change_since_copy(const instance& me, mail::MoveGuard::Reader guard) {
  if (guard.getHasRefused()) return {};
  if (guard.hasChange()) return text(guard.getChange());
  if (guard.getKeptRunning()) return "it kept running, and may have written to its disk";
  const auto records = me.services.db.read();
  if (has_replaced_files(records, me.id(), guard.getBeganAt())) return "its files were replaced";
  const bool is_sent =
      std::ranges::includes(to_vector(guard.getSent()), parts_of_instance(records, me.project, me.name));
  return is_sent ? "" : "its configuration, snapshots or backups changed";
}

} // namespace

bool move_guard::is_active() const { return guard_ && (guard_->refresh || is_in_time(guard_->record)); }

bool move_guard::is_paused() const {
  return me_.state.is(instance_state::FROZEN) && guard_ && guard_->record.view()->getIsPaused();
}

bool move_guard::is_for_transfer(const std::string& operation) const {
  return guard_ && transfer_of(guard_->record) == operation;
}

bool move_guard::is_for_refresh(const std::string& operation) const {
  return guard_ && guard_->refresh && transfer_of(*guard_->refresh) == operation;
}

outcome<void> move_guard::store(const edit& change) {
  check_invariant(guard_.has_value(), "only an existing guard is stored");
  guard_->record = changed(guard_->record, change);
  return me_.commit({.writes = {put(table::meta, guard_->key, guard_->record)}});
}

// For a change without which the guard only refuses more.
void move_guard::store_or_log(const edit& change) {
  if (const auto stored = store(change); !stored)
    log().warn("The state of the move of instance {} was not stored: {}", me_.id(), stored.error().message);
}

// ---- transfers

void move_guard::load() {
  const auto spec = me_.spec();
  if (!spec) return;
  const auto key = move_guard_key(*spec);
  const auto stored = troupe::load<mail::MoveGuard>(me_.services.db.read(), table::meta, key);
  if (!stored) return;
  guard_ = guard_state{key, *stored};
  if (stored->view()->getUntil() != 0) return start_timers();

  me_.fibers.run([this, operation = transfer_of(*stored)] {
    if (!me_.services.find(role::operations)) return end_interrupted_transfer(operation, now_ns()); // the daemon starts
    const auto ended = me_.ask<operation_record>(role::operations, await_operation{operation});
    end_interrupted_transfer(operation, ended ? ended->view()->getUpdatedAt() : now_ns());
  });
}

// The target may have committed before the transfer was interrupted, so the guard stays.
void move_guard::end_interrupted_transfer(const std::string& operation, int64_t ended_at) {
  if (!is_for_transfer(operation) || guard_->record.view()->getUntil() != 0) return;
  store_or_log([&](guard_builder guard) { guard.setUntil(ended_at + guard_duration.count()); });
  if (is_for_transfer(operation)) start_timers();
}

move_guard_record move_guard::describe(mail::MoveBegan::Reader move) const {
  const bool runs = !me_.state.is_down() && !me_.state.is(instance_state::FROZEN) && !move.getFollowsGuest();
  const bool pauses = runs && move.getMayPause() && !move.getIsRefresh() && me_.state.is(instance_state::RUNNING);
  return move_guard_record::make([&](guard_builder guard) {
    guard.setOperation(move.getOperation());
    guard.setTarget(move.getTarget());
    guard.setSent(move.getSent());
    guard.setBeganAt(now_ns());
    guard.setIsPaused(pauses || is_paused());
    guard.setKeptRunning(runs && !pauses);
  });
}

outcome<void> move_guard::begin_transfer(mail::MoveBegan::Reader move) {
  if (!move.getIsRefresh()) return begin_move(describe(move));
  begin_refresh(describe(move));
  return {};
}

outcome<void> move_guard::begin_move(const move_guard_record& record) {
  const auto spec = me_.spec();
  if (!spec) return me_.refuse(fault::not_found, "Instance not found");
  timers_.abandon();
  guard_ = guard_state{move_guard_key(*spec), record};

  const bool pauses = me_.state.is(instance_state::RUNNING) && record.view()->getIsPaused();
  const auto digest = record.view()->getKeptRunning() ? digest_files(me_) : 0;
  if (!is_for_transfer(transfer_of(record))) return {};
  TRY(store([&](guard_builder guard) { guard.setFiles(digest); }));
  return pauses ? me_.change_state(change_to(me_.project, "freeze")) : outcome<void>{};
}

// The refresh of another copy brings nothing to the target of the move.
void move_guard::begin_refresh(const move_guard_record& record) {
  if (!is_active() || guard_->record.view()->getTarget() != record.view()->getTarget()) return;
  guard_->refresh = record;
  const auto digest = record.view()->getKeptRunning() ? digest_files(me_) : 0;
  if (is_for_refresh(transfer_of(record)))
    guard_->refresh = changed(*guard_->refresh, [&](guard_builder guard) { guard.setFiles(digest); });
}

void move_guard::end_transfer(const std::string& operation, bool has_succeeded) {
  if (is_for_refresh(operation)) {
    const auto refreshed = *std::exchange(guard_->refresh, std::nullopt);
    if (has_succeeded) guard_->record = refreshed;
    me_.state.notify();
  }
  if (!is_for_transfer(operation)) return;

  timers_.abandon();
  store_or_log([&](guard_builder guard) {
    guard.setUntil(has_succeeded ? now_ns() + guard_duration.count() : -1);
    guard.setResumeAt(now_ns() + pause_after_copy.count());
  });
  if (!is_for_transfer(operation)) return;
  start_timers();
  if (!has_succeeded) resume_guest();
}

// ---- timers

void move_guard::start_timers() {
  const std::chrono::nanoseconds until_resume{guard_->record.view()->getResumeAt() - now_ns()};
  timers_.start_after(std::clamp(until_resume, {}, pause_after_copy), [this] { resume_guest(); });
  timers_.start_after(guard_duration, [this] { expire(); });
}

void move_guard::resume_guest() {
  if (!is_paused() || me_.change_state(change_to(me_.project, "unfreeze"))) return;
  if (is_paused()) timers_.start_after(failed_resume_pause, [this] { resume_guest(); });
}

void move_guard::expire() {
  if (!guard_) return;
  if (guard_->refresh) return timers_.start_after(guard_duration, [this] { expire(); });
  propose_quietly(me_.actor, me_.services, {.writes = {erase(table::meta, guard_->key)}});
  guard_.reset();
}

// ---- changes

outcome<void> move_guard::note_change(const char* description) {
  if (!is_active()) return {};
  const auto note = [&](guard_builder guard) {
    if (!guard.hasChange()) guard.setChange(description);
    if (me_.state.is_down()) guard.setIsPaused(false);
  };
  if (guard_->refresh) guard_->refresh = changed(*guard_->refresh, note);
  return store(note);
}

outcome<void> move_guard::before_file_write() {
  if (guard_ && !me_.changes.is_busy()) guard_->is_being_deleted = false; // the deletion has failed
  if (guard_ && guard_->is_being_deleted)
    return me_.refuse(fault::not_found, "The instance has moved to another server");
  return note_change("a file was written");
}

void move_guard::note_thaw() {
  if (!guard_) return;
  const auto end_pause = [](guard_builder guard) { guard.setIsPaused(false); };
  if (guard_->refresh) guard_->refresh = changed(*guard_->refresh, end_pause);
  me_.fibers.run([this, end_pause] { store_or_log(end_pause); });
}

// ---- the deletion

void move_guard::prepare_deletion() {
  me_.state.wait_until([this] { return !guard_ || !guard_->refresh; }, refresh_end_patience);
  if (!is_active() || !me_.state.is_down()) return;
  if (const auto guard = guard_->record.view(); !guard->getKeptRunning() || guard->getFiles() == 0) return;

  const auto digest = digest_files(me_);
  if (digest != 0 && guard_ && guard_->record.view()->getFiles() == digest)
    guard_->record = changed(guard_->record, [](guard_builder guard) { guard.setKeptRunning(false); });
}

outcome<void> move_guard::check_deletion(saga& plan, deleted_by who) {
  if (!guard_) return {};
  plan.commit.writes.push_back(erase(table::meta, guard_->key));
  if (!is_active()) return {};
  const bool is_dry_run = plan.head->plan;
  const auto change = change_since_copy(me_, *guard_->record.view());
  if (!is_dry_run) guard_->is_being_deleted = change.empty();
  if (change.empty()) return {};

  const auto refusal = "The instance has changed since it was copied to the other server: " + change;
  if (who == deleted_by::server)
    me_.raise_warning(ephemeral_kept, refusal);
  else if (!is_dry_run)
    me_.fibers.run([this] { store_or_log([](guard_builder guard) { guard.setHasRefused(true); }); });
  return fail(fault::wrong_state, refusal + ". Copy it again with --refresh, or delete it again to discard the change");
}

} // namespace troupe
