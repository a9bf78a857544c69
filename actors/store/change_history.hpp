#pragma once

#include "actors/records/field_values.hpp"
#include "persist/store.hpp"

namespace troupe {

/// Stands for a secret in the history, in plans and in exports.
inline constexpr const char* redacted_value = "[redacted]";
/// Whether a config key or device option holds a secret: by its name, or because it has a URL with a password.
bool is_secret_value(const field_path& path, const nlohmann::json& value);
field_changes with_secrets_redacted(field_changes changes);

/// In the changes of a deletion, {deleted_with_field, LIST} has the number of resources that went without an event.
inline constexpr const char* deleted_with_field = "deleted_with";

/// Adds the old and new values of the resources that the batch writes to the lifecycle events that announce them. It
/// also erases what an apply has recorded about a resource that the batch creates or deletes, so that no apply prunes
/// another resource of the same name. A damaged record is logged, and leaves the batch without these additions.
void add_change_history(const store& db, batch& change);

} // namespace troupe
