#pragma once

#include "actors/messaging/actor_directory.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

using actor_start = std::function<caf::behavior(caf::event_based_actor*)>;

/// An actor of the supervision tree. It counts and traces its messages, and records its open requests.
class supervised_actor : public caf::event_based_actor {
public:
  supervised_actor(caf::actor_config& config, std::shared_ptr<actor_directory> directory,
                   std::shared_ptr<actor_info> info, actor_start start)
      : caf::event_based_actor{config}, directory_{std::move(directory)}, info_{std::move(info)}, start_{std::move(
                                                                                                      start)} {}

  void enqueue(caf::mailbox_element_ptr message, caf::execution_unit* on) override;
  caf::invoke_message_result consume(caf::mailbox_element& message) override;

  /// nullptr if it is another kind of actor, or none.
  static actor_info* info_of(caf::abstract_actor* actor);

protected:
  caf::behavior make_behavior() override;

private:
  void note_request(caf::mailbox_element& message);
  void trace(traced_message seen, const caf::mailbox_element* message, actor_info::time begun);

  std::shared_ptr<actor_directory> directory_;
  std::shared_ptr<actor_info> info_;
  actor_start start_;
  std::map<const caf::mailbox_element*, actor_info::time> arrivals_; // while a trace runs; under the info's lock
  std::atomic<bool> has_arrivals_ = false;
};

/// The statement of the assertion whose failure has ended such an actor. nullopt: it has ended for another reason.
std::optional<std::string> failed_assertion_in(const caf::error& exit_reason);

} // namespace troupe
