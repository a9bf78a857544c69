#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/pins.hpp"

namespace troupe {

/// True if no process of the instance with this key can write to its volume.
bool is_at_rest(const snapshot& records, std::string_view key);

/// The custom volumes that the request freezes or removes, as keys for `end_file_sessions`. SFTP sessions hold no pin,
/// so they must be ended once the request is granted.
std::vector<std::string> volumes_without_sessions(const pin_request& request);

/// The pins of one saga. They are derived from its steps, so no planner has to ask for them: a step that copies or
/// packs a volume pins it, and conflicts with the steps that destroy, replace, rename or boot that volume.
class saga_pins {
public:
  /// Calls `then` in the actor when the saga may begin. fault::busy: another operation uses one of its volumes. The
  /// object must live until then.
  void take(caf::event_based_actor* self, services& with, const saga& what, std::function<void(outcome<void>)> then);
  /// For the steps that remain of a saga that was committed before a restart.
  void force(caf::event_based_actor* self, const services& with, const operation_record& record);
  /// Releases what only earlier steps needed. The commit is the step that follows the last one of `saga::before`.
  void reach(size_t step);
  void release();

private:
  void keep(caf::event_based_actor* self, pins_ptr pins);

  pins_ptr held_;
};

} // namespace troupe
