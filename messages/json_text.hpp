#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

namespace troupe {

// nlohmann's parser and serializer take seconds to compile, so only json_text.cpp instantiates them.
// For requests, use `parse_json_text` (json_read.hpp), which limits the nesting and returns an error.

/// Throws nlohmann::json::exception if the text is not JSON.
nlohmann::json parse_json(std::string_view text);
/// The result `is_discarded()` if the text is not JSON.
nlohmann::json try_parse_json(std::string_view text);

enum class bad_utf8 { refuse, replace, ignore };

struct json_style {
  int indent = -1; // -1: one line
  bool ascii_only = false;
  bad_utf8 on_bad_utf8 = bad_utf8::refuse; // by throwing nlohmann::json::type_error
};

std::string dump_json(const nlohmann::json& value, json_style style = {});

} // namespace troupe
