#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

nlohmann::json parse_json(std::string_view text) { return nlohmann::json::parse(text); }

nlohmann::json try_parse_json(std::string_view text) { return nlohmann::json::parse(text, nullptr, false); }

std::string dump_json(const nlohmann::json& value, json_style style) {
  using handler = nlohmann::json::error_handler_t;
  auto handling = style.on_bad_utf8 == bad_utf8::replace  ? handler::replace
                  : style.on_bad_utf8 == bad_utf8::ignore ? handler::ignore
                                                          : handler::strict;
  return value.dump(style.indent, ' ', style.ascii_only, handling);
}

} // namespace troupe
