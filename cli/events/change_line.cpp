#include "cli/events/change_line.hpp"

#include "cli/base/fields.hpp"
#include "messages/json_text.hpp"

namespace troupe {
namespace {

std::string changed_value_text(const nlohmann::json& value) {
  if (value.is_null()) return "(unset)";
  bool is_plain = value.is_string() && !value.get_ref<const std::string&>().empty() &&
                  value.get_ref<const std::string&>().find('\n') == std::string::npos;
  return is_plain ? value.get<std::string>() : dump_json(value);
}

} // namespace

std::string change_line(const nlohmann::json& change) {
  auto path = listed(change, "path", ".");
  if (constexpr std::string_view config = "config."; path.starts_with(config)) path.erase(0, config.size());
  return path + ": " + changed_value_text(change.value("old", nlohmann::json{})) + " -> " +
         changed_value_text(change.value("new", nlohmann::json{}));
}

} // namespace troupe
