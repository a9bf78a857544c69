#pragma once

#include "actors/messaging/commit.hpp"
#include "backends/storage/volume_labels.hpp"

#include <set>

namespace troupe {

/// Whether labels say something of records in that table.
bool is_on_labels(table where);

/// Keeps the labels in the pools (volume_labels.hpp) up to date, from a moment after the start on: a part of the
/// ARCHIVES actor.
handlers label_keeping(caf::event_based_actor* self, services& with);

struct label {
  std::string pool;
  volume_id of;
  std::string text;
  volume_id owner = {};      // of a snapshot: the volume that it is of
  std::string snapshot = {}; // and its name
};
/// What the record's volume is to be labelled with. nullopt: there is no such record, or it has no volume.
std::optional<label> label_of(const snapshot& records, const record_key& which);

/// Those of the volumes of a trash entry. A recovery finds it under its `name_in_trash`, apart from any namesake.
std::vector<label> labels_of_trash(snapshot records, const std::string& key);

} // namespace troupe
