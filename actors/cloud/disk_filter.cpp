#include "actors/cloud/disk_filter.hpp"

#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <re2/re2.h>

namespace troupe::cloud {
namespace {

constexpr std::string_view number_fields = "size block_size rpm";
constexpr std::string_view text_fields =
    "id device type model serial wwn firmware_version read_only removable device_id device_path";

/// The position of the next `&&` or `||` outside of quotes.
size_t next_connective(std::string_view text) {
  char quote = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '"' || text[at] == '\'') quote = quote == 0 ? text[at] : quote == text[at] ? '\0' : quote;
    if (quote == 0 && (text.substr(at, 2) == "&&" || text.substr(at, 2) == "||")) return at;
  }
  return text.npos;
}

outcome<std::string> filter_value(std::string_view text, bool may_have_spaces) {
  if (text.starts_with('"') || text.starts_with('\'')) {
    if (text.find(text.front(), 1) == text.size() - 1) return std::string{text.substr(1, text.size() - 2)};
    return fail(fault::invalid, "the quotes must enclose the whole value");
  }
  // "type != usb and size > 1GiB" would otherwise exclude nothing.
  if (may_have_spaces || text.find_first_of(" \t\n") == text.npos) return std::string{text};
  return fail(fault::invalid, "join comparisons with && or ||, and put a value with spaces in quotes");
}

/// A disk has several IDs and paths, and may have two names for its type. Excluding one of them excludes the disk.
names values_of(const host_disk& disk, const std::string& field) {
  names out{std::string{get(disk.properties, field)}};
  if (auto type = get(disk.properties, "lxd_type"); field == "type" && !type.empty()) out.emplace_back(type);
  if (field != "device_id" && field != "device_path") return out;
  std::string_view directory = field == "device_id" ? "/dev/disk/by-id/" : "/dev/disk/by-path/";
  for (auto& link : disk.aliases)
    if (link.starts_with(directory)) out.push_back(link.substr(directory.size()));
  return out;
}

// As in MicroCloud, the anchors enclose no group: "*disk1" is the valid "^*disk1$". The same text always matches.
bool matches_pattern(const std::string& text, const std::string& value) {
  re2::RE2::Options options{re2::RE2::Quiet};
  options.set_case_sensitive(false);
  re2::RE2 pattern{value.find_first_of("^$") == value.npos ? '^' + value + '$' : value, options};
  return lower(text) == lower(value) || (pattern.ok() && re2::RE2::PartialMatch(text, pattern));
}

} // namespace

outcome<disk_matcher::clause> disk_matcher::parse_clause(std::string_view text) {
  clause out;
  text = trimmed(text);
  out.is_negated = text.starts_with('!');
  auto rest = text.substr(out.is_negated ? 1 : 0);
  auto from = std::min(rest.find_first_of("=!<>"), rest.size());
  auto to = std::min(rest.find_first_not_of("=!<>", from), rest.size());
  out.field = lower(trimmed(rest.substr(0, from)));
  out.comparison = rest.substr(from, to - from);
  bool is_number = has_word(number_fields, out.field);
  auto wrong = [&](const std::string& why) { return fail(fault::invalid, '"' + std::string{text} + "\": " + why); };
  if (out.comparison.empty() || trimmed(rest.substr(to)).empty()) return wrong("expected FIELD OPERATOR VALUE");
  if (!is_number && !has_word(text_fields, out.field))
    return wrong("the fields are " + std::string{number_fields} + ' ' + std::string{text_fields});
  if (!has_word(is_number ? "== != < <= > >=" : "== !=", out.comparison))
    return wrong(std::string{"the operators of this field are "} + (is_number ? "== != < <= > >=" : "== !="));
  auto value = filter_value(trimmed(rest.substr(to)),
                            is_number || (out.field == "model" && out.comparison == "==" && !out.is_negated));
  if (!value) return wrong(value.error().message);
  out.value = *value;
  if (has_word("read_only removable", out.field)) {
    if (!has_word("true t 1 false f 0", lower(out.value))) return wrong("the value must be true or false");
    out.value = has_word("true t 1", lower(out.value)) ? "true" : "false";
  }
  if (!is_number) return out;
  auto number = parse_size(out.value);
  if (!number) return wrong("the value is no number or size, such as 10GiB");
  out.value = std::to_string(*number);
  return out;
}

outcome<disk_matcher> disk_matcher::parse(std::string_view text) {
  disk_matcher out;
  for (bool is_alternative = false;;) {
    auto end = next_connective(text);
    out.clauses_.push_back(TRY(parse_clause(text.substr(0, end))));
    out.clauses_.back().is_alternative = is_alternative;
    if (end == text.npos) return out;
    is_alternative = text[end] == '|';
    text.remove_prefix(end + 2);
  }
}

bool disk_matcher::holds(const clause& one, const host_disk& disk) {
  if (!has_word(number_fields, one.field)) {
    bool is_equal =
        std::ranges::any_of(values_of(disk, one.field), [&](auto& it) { return matches_pattern(it, one.value); });
    return (is_equal == (one.comparison == "==")) != one.is_negated;
  }
  auto order = parse_number<uint64_t>(get(disk.properties, one.field)).value_or(0) <=>
               parse_number<uint64_t>(one.value).value_or(0);
  auto* true_for = std::is_lt(order) ? "!= < <=" : std::is_gt(order) ? "!= > >=" : "== <= >=";
  return has_word(true_for, one.comparison) != one.is_negated;
}

bool disk_matcher::matches(const host_disk& disk) const {
  bool out = true;
  for (auto& one : clauses_) out = one.is_alternative ? out || holds(one, disk) : out && holds(one, disk);
  return out;
}

} // namespace troupe::cloud
