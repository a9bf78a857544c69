#pragma once

#include "cli/compose/compose.hpp"

namespace troupe::compose {

struct variables {
  text_map values;
  std::set<std::string> used = {};    // the names whose values were inserted
  std::set<std::string> missing = {}; // the names that had neither a value nor a default
  std::set<std::string> results = {}; // the texts into which a value was inserted
};

/// Replaces $$, $NAME, ${NAME}, and ${NAME-TEXT} with the operators -, :-, +, :+, ? and :?. An error does not quote
/// the text, which may be a password.
outcome<std::string> interpolate(std::string_view text, variables& known);

} // namespace troupe::compose
