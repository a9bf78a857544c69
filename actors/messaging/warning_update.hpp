#pragma once

#include "actors/records/records.hpp"
#include "messages/warning.capnp.h"

#include <span>

namespace troupe {

/// To the store, without an answer: a warning is raised or resolved. The sender does not compute the new record,
/// because its read view may lack an update that is still being committed.
struct warning_update {
  std::string key;
  std::optional<message<schema::Warning>> raised; // the record of a first occurrence; nullopt: it is resolved
  bool is_prefix = false;                         // resolves all warnings whose key starts with `key`
};

/// The commit that applies `updates` in order to the warning `key`. It has no writes if they change nothing.
batch plan_warning(const snapshot& records, const std::string& key, std::span<const warning_update> updates);

} // namespace troupe
