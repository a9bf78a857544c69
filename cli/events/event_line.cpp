#include "cli/events/event_line.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

std::string number(const json& object, const char* key) { return object.contains(key) ? dump_json(object[key]) : "?"; }

const json& metadata_of(const json& frame) {
  static const json none = json::object();
  auto at = frame.find("metadata");
  return at == frame.end() || !at->is_object() ? none : *at;
}

std::string context_of(const json& metadata) {
  std::string out;
  if (auto at = metadata.find("context"); at != metadata.end() && at->is_object())
    for (auto& [key, value] : at->items())
      out += "  " + key + "=" + (value.is_string() ? value.get<std::string>() : dump_json(value));
  return out;
}

/// "/1.0/instances/c1" of an operation: what it works on.
std::string resources_of(const json& operation) {
  std::string out;
  auto resources = operation.value("resources", json::object());
  for (auto& [kind, urls] : resources.items())
    for (auto& url : urls) out += "  " + url.get<std::string>();
  return out;
}

std::string own_frame(const std::string& type, const json& frame) {
  if (type == "gap")
    return "-- events " + number(frame, "from") + " to " + number(frame, "to") + " are no longer stored";
  if (frame.contains("kind"))
    return (type == "snapshot" ? "==" : type) + ' ' + text_of(frame, "kind") + ' ' + text_of(frame, "project") + '/' +
           text_of(frame, "name");
  if (type == "error") return "-- " + text_of(frame, "error");
  return "-- " + type + ' ' + text_of(frame, "cursor");
}

} // namespace

std::string event_headline(const json& event) {
  auto& metadata = metadata_of(event);
  auto type = text_of(event, "type");
  if (type == "operation") return text_of(metadata, "description") + ": " + text_of(metadata, "status");
  if (type == "logging") return text_of(metadata, "level") + ": " + text_of(metadata, "message");
  if (type == "security") return text_of(metadata, "name") + ": " + text_of(metadata, "description");
  return text_of(metadata, "action");
}

std::string event_line(const json& frame) {
  auto type = text_of(frame, "type");
  if (type != "lifecycle" && type != "operation" && type != "logging" && type != "security")
    return own_frame(type, frame);
  auto& metadata = metadata_of(frame);
  auto out = local_time(text_of(frame, "timestamp"), time_detail::seconds) + "  " + event_headline(frame);
  if (type == "operation") {
    out += resources_of(metadata) + "  " + text_of(metadata, "id");
    if (auto why = text_of(metadata, "err"); !why.empty()) out += "  " + why;
  } else if (auto source = text_of(metadata, "source"); !source.empty()) {
    out += "  " + source;
  }
  out += context_of(metadata);
  if (auto who = metadata.find("requestor"); who != metadata.end()) out += "  by " + text_of(*who, "username");
  return printable(out);
}

} // namespace troupe
