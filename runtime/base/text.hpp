#pragma once

#include <algorithm>
#include <charconv>
#include <concepts>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// Only ASCII has case and white space here. Returned views point into the argument.
namespace troupe {

inline std::string lower(std::string_view text) {
  std::string out{text};
  for (char& c : out)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return out;
}

inline std::string upper(std::string_view text) {
  std::string out{text};
  for (char& c : out)
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  return out;
}

constexpr std::string_view trimmed(std::string_view text, std::string_view blanks = " \t\r\n") {
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

/// Keeps empty parts: "a,,b," has four. An empty text has none.
inline std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> out;
  for (size_t at = 0; !text.empty() && at <= text.size(); at += out.back().size() + 1)
    out.push_back(text.substr(at, text.find(separator, at) - at));
  return out;
}

/// Drops empty parts: "a,,b," has two.
inline std::vector<std::string_view> split_nonempty(std::string_view text, char separator) {
  auto out = split(text, separator);
  std::erase(out, std::string_view{});
  return out;
}

/// The items of a comma-separated config value, without the spaces around them. Keeps empty items, as `split` does.
inline std::vector<std::string> words_of(std::string_view list) {
  std::vector<std::string> out;
  for (auto word : split(list, ',')) out.emplace_back(trimmed(word, " "));
  return out;
}

template <class Texts>
requires std::convertible_to<typename Texts::value_type, std::string_view> std::string
joined(const Texts& parts, std::string_view separator) {
  std::string out;
  std::string_view before;
  for (std::string_view part : parts) {
    out.append(before).append(part);
    before = separator;
  }
  return out;
}

/// nullopt unless the whole text is one number that fits the type: no spaces, no "+", no "0x".
template <std::integral Number>
std::optional<Number> parse_number(std::string_view text, int base = 10) {
  Number value{};
  auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  return problem == std::errc{} && end == text.data() + text.size() ? std::optional{value} : std::nullopt;
}

/// The same into `value`, which a failure leaves unchanged.
template <std::integral Number>
bool parse_into(std::string_view text, Number& value) {
  auto parsed = parse_number<Number>(text);
  value = parsed.value_or(value);
  return parsed.has_value();
}

/// The null-terminated array that execve takes, which does not write to it.
inline std::vector<char*> c_strings(const std::vector<std::string>& texts) {
  std::vector<char*> out;
  out.reserve(texts.size() + 1);
  for (auto& text : texts) out.push_back(const_cast<char*>(text.c_str()));
  out.push_back(nullptr);
  return out;
}

} // namespace troupe
