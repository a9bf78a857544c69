#pragma once

#include "actors/operations/admission.hpp"
#include "actors/operations/event_pace.hpp"
#include "actors/operations/operations.hpp"
#include "actors/operations/saga_pins.hpp"
#include "actors/operations/summed_progress.hpp"

// What the actors of sagas and of live operations share.

namespace troupe::running_operation {

enum class phase : uint8_t { before, committing, undoing, after, ending };

struct step_turn;

struct operation_data {
  services& with;
  caf::event_based_actor* self;
  operation_record record;
  std::shared_ptr<const header> head;
  std::vector<saga_step> before, after;
  batch commit;
  caf::actor owner;
  bool may_cancel = false;
  admission admit = {};
  std::any input = {};
  operation_promise accepted = {}; // the 202, pending until the journal has us
  reply_promise<void> revoked =
      {}; // the answer to the cancellation of a live operation, pending until its end is on disk
  phase now = phase::before;
  size_t at = 0; // the step that runs
  bool cancel_asked = false, something_left = false;
  event_pace pace = {};
  saga_pins pins = {};
  unsigned tries_in_a_row = 0; // of a step whose performer failed at it
  bool recovered = false;      // what was done until now, an earlier daemon did
  settled_bytes settled = {};
  std::shared_ptr<void> claim = {}; // of its records, during the commit
  std::shared_ptr<step_turn> turn = {};
};
using operation_ptr = std::shared_ptr<operation_data>;

operation_ptr make_data(caf::event_based_actor* self, services& with, operation_record record);
/// Commits the result, tells the owner and the OPERATIONS actor, and ends the actor. `journal` empty: nothing is left.
void end(operation_ptr op, schema::Operation::State how, std::string_view journal, error why);
/// Stores the record and emits its event, at a limited rate.
void show_now_and_then(const operation_ptr& op, bool soon = true);

} // namespace troupe::running_operation
