#include "cli/compose/section.hpp"

#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"

#include <cmath>

namespace troupe::compose {
namespace {

constexpr double quantity_max = 1e18;

std::optional<double> parse_decimal(std::string_view text) {
  double value = 0;
  auto [end, problem] = std::from_chars(text.begin(), text.end(), value, std::chars_format::fixed);
  return problem == std::errc{} && end == text.end() && value >= 0 && value < quantity_max ? std::optional{value}
                                                                                           : std::nullopt;
}

std::optional<int64_t> rounded_up(double value) {
  return value < quantity_max ? std::optional{static_cast<int64_t>(std::ceil(value))} : std::nullopt;
}

/// Consumes a number and the unit after it.
std::pair<std::optional<double>, std::string> take_quantity(std::string_view& text) {
  constexpr std::string_view digits = "0123456789.";
  auto number = text.substr(0, text.find_first_not_of(digits));
  text.remove_prefix(number.size());
  auto unit = text.substr(0, text.find_first_of(digits));
  text.remove_prefix(unit.size());
  return {parse_decimal(number), lower(trimmed(unit))};
}

std::optional<int64_t> parse_bytes(std::string_view text) {
  auto [number, unit] = take_quantity(text);
  if (unit.empty()) unit = "b";
  if (!number || !text.empty() || !has_word("b k kb kib m mb mib g gb gib t tb tib", unit)) return std::nullopt;
  return rounded_up(*number * std::pow(1024, std::string_view{"bkmgt"}.find(unit[0])));
}

std::optional<int64_t> parse_seconds(std::string_view text) {
  static const std::map<std::string, double> nanoseconds{{"ns", 1},   {"us", 1e3},   {"ms", 1e6},   {"s", 1e9},
                                                         {"m", 60e9}, {"h", 3600e9}, {"d", 86400e9}};
  if (text == "0") return 0;
  double sum = 0;
  while (!text.empty()) {
    auto [number, unit] = take_quantity(text);
    if (!number || !nanoseconds.contains(unit)) return std::nullopt;
    sum += *number * nanoseconds.at(unit);
  }
  return rounded_up(sum / 1e9);
}

std::optional<bool> parse_flag(std::string_view text) {
  if (has_word("true yes y on", lower(text))) return true;
  return has_word("false no n off", lower(text)) ? std::optional{false} : std::nullopt;
}

} // namespace

section section::operator[](const std::string& key) const {
  if (is_set() && !peek().is_object()) invalid("it must be a map");
  auto out = *this;
  out.node_ = peek().contains(key) ? &(*node_)[key] : nullptr;
  out.path_ += (path_.empty() ? "" : ".") + key;
  out.key_ = key;
  return out;
}

std::vector<section> section::members() const {
  if (is_set() && !peek().is_object()) invalid("it must be a map");
  std::vector<section> out;
  for (const auto& member : peek().items()) out.push_back((*this)[member.key()]);
  return out;
}

std::vector<section> section::items() const {
  if (is_set() && !peek().is_array()) invalid("it must be a list");
  std::vector<section> out(peek().size(), *this);
  for (size_t i = 0; i < out.size(); ++i) {
    out[i].node_ = &(*node_)[i];
    out[i].path_ += '[' + std::to_string(i) + ']';
  }
  return out;
}

const json& section::peek() const {
  static const json absent;
  return node_ == nullptr ? absent : *node_;
}

std::string section::text(const std::string& fallback) const {
  if (is_set() && !peek().is_string()) invalid("it must be a single value");
  auto out = is_set() ? peek().get<std::string>() : "";
  discard();
  return out.empty() ? fallback : out;
}

std::vector<std::string> section::texts() const {
  std::vector<std::string> out;
  for (const auto& item : items()) out.push_back(item.text());
  discard();
  return out;
}

template <class Parse>
auto section::parsed(Parse parse, const char* form) const {
  auto given = text();
  auto out = given.empty() ? std::nullopt : parse(given);
  if (!out && !given.empty()) invalid('"' + given + "\" is not " + form);
  return out;
}

bool section::flag(bool fallback) const { return parsed(parse_flag, "true or false").value_or(fallback); }
std::optional<double> section::decimal() const { return parsed(parse_decimal, "a number such as 0.5"); }
std::optional<int64_t> section::bytes() const { return parsed(parse_bytes, "a size such as 512m"); }
std::optional<int64_t> section::seconds() const { return parsed(parse_seconds, "a duration such as 1m30s"); }

std::optional<int64_t> section::number() const {
  return parsed([](std::string_view given) { return parse_number<int64_t>(given); }, "a whole number");
}

void section::discard() const {
  if (node_ != nullptr) *node_ = nullptr;
}

void section::report(std::set<std::string>& into, const std::string& reason) const {
  into.insert(path_ + ": " + reason);
  discard();
}

} // namespace troupe::compose
