#include "actors/cloud/disk_filter.hpp"

#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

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
  out.value = trimmed(trimmed(rest.substr(to)), "\"'");
  bool is_number = has_word(number_fields, out.field);
  auto wrong = [&](const std::string& why) { return fail(fault::invalid, '"' + std::string{text} + "\": " + why); };
  if (out.comparison.empty() || trimmed(rest.substr(to)).empty()) return wrong("expected FIELD OPERATOR VALUE");
  if (!is_number && !has_word(text_fields, out.field))
    return wrong("the fields are " + std::string{number_fields} + ' ' + std::string{text_fields});
  if (!has_word(is_number ? "== != < <= > >=" : "== !=", out.comparison))
    return wrong(std::string{"the operators of this field are "} + (is_number ? "== != < <= > >=" : "== !="));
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
  auto has = get(disk.properties, one.field);
  auto order = has_word(number_fields, one.field)
                   ? parse_number<uint64_t>(has).value_or(0) <=> parse_number<uint64_t>(one.value).value_or(0)
                   : lower(has) <=> lower(one.value);
  auto* true_for = std::is_lt(order) ? "!= < <=" : std::is_gt(order) ? "!= > >=" : "== <= >=";
  return has_word(true_for, one.comparison) != one.is_negated;
}

bool disk_matcher::matches(const host_disk& disk) const {
  bool out = true;
  for (auto& one : clauses_) out = one.is_alternative ? out || holds(one, disk) : out && holds(one, disk);
  return out;
}

} // namespace troupe::cloud
