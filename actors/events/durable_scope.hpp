#pragma once

#include "actors/events/subscription.hpp"

namespace troupe {

// A durable subscription belongs to the server or to a project. The full name of a project's is PROJECT~NAME, or
// @PROJECT~NAME. Administrators use full names. Other callers use NAME, and mean the project of their request.

bool uses_full_durable_names(const principal& who);
/// Empty: it belongs to the server.
std::string project_of_durable(std::string_view full_name);
/// Without its project.
std::string short_durable_name(std::string_view full_name);
std::string full_durable_name(const header& head, const std::string& name);

/// Who may read a subscription can also acknowledge its events. So in a project, that is only for its creator and for
/// the project's operators.
bool may_use_durable(const header& head, const durable_facts& facts);

/// Gives a new subscription of a project that project's ID, and by default its subjects. Refuses other subjects.
outcome<void> bind_to_project(const snapshot& records, durable_facts& facts);
/// Its project was deleted or renamed.
bool is_orphan(const snapshot& records, const durable_facts& facts);

} // namespace troupe
