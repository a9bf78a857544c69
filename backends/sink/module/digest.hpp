#pragma once

#include "backends/sink/sink_writer.hpp"

namespace troupe {

/// Any number of events as one message for people, grouped by their titles.
struct digest {
  std::string subject, text; // the text has lines, and neither has other control characters

  /// The lines beyond `bytes_max` are counted instead.
  digest(std::span<const sink_record> records, size_t bytes_max);
};

} // namespace troupe
