#include "actors/cluster/instance_move.hpp"

#include "actors/instances/instance_relocation.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/location.hpp"
#include "messages/json_text.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::chrono::milliseconds move_retry_pause{500};
constexpr unsigned busy_tries_max = 60; // for an instance whose interrupted operations are being cleaned up
constexpr unsigned resumptions_max = 3; // a transfer that ends the daemon each time is given up

to_instance instance_named(const std::string& key) {
  return {key.substr(0, key.find('/')), key.substr(key.find('/') + 1)};
}

member_id owner_in(const spec_record& spec) { return member_at(location_in(table::instances, spec.bytes())); }

void try_start(const job_ptr& job, const std::string& key, unsigned tries, const job_then& then) {
  auto spec = load<schema::InstanceSpec>(job->with.db.read(), table::instances, key);
  if (!spec) return then(fail(fault::not_found, "Instance not found"));
  auto whom = instance_named(key);
  auto head = job->head_in(whom.project);
  auto failed = [=, owner = owner_in(*spec)](const error& why) {
    auto member = find_member(job->with.db.read(), owner);
    if (!member || !member->online) return then(fail(fault::unavailable, why.message));
    // A member that has just started may not have applied the move yet. Its answer has no code of its own.
    bool is_early = why.code == fault::busy || why.message.starts_with("The instance is on cluster member");
    if (why.code != fault::unavailable && (!is_early || tries == busy_tries_max)) return then(tl::unexpected{why});
    send_later(job->self, move_retry_pause, resume{[=] { try_start(job, key, tries + is_early, then); }});
  };
  // The start fails if an earlier attempt, or somebody else, has started it.
  auto started = [=, owner = owner_in(*spec)](const outcome<void>& done) {
    if (done) return then({});
    call_member(job->self, job->with, owner,
                request_about(head, whom.name, [](request_builder to) { to.setIsRunning(); }),
                [=](const outcome<member_reply>& state) {
                  if (state && state->read([](auto got) { return got.getIsRunning(); })) return then({});
                  failed(state ? done.error() : state.error());
                });
  };
  auto start = request_about(head, whom.name, [](request_builder to) { to.initChangeState().setAction("start"); });
  run_at(job, owner_in(*spec), start, started);
}

struct running_move : std::enable_shared_from_this<running_move> {
  running_move(job_ptr of, move_record record, job_then end)
      : job{std::move(of)}, move{std::move(record)}, then{std::move(end)} {}

  job_ptr job;
  move_record move; // as it is stored
  job_then then;
  bool transfers = true;
  std::optional<error> failure; // of the transfer
  unsigned busy_tries = 0;

  /// It may have been renamed between two phases.
  std::optional<spec_record> instance() const {
    return move.read([&](schema::InstanceMove::Reader m) {
      return instance_with_id(job->with.db.read(), m.getInstance(),
                              in_project(view(m.getProject()), view(m.getName())));
    });
  }
  static std::string key_of(const spec_record& spec) {
    return spec.read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); });
  }
  bool is_at_source(const spec_record& spec) const {
    return owner_in(spec) == move.read([](auto m) { return m.getFrom(); });
  }
  bool is_at_target(const spec_record& spec) const {
    return owner_in(spec) == move.read([](auto m) { return m.getTo(); });
  }
  condition is_unchanged() const { return {table::counters, move_key(move), std::string{move.bytes()}}; }

  // The leader or a failover may have completed the move meanwhile.
  void store(const batch& change, const std::function<void()>& go_on) {
    commit(job->self, job->with, change, [me = shared_from_this(), change, go_on](const outcome<void>& done) {
      if (done) return go_on();
      if (done.error().code == fault::precondition) return me->then(me->result());
      send_later(me->job->self, move_retry_pause, resume{[me, change, go_on] { me->store(change, go_on); }});
    });
  }

  void update(const std::function<void(schema::InstanceMove::Builder)>& change) {
    auto next = changed(move, change);
    store({{is_unchanged()}, {put(table::counters, move_key(move), next)}}, [me = shared_from_this(), next] {
      me->move = next;
      me->advance();
    });
  }

  void enter(move_phase phase) {
    update([&](schema::InstanceMove::Builder m) {
      m.setPhase(phase);
      if (failure) m.setFailure(failure->message);
    });
  }

  void end(const outcome<void>& how) {
    store({{is_unchanged()}, {erase(table::counters, move_key(move))}}, [done = then, how] { done(how); });
  }

  outcome<void> result() const {
    auto spec = instance();
    if (spec && is_at_target(*spec)) return {};
    if (job->is_cancelled) return job_cancelled();
    if (failure) return tl::unexpected{*failure};
    auto stored = move.read([](auto m) { return text(m.getFailure()); });
    if (!stored.empty()) return fail(fault::backend_failed, stored);
    return fail(fault::backend_failed, spec ? "The move was interrupted" : "The instance was deleted during the move");
  }

  void give_up(const error& why) {
    failure = why;
    enter(move_phase::STARTING);
  }

  void stop(const spec_record& spec) {
    if (move.read([](auto m) { return m.getLive() || m.getStopsLate() || !m.getStarts(); })) return transfer(spec);
    stop_for_move(job, key_of(spec), [me = shared_from_this()](const outcome<void>& done) {
      done ? me->enter(move_phase::TRANSFERRING) : me->retry_or_give_up(done.error());
    });
  }

  void retry_or_give_up(const error& why) {
    if (why.code != fault::busy || ++busy_tries > busy_tries_max) return give_up(why);
    send_later(job->self, move_retry_pause, resume{[me = shared_from_this()] { me->advance(); }});
  }

  void transfer(const spec_record& spec) {
    auto whom = instance_named(key_of(spec));
    depart_instance request{job->head_in(whom.project), move.read([](auto m) { return m.getTo(); })};
    run_operation(job->self, job->with, role::instances, letter_to_instance{whom, request},
                  [me = shared_from_this()](const outcome<void>& done) {
                    if (done) return me->enter(move_phase::STARTING);
                    bool was_resumed = me->move.read([](auto m) { return m.getResumed() > 0; });
                    was_resumed ? me->retry_or_give_up(done.error()) : me->give_up(done.error());
                  });
  }

  void discard_copy(const spec_record& spec) {
    auto whom = instance_named(key_of(spec));
    auto head = job->head_in(whom.project);
    auto deleted = [me = shared_from_this(), why = result()](const outcome<void>& done) {
      me->end(
          done ? why
               : fail(why.error().code, why.error().message + "; the copy was not deleted: " + done.error().message));
    };
    auto unprotect = request_about(head, whom.name, [](request_builder to) { to.setAllowDeletion(); });
    auto remove = request_about(head, whom.name, [](request_builder to) { to.setDeleteInstance(); });
    call_member(job->self, job->with, owner_in(spec), unprotect,
                [of = job, at = owner_in(spec), remove, deleted](const outcome<member_reply>&) {
                  run_at(of, at, remove, deleted);
                });
  }

  void start(const spec_record& spec) {
    if (move.read([](auto m) { return m.getIsCopy(); }) && is_at_source(spec)) return discard_copy(spec);
    auto started = [me = shared_from_this()](const outcome<void>& done) {
      auto moved = me->result();
      if (!done && done.error().code == fault::unavailable)
        return me->then(
            fail(fault::unavailable, "The instance is started when its member is back: " + done.error().message));
      if (!done && moved)
        return me->end(fail(done.error().code, "The instance has moved, but did not start: " + done.error().message));
      if (!done)
        return me->end(
            fail(moved.error().code, moved.error().message + "; it did not start again: " + done.error().message));
      moved && me->move.read([](auto m) { return m.hasChanges(); }) ? me->enter(move_phase::CHANGING) : me->end(moved);
    };
    move.read([](auto m) { return m.getStarts(); }) ? start_after_move(job, key_of(spec), started) : started({});
  }

  void change(const spec_record& spec) {
    auto whom = instance_named(key_of(spec));
    auto [changes, caller] = move.read([](auto m) {
      return std::pair{text(m.getChanges()), principal_of(m.getCaller())};
    });
    auto wanted = parse_json(changes);
    auto pool = spec.read([](auto s) { return text(s.getPool()); });
    if (wanted.value("name", whom.name) == whom.name && wanted.value("project", whom.project) == whom.project &&
        wanted.value("pool", pool) == pool)
      return end({});
    auto head = std::make_shared<header>(*job->head_in(whom.project));
    head->who = std::move(caller);
    auto rename = request_about(head, whom.name, [&](request_builder to) {
      auto post = to.initRenameInstance();
      post.setName(wanted.value("name", ""));
      post.setPool(wanted.value("pool", ""));
      post.setProject(wanted.value("project", ""));
      post.setMigration(wanted.value("migration", false));
    });
    run_at(job, owner_in(spec), rename, [me = shared_from_this()](const outcome<void>& done) {
      me->end(done.map_error([](const error& why) {
        return error{why.code, "The instance has moved, but keeps its name, pool and project: " + why.message};
      }));
    });
  }

  void advance() {
    auto spec = instance();
    if (!spec) return end(result());
    auto phase = move.read([](auto m) { return m.getPhase(); });
    if (phase == move_phase::CHANGING) return change(*spec);
    if (phase == move_phase::STARTING) return start(*spec);
    if (!is_at_source(*spec) || job->is_cancelled || !transfers) return enter(move_phase::STARTING);
    phase == move_phase::STOPPING ? stop(*spec) : transfer(*spec);
  }
};

} // namespace

bool is_running_here(const snapshot& records, const std::string& key) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  return status && status->read([](auto s) { return s.getMonitor() > 0; });
}

void stop_for_move(const job_ptr& job, const std::string& key, const job_then& then) {
  auto spec = own_instance(job->with.db.read(), key);
  if (!spec) return then(fail(fault::not_found, "Instance not found"));
  if (!is_running_here(job->with.db.read(), key)) return then({});
  auto config = spec->read([&](auto s) { return expand(job->with.db.read(), s).config; });
  auto timeout = std::strtoll(std::string{get(config, "boot.host_shutdown_timeout", "30")}.c_str(), nullptr, 10);
  auto stop = [job, whom = instance_named(key)](int64_t seconds, bool force, const job_then& stopped) {
    envelope request{change_to(whom.project, "stop", seconds, force).body, job->head_in(whom.project)};
    run_operation(job->self, job->with, role::instances, letter_to_instance{whom, request}, stopped);
  };
  stop(timeout, false, [job, key, stop, then](const outcome<void>& done) {
    done || !is_running_here(job->with.db.read(), key) ? then({}) : stop(-1, true, then);
  });
}

void start_after_move(const job_ptr& job, const std::string& key, const job_then& then) {
  try_start(job, key, 0, then);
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
    m.setStarts(runs && !live);
    m.setStopsLate(runs && can_stop_late(records, instance, to));
  });
}

void record_move(const job_ptr& job, const move_record& move, std::function<void(const outcome<move_record>&)> then) {
  auto own = changed(move, [&](schema::InstanceMove::Builder m) { m.setOperation(job->id()); });
  commit(job->self, job->with, {{absent(table::counters, move_key(own))}, {put(table::counters, move_key(own), own)}},
         [own, then = std::move(then)](const outcome<void>& done) {
           if (!done && done.error().code == fault::precondition)
             return then(fail(fault::busy, "The instance is already being moved"));
           then(done.map([&] { return own; }));
         });
}

void advance_move(const job_ptr& job, const move_record& move, const job_then& then) {
  std::make_shared<running_move>(job, move, then)->advance();
}

void resume_move(const job_ptr& job, const move_record& move, bool transfers, const job_then& then) {
  auto running = std::make_shared<running_move>(job, move, then);
  running->transfers = transfers && move.read([](auto m) { return m.getResumed(); }) < resumptions_max;
  auto spec = running->instance();
  bool is_here = spec && owner_in(*spec) == own_member(job->with.db.read());
  bool is_down = is_here && !is_running_here(job->with.db.read(), running_move::key_of(*spec));
  running->update([&](schema::InstanceMove::Builder m) {
    m.setResumed(static_cast<uint8_t>(std::min(m.getResumed() + 1U, resumptions_max)));
    if (m.getPhase() >= move_phase::STARTING) return;
    m.setPhase(move_phase::STOPPING); // its host may have booted, and started it again
    if (!m.getLive() || !is_down) return;
    m.setLive(false);
    m.setStarts(true);
  });
}

void run_move(const job_ptr& job, const move_record& move, const job_then& then) {
  record_move(job, move, [job, then](const outcome<move_record>& recorded) {
    recorded ? advance_move(job, *recorded, then) : then(tl::unexpected{recorded.error()});
  });
}

} // namespace troupe
