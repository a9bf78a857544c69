#pragma once

#include "actors/events/subscription.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

struct log_line {
  int level = 0; // spdlog's
  std::string text;
};

/// Stored events have been replaced, so their copies in memory are dropped. -> unit
struct events_rewritten {};

/// The EVENTS actor: tells subscribers what was committed, in order, from memory while they keep up and from the disk
/// when they do not. Never in the writer's way.
/// (open_subscription) -> subscription_ptr; (list_durables) -> durable_list; (find_durable) -> durable_facts;
/// (delete_durable) -> unit; (committed_ptr), (log_line) and what a subscription sends: without an answer.
caf::behavior event_log(caf::event_based_actor* self, services& with);

} // namespace troupe
