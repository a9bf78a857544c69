#include "actors/config/value_forms.hpp"

#include "actors/config/cloud_seed.hpp"
#include "actors/config/schedule.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/config/snapshot_pattern.hpp"
#include "actors/records/names.hpp"
#include "backends/image/archives.hpp"
#include "backends/instance/id_maps.hpp"
#include "net/cidr.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <charconv>
#include <filesystem>

namespace troupe {
namespace {

bool is_whole(std::string_view value) {
  uint64_t number = 0;
  auto [end, bad] = std::from_chars(value.data(), value.data() + value.size(), number);
  return !value.empty() && bad == std::errc{} && end == value.data() + value.size();
}

bool is_percent(std::string_view value) {
  return value.ends_with('%') && is_whole(value.substr(0, value.size() - 1)) && value.size() <= 4;
}

bool is_cpu_set(std::string_view value) {
  return !value.empty() && value.size() <= 1024 &&
         std::all_of(value.begin(), value.end(), [](char c) { return (c >= '0' && c <= '9') || c == '-' || c == ','; });
}

bool is_allowance(std::string_view value) {
  if (is_percent(value)) return true;
  auto slash = value.find("ms/");
  return slash != value.npos && value.ends_with("ms") && is_whole(value.substr(0, slash)) && value.size() > slash + 5 &&
         is_whole(value.substr(slash + 3, value.size() - slash - 5));
}

bool is_integer(std::string_view value) {
  if (value.starts_with('-')) value.remove_prefix(1);
  return is_whole(value) && value.size() <= 10;
}

bool is_rlimit(std::string_view value) {
  auto one = [](std::string_view part) { return part == "unlimited" || is_whole(part); };
  auto colon = value.find(':');
  return colon == value.npos ? one(value) : one(value.substr(0, colon)) && one(value.substr(colon + 1));
}

bool is_words(std::string_view value) {
  auto letter = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
  };
  for (auto& word : words_of(value))
    if (word.empty() || word.size() > 64 || word[0] == '-' || !std::all_of(word.begin(), word.end(), letter))
      return false;
  return true;
}

bool is_mode(std::string_view value) {
  return !value.empty() && value.size() <= 4 && value.find_first_not_of("01234567") == value.npos;
}

bool is_path(std::string_view value) {
  return value.starts_with('/') && value.size() <= 4000 && !has_control_characters(value) &&
         value.find("/../") == value.npos && !value.ends_with("/..");
}

// A carriage return is allowed at the end of a line.
bool is_lines(std::string_view value) {
  return std::none_of(value.begin(), value.end(), [&](const char& c) {
    bool ends_line = c == '\r' && (&c == &value.back() || (&c)[1] == '\n');
    return static_cast<unsigned char>(c) < 0x20 && c != '\t' && c != '\n' && !ends_line;
  });
}

bool is_level(std::string_view value) { return value == "10" || (value.size() == 1 && is_whole(value)); }
bool is_size(std::string_view value) { return parse_size(value).has_value(); }

} // namespace

namespace forms {

constexpr value_form whole{"integer", "a whole number", is_whole};
constexpr value_form integer{"integer", "a number", is_integer};
constexpr value_form level{"integer", "0 to 10", is_level};
constexpr value_form size{"string", "a size such as 500MB or 2GiB", is_size};
constexpr value_form line{"string", "text", [](std::string_view v) { return v.find('\n') == v.npos; }};
constexpr value_form lines{"string", "lines", is_lines, true};
constexpr value_form names{"string", "a list of names", is_words};
constexpr value_form path{"string", "an absolute path without \"..\"", is_path};
constexpr value_form mode{"string", "an octal mode", is_mode};
constexpr value_form memory{"string", "a size or a percentage, such as 500MB, 2GiB or 25%",
                            [](std::string_view v) { return is_percent(v) || is_size(v); }};
constexpr value_form cpus{"string", "a number or a set", is_cpu_set};
constexpr value_form allowance{"string", "a percentage or a time", is_allowance};
constexpr value_form rlimit{"string", "a limit, or soft:hard", is_rlimit};
constexpr value_form idmap{"string",
                           "lines like both 1000 1000, or uid 50-60 500-510, that do not map the instance's root",
                           [](std::string_view v) { return check_id_exceptions(v).has_value(); }};
constexpr value_form user_key{"string", "USER:KEY, USER:gh:NAME or none", is_login_key};
constexpr value_form span{"string", "a duration like 1M 2H 3d 4w 5m 6y",
                          [](std::string_view v) { return later_by(0, v).has_value(); }};
constexpr value_form times{"string", "a cron expression, or an alias like @daily",
                           [](std::string_view v) { return schedule::parse(v).has_value(); }};
constexpr value_form pattern{"string", "a pattern with %d",
                             [](std::string_view v) { return render_pattern(v, 0).has_value(); }};
constexpr value_form compression{.json_type = "string",
                                 .words = "none, gzip, bzip2, lzma, xz or zstd, optionally with a level",
                                 .parse = [](std::string_view v) { return parse_compression(v).map([](auto&&) {}); }};

const value_form path_patterns{"string", "absolute paths below /, separated by commas. They may have wildcards",
                               [](std::string_view v) {
                                 return std::ranges::all_of(words_of(v), [](const std::string& one) {
                                   auto normal = std::filesystem::path{one}.lexically_normal().string();
                                   return one.empty() || (one.starts_with('/') && one.find('\n') == std::string::npos &&
                                                          one.find("..") == std::string::npos &&
                                                          normal.find_first_not_of("/*") != std::string::npos);
                                 });
                               }};

} // namespace forms
} // namespace troupe
