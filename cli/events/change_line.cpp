#include "cli/events/change_line.hpp"

#include "cli/base/fields.hpp"
#include "cli/text/line_diff.hpp"
#include "messages/json_text.hpp"

#include <sstream>

namespace troupe {
namespace {

std::string changed_value_text(const nlohmann::json& value) {
  if (value.is_null()) return "(unset)";
  bool is_plain = value.is_string() && !value.get_ref<const std::string&>().empty() &&
                  value.get_ref<const std::string&>().find('\n') == std::string::npos;
  return is_plain ? value.get<std::string>() : dump_json(value);
}

std::string changed_field(const nlohmann::json& change) {
  auto path = listed(change, "path", ".");
  if (constexpr std::string_view config = "config."; path.starts_with(config)) path.erase(0, config.size());
  return path;
}

bool has_lines(const nlohmann::json& value) {
  return value.is_string() ? value.get_ref<const std::string&>().find('\n') != std::string::npos
                           : value.is_array() && !value.empty() && value[0].is_object();
}

std::string rule_line(const nlohmann::json& rule) {
  std::vector<std::string> fields;
  for (const auto& [key, value] : rule.items())
    if (!value.empty() && value != nlohmann::json("")) fields.push_back(key + '=' + changed_value_text(value));
  return joined(fields, " ");
}

std::vector<std::string> lines_of_value(const nlohmann::json& value) {
  std::vector<std::string> out;
  if (value.is_array()) std::ranges::transform(value, std::back_inserter(out), rule_line);
  std::istringstream text{value.is_string() ? value.get<std::string>() : ""};
  for (std::string line; std::getline(text, line);) out.push_back(line);
  return out;
}

} // namespace

std::string change_line(const nlohmann::json& change) {
  return changed_field(change) + ": " + changed_value_text(change.value("old", nlohmann::json{})) + " -> " +
         changed_value_text(change.value("new", nlohmann::json{}));
}

std::vector<std::string> change_lines(const nlohmann::json& change) {
  auto before = change.value("old", nlohmann::json{}), after = change.value("new", nlohmann::json{});
  if (!has_lines(before) && !has_lines(after)) return {change_line(change)};
  auto old_lines = lines_of_value(before), new_lines = lines_of_value(after);
  if (old_lines == new_lines) return {change_line(change)}; // they differ in the last line end
  std::vector<std::string> out{changed_field(change) + ':'};
  for (const auto& line : line_diff(old_lines, new_lines)) out.push_back("  " + line);
  return out;
}

} // namespace troupe
