#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// How our own standard streams are tied to those of a command or console.
struct streams_wish {
  bool interactive = false; // one terminal instead of three streams
  bool stdin_too = true;
  bool with_leave_key = false; // Ctrl-a q ends it here
};

enum class streams_end {
  closed_by_server,
  left_by_user,  // with the leave key
  output_unread, // the reader of our output has gone
};

/// Ties them until the other side ends, or the user leaves. `begun` is the answer that began the operation. Signals and
/// the window's size go there, too. A console takes no signals, so there they end the call with an error.
outcome<streams_end> tie_streams(const remote& on, const nlohmann::json& begun, const streams_wish& wish);

/// Of the terminal that we write to; 0 x 0 if it is none.
struct terminal_size {
  unsigned width = 0, height = 0;
};
terminal_size size_of_terminal();

} // namespace troupe
