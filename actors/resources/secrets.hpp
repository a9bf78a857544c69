#pragma once

#include "actors/records/field_values.hpp"
#include "actors/records/visibility.hpp"

#include <capnp/dynamic.h>
#include <set>

namespace troupe {

// A read omits the marked secrets unless its caller may change the resource. What is stored or passed on (the history,
// plans and exports) has no secrets for anybody, and also hides what only looks like one.

/// Stands for a secret in the history, in plans and in exports.
inline constexpr const char* redacted_value = "[redacted]";

using secret_names = std::set<std::string>;
/// The config keys that documents have given as secrets in that project.
secret_names declared_secrets(const snapshot& records, std::string_view project);
/// In table::counters. Without a name, it is the prefix of the project's.
std::string declared_secret_key(std::string_view project, std::string_view name = {});
/// For a commit that takes settings into another project.
void copy_declared_secrets(batch& into, const snapshot& records, std::string_view from, std::string_view to);

/// Whether a config key or device option holds a secret: by its key table, by its name, or because it has a URL with a
/// password.
bool is_secret_value(const field_path& path, const nlohmann::json& value, const secret_names& more = {});
void redact_change(field_change& change);
field_changes with_secrets_redacted(field_changes changes, const secret_names& more = {});

/// Calls `use` with the record of a resource as the caller may read it.
void read_as_seen_by(const principal& who, const resource_address& of, capnp::DynamicStruct::Reader record,
                     const std::function<void(capnp::DynamicStruct::Reader)>& use);

} // namespace troupe
