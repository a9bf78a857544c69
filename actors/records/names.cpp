#include "actors/records/names.hpp"

#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cctype>
#include <format>

namespace troupe {
namespace {

constexpr std::string_view adjectives[] = {
    "able",   "apt",    "brisk",   "calm",   "clever", "cosmic", "crisp", "daring", "deft",   "eager",   "fair",
    "fine",   "fleet",  "fond",    "frank",  "game",   "gentle", "glad",  "grand",  "hardy",  "helpful", "honest",
    "ideal",  "intent", "jolly",   "keen",   "kind",   "lively", "loyal", "lucid",  "mellow", "merry",   "neat",
    "nimble", "noble",  "patient", "polite", "proud",  "quick",  "ready", "sharp",  "smart",  "steady",  "sunny",
};
constexpr std::string_view animals[] = {
    "adder", "badger", "beaver", "bison",  "bream", "buzzard", "colt",   "coral", "crane", "dingo",  "dove",
    "eagle", "falcon", "ferret", "finch",  "gecko", "gibbon",  "goose",  "heron", "ibis",  "jackal", "koala",
    "lemur", "lynx",   "marmot", "mole",   "moth",  "newt",    "ocelot", "otter", "owl",   "panda",  "perch",
    "quail", "raven",  "robin",  "salmon", "seal",  "shrew",   "stoat",  "swan",  "tapir", "toad",   "wren",
};

bool is_control(char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; }

constexpr size_t free_name_max = 150; // bytes: a snapshot's key holds three names besides, and has 511

/// Stands as a part of URLs and keys, and as (a part of) a file's name.
bool is_free_name(std::string_view name) {
  return !name.empty() && name.size() <= free_name_max && name != "." && name != ".." && name.front() != ' ' &&
         name.back() != ' ' && std::none_of(name.begin(), name.end(), is_control) &&
         name.find_first_of("/?") == name.npos;
}

struct free_row {
  std::string_view noun;
  bool spaces;
};
constexpr free_row free_nouns[] = {{"Profile", true}, {"Storage volume", true}, {"Snapshot", false}};

outcome<void> check_free_name(const free_row& row, std::string_view name) {
  if (is_free_name(name) && (row.spaces || name.find(' ') == name.npos)) return {};
  return fail(fault::invalid, std::string{row.noun} + " name must be 1 to " + std::to_string(free_name_max) +
                                  " bytes without slashes, question marks, control characters and " +
                                  (row.spaces ? "spaces at its ends" : "spaces"));
}

} // namespace

outcome<void> check_instance_name(std::string_view name) {
  auto letter = [](char c) {
    return std::isalpha(static_cast<unsigned char>(c)) && static_cast<unsigned char>(c) < 128;
  };
  bool good =
      !name.empty() && name.size() <= 63 && name.front() != '-' && name.find_first_not_of("0123456789") != name.npos &&
      name.back() != '-' &&
      std::all_of(name.begin(), name.end(), [&](char c) { return letter(c) || (c >= '0' && c <= '9') || c == '-'; });
  if (!good)
    return fail(
        fault::invalid,
        "Instance name must be 1 to 63 letters, digits and dashes, not start or end with a dash, and not be a number");
  return {};
}

outcome<void> check_plain_name(std::string_view noun, std::string_view name) {
  for (auto& row : free_nouns)
    if (row.noun == noun) return check_free_name(row, name);
  bool good = !name.empty() && name.size() <= 63 && name.front() != '-' && name.front() != '.' &&
              std::all_of(name.begin(), name.end(), [](char c) {
                return std::isalnum(static_cast<unsigned char>(c)) || c == '-' || c == '_' || c == '.' || c == ':';
              });
  if (!good)
    return fail(fault::invalid, std::string{noun} + " name must be 1 to 63 letters, digits, dashes, underscores, dots "
                                                    "and colons, and not start with a dash or a dot");
  return {};
}

outcome<void> check_alias_name(std::string_view name) {
  bool good = !name.empty() && name.size() <= 255 && name.front() != ' ' && name.back() != ' ' &&
              std::none_of(name.begin(), name.end(), is_control);
  for (size_t at = 0; good && at < name.size();) {
    auto part = name.substr(at, name.find('/', at) - at);
    good = !part.empty() && part != "." && part != "..";
    at += part.size() + 1;
  }
  if (good) return {};
  return fail(fault::invalid, "Alias name must be 1 to 255 bytes without control characters, spaces at its ends, and "
                              "empty parts or \"..\" between its slashes");
}

outcome<void> check_distinct(std::string_view noun, const std::vector<std::string>& names) {
  for (size_t i = 0; i < names.size(); ++i)
    if (std::find(names.begin(), names.begin() + static_cast<long>(i), names[i]) !=
        names.begin() + static_cast<long>(i))
      return fail(fault::invalid, std::string{noun} + " \"" + names[i] + "\" is named twice");
  return {};
}

outcome<void> check_text(std::string_view field, std::string_view value) {
  bool prose = field == "description" || field.starts_with("properties.") || field.starts_with("user.");
  if (std::any_of(value.begin(), value.end(),
                  [=](char c) { return prose ? c == '\0' : is_control(c) && c != '\n' && c != '\t'; }))
    return fail(fault::invalid, "Field \"" + std::string{field} + "\" must not contain control characters");
  return {};
}

outcome<void> check_header_value(std::string_view field, std::string_view value) {
  if (std::all_of(value.begin(), value.end(), [](char c) { return c >= ' ' && c < 0x7f; })) return {};
  return fail(fault::invalid, "\"" + std::string{field} + "\" must be printable ASCII");
}

std::string random_instance_name() {
  auto a = adjectives[random_number() % std::size(adjectives)];
  auto b = animals[random_number() % std::size(animals)];
  return std::string{a} + "-" + std::string{b};
}

std::string random_mac() {
  auto n = random_number();
  return std::format("00:16:3e:{:02x}:{:02x}:{:02x}", n & 255, n >> 8 & 255, n >> 16 & 255);
}

bool is_mac(std::string_view value) {
  if (value.size() != 17) return false;
  for (size_t i = 0; i < 17; ++i)
    if (i % 3 == 2 ? value[i] != ':' : !std::isxdigit(static_cast<unsigned char>(value[i]))) return false;
  return true;
}

} // namespace troupe
