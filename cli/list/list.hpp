#pragma once

#include "cli/base/command.hpp"

#include <nlohmann/json_fwd.hpp>
#include <span>

namespace troupe {

/// A column of a list: its letter for --columns, its title, and what it shows of an object that the server sent.
struct column {
  char letter;
  const char* title;
  std::string (*cell)(const nlohmann::json& object);
  bool usual = true; // shown without --columns
  /// What files and pipes get, if that is something else; see print_old_list.
  std::string (*old_cell)(const nlohmann::json& object) = nullptr;
  const char* field = nullptr; // shown if there is no `cell`
};

/// A column that shows a field of the object as it is.
constexpr column field_column(char letter, const char* title, const char* field, bool usual = true) {
  return {letter, title, nullptr, usual, nullptr, field};
}

/// What every command that lists has among its arguments.
inline constexpr argument list_format{"-f,--format", argument::kind::text, "table, compact, csv, json or yaml", "table",
                                      "table compact csv json yaml"};
inline constexpr argument list_columns{
    "-c,--columns", argument::kind::text,
    "column letters, in order (an unknown letter lists them all), and keys like limits.memory after a comma"};

/// Prints objects as --format and --columns of the call say; a command that lists has both among its arguments. Tables
/// are sorted by their first columns and fit the terminal; files and pipes get all.
outcome<void> print_list(const invocation& call, std::span<const column> columns, const nlohmann::json& objects);

/// The same for lists whose order has a meaning.
outcome<void> print_ordered_list(const invocation& call, std::span<const column> columns,
                                 const nlohmann::json& objects);

/// The same for lists that programs read: where no terminal is, their table has the form that it always had, with a
/// rule between rows and the columns of these letters (none: the usual ones).
outcome<void> print_old_list(const invocation& call, std::span<const column> columns, const nlohmann::json& objects,
                             std::string_view old_columns = {});

/// Prints a table that is no list of objects, as `--format table` prints one.
void print_table(const std::vector<std::string>& head, const std::vector<std::vector<std::string>>& rows);

} // namespace troupe
