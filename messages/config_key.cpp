#include "messages/config_key.hpp"

#include "messages/suggestion.hpp"
#include "messages/try.hpp"

#include <cctype>
#include <charconv>
#include <cmath>

namespace troupe {
namespace {

constexpr size_t key_bytes_max = 255;

bool is_control_character(unsigned char c) { return c < 0x20 || c == 0x7f; }

template <class Test>
bool any_word(std::string_view words, Test test) {
  for (size_t at = 0; at < words.size();) {
    auto end = std::min(words.find(' ', at), words.size());
    if (test(words.substr(at, end - at))) return true;
    at = end + 1;
  }
  return false;
}

// "tunnel.NAME.id"
bool matches_section(std::string_view prefix, std::string_view suffix, std::string_view key) {
  if (key.size() <= prefix.size() + suffix.size() || !key.starts_with(prefix) || !key.ends_with(suffix)) return false;
  auto name = key.substr(prefix.size(), key.size() - prefix.size() - suffix.size());
  return std::ranges::all_of(name, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; });
}

bool matches_pattern(std::string_view pattern, std::string_view key) {
  if (auto at = pattern.find("NAME."); at != pattern.npos)
    return matches_section(pattern.substr(0, at), pattern.substr(at + 4), key);
  if (!pattern.ends_with('*')) return pattern.ends_with('.') ? key.starts_with(pattern) : key == pattern;
  pattern.remove_suffix(1);
  return key.starts_with(pattern) && (!pattern.ends_with('.') || key.size() > pattern.size());
}

// A client's key, made fit for an error message.
std::string printable_key(std::string_view key) {
  std::string out{key.substr(0, key_bytes_max)};
  std::replace_if(out.begin(), out.end(), is_control_character, '?');
  return out;
}

outcome<void> refuse_key(const key_table& table, std::string_view key, std::string_view value, std::string_view why) {
  auto is_off = [&](std::string_view word) { return has_word(table.off_values, std::string{key}.append("=") += word); };
  if (is_off(value) || (is_boolean(value) && !is_true(value) && is_off("false"))) return {};
  return fail(fault::unsupported, "Config key \"" + printable_key(key) + "\" is not supported" +
                                      (why.empty() ? " yet" : ": " + std::string{why}));
}

} // namespace

bool has_control_characters(std::string_view text) {
  return std::any_of(text.begin(), text.end(), is_control_character);
}

bool is_config_key(std::string_view key) {
  return key.size() <= key_bytes_max && !has_control_characters(key) && key.find(' ') == key.npos;
}

bool has_word(std::string_view words, std::string_view word) {
  return any_word(words, [word](std::string_view one) { return one == word; });
}

bool matches_key(std::string_view patterns, std::string_view key) {
  return any_word(patterns, [key](std::string_view one) { return matches_pattern(one, key); });
}

const config_key* find_key(std::span<const config_key> keys, std::string_view key) {
  auto at = std::find_if(keys.begin(), keys.end(), [key](auto& row) { return matches_pattern(row.key, key); });
  return at == keys.end() ? nullptr : &*at;
}

std::string_view value_or_default(std::span<const config_key> keys, const config_map& config, std::string_view key) {
  auto value = get(config, key);
  auto row = value.empty() ? find_key(keys, key) : nullptr;
  return row ? row->fallback : value;
}

bool is_well_formed(const value_form& form, std::string_view value) {
  auto is_odd = [](unsigned char c) { return c < 0x20 && c != '\t' && c != '\n'; };
  if (!form.raw && std::any_of(value.begin(), value.end(), is_odd)) return false;
  if (form.least != form.most) {
    int64_t number = 0;
    auto [end, problem] = std::from_chars(value.data(), value.data() + value.size(), number);
    if (problem != std::errc{} || end != value.data() + value.size()) return false;
    if (number < form.least || number > form.most) return false;
  }
  return !form.accept || form.accept(value);
}

std::string describe(const value_form& form) {
  if (form.least == form.most) return std::string{form.words};
  return std::string{form.words} + " from " + std::to_string(form.least) + " to " + std::to_string(form.most);
}

outcome<void> check_key(std::string_view key, const value_form& form) {
  if (is_well_formed(form, key)) return {};
  return fail(fault::invalid, "A configuration key must be " + describe(form));
}

namespace {

// "4G", "4 gb" and "1.5GiB" are no sizes.
std::string similar_size(const config_key& row, std::string_view value) {
  std::string text{value.substr(0, 40)};
  char* rest = nullptr;
  auto number = std::strtod(text.c_str(), &rest);
  while (*rest == ' ') ++rest;
  constexpr std::string_view prefixes = "KMGTP";
  auto prefix = prefixes.find(static_cast<char>(std::toupper(static_cast<unsigned char>(*rest))));
  if (row.secret || !(number > 0 && number < 1e9) || prefix == std::string_view::npos) return {};
  if (number != std::floor(number) && prefix > 0) std::tie(number, prefix) = std::pair{number * 1024, prefix - 1};
  for (const char* unit : {"iB", "bit"})
    if (auto size = std::to_string(std::llround(number)) + prefixes[prefix] + unit; is_well_formed(*row.form, size))
      return "; did you mean " + size + '?';
  return {};
}

} // namespace

std::string similar_keys(std::span<const config_key> keys, std::string_view typed) {
  std::vector<std::string> known;
  for (const auto& row : keys)
    if (row.refused.empty() && std::ranges::count(known, row.key) == 0) known.emplace_back(row.key);
  return suggestion(std::string{typed}, known);
}

outcome<void> check_value(const config_key& row, std::string_view key, std::string_view value) {
  auto invalid = [key] { return "Invalid value for \"" + printable_key(key) + "\": "; };
  if (!row.choices.empty() && !has_word(row.choices, value))
    return fail(fault::invalid, invalid() + "it must be one of: " + std::string{row.choices});
  if (!is_well_formed(*row.form, value))
    return fail(fault::invalid, invalid() + "it must be " + describe(*row.form) + similar_size(row, value));
  auto parsed = row.form->parse ? row.form->parse(value) : outcome<void>{};
  if (parsed) return {};
  return fail(parsed.error().code,
              invalid() + (row.secret ? "it must be " + describe(*row.form) : parsed.error().message));
}

outcome<void> check_entry(const key_table& table, std::string_view key, std::string_view value) {
  TRY(check_key(key, *table.key_form));
  if (auto row = find_key(table.keys, key)) {
    if (value.empty() && table.empty_is_unset) return {};
    return row->refused.empty() ? check_value(*row, key, value) : refuse_key(table, key, value, row->refused);
  }
  if (table.user_form && matches_pattern("user.*", key))
    return check_value({key, *table.user_form, "", ""}, key, value);
  if (matches_key(table.unsupported, key)) return refuse_key(table, key, value, table.why_unsupported);
  auto owner = table.owner.empty() ? "" : " of a " + std::string{table.owner};
  return fail(fault::invalid,
              "Unknown configuration key" + owner + ": " + printable_key(key) + similar_keys(table.keys, key));
}

outcome<void> check_required(std::span<const config_key> keys, const config_map& config) {
  for (auto& row : keys)
    if (row.required && get(config, row.key).empty())
      return fail(fault::invalid, "Config key \"" + std::string{row.key} + "\" is required");
  return {};
}

outcome<void> check_config(const key_table& table, const config_map& config) {
  for (auto& [key, value] : config) TRY(check_entry(table, key, value));
  return check_required(table.keys, config);
}

} // namespace troupe
