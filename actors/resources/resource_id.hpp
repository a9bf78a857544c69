#pragma once

#include "actors/records/records.hpp"
#include "messages/resource_kinds.hpp"
#include "messages/rights.hpp"

namespace troupe {

table table_of(const resource_kind& kind);
/// nullptr if no kind is stored in the table.
const resource_kind* kind_in(table where);

/// One resource or, without its own name, the collection that contains it.
struct resource_id {
  const resource_kind* kind;
  std::string project;            // ignored unless the kind is in a project
  std::vector<std::string> names; // of its ancestors, then its own

  static resource_id of_key(const resource_kind& kind, std::string_view key);

  /// [PROJECT/]NAME[/NAME…]. That of a collection ends with a slash or is empty: it is the prefix of its members' keys.
  std::string key() const;
  record_key place() const { return {table_of(*kind), key()}; }
  std::string url() const { return kind->url_for(names); }
  /// With ?project=, unless that is default.
  std::string full_url() const;
  resource_id below(std::string name) const;
  /// Whether the principal may see it, when it asks through project `through`.
  bool is_visible(const principal& who, std::string_view through) const;
  /// What permissions on it are checked on, in that project.
  entity guard_in(std::string_view through) const;
  /// not_found if an ancestor does not exist.
  outcome<void> check_ancestors(const snapshot& records) const;
  /// Its record; not_found if it or an ancestor does not exist.
  outcome<std::string> load(const snapshot& records) const;
};

/// The kind whose entitlements apply to this one: itself, or an ancestor.
const resource_kind& guarding_kind(const resource_kind& kind);

} // namespace troupe
