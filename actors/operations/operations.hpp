#pragma once

#include "actors/operations/saga.hpp"

#include <functional>

namespace troupe {

/// Begins a saga. Answered with the accepted record once it is journaled (that is the 202). If its header only plans,
/// nothing is done: the record has state pending and a forecast, and is not stored; the owner is told as of any end.
struct begin_saga : command<mail::BeginSaga, message<schema::Operation>> {
  explicit begin_saga(const saga& what);
  explicit begin_saga(const std::shared_ptr<const saga>& what) : begin_saga{*what} {}
  /// Without its claim, which the sender has taken already.
  std::shared_ptr<const saga> what() const;

private:
  caf::actor owner_;
  decltype(saga::admit) admit_;
  std::any input_;
};

/// Begins work whose end somebody else reports (exec, console, a token): no steps, nothing to undo. With an owner it
/// can be cancelled, and the owner is told of its end.
struct begin_live {
  schema::Operation::Class type = schema::Operation::Class::WEBSOCKET;
  caf::actor owner;
  std::string kind, description, entity;
  std::shared_ptr<const header> head;
  std::vector<std::pair<std::string, std::vector<std::string>>> resources;
  std::string metadata; // without secrets: they are only in the answer to the one who asked
};
struct finish_live : command<mail::FinishOperation> {
  /// The values of `metadata` are JSON.
  finish_live(const std::string& id, bool succeeded, const error& why = {}, const config_map& metadata = {});
  finish_live(const std::string& id, const outcome<void>& how)
      : finish_live{id, how.has_value(), how ? error{} : how.error()} {}
  error why() const;
};

/// Takes up again live work that goes on although nobody here had it (a command of a daemon before this one); answered
/// with unit. Nothing happens if it runs already.
struct resume_live {
  message<schema::Operation> record;
};

/// Progress of the step that runs; with a `key` (it ends in `_progress`), also as text in the metadata.
struct operation_progress : command<mail::OperationProgress> {
  operation_progress(const std::string& id, const std::string& key, const std::string& text,
                     const std::string& unit = {}, uint64_t done = 0, uint64_t total = 0);
  /// The same progress, of another operation.
  operation_progress of(const std::string& id) const;
};

/// To be asked before a request that has a request_id is judged, so that a repeat never is: it may no longer be
/// possible. Answered with claim_answer; error already_exists: the id was used for another request. While a claim is
/// held, others with the same id wait.
struct claim_request {
  std::shared_ptr<const header> head;
};
struct claim_answer {
  std::optional<message<schema::Operation>> same; // what the id has begun already: answer with that
  std::shared_ptr<void> hold;                     // else: keep it until begin_saga was answered, or will not be sent
};
/// INTERNAL: the last copy of a hold is gone.
struct release_claim {
  std::string key;
  uint64_t number = 0;
};

/// Answered with the record when the operation has ended (or at once); error not_found.
struct await_operation : command<mail::AwaitOperation, message<schema::Operation>> {
  static constexpr auto patience = std::chrono::seconds::max();
  explicit await_operation(const std::string& id) : command{[&](auto m) { m.setId(id); }} {}
};
/// Answered when the database has every operation whose start was acknowledged before. A list of operations asks first.
struct await_listed {
  using reply_type = void;
};
/// Answered with the record as it is now, steps and progress included; error not_found.
struct find_operation : command<mail::FindOperation, message<schema::Operation>> {
  explicit find_operation(const std::string& id) : command{[&](auto m) { m.setId(id); }} {}
};
/// Answered when the operation's cancellation is on disk: it will end as its cancelEffect said. Error invalid when it
/// cannot be cancelled, which its mayCancel said.
struct cancel_operation : command<mail::CancelOperation> {
  cancel_operation(const std::string& id, std::shared_ptr<const header> by)
      : command{[&](auto m) { m.setId(id); }, std::move(by)} {}
};

/// From the store of a cluster's member: commits of before its start have come through, and may have left work in the
/// journal.
struct journal_complete {};

using operation_record = message<schema::Operation>;
using operation_promise = reply_promise<operation_record>;

/// The OPERATIONS actor: spawns one operation actor per running operation, knows which run, answers who waits.
/// At its start it finishes what the journal holds: undo before the commit, complete after it.
caf::behavior operations(caf::event_based_actor* self, services& with);

/// One running saga. It begins at (begin_saga), which it answers once the journal has it.
caf::behavior operation(caf::event_based_actor* self, services& with, operation_record record,
                        std::shared_ptr<const saga> what);
/// Takes up an unfinished operation from the journal: undoes it before the commit, completes it after. An operation
/// actor of before may still have its commit on the way: the journal's row decides which of the two wins.
caf::behavior operation_recovery(caf::event_based_actor* self, services& with, std::string id);
/// One running live operation. The caller stores its start (`live_starts`).
caf::behavior live_operation(caf::event_based_actor* self, services& with, operation_record record, caf::actor owner);

/// INTERNAL, operation -> operations: this is over; the body is the record that was committed.
using operation_over = envelope<schema::Operation, void>;

} // namespace troupe
