#pragma once

#include "actors/messaging/commit.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/project_use.hpp"

#include <any>
#include <capnp/dynamic.h>
#include <functional>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace troupe {

/// One act of a saga, as data: `kind` is a row of the step table (steps.cpp), `args` is all that doing and undoing
/// need. Both can be repeated: undoing what was never done succeeds. That is why a saga journals all its steps once,
/// before the first.
struct saga_step {
  std::string kind;
  config_map args;
};

void encode(mail::Step::Builder into, const saga_step& from);
saga_step decode(mail::Step::Reader from);

/// A step whose arguments have a schema, of Text fields. `step_kind::arguments` names it.
saga_step typed_step(std::string kind, capnp::DynamicStruct::Reader arguments);
template <class Schema>
saga_step typed_step(std::string kind, std::invocable<typename Schema::Builder> auto fill) {
  return typed_step(std::move(kind), capnp::toDynamic(*command<Schema>{fill}));
}
/// An argument that an older release has not journaled has the field's default.
void read_arguments(const saga_step& step, capnp::DynamicStruct::Builder into);
template <class Schema>
command<Schema> arguments_of(const saga_step& step) {
  return command<Schema>{[&](typename Schema::Builder into) { read_arguments(step, into); }};
}

/// A long job. `before` can be undone; `commit` is the one atomic change and its events; `after` can only go forward.
/// A crash before the commit undoes `before`, a crash after it finishes `after`.
struct saga {
  std::string kind;        // "instance.create"
  std::string description; // what `lxc operation list` shows
  std::shared_ptr<const header> head;
  std::vector<std::pair<std::string, std::vector<std::string>>> resources; // "instances" -> URLs
  std::string entity;                                                      // "instance/default/c1": key of the history
  std::string metadata;                                                    // a JSON object or empty
  bool may_cancel = false; // also if a step copies a volume: see can_be_cancelled
  std::vector<saga_step> before;
  batch commit;
  std::vector<saga_step> after;
  caf::actor owner; // told (operation_ended)
  /// What else must hold and be written for the commit, judged as late as can be; or why not. Asked anew when the
  /// commit was refused because something had changed, so that who changes rules does not make those fail who keep to
  /// them.
  std::function<outcome<batch>(const snapshot& now)> admit;
  std::optional<project_use> claim;    // what the change takes of its project's limits
  std::string claimant;                // "PROJECT/NAME" of the instance it counts for; empty: the entity itself
  std::vector<std::string> at_restart; // config keys that take effect at the next start only; for plans
  std::any input; // what came with the request for its steps, like files: a std::shared_ptr<const T>. No journal has it
};

bool can_be_cancelled(const saga& plan);
/// Adds a check, with its conditions and writes, to those that the plan already runs at its commit.
void also_admit(saga& plan, std::function<outcome<batch>(const snapshot& now)> check);

/// What a step adds to the saga's commit and to the operation's metadata. After the commit, `more` is committed by
/// itself.
struct step_result {
  batch more;
  config_map metadata; // the values are JSON
};
struct step_done : command<mail::StepDone> {
  step_done(const step_result& result = {});
};

/// A message about one step of an operation, to the actor that the step's row names.
template <class Schema, class Reply>
struct step_message : command<Schema, Reply> {
  static constexpr std::chrono::hours patience{1};

  step_message(const std::string& operation, const saga_step& step, std::shared_ptr<const header> by, bool recovered)
      : command<Schema, Reply>{[&](typename Schema::Builder m) {
                                 m.setOperation(operation);
                                 encode(m.initStep(), step);
                                 if constexpr (requires { m.setRecovered(recovered); }) m.setRecovered(recovered);
                               },
                               std::move(by)} {}

  std::string operation() const { return text((*this)->getOperation()); }
  std::string kind() const { return text((*this)->getStep().getKind()); }
  saga_step step() const { return decode((*this)->getStep()); }
  /// Empty if the step has no such argument. Valid as long as the message.
  std::string_view arg(std::string_view key) const {
    for (auto each : (*this)->getStep().getArgs())
      if (view(each.getKey()) == key) return view(each.getValue());
    return {};
  }
};

struct step_act : step_message<mail::RunStep, step_done> {
  std::any input; // the saga's
  step_act(const std::string& operation, std::shared_ptr<const header> by, const saga_step& step, std::any files = {})
      : step_message{operation, step, std::move(by), false}, input{std::move(files)} {}
};
/// nullptr: there is none, or it was lost with the daemon that had it.
template <class T>
std::shared_ptr<const T> input_of(const step_act& act) {
  auto found = std::any_cast<std::shared_ptr<const T>>(&act.input);
  return found ? *found : nullptr;
}
struct step_undo : step_message<mail::UndoStep, void> {
  step_undo(const std::string& operation, const saga_step& step, bool recovered = false)
      : step_message{operation, step, internal_header(), recovered} {}
};
/// The answer to the step_undo of a saga's last step, if another member has committed that step's work. The saga then
/// succeeds, so it must have no commit or `after` steps of its own.
inline error has_taken_effect() { return {fault::already_exists, "The step has taken effect on another member"}; }
/// The operation was cancelled: stop the step soon, and answer its step_act with fault::cancelled. Only for kinds that
/// can be interrupted.
struct step_interrupt : step_message<mail::InterruptStep, void> {
  step_interrupt(const std::string& operation, const saga_step& step)
      : step_message{operation, step, internal_header(), false} {}
};
using step_promise = reply_promise<step_done>;
using undo_promise = reply_promise<void>;

/// Answers a step that adds nothing to the commit.
inline void answer_step(const step_promise& promise, const outcome<void>& done) {
  done ? promise.deliver(step_done{}) : promise.deliver(done.error());
}

/// A row of the step table: plan, progress, journal and undo all read it.
struct step_kind {
  std::string_view kind;
  role performer;
  std::string_view undo = {}; // what undoing it does, for a person; empty: there is nothing to undo
  bool interruptible = false; // its performer understands step_interrupt
  uint64_t arguments = 0;     // the id of their schema, which every new kind has
};
std::span<const step_kind> step_kinds();
/// nullptr: unknown (a journal of a newer daemon).
const step_kind* find_step_kind(std::string_view kind);

/// All kinds of sagas there are; others do not begin.
const std::set<std::string, std::less<>>& saga_kinds();

/// The moments of a saga's life at which a crash must do no harm; fault tests stop the daemon at each. A point is
/// "SAGA/MOMENT", of a step "SAGA/STEP/MOMENT".
enum class moment : uint8_t { accepted, begun, acted, committing, committed, undoing, undone, ended };
struct moment_row {
  std::string_view name;
  bool of_step, of_undo;
};
std::span<const moment_row> moments(); // by number

/// To the owner of an operation, after its end was committed. If an actor has failed, it may arrive twice.
struct operation_ended : command<mail::OperationEnded> {
  explicit operation_ended(const std::string& id, bool succeeded = false, const std::string& why = {})
      : command{[&](auto m) {
          m.setId(id);
          m.setSucceeded(succeeded);
          m.setError(why);
        }} {}
  std::string id() const { return text((*this)->getId()); }
};

} // namespace troupe
