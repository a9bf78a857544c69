#include "gateway/apply/apply.hpp"

#include "actors/operations/job_set.hpp"
#include "actors/operations/operation_record.hpp"
#include "gateway/apply/apply_steps.hpp"
#include "gateway/apply/document.hpp"
#include "gateway/apply/needed_restarts.hpp"
#include "gateway/apply/revert_plan.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

using change_set_ptr = std::shared_ptr<const change_set>;

struct apply_data {
  caf::event_based_actor* self;
  services& with;
  local_api& api;
  std::shared_ptr<job_set> jobs;
  std::set<std::string> beginning = {}; // the entities of sagas that are not in the journal yet
  std::map<std::string, std::weak_ptr<const change_set>> begun = {}; // by entity; some may have ended

  api_session session_of(const header& head) const { return {with, api, {head.who, head.project}}; }

  template <class Work, class Then>
  void run(Work work, Then then) const {
    jobs->spawn(internal_header(), [work, then](job_context&) { then(without_exceptions(work)); });
  }
};
using apply_ptr = std::shared_ptr<apply_data>;

outcome<change_set_ptr> plan_source(const api_session& session, const change_source& source, bool validates) {
  auto planned = source.document
                     ? source.document->read([&](auto post) { return plan_document(session, post, validates); })
                     : plan_revert(session, source.event, source.force);
  if (planned && validates) planned->restarts = needed_restarts(session.with.db.read(), session.head.who, *planned);
  return std::make_shared<const change_set>(TRY(std::move(planned)));
}

bool has_running_operation(const snapshot& records, const std::string& entity) {
  return std::ranges::any_of(keys_of(records, table::journal), [&](const std::string& id) {
    auto record = load<schema::Operation>(records, table::operations, id);
    return record && !is_over(state_of(*record)) &&
           record->read([&](auto op) { return view(op.getEntity()) == entity; });
  });
}

bool deletes_listed(const change_set& deleting, const change_set& listing) {
  return std::ranges::any_of(listing.declared, [&](const auto& one) { return deleting.includes("delete", one.of); });
}

// The records show what a document lists only after its apply has committed.
bool conflicts_with_running(const apply_data& me, const change_set& changes) {
  return std::ranges::any_of(me.begun, [&](const auto& entry) {
    auto other = entry.second.lock();
    return other && (deletes_listed(changes, *other) || deletes_listed(*other, changes)) &&
           (me.beginning.contains(entry.first) || has_running_operation(me.with.db.read(), entry.first));
  });
}

// The rollback of one apply would delete what a second one of the same document takes as given.
void begin_exclusively(const apply_ptr& me, const change_set_ptr& changes, const std::shared_ptr<const header>& head,
                       const operation_promise& promise) {
  const auto& entity = changes->entity;
  std::erase_if(me->begun, [](const auto& entry) { return entry.second.expired(); });
  if (conflicts_with_running(*me, *changes))
    return promise.deliver(error{fault::busy, "Another operation is running, and one of the two deletes a resource "
                                              "that the other lists; wait for it, or cancel it"});
  if (has_running_operation(me->with.db.read(), entity) || !me->beginning.insert(entity).second)
    return promise.deliver(error{fault::busy, "Another operation is making these changes; wait for it, or cancel it"});
  me->begun[entity] = changes;
  ask<operation_record>(me->self, me->with.find(role::operations), begin_saga{saga_of(changes, head)},
                        [me, entity, promise](const outcome<operation_record>& begun) {
                          me->beginning.erase(entity);
                          answer(promise, begun);
                        });
}

operation_promise begin_source(const apply_ptr& me, const begin_changes& request) {
  operation_promise promise = promise_of(me->self);
  me->run([session = me->session_of(*request.head), request] { return plan_source(session, request, false); },
          [me, head = request.head, promise](const outcome<change_set_ptr>& planned) {
            planned ? begin_exclusively(me, *planned, head, promise) : promise.deliver(planned.error());
          });
  return promise;
}

outcome<previewed_changes> preview_source(const api_session& session, const change_source& source) {
  auto changes = TRY(plan_source(session, source, true));
  return previewed_changes{make_forecast(*saga_of(changes, source.head), "", "", session.with.db.read()),
                           shown_plan(*changes)};
}

template <class Reply, class Work>
reply_promise<Reply> answer_by_work(const apply_ptr& me, Work work) {
  reply_promise<Reply> promise = promise_of(me->self);
  me->run(std::move(work), [promise](const outcome<Reply>& done) { answer(promise, done); });
  return promise;
}

} // namespace

caf::behavior apply_actor(caf::event_based_actor* self, services& with, local_api& api) {
  auto me = std::make_shared<apply_data>(apply_data{self, with, api, job_set::make(self, with, role::apply)});
  return handlers{
      [me](const begin_changes& request) { return begin_source(me, request); },
      [me](const preview_changes& request) {
        return answer_by_work<previewed_changes>(
            me, [session = me->session_of(*request.head), request] { return preview_source(session, request); });
      },
      [me](const export_resources& request) {
        return answer_by_work<std::string>(me, [session = me->session_of(*request.head), request] {
          return export_document(session, request.all_projects).map([](const auto& found) { return dump_json(found); });
        });
      },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const step_promise& promise) {
          me->run([&known = me->with, &rest = me->api, act] { return do_apply_step(known, rest, act); },
                  [promise](const outcome<step_result>& done) {
                    done ? promise.deliver(step_done{*done}) : promise.deliver(done.error());
                  });
        });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo, [me, undo](const undo_promise& promise) {
          me->run([&known = me->with, &rest = me->api, undo] { return undo_apply_step(known, rest, undo); },
                  [promise](const outcome<void>& done) { answer(promise, done); });
        });
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
