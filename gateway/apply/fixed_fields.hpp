#pragma once

#include "gateway/apply/document.hpp"

namespace troupe {

// The declared values that only a creation applies. `live` is what a GET shows.

/// Refuses another type or architecture.
outcome<void> check_fixed_fields(const document_entry& entry, const nlohmann::json& live);

/// Another image or cluster member. An alias counts as what it meant when it was last found to fit.
outcome<std::vector<fixed_difference>> fixed_differences(const api_session& session, const document_entry& entry,
                                                         const nlohmann::json& live);

/// For an application whose settings change. Refuses if it has another image than its entry, because new settings may
/// be meant for the new image only.
outcome<void> check_has_declared_image(const resource_ref& application, const std::vector<fixed_difference>& found);

bool is_from_registry(const document_entry& entry);
/// For an instance that has another image than the one that its entry names in a registry.
std::string update_advice(const document_entry& entry);

} // namespace troupe
