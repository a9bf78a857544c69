#include "cli/text/pattern.hpp"

namespace troupe {
namespace {

/// Go syntax that people use and POSIX lacks, with its replacement outside and inside of brackets.
struct go_syntax {
  std::string_view typed, outside, inside;
};
constexpr go_syntax go_syntaxes[] = {
    {"\\\\", "\\\\", "\\"},       {"\\[", "\\[", "["},         {"\\d", "[0-9]", "0-9"}, {"\\D", "[^0-9]", "\\D"},
    {"\\w", "\\w", "[:alnum:]_"}, {"\\s", "\\s", "[:space:]"}, {"(?:", "(", "(?:"},     {"(?i)", "", "(?i)"},
};

std::string to_posix(std::string_view rest) {
  std::string out;
  int brackets = 0;
  while (!rest.empty()) {
    const go_syntax* found = nullptr;
    for (auto& each : go_syntaxes)
      if (rest.starts_with(each.typed)) found = &each;
    if (found) {
      out += brackets > 0 ? found->inside : found->outside;
      rest.remove_prefix(found->typed.size());
      continue;
    }
    if (rest[0] == '[' && (brackets == 0 || rest.starts_with("[:"))) ++brackets;
    if (rest[0] == ']' && brackets > 0) --brackets;
    out += rest[0];
    rest.remove_prefix(1);
  }
  return out;
}

/// The ^ of a negated bracket expression is not an anchor.
bool has_anchor(std::string_view typed) {
  for (size_t i = 0; i < typed.size(); ++i)
    if (typed[i] == '$' || (typed[i] == '^' && (i == 0 || typed[i - 1] != '['))) return true;
  return false;
}

} // namespace

pattern::pattern(std::string typed) : typed_{std::move(typed)} {
  auto expression = has_anchor(typed_) ? to_posix(typed_) : "^(" + to_posix(typed_) + ")$";
  auto made = std::make_unique<regex_t>();
  if (regcomp(made.get(), expression.c_str(), REG_EXTENDED | REG_NOSUB | REG_ICASE) != 0) return;
  compiled_ = {made.release(), [](regex_t* compiled) {
                 regfree(compiled);
                 delete compiled;
               }};
}

bool pattern::matches(const std::string& text) const {
  return text == typed_ || (compiled_ && regexec(compiled_.get(), text.c_str(), 0, nullptr, 0) == 0);
}

bool abbreviates_key(std::string_view typed, std::string_view key) {
  for (;;) {
    auto typed_dot = typed.find('.'), key_dot = key.find('.');
    if (!key.substr(0, key_dot).starts_with(typed.substr(0, typed_dot))) return false;
    if (typed_dot == typed.npos || key_dot == key.npos) return typed_dot == typed.npos && key_dot == key.npos;
    typed.remove_prefix(typed_dot + 1);
    key.remove_prefix(key_dot + 1);
  }
}

} // namespace troupe
