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
  /// `may_be_cut`: values over 1 KiB follow the message, so that the first part of the line has all others.
  std::string line(bool may_be_cut = false) const;
};

} // namespace troupe
