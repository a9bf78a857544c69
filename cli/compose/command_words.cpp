#include "cli/compose/command_words.hpp"

namespace troupe::compose {
namespace {

char escaped_in_command(char c) {
  if (c == 'n') return '\n';
  return c == 't' ? '\t' : c;
}

/// Consumes one word, up to a space or a shell operator outside quotes.
std::optional<std::string> take_command_word(std::string_view& rest) {
  constexpr std::string_view ends = " \t\r\n;&|<>";
  std::string out;
  char quote = 0;
  size_t at = 0;
  for (; at < rest.size() && (quote != 0 || ends.find(rest[at]) == ends.npos); ++at) {
    char c = rest[at];
    if (c == '\\' && quote != '\'' && at + 1 < rest.size())
      out += escaped_in_command(rest[++at]);
    else if (quote == 0 && (c == '"' || c == '\''))
      quote = c;
    else if (c == quote)
      quote = 0;
    else
      out += c;
  }
  rest.remove_prefix(at);
  return quote == 0 ? std::optional{out} : std::nullopt;
}

} // namespace

std::optional<command_words> split_command(std::string_view line) {
  command_words out;
  while (true) {
    line.remove_prefix(std::min(line.size(), line.find_first_not_of(" \t\r\n")));
    out.is_cut = line.find_first_of(";&|<>") == 0 || line.starts_with("1>") || line.starts_with("2>");
    if (line.empty() || out.is_cut) return out;
    auto word = take_command_word(line);
    if (!word) return std::nullopt;
    out.words.push_back(std::move(*word));
  }
}

} // namespace troupe::compose
