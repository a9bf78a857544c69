#pragma once

#include "messages/event.capnp.h"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

namespace troupe {

/// The base of the types in troupe/event_types.hpp. It is valid as long as the event's reader is.
struct event_context {
  schema::Event::Reader source_event;

  std::optional<std::string> string_at(const char* name) const {
    for (auto entry : source_event.getContext())
      if (entry.getKey() == name) return entry.getValue().cStr();
    return std::nullopt;
  }
  std::optional<int64_t> integer_at(const char* name) const {
    auto value = try_parse_json(string_at(name).value_or(""));
    return value.is_number() ? std::optional{value.get<int64_t>()} : std::nullopt;
  }
  std::vector<std::string> list_at(const char* name) const {
    auto value = try_parse_json(string_at(name).value_or(""));
    return value.is_array() ? value.get<std::vector<std::string>>() : std::vector<std::string>{};
  }
};

/// `event_as<events::instance_crashed>(event)`; nullopt if the event has another action.
template <class Type>
std::optional<Type> event_as(schema::Event::Reader event) {
  return event.getAction() == Type::event_action ? std::optional{Type{{event}}} : std::nullopt;
}

} // namespace troupe
