#include "actors/operations/operations.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/operations/consequences.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/job_kinds.hpp"
#include "actors/operations/leftovers.hpp"
#include "actors/operations/live_starts.hpp"
#include "actors/operations/operation_claims.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/pins.hpp"
#include "actors/operations/saga_demands.hpp"
#include "actors/operations/saga_owners.hpp"
#include "actors/operations/tenant_admission.hpp"
#include "actors/operations/unstored_results.hpp"
#include "actors/records/event_cause.hpp"
#include "actors/records/members.hpp"
#include "actors/records/records.hpp"
#include "messages/time.hpp"

#include <caf/event_based_actor.hpp>
#include <set>

namespace troupe {
namespace {

struct trim_old {};  // INTERNAL: remove what retention has passed
struct trim_tick {}; // INTERNAL: the same, now and every hour
struct kept_pins {   // INTERNAL: their time is over
  pins_ptr pins;
};

constexpr size_t running_max = 10'000;
constexpr size_t trim_batch = 1'000; // operations removed in one commit
constexpr auto trim_every = std::chrono::hours{1};

struct operations_data {
  services& with;
  caf::event_based_actor* self;
  request_claims claims;
  unstored_results unstored;
  live_starts starts;
  child_set running;
  std::map<std::string, std::vector<std::function<void(const operation_record&)>>> waiting;
  std::set<std::pair<std::string, std::string>> unfinished; // an entity, an operation that left something there
  std::set<std::string> recovering;
  std::map<std::string, std::pair<std::string, bool>> parents; // by child; and whether they show its text, too
  std::map<std::string, finish_live> endings;                  // of live operations, in case their actors fail
  std::map<std::string, std::pair<std::shared_ptr<const header>, share_claim>> requests; // of those that run
};
using operations_ptr = std::shared_ptr<operations_data>;

std::string entity_of(const operation_record& record) {
  return record.read([](schema::Operation::Reader op) { return text(op.getEntity()); });
}

std::optional<operation_record> stored(const operations_ptr& all, const std::string& id) {
  if (auto result = all->unstored.find(id)) return result;
  return load<schema::Operation>(all->with.db.read(), table::operations, id);
}

// It ended, and nothing of it is left to be done.
bool is_settled(const operation_record& record) {
  return is_over(state_of(record)) && state_of(record) != schema::Operation::State::UNKNOWN;
}

// Nothing new begins on its entity meanwhile.
void recover(const operations_ptr& all, const std::string& id) {
  all->recovering.insert(id);
  auto record = stored(all, id);
  all->unstored.drop(id);
  if (record) all->unfinished.emplace(entity_of(*record), id);
  auto start = [&with = all->with, id](caf::event_based_actor* child) { return operation_recovery(child, with, id); };
  all->running.start(id, start, record ? entity_of(*record) : "");
}

void run_live(const operations_ptr& all, const operation_record& record, const caf::actor& owner = {}) {
  auto child = all->running.start(
      id_of(record),
      [&with = all->with, record, owner](caf::event_based_actor* actor) {
        return live_operation(actor, with, record, owner);
      },
      entity_of(record));
  if (auto last = all->endings.find(id_of(record)); last != all->endings.end()) send(all->self, child, last->second);
}

// A command goes on without us; who looks for it will tell how it ended, or that it is gone. A job is resumed.
bool outlives_us(const operation_record& record) {
  return find_job_kind(record) ||
         record.read([](schema::Operation::Reader op) { return view(op.getKind()) == "instance.exec"; });
}

void take_up(const operations_ptr& all, const std::string& id) {
  auto record = stored(all, id);
  record&& outlives_us(*record) ? run_live(all, *record) : recover(all, id);
}

// What a crash left: each is finished by an operation actor of its own.
void recover_all(const operations_ptr& all) {
  auto records = all->with.db.read();
  std::vector<std::string> found;
  records.scan(table::journal, "", [&](std::string_view id, std::string_view) {
    found.emplace_back(id);
    return true;
  });
  for (auto& id : found)
    if (!all->running.find(id) && !all->unstored.find(id)) take_up(all, id);
}

// For an operation whose actor has failed after its last commit, or before its first.
void notify_owner(const operations_ptr& all, const std::string& id) {
  auto owner = all->with.owners->take(id);
  if (!owner) return;
  auto record = stored(all, id);
  auto result = record ? outcome_of(*record) : fail(fault::busy, "The operation did not begin");
  send(all->self, owner, operation_ended{id, result.has_value(), result ? "" : result.error().message});
}

// An operation of the actor before this one may have been on its way into the journal, or out of it, when that failed.
void recover_late_ones(const operations_ptr& all) {
  ask<void>(all->self, all->with.find(role::store), settle_store{}, [all](const outcome<void>&) {
    recover_all(all);
    for (auto& id : all->with.owners->operations())
      if (!all->running.find(id)) notify_owner(all, id);
    std::set<role> runners;
    for (auto& kind : job_kinds()) runners.insert(kind.runner);
    for (auto runner : runners) send(all->self, all->with.find(runner), operations_started{});
  });
}

// ---- beginning

// With where it runs.
std::pair<std::string, std::string> new_operation_id(const services& with) {
  auto records = with.db.read();
  return {make_operation_id(own_member(records)), own_name(records, with.server_name)};
}

operation_record with_ancestors(const operations_ptr& all, const operation_record& record, const header& head,
                                bool shares_text) {
  if (head.parent.empty()) return record;
  if (all->running.find(head.parent)) all->parents.try_emplace(id_of(record), head.parent, shares_text);
  auto ancestors = ancestors_of_parent(all->with.db.read(), head);
  ancestors.insert(ancestors.begin(), head.parent);
  return changed(record, [&](schema::Operation::Builder op) { fill(op.initAncestors(count(ancestors)), ancestors); });
}

caf::actor begin(const operations_ptr& all, const std::shared_ptr<const saga>& what, const share_claim& claim) {
  auto [id, location] = new_operation_id(all->with);
  auto record = with_ancestors(all, make_record(*what, id, location), *what->head, false);
  all->requests[id] = {what->head, claim};
  if (what->owner) all->with.owners->add(id, what->owner);
  return all->running.start(
      id,
      [&with = all->with, record, what](caf::event_based_actor* actor) { return operation(actor, with, record, what); },
      entity_of(record));
}

// The owner hears of the end behind the answer, as of any operation's.
answers<operation_record> forecast(const operations_ptr& all, const saga& what) {
  auto promise = promise_of(all->self);
  auto [id, location] = new_operation_id(all->with);
  auto records = all->with.db.read();
  auto record = with_consequences(make_forecast(what, id, location, records), consequences_of(records, what));
  validate_commit(all->self, all->with, what, [all, promise, record, owner = what.owner](const outcome<void>& valid) {
    answer(promise, valid.map([&] { return record; }));
    if (valid && owner) send(all->self, owner, operation_ended{id_of(record), true});
  });
  return promise;
}

// Something of this entity could be neither completed nor undone. It is tried again now: nothing new is built upon it.
// The request was judged by what was before that, so it has to be made anew.
answers<operation_record> refuse_until_settled(const operations_ptr& all, const std::string& before) {
  auto promise = promise_of(all->self);
  if (!all->running.find(before)) recover(all, before);
  all->waiting[before].push_back([promise, before](const operation_record& last) mutable {
    auto url = "/1.0/operations/" + before;
    if (is_settled(last))
      promise.deliver(error{fault::busy, "The leftovers of an earlier operation were cleaned up; try again", url});
    else
      promise.deliver(
          error{fault::wrong_state, "The leftovers of an earlier operation cannot be removed now; see " + url, url});
  });
  return promise;
}

// A client can read the end of a recovery from the database before the operation's actor has reported it here.
std::optional<std::string> find_blocking_leftover(const operations_ptr& all, const saga& plan) {
  const auto& entity = plan.entity;
  for (auto at = all->unfinished.lower_bound({entity, ""}); at != all->unfinished.end() && at->first == entity; ++at) {
    auto records = all->with.db.read();
    auto record = load<schema::Operation>(records, table::operations, at->second);
    const bool is_left = !record || !is_settled(*record) || records.get(table::journal, at->second);
    if (is_left && is_blocked_by(plan, record.value_or(operation_record{}))) return at->second;
  }
  return std::nullopt;
}

answers<operation_record> begin_or_refuse(const operations_ptr& all, const begin_saga& request) {
  auto plan = bind_to_demands(all->with.db.read(), request.what());
  if (!plan) return plan.error();
  auto& what = **plan;
  if (!saga_kinds().contains(what.kind)) return error{fault::internal, "Unknown saga kind: " + what.kind};
  auto claim = admit_saga(all->with, what);
  if (!claim) return claim.error();
  if (what.head->plan) return forecast(all, what);
  all->unstored.store_all(); // or a restart would undo those operations again, on top of this one
  if (all->running.all().size() >= running_max)
    return error{fault::busy, "Too many operations are running; try again later"};
  if (auto before = find_blocking_leftover(all, what)) return refuse_until_settled(all, *before);
  return hand_over(all->self, begin(all, *plan, *claim), request);
}

// A job must be known after a crash, so it begins only when it is stored.
operation_promise begin_when_stored(const operations_ptr& all, const operation_record& record) {
  operation_promise promise = promise_of(all->self);
  all->starts.store(record, [all, record, promise](const outcome<void>& done) {
    if (!done) all->parents.erase(id_of(record));
    if (!done) all->requests.erase(id_of(record));
    if (done && !all->running.find(id_of(record))) run_live(all, record);
    answer(promise, done.map([&] { return record; }));
  });
  return promise;
}

// A token is looked up in the database, and a client may use it as soon as it has it.
answers<operation_record> begin_listed(const operations_ptr& all, const begin_live& request) {
  if (auto good = check_live_demands(all->with.db.read(), *request.head); !good) return good.error();
  bool is_stream = request.type == schema::Operation::Class::WEBSOCKET && !find_job_kind(request.kind);
  auto claim =
      admit_operation(all->with, *request.head, request.kind, is_stream ? shares::streams : shares::operations);
  if (!claim) return claim.error();
  auto [id, location] = new_operation_id(all->with);
  auto record = with_ancestors(all, make_record(request, id, location), *request.head, true);
  all->requests[id] = {request.head, *claim};
  if (find_job_kind(request.kind)) return begin_when_stored(all, record);
  all->starts.store(record);
  run_live(all, record, request.owner);
  if (request.type != schema::Operation::Class::TOKEN) return record;
  auto promise = promise_of(all->self);
  all->starts.when_stored([promise, record] { promise.deliver(record); });
  return promise;
}

// ---- while it runs

// It has reached the journal after this actor's start, from an actor that has failed.
void take_up_if_unfinished(const operations_ptr& all, const std::string& id) {
  auto record = all->with.db.read().get(table::journal, id) ? stored(all, id) : std::nullopt;
  if (record && !is_over(state_of(*record))) take_up(all, id);
}

answers<operation_record> await(const operations_ptr& all, const std::string& id) {
  if (!all->running.find(id)) take_up_if_unfinished(all, id);
  if (all->running.find(id)) {
    auto promise = promise_of(all->self);
    all->waiting[id].push_back([promise](const operation_record& last) mutable { promise.deliver(last); });
    return promise;
  }
  if (auto record = stored(all, id)) return *record;
  return error{fault::not_found, "Operation not found"};
}

// Asks the operation's own actor; `instead` answers when it has just ended.
// The operation ended before it could answer.
bool is_from_nobody(const response& reply) {
  return reply.why && (reply.why.category() == caf::atom("system") || reply.why.category() == caf::atom("exit"));
}

template <class T, class Request>
reply_promise<T> ask_running(const operations_ptr& all, const Request& request, std::function<outcome<T>()> instead) {
  auto promise = promise_of(all->self);
  auto child = all->running.find(request->getId());
  if (!child) {
    answer(promise, instead());
    return promise;
  }
  ask_untyped(all->self, child, request, [promise, instead](const response& reply) {
    if (is_from_nobody(reply)) return answer(promise, instead());
    reply.why ? promise.deliver(reply.why) : promise.deliver(reply.what);
  });
  return promise;
}

operation_promise find(const operations_ptr& all, const find_operation& request) {
  return ask_running<operation_record>(all, request, [all, id = text(request->getId())]() -> outcome<operation_record> {
    if (auto record = stored(all, id)) return *record;
    return fail(fault::not_found, "Operation not found");
  });
}

reply_promise<void> cancel(const operations_ptr& all, const cancel_operation& request) {
  return ask_running<void>(all, request, [all, id = text(request->getId())]() -> outcome<void> {
    if (stored(all, id)) return fail(fault::invalid, "This operation can't be cancelled");
    return fail(fault::not_found, "Operation not found");
  });
}

// An operation that can no longer be cancelled ends as it would have.
void cancel_revoked(const operations_ptr& all, const std::string& user) {
  for (const auto& [id, request] : all->requests)
    if (const auto& head = *request.first;
        head.who.username == user && head.parent.empty() && head.is_revoked && head.is_revoked())
      if (auto child = all->running.find(id))
        ask<void>(all->self, child, cancel_operation{id, internal_header()}, [](const outcome<void>&) {});
}

// Any message makes the parent sum up its children again.
void pass_on_progress(const operations_ptr& all, const operation_progress& progress) {
  if (auto child = all->running.find(progress->getId())) send(all->self, child, progress);
  auto at = all->parents.find(progress->getId());
  if (at == all->parents.end()) return;
  auto& [parent, shares_text] = at->second;
  pass_on_progress(all, {parent, shares_text ? text(progress->getKey()) : "", progress->getText()});
}

// ---- the end

// What a running guest has kept from being undone can be undone once it has stopped.
void recover_leftovers_of(const operations_ptr& all, const std::string& entity) {
  std::vector<std::string> left;
  for (auto at = all->unfinished.lower_bound({entity, ""}); at != all->unfinished.end() && at->first == entity; ++at)
    if (!all->running.find(at->second)) left.push_back(at->second);
  for (const auto& id : left) recover(all, id);
}

void over(const operations_ptr& all, const std::string& id, const operation_record& record) {
  all->running.forget(id);
  all->recovering.erase(id);
  all->parents.erase(id);
  all->endings.erase(id);
  all->requests.erase(id);
  auto entity = entity_of(record);
  if (!is_settled(record))
    all->unfinished.emplace(entity, id);
  else
    all->unfinished.erase({entity, id});
  auto waiters = all->waiting.extract(id);
  if (!waiters.empty())
    for (auto& waiter : waiters.mapped()) waiter(record);
  if (record.read([](schema::Operation::Reader op) { return view(op.getKind()) == "server.update"; }))
    send(all->self, all->self, trim_old{});
  if (view(record.view()->getKind()) == "instance.stop" && state_of(record) == schema::Operation::State::SUCCEEDED)
    recover_leftovers_of(all, entity);
}

// Another actor finishes what this one had begun. A recovery that ends by itself has given up.
void take_up_ended(const operations_ptr& all, const std::string& id, bool has_failed) {
  if (all->running.find(id)) return;
  if ((has_failed || !all->recovering.count(id)) && all->with.db.read().get(table::journal, id))
    return take_up(all, id);
  all->recovering.erase(id);
  all->running.forget(id);
  all->requests.erase(id);
  notify_owner(all, id);
  if (auto record = stored(all, id)) over(all, id, *record);
}

// Its first commit may still be on its way.
void child_down(const operations_ptr& all, const std::string& id, bool has_failed) {
  if (stored(all, id)) return take_up_ended(all, id, has_failed);
  ask<void>(all->self, all->with.find(role::store), settle_store{},
            [all, id, has_failed](const outcome<void>&) { take_up_ended(all, id, has_failed); });
}

// Keys are in order of beginning: whatever began after the limit has not ended before it.
void trim(const operations_ptr& all) {
  auto records = all->with.db.read();
  auto limit = now_ns() - server_number(records, "operations.retention.days") * day_ns;
  auto first_kept = first_id_of(limit);
  batch change;
  size_t count = 0;
  records.scan(table::operations, "", [&](std::string_view id, std::string_view bytes) {
    if (id >= first_kept || count == trim_batch) return false;
    auto record = operation_record::from_bytes(bytes);
    bool ended = !records.get(table::journal, id);
    if (!ended || record.read([](schema::Operation::Reader op) { return op.getUpdatedAt(); }) >= limit) return true;
    add_removal(change, record);
    ++count;
    return true;
  });
  if (count == 0) return;
  bool more = count == trim_batch;
  commit(all->self, all->with, change, [all, more](const outcome<void>& removed) {
    if (!removed) return log().warn("Old operations could not be removed: {}", removed.error().message);
    if (more) send(all->self, all->self, trim_old{});
  });
}

} // namespace

caf::behavior operations(caf::event_based_actor* self, services& with) {
  auto all = std::make_shared<operations_data>(
      operations_data{with, self, {with, self}, {with, self}, {with, self}, {self, with, "operation"}});
  all->running.supervise([all](const std::string& id, bool has_failed) { child_down(all, id, has_failed); });
  self->attach_functor([all] { all->waiting.clear(); }); // they refer to us
  recover_all(all);
  recover_late_ones(all);
  send(self, self, trim_tick{});
  return handlers{
      [all](const begin_saga& request) { return begin_or_refuse(all, request); },
      [all](const begin_live& request) { return begin_listed(all, request); },
      [self, all](const finish_live& last) {
        auto child = all->running.find(last->getId());
        if (!child) return;
        all->endings.emplace(text(last->getId()), last);
        send(self, child, last);
      },
      [self, all](const job_steps& now) {
        if (auto child = all->running.find(now->getId())) send(self, child, now);
      },
      [all](const resume_live& request) {
        if (all->running.find(id_of(request.record))) return;
        all->starts.store(request.record);
        run_live(all, request.record);
      },
      [all](const operation_progress& progress) { pass_on_progress(all, progress); },
      [all](const claim_request& request) { return all->claims.take(request); },
      [all](const release_claim& gone) { all->claims.release(gone); },
      [all](const await_operation& request) { return await(all, text(request->getId())); },
      [self, all](await_listed) -> reply_promise<void> {
        auto promise = promise_of(self);
        all->starts.when_stored([promise] { promise.deliver(); });
        return promise;
      },
      [all](const find_operation& request) { return find(all, request); },
      [all](const cancel_operation& request) { return cancel(all, request); },
      [all](const permissions_narrowed& of) { cancel_revoked(all, of.user); },
      [all](const result_unstored& result) { all->unstored.keep(result); },
      [all](const operation_over& last) { over(all, id_of(last.body), last.body); },
      [self](const keep_pins& kept) { send_later(self, kept.time, kept_pins{kept.pins}); },
      [](const kept_pins& over) { over.pins->release(); },
      [all](journal_complete) { recover_all(all); },
      [all](trim_old) { trim(all); },
      [self, all](trim_tick) {
        trim(all);
        send_later(self, trim_every, trim_tick{});
      },
      [](const operation_ended&) {},
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
