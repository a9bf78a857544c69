#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// One action of lifecycle events. The reference page and the libraries' types are generated from these rows.
struct event_type {
  std::string_view action; // "instance-started"
  std::string_view kind;   // the second part of its subject
  /// The fields that its context can have, as NAME, NAME:integer or NAME:list. The last two are stored as JSON.
  std::string_view context;
  std::string_view description;

  struct field {
    std::string_view name, type; // string, integer or list
  };
  std::vector<field> fields() const;
  /// Empty: it has no such field.
  std::string_view type_of(std::string_view name) const;
  std::string_view verb() const;
  /// "*.instance.*.started"
  std::string subject() const;
};

/// Sorted by action.
std::span<const event_type> event_types();
/// nullptr: there is no such action.
const event_type* find_event_type(std::string_view action);

/// A sentence for each of these well-formed subjects that no event can match.
std::vector<std::string> unmatchable_subjects(const std::vector<std::string>& subjects);

} // namespace troupe
