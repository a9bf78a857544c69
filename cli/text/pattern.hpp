#pragma once

#include <memory>
#include <regex.h>
#include <string>
#include <string_view>

namespace troupe {

/// A name or value in a filter of a list, as `lxc` reads it: a regular expression that must match the whole text,
/// unless it contains ^ or $. Case is ignored. It also matches its own literal text, whether or not it is a valid
/// expression.
class pattern {
public:
  explicit pattern(std::string typed);

  bool is_expression() const { return compiled_ != nullptr; }
  bool matches(const std::string& text) const;

private:
  std::string typed_;
  std::shared_ptr<regex_t> compiled_;
};

/// Whether `typed` is `key` or abbreviates its parts: "u.role" and "user.r" both mean "user.role".
bool abbreviates_key(std::string_view typed, std::string_view key);

} // namespace troupe
