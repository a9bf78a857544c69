#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// What applies have stored about a resource. A document is PROJECT/NAME, and its name may be empty.
struct applied_record {
  std::string document; // of the last apply, which has left `declared` and `observed`
  resource_ref of;
  field_values declared, observed;
  /// The documents that list it, and whether each may prune it: only if a caller that may delete it has listed it.
  std::map<std::string, bool> listings;
  nlohmann::json source = {};                       // of an instance: a declared one that was found to fit
  std::string base_image = {};                      // that it had then
  std::map<std::string, field_values> earlier = {}; // `declared` of the other documents that list it

  static applied_record parse(std::string_view bytes);
  bool is_prunable_by(const std::string& pruning) const;
};

std::optional<applied_record> find_applied_record(const snapshot& records, const resource_ref& of);
/// Those that the document lists, by their keys.
std::map<std::string, applied_record> applied_records_of(const snapshot& records, const std::string& document);

/// The writes that add these to the `declared_secrets` of the resource's project.
std::vector<write> marks_of_secrets(const snapshot& records, const resource_ref& of, const secret_names& names);

/// The writes of the records after the changes were made. Each needs the permission to change its resource. Blocks.
outcome<batch> record_apply(const api_session& session, const change_set& changes);
/// Notes the values that the server has stored for a change of a document.
outcome<void> observe_change(const api_session& session, const change_set& changes, const planned_change& done);

} // namespace troupe
