#pragma once

#include <string>
#include <string_view>

namespace troupe {

/// The value as version 00 of W3C Trace Context has it: "00-TRACE-SPAN-FLAGS". Empty for a malformed one, which that
/// standard says to ignore.
inline std::string valid_traceparent(std::string_view given) {
  constexpr std::string_view shape = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx",
                             digits = "0123456789abcdef";
  if (given.size() < shape.size() || given.starts_with("ff")) return {};
  if (given.size() > shape.size() && (given.starts_with("00") || given[shape.size()] != '-')) return {};
  for (size_t i = 0; i < shape.size(); ++i)
    if (shape[i] == '-' ? given[i] != '-' : digits.find(given[i]) == std::string_view::npos) return {};
  for (auto id : {given.substr(3, 32), given.substr(36, 16)})
    if (id.find_first_not_of('0') == std::string_view::npos) return {};
  return "00" + std::string{given.substr(2, shape.size() - 2)};
}

} // namespace troupe
