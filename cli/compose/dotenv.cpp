#include "cli/compose/dotenv.hpp"

#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <kj/encoding.h>

namespace troupe::compose {
namespace {

std::string with_plain_line_ends(std::string_view text) {
  if (constexpr std::string_view mark = "\xEF\xBB\xBF"; text.starts_with(mark)) text.remove_prefix(mark.size());
  std::string out;
  for (size_t at = 0; at < text.size(); ++at)
    if (text.substr(at, 2) != "\r\n") out += text[at] == '\r' ? '\n' : text[at];
  return out;
}

bool is_dotenv_name(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || std::string_view{"_.-[]"}.find(c) != std::string::npos;
  });
}

/// What a backslash and `c` stand for within these quotes, before the interpolation.
std::string unescaped(char c, char quote) {
  constexpr std::string_view letters = "abfnrtv\\", meanings = "\a\b\f\n\r\t\v\\";
  if (c == quote) return {c};
  if (quote == '"' && c == '$') return "$$";
  if (auto at = letters.find(c); quote == '"' && at != letters.npos) return {meanings[at]};
  return {'\\', c};
}

struct dotenv_parser {
  std::string_view rest;
  const text_map& outer;
  variables scope;
  bool is_raw;

  void skip(std::string_view blanks) { rest.remove_prefix(std::min(rest.size(), rest.find_first_not_of(blanks))); }

  std::string_view take_until(std::string_view ends) {
    auto out = rest.substr(0, rest.find_first_of(ends));
    rest.remove_prefix(out.size());
    return out;
  }

  /// Skips empty lines and comments. False: the file has ended.
  bool find_assignment() {
    for (skip(" \t\n"); rest.starts_with('#'); skip(" \t\n")) take_until("\n");
    return !rest.empty();
  }

  outcome<std::string> quoted() {
    char quote = rest[0];
    std::string out;
    size_t at = 1;
    for (; at < rest.size() && rest[at] != quote; ++at)
      out += rest[at] == '\\' && at + 1 < rest.size() ? unescaped(rest[++at], quote) : std::string{rest[at]};
    if (at == rest.size()) return fail(fault::invalid, "The closing quote is missing");
    rest.remove_prefix(at + 1);
    if (auto after = trimmed(take_until("\n")); !after.empty() && after[0] != '#')
      return fail(fault::invalid, "Only a comment can follow the closing quote");
    return quote == '"' ? interpolate(out, scope) : out;
  }

  outcome<std::string> value() {
    if (is_raw) return std::string{take_until("\n")};
    skip(" \t");
    if (rest.starts_with('"') || rest.starts_with('\'')) return quoted();
    auto line = take_until("\n");
    return interpolate(trimmed(line.substr(0, line.find(" #"))), scope);
  }

  outcome<void> assign(text_map& into) {
    if (rest.starts_with("export ") || rest.starts_with("export\t")) take_until(" \t");
    std::string name{trimmed(take_until("=:\n"))};
    if (!is_dotenv_name(name)) return fail(fault::invalid, "Expected NAME=VALUE");
    if (rest.empty() || rest[0] == '\n') {
      if (outer.contains(name)) into[name] = outer.at(name);
      return {};
    }
    rest.remove_prefix(1);
    auto text = TRY(value());
    if (kj::encodeUtf32(kj::arrayPtr(text.c_str(), text.size())).hadErrors)
      return fail(fault::invalid, "The value is not UTF-8 text; save the file in UTF-8");
    if (!outer.contains(name)) scope.values[name] = text;
    into[name] = std::move(text);
    return {};
  }
};

} // namespace

outcome<void> read_dotenv(const input_file& file, text_map& into, variables& known, bool is_raw) {
  if (file.text.find('\0') != std::string::npos)
    return fail(fault::invalid, file.path + " is not UTF-8 text; save the file in UTF-8");
  auto text = with_plain_line_ends(file.text);
  dotenv_parser parser{text, known.values, {known.values}, is_raw};
  parser.scope.values.insert(into.begin(), into.end());
  while (parser.find_assignment()) {
    const char* start = parser.rest.data();
    if (auto done = parser.assign(into); !done)
      return fail(fault::invalid, file.path + ": Line " + std::to_string(std::count(text.c_str(), start, '\n') + 1) +
                                      ": " + done.error().message);
  }
  known.missing.merge(parser.scope.missing);
  return {};
}

} // namespace troupe::compose
