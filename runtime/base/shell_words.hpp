#pragma once

#include "messages/error.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

// A list of words as one text, with the quoting of a POSIX shell. Nothing is expanded.
namespace troupe {

inline std::string shell_word(std::string_view word) {
  auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '@' && c <= 'Z') || (c >= '+' && c <= ':') || c == '_' || c == '=';
  };
  if (!word.empty() && std::ranges::all_of(word, is_plain)) return std::string{word};
  std::string out = "'";
  for (char c : word) c == '\'' ? out += "'\\''" : out += c;
  return out + '\'';
}

inline std::string shell_joined(const std::vector<std::string>& words) {
  std::string out;
  for (const auto& word : words) out.append(out.empty() ? "" : " ").append(shell_word(word));
  return out;
}

inline outcome<std::vector<std::string>> shell_split(std::string_view text) {
  auto is_among = [](char c, std::string_view set) { return set.find(c) != std::string_view::npos; };
  std::vector<std::string> out;
  bool in_word = false;
  char quote = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    const bool escapes =
        c == '\\' && at + 1 < text.size() && (quote == 0 || (quote == '"' && is_among(text[at + 1], "\"\\$`\n")));
    if (escapes && text[++at] == '\n') continue;
    const bool separates = quote == 0 && is_among(c, " \t\r\n");
    if (!separates && !in_word) out.emplace_back();
    in_word = !separates;
    if (quote == 0 ? is_among(c, "'\"") : c == quote)
      quote = quote == 0 ? c : '\0';
    else if (in_word)
      out.back() += text[at];
  }
  if (quote != 0) return fail(fault::invalid, "a quotation mark is not closed");
  return out;
}

} // namespace troupe
