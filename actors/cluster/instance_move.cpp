#include "actors/cluster/instance_move.hpp"

#include "actors/instances/host_power.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/messaging/retry.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/location.hpp"
#include "actors/records/project_shares.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::chrono::seconds cleanup_patience{
    30};                                // for an instance whose interrupted operations are being cleaned up
constexpr unsigned resumptions_max = 3; // a transfer that ends the daemon each time is given up

member_id owner_in(const spec_record& spec) { return member_at(location_in(table::instances, spec.bytes())); }

std::string key_of_instance(const spec_record& spec) {
  return spec.read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); });
}

template <class Choose>
member_request request_for(const job_context& job, const spec_record& spec, Choose choose) {
  auto whom = instance_with_key(key_of_instance(spec));
  return request_about(job.head_in(whom.project), whom.name, choose);
}

/// Also succeeds if an earlier attempt, or another request, has started it. It stays stopped in a suspended project.
outcome<void> start_once(job_context& job, const spec_record& spec) {
  if (!check_not_suspended(job.records(), instance_with_key(key_of_instance(spec)).project)) return {};
  auto start = request_for(job, spec, [](request_builder to) { to.initChangeState().setAction("start"); });
  auto done = job.run_at(owner_in(spec), start, on_cancel::finish);
  if (done) return done;
  auto state = TRY(call_member_and_wait(job.with, owner_in(spec),
                                        request_for(job, spec, [](request_builder to) { to.setIsRunning(); })));
  return state.read([](auto got) { return got.getIsRunning(); }) ? outcome<void>{} : done;
}

const job_step stop_phase{"stop", "Stop the instance"}, transfer_phase{"transfer", "Transfer the instance"},
    start_phase{"start", "Start the instance"}, change_phase{"change", "Change its name, pool or project"};

class running_move {
public:
  running_move(job_context& job, move_record move) : job_{job}, move_{std::move(move)} {}

  outcome<void> run(bool transfers) {
    plan_steps();
    if (phase() < move_phase::STARTING) {
      if (auto sent = transfers ? send() : outcome<void>{}; !sent) failure_ = sent.error();
      if (!enter(move_phase::STARTING)) return result();
    }
    auto done = phase() == move_phase::STARTING ? settle() : outcome<void>{};
    if (awaits_member_) return done;
    if (done && move_.read([](auto m) { return m.hasChanges(); })) {
      if (!enter(move_phase::CHANGING)) return result();
      done = job_.step(change_phase, [&] { return apply_changes(); });
    }
    return store(std::nullopt) ? done : result();
  }

  outcome<void> resume(bool transfers) {
    auto resumptions = move_.read([](auto m) { return m.getResumed(); });
    auto spec = instance();
    bool is_down = spec && owner_in(*spec) == job_.self() && !is_running_here(job_.records(), key_of_instance(*spec));
    auto next = changed(move_, [&](schema::InstanceMove::Builder m) {
      m.setResumed(static_cast<uint8_t>(std::min(resumptions + 1U, resumptions_max)));
      if (m.getPhase() >= move_phase::STARTING) return;
      m.setPhase(move_phase::STOPPING); // its host may have booted, and started it again
      if (!m.getLive() || !is_down) return;
      m.setLive(false);
      m.setStarts(true);
    });
    if (!store(next)) return result();
    transfers = transfers && resumptions < resumptions_max;
    if (spec && stops_guest() && (!transfers || job_.is_cancelled())) finish_stop(key_of_instance(*spec));
    return run(transfers);
  }

private:
  // A guest that was asked to shut down before the restart counts as running, and would end after the move's start.
  void finish_stop(const std::string& key) {
    auto is_stop = [&](const operation_record& child) {
      const char* kind = stops_first() ? "instance.stop" : "instance.depart";
      return child.read(
          [&](auto op) { return view(op.getKind()) == kind && view(op.getEntity()) == "instance/" + key; });
    };
    if (!is_running_here(job_.records(), key) || std::ranges::none_of(children_of_job(job_), is_stop)) return;
    if (auto stopped = stop_for_move(job_, key); !stopped) failure_ = stopped.error();
  }

  /// It may have been renamed between two phases.
  std::optional<spec_record> instance() const {
    return move_.read([&](schema::InstanceMove::Reader m) {
      return instance_with_id(job_.records(), m.getInstance(), in_project(view(m.getProject()), view(m.getName())));
    });
  }
  bool is_at_source(const spec_record& spec) const {
    return owner_in(spec) == move_.read([](auto m) { return m.getFrom(); });
  }
  move_phase phase() const {
    return move_.read([](auto m) { return m.getPhase(); });
  }
  bool starts() const {
    return move_.read([](auto m) { return m.getStarts(); });
  }
  bool stops_guest() const {
    return phase() == move_phase::STOPPING && starts() && move_.read([](auto m) { return !m.getLive(); });
  }
  bool stops_first() const {
    return stops_guest() && move_.read([](auto m) { return !m.getStopsLate(); });
  }

  void plan_steps() {
    if (stops_first()) job_.plan({stop_phase});
    if (phase() < move_phase::STARTING) job_.plan({transfer_phase});
    if (starts()) job_.plan({start_phase});
    if (move_.read([](auto m) { return m.hasChanges(); })) job_.plan({change_phase});
  }

  /// Replaces or erases the record. False: the leader or a failover has completed the move meanwhile.
  bool store(const std::optional<move_record>& next) {
    auto key = move_key(move_);
    batch change{{{table::counters, key, std::string{move_.bytes()}}},
                 {next ? put(table::counters, key, *next) : erase(table::counters, key)}};
    for (;; pause_for(failed_commit_pause)) {
      const auto done =
          retry_when_unblocked(job_.with, {fault::unavailable}, std::nullopt, [&] { return job_.commit(change); });
      if (done) break;
      if (done.error().code == fault::precondition) return false;
    }
    if (next) move_ = *next;
    return true;
  }

  bool enter(move_phase next) {
    return store(changed(move_, [&](schema::InstanceMove::Builder m) {
      m.setPhase(next);
      if (failure_) m.setFailure(failure_->message);
    }));
  }

  outcome<void> result() const {
    auto spec = instance();
    if (spec && owner_in(*spec) == move_.read([](auto m) { return m.getTo(); })) return {};
    if (job_.is_cancelled()) return job_cancelled();
    if (failure_) return tl::unexpected{*failure_};
    auto stored = move_.read([](auto m) { return text(m.getFailure()); });
    if (!stored.empty()) return fail(fault::backend_failed, stored);
    return fail(fault::backend_failed, spec ? "The move was interrupted" : "The instance was deleted during the move");
  }

  /// Does nothing once the instance has left, or the job is cancelled.
  outcome<void> at_source(const job_step& step, std::chrono::seconds busy_patience,
                          const std::function<outcome<void>(const std::string& key)>& act) {
    const auto attempt = [&] {
      const auto spec = instance();
      return !spec || !is_at_source(*spec) || job_.is_cancelled() ? result() : act(key_of_instance(*spec));
    };
    return job_.step(step, [&] { return retry_when_unblocked(job_.with, {fault::busy}, busy_patience, attempt); });
  }

  outcome<void> send() {
    if (stops_first()) {
      TRY(at_source(stop_phase, cleanup_patience, [&](auto& key) { return stop_for_move(job_, key); }));
      if (!enter(move_phase::TRANSFERRING)) return {};
    }
    bool was_resumed = move_.read([](auto m) { return m.getResumed() > 0; });
    const auto busy_patience = was_resumed ? cleanup_patience : std::chrono::seconds{0};
    return at_source(transfer_phase, busy_patience, [&](const std::string& key) {
      auto whom = instance_with_key(key);
      depart_instance request{job_.head_in(whom.project), move_.read([](auto m) { return m.getTo(); })};
      return job_.run(role::instances, letter_to_instance{whom, request}, on_cancel::finish);
    });
  }

  outcome<void> discard_copy(const spec_record& spec) {
    auto why = result();
    auto status = spec.read([&](auto s) { return shown_status_of(job_.records(), s); });
    if (move_key(key_of_instance(spec)) != move_key(move_) || status.read([](auto s) { return s.getBootedAt() > 0; }))
      return fail(why.error().code, why.error().message + "; the copy " + key_of_instance(spec) +
                                        " stays on the source's member, because a client has renamed or started it");
    auto unprotect = request_for(job_, spec, [](request_builder to) { to.setAllowDeletion(); });
    static_cast<void>(call_member_and_wait(job_.with, owner_in(spec), unprotect));
    auto remove = request_for(job_, spec, [](request_builder to) { to.setDeleteInstance(); });
    auto done = job_.run_at(owner_in(spec), remove, on_cancel::finish);
    return done ? why
                : fail(why.error().code, why.error().message + "; the copy was not deleted: " + done.error().message);
  }

  /// Starts the instance wherever it is, or deletes a copy that has not moved.
  outcome<void> settle() {
    auto spec = instance();
    if (spec && move_.read([](auto m) { return m.getIsCopy(); }) && is_at_source(*spec)) return discard_copy(*spec);
    if (!spec || !starts()) return result();
    auto started = job_.step(start_phase, [&] { return start_after_move(job_, key_of_instance(*spec)); });
    auto moved = result();
    if (started) return moved;
    auto& why = started.error();
    awaits_member_ = why.code == fault::unavailable;
    if (awaits_member_) return fail(why.code, "The instance is started when its member is back: " + why.message);
    if (moved) return fail(why.code, "The instance has moved, but did not start: " + why.message);
    return fail(moved.error().code, moved.error().message + "; it did not start again: " + why.message);
  }

  outcome<void> apply_changes() {
    auto spec = instance();
    if (!spec) return result();
    auto whom = instance_with_key(key_of_instance(*spec));
    auto wanted = parse_json(move_.read([](auto m) { return text(m.getChanges()); }));
    auto pool = spec->read([](auto s) { return text(s.getPool()); });
    if (wanted.value("name", whom.name) == whom.name && wanted.value("project", whom.project) == whom.project &&
        wanted.value("pool", pool) == pool)
      return {};
    auto head = job_.head_as(move_.read([](auto m) { return principal_of(m.getCaller()); }), whom.project);
    auto rename = request_about(head, whom.name, [&](request_builder to) {
      auto post = to.initRenameInstance();
      post.setName(wanted.value("name", ""));
      post.setPool(wanted.value("pool", ""));
      post.setProject(wanted.value("project", ""));
      post.setMigration(wanted.value("migration", false));
    });
    return job_.run_at(owner_in(*spec), rename, on_cancel::finish).map_error([](const error& why) {
      return error{why.code, "The instance has moved, but keeps its name, pool and project: " + why.message};
    });
  }

  job_context& job_;
  move_record move_;             // as it is stored
  std::optional<error> failure_; // of the transfer
  bool awaits_member_ = false;   // the record stays, so that the instance is started later
};

} // namespace

bool is_running_here(const snapshot& records, const std::string& key) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  return status && status->read([](auto s) { return s.getMonitor() > 0; });
}

outcome<void> stop_for_move(job_context& job, const std::string& key) {
  if (!own_instance(job.records(), key)) return fail(fault::not_found, "Instance not found");
  if (!is_running_here(job.records(), key)) return {};
  const auto whom = instance_with_key(key);
  const envelope request{stop_request(whom.project, temporary_stop).body, job.head_in(whom.project)};
  const auto stopped = job.run(role::instances, letter_to_instance{whom, request}, on_cancel::finish);
  return is_running_here(job.records(), key) ? stopped : outcome<void>{};
}

// The instance's member does not report when it has restarted, or has cleaned up, so it is asked again.
outcome<void> start_after_move(job_context& job, const std::string& key) {
  constexpr std::chrono::milliseconds member_retry_pause{500};
  constexpr unsigned busy_tries_max = cleanup_patience / member_retry_pause;
  auto spec = load<schema::InstanceSpec>(job.records(), table::instances, key);
  for (unsigned tries = 1;; ++tries, pause_for(member_retry_pause)) {
    if (spec) spec = instance_with_id(job.records(), spec->read([](auto s) { return s.getId(); }), key);
    if (!spec) return fail(fault::not_found, "Instance not found");
    auto done = start_once(job, *spec);
    if (!done && done.error().code == fault::wrong_state) done = start_once(job, *spec); // it may have been stopping
    if (done) return done;
    auto member = find_member(job.records(), owner_in(*spec));
    if (!member || !member->online) return fail(fault::unavailable, done.error().message);
    auto code = done.error().code; // `cancelled`: its daemon has restarted
    // Such a member may not have applied the move yet.
    if (code == fault::wrong_state && has_other_release(job.records(), member->id)) code = fault::busy;
    if (code != fault::unavailable && code != fault::busy && code != fault::cancelled) return done;
    // A pool that is unavailable may stay so. A member that does not answer soon counts as offline.
    auto ping = request_for(job, *spec, [](request_builder to) { to.setIsRunning(); });
    if (tries >= busy_tries_max && call_member_and_wait(job.with, member->id, ping))
      return fail(fault::timed_out, done.error().message);
  }
}

move_record new_move(const snapshot& records, schema::InstanceSpec::Reader instance, member_id to, bool live) {
  bool runs = is_running_here(records, in_project(view(instance.getProject()), view(instance.getName())));
  return move_record::make([&](schema::InstanceMove::Builder m) {
    m.setProject(instance.getProject());
    m.setName(instance.getName());
    m.setInstance(instance.getId());
    m.setFrom(own_member(records));
    m.setTo(to);
    m.setPhase(move_phase::STOPPING);
    m.setLive(live && runs);
    m.setStarts(runs ? !live : awaits_automatic_start(records, instance));
    m.setStopsLate(runs && can_stop_late(records, instance, to));
  });
}

outcome<move_record> record_move(job_context& job, const move_record& move) {
  auto own = changed(move, [&](schema::InstanceMove::Builder m) { m.setOperation(job.id()); });
  auto done = job.commit({{absent(table::counters, move_key(own))}, {put(table::counters, move_key(own), own)}});
  if (!done && done.error().code == fault::precondition)
    return fail(fault::busy, "The instance is already being moved");
  return done.map([&] { return own; });
}

outcome<void> advance_move(job_context& job, const move_record& move) { return running_move{job, move}.run(true); }

outcome<void> resume_move(job_context& job, const move_record& move, bool transfers) {
  return running_move{job, move}.resume(transfers);
}

outcome<void> run_move(job_context& job, const move_record& move) {
  return advance_move(job, TRY(record_move(job, move)));
}

} // namespace troupe
