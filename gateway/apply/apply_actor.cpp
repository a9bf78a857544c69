#include "gateway/apply/apply.hpp"

#include "actors/operations/job_set.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/versioned_ids.hpp"
#include "gateway/apply/apply_steps.hpp"
#include "gateway/apply/change_effects.hpp"
#include "gateway/apply/document.hpp"
#include "gateway/apply/document_records.hpp"
#include "gateway/apply/forced_deletion.hpp"
#include "gateway/apply/needed_restarts.hpp"
#include "gateway/apply/revert_plan.hpp"
#include "gateway/apply/sequence_check.hpp"
#include "gateway/apply/value_erasure.hpp"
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

outcome<change_set> changes_of_source(const api_session& session, const change_source& source, bool validates) {
  if (source.document) return source.document->read([&](auto post) { return plan_document(session, post, validates); });
  if (source.deleted) return plan_forced_deletion(session, *source.deleted, source.head->to_trash, source.with_clients);
  if (!source.name) return plan_revert(session, source.event, source.force);
  return source.released ? plan_release(session, *source.name, *source.released)
                         : plan_document_revert(session, *source.name, source.force);
}

outcome<change_set_ptr> plan_source(const api_session& session, const change_source& source, bool validates) {
  auto planned = TRY(changes_of_source(session, source, validates));
  add_effects(session.with, planned);
  if (source.deleted && !planned.notes.empty()) // nobody reads its plan
    return fail(fault::wrong_state, "Nothing was deleted: " + planned.notes.front() + "; delete it by itself first");
  if (validates && !source.deleted) TRY(check_in_sequence(session, planned));
  auto records = session.with.db.read();
  if (validates) planned.restarts = needed_restarts(records, session.head.who, planned);
  TRY(check_demands(records, source.head->demands));
  TRY(check_confirmed(*source.head, planned.effects));
  return std::make_shared<const change_set>(std::move(planned));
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
          [me, head = without_demands(request.head), promise](const outcome<change_set_ptr>& planned) {
            planned ? begin_exclusively(me, *planned, head, promise) : promise.deliver(planned.error());
          });
  return promise;
}

outcome<previewed_changes> preview_source(const api_session& session, const change_source& source) {
  auto changes = TRY(plan_source(session, source, true));
  auto records = session.with.db.read();
  return previewed_changes{
      with_consequences(make_forecast(*saga_of(changes, source.head), "", "", records), changes->effects),
      shown_plan(records, *changes)};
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
      [me](const begin_changes& request) {
        if (!request.head->plan) return begin_source(me, request);
        return answer_by_work<operation_record>(me, [session = me->session_of(*request.head), request] {
          return preview_source(session, request).map([](const previewed_changes& shown) { return shown.forecast; });
        });
      },
      [me](const show_documents& request) {
        using documents = show_documents::reply_type;
        return answer_by_work<documents>(
            me, [session = me->session_of(*request.head), name = request.name]() -> outcome<documents> {
              if (!name) return shown_documents(session);
              return shown_document(session, *name).map([](const auto& one) { return documents{one}; });
            });
      },
      [me](const erase_value& request) {
        return me->jobs->reply_with<erase_value::reply_type>(
            request.head,
            [&rest = me->api, request](job_context& job) { return erase_on_members(job, rest, request); });
      },
      [me](const preview_changes& request) {
        return answer_by_work<previewed_changes>(
            me, [session = me->session_of(*request.head), request] { return preview_source(session, request); });
      },
      [me](const export_resources& request) {
        return answer_by_work<std::string>(me, [session = me->session_of(*request.head), request] {
          return export_document(session, request.all_projects, request.targets).map([](const auto& found) {
            return dump_json(found);
          });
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
