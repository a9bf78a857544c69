#pragma once

#include "actors/messaging/services.hpp"
#include "messages/application.capnp.h"

namespace troupe {

struct output_request {
  std::string project, name;
  std::string after;  // the cursor of an earlier reply; empty: from the oldest output on
  bool waits = false; // if there is none, for up to 20 seconds, and without a thread
};

/// Reads the next piece of an instance's console log, across its rotations. `then` is called on any thread.
void read_output(services& with, output_request request,
                 std::function<void(outcome<message<schema::InstanceOutput>>)> then);

} // namespace troupe
