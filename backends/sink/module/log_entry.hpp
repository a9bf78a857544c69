#pragma once

#include "backends/sink/sink_writer.hpp"

namespace troupe {

/// An event as a line of a log, with the field names that LXD sends to Loki.
struct log_entry {
  std::string type, level, location, project, name, message;
  config_map fields;

  explicit log_entry(const sink_record& record);
  /// False for a log line below that level.
  bool reaches(std::string_view least_level) const;
  /// key="value" for each field, and then the message. It has no control characters.
  std::string line() const;
};

} // namespace troupe
