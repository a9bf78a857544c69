#pragma once

#include <optional>
#include <string>
#include <vector>

namespace troupe::compose {

struct command_words {
  std::vector<std::string> words;
  bool is_cut = false; // at an unquoted shell operator
};

/// Splits a command as Docker Compose does. Unlike in a shell, a backslash escapes any character within double quotes,
/// and \n and \t are a line end and a tab. nullopt: a quote is not closed.
std::optional<command_words> split_command(std::string_view line);

} // namespace troupe::compose
