#pragma once

#include "cli/usage/command_tree.hpp"

namespace troupe {

/// What a command line asks for.
struct parsed_line {
  tree_place at;        // its path is also there if the line makes no sense
  invocation call = {}; // of at.row
  bool wants_help = false, wants_version = false;
  std::string problem = {};         // one sentence: the line makes no sense
  std::string unknown_command = {}; // the word, if the problem is that it names no command

  // For completion: what one more word would be.
  const argument* next = nullptr;       // the positional; null: none is left
  const argument* unfinished = nullptr; // the option that waits for its value
};

/// `words` without the program's name.
parsed_line parse_line(const std::vector<std::string>& words);

/// Options that every command takes.
std::span<const argument> common_options();
/// The common options that `row` does not declare itself.
std::vector<argument> common_options_of(const command& row);

/// "-t,--timeout" in its parts: the long name, and the short one or nothing.
std::string long_name(const argument& option);
std::string short_name(const argument& option);
bool is_option(const argument& each);
bool takes_value(const argument& option);

} // namespace troupe
