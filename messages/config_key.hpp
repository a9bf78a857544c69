#pragma once

#include "messages/boolean.hpp"
#include "messages/error.hpp"

#include <span>

namespace troupe {

/// What a config value must look like. Any directory can define forms, as constants with static storage.
struct value_form {
  std::string_view json_type;                         // in the metadata: "string", "bool" or "integer"
  std::string_view words;                             // completes "it must be"
  bool (*accept)(std::string_view) = nullptr;         // null: any value
  bool raw = false;                                   // false: control characters but tab and line feed are invalid
  int64_t least = 0, most = 0;                        // unless both are 0, the value is a whole number in this range
  outcome<void> (*parse)(std::string_view) = nullptr; // a parser that has errors of its own; they may quote the value
};

/// At most 255 characters, without spaces and control characters.
bool is_config_key(std::string_view key);
bool has_control_characters(std::string_view text);

namespace forms {
inline constexpr value_form anything{"string", "text", nullptr, true};
inline constexpr value_form text{"string", "text", [](std::string_view v) { return v.find('\0') == v.npos; }, true};
inline constexpr value_form boolean{"bool", "true or false", is_boolean};
inline constexpr value_form key_name{"string", "at most 255 characters without spaces and control characters",
                                     is_config_key};
template <int64_t Least, int64_t Most>
inline constexpr value_form range{.json_type = "integer", .words = "a whole number", .least = Least, .most = Most};
} // namespace forms

/// When a changed value takes effect.
enum class applies : uint8_t {
  at_once,    // a device is replugged for it
  in_place,   // of a device: at once, without replugging
  at_restart, // at the instance's next start
  stopped,    // the change is refused while the instance runs, or while the network is in use
};

/// The optional columns of a config key.
struct key_traits {
  applies when = applies::at_once;
  bool required = false;
  bool secret = false;           // clients can write the value, but not read it
  bool per_member = false;       // each cluster member has its own value
  bool tenant_safe = false;      // of an instance: allowed in a restricted project
  std::string_view rule = {};    // of an instance: the project key that allows it in a restricted project
  std::string_view kinds = {};   // of a device: the kinds that have it; empty: all kinds of its type
  std::string_view choices = {}; // the only values: "hard soft"
  std::string_view refused = {}; // why the key is not supported; empty: it works
};

/// One row of a key table. Validation, defaults, the metadata endpoint and the reference pages all read these rows.
struct config_key : key_traits {
  constexpr config_key(std::string_view name, const value_form& of, std::string_view unset, std::string_view about,
                       key_traits traits = {})
      : key_traits{traits}, key{name}, form{&of}, fallback{unset}, meaning{about} {}

  std::string_view key; // a pattern, see matches_key
  const value_form* form;
  std::string_view fallback, meaning;
};

/// All that decides whether a config is valid. Its lists of words are separated by spaces.
struct key_table {
  std::string_view owner; // for errors, after "a": "network forward"
  std::span<const config_key> keys;
  const value_form* key_form = &forms::key_name;
  const value_form* user_form = &forms::text; // of user.* values; null: there are no user.* keys
  bool empty_is_unset = true;                 // false: an empty value is validated like any other
  std::string_view unsupported = {};          // patterns of LXD's keys that have no row, and are refused
  std::string_view why_unsupported = {};      // empty: they are not implemented yet
  /// KEY=VALUE of refused keys that asks for what happens anyway, and is accepted. "false" covers all its spellings.
  std::string_view off_values = {};
};

/// Whether `word` is in the space-separated list.
bool has_word(std::string_view words, std::string_view word);
/// Whether one of the space-separated patterns matches. A pattern is a key, a prefix ("a*" or "a."), a prefix that
/// needs a suffix ("a.*"), or a key with a section's name ("a.NAME.b").
bool matches_key(std::string_view patterns, std::string_view key);
/// The first row that matches, or null.
const config_key* find_key(std::span<const config_key> keys, std::string_view key);
/// The value, or the key's default if the value is missing or empty.
std::string_view value_or_default(std::span<const config_key> keys, const config_map& config, std::string_view key);

/// The end of the error for an unknown key: ": did you mean …?", or nothing.
std::string similar_keys(std::span<const config_key> keys, std::string_view typed);
bool is_well_formed(const value_form& form, std::string_view value);
/// "a whole number from 1 to 300"
std::string describe(const value_form& form);

// These fail with `unsupported` for a refused key, and else with `invalid`. Errors name the key but not the value,
// which may be a secret.
outcome<void> check_key(std::string_view key, const value_form& form = forms::key_name);
outcome<void> check_value(const config_key& row, std::string_view key, std::string_view value);
outcome<void> check_entry(const key_table& table, std::string_view key, std::string_view value);
outcome<void> check_required(std::span<const config_key> keys, const config_map& config);
/// Validates every entry, and that the required keys are set.
outcome<void> check_config(const key_table& table, const config_map& config);

} // namespace troupe
