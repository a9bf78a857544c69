#pragma once

#include "actors/messaging/services.hpp"
#include "messages/overview.capnp.h"

namespace troupe {

/// The past usage of an instance on this member, or else of one of its pools, or else of the host.
struct read_usage {
  using reply_type = message<schema::UsageHistory>;
  std::string range;         // empty: hour
  std::string instance = {}; // PROJECT/NAME
  std::string pool = {};
};

/// The USAGE actor. No event announces a change of the usage, so it is sampled every metrics.history.interval seconds.
caf::behavior usage_actor(caf::event_based_actor* self, services& with);

} // namespace troupe
