#pragma once

#include "messages/event.capnp.h"

#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace troupe {

// A resource as a flat map of its fields, which the history, reverts and applies compare.

/// {"config", "limits.memory"}. Objects are descended into, and a list is one value.
using field_path = std::vector<std::string>;
using field_values = std::map<field_path, nlohmann::json>;

/// The fields with these space-separated names. An empty value (null, false, "" or []) is left out, or with
/// `keep_empty` is null.
field_values fields_of(const nlohmann::json& resource, std::string_view names, bool keep_empty = false);
/// Null if the field is not set.
const nlohmann::json& value_at(const field_values& fields, const field_path& path);
/// A null value unsets the field, and removes a device whose last option it was.
void set_field(nlohmann::json& resource, const field_path& path, const nlohmann::json& value);
/// "limits.memory", "devices.root.size"
std::string field_name(const field_path& path);

struct field_change {
  field_path path;
  nlohmann::json before, after;
  bool is_redacted = false, is_member_only = false, is_drift = false;
};
using field_changes = std::vector<field_change>;

/// Leaves out the `volatile.*` keys, which the server sets by itself.
field_changes changes_between(const field_values& before, const field_values& after);
field_changes reversed(field_changes changes);

void fill(capnp::List<schema::FieldChange>::Builder into, const field_changes& from);
field_changes to_changes(capnp::List<schema::FieldChange>::Reader from);

/// The prefix of the keys in table::counters that say what the last apply has set on a resource.
inline constexpr std::string_view applied_prefix = "applied/";
/// The format of cluster.mdb that all members need for these records.
inline constexpr uint32_t apply_format = 16;
/// `project` is empty for a resource of the server. `path` is the URL without a query, and not percent-encoded.
std::string applied_key(std::string_view project, std::string_view path);

} // namespace troupe
