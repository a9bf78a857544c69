#include "backends/sink/module/log_entry.hpp"

#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

void add_log_fields(config_map& into, const std::string& prefix, const nlohmann::json& object) {
  for (const auto& [key, value] : object.items())
    into.emplace(prefix + key, value.is_string() ? value.get<std::string>() : dump_json(value));
}

size_t rank_of_level(std::string_view level) {
  constexpr std::string_view levels[] = {"debug", "info", "warning"};
  return static_cast<size_t>(std::ranges::find(levels, level) - std::begin(levels));
}

} // namespace

log_entry::log_entry(const sink_record& record) {
  auto event = parse_json(record.data);
  auto& metadata = event["metadata"];
  type = event.value("type", "");
  level = metadata.value("level", type == "gap" || metadata.value("status", "") == "Failure" ? "warning" : "info");
  location = event.value("location", "");
  project = event.value("project", "");
  add_log_fields(fields, "context-", metadata.value("context", nlohmann::json::object()));
  add_log_fields(fields, "requester-", metadata.value("requestor", nlohmann::json::object()));
  if (type == "lifecycle") {
    name = percent_decoded(split(record.subject, '.').at(2)).value_or("");
    message = metadata.value("action", "");
    fields.insert({{"action", message}, {"source", metadata.value("source", "")}});
    if (metadata.contains("changes")) fields.emplace("changes", dump_json(metadata["changes"]));
  } else if (type == "operation") {
    message = metadata.value("description", "");
    fields.insert({{"id", metadata.value("id", "")}, {"status", metadata.value("status", "")}});
    if (auto problem = metadata.value("err", ""); !problem.empty()) fields.emplace("error", problem);
  } else if (type == "gap") {
    message = "Events " + dump_json(metadata["from"]) + " to " + dump_json(metadata["to"]) +
              " were deleted before their delivery";
  } else {
    message = metadata.value(type == "security" ? "description" : "message", "");
    fields.emplace("level", level);
    if (type == "security") fields.emplace("action", metadata.value("name", ""));
  }
  if (type != "logging") fields.emplace("cursor", record.id);
}

bool log_entry::reaches(std::string_view least_level) const {
  return type != "logging" || rank_of_level(level) >= rank_of_level(least_level);
}

std::string log_entry::line(bool may_be_cut) const {
  std::string out, last;
  for (const auto& [key, value] : fields) {
    auto field = key + '=';
    write_json_string(field, value);
    may_be_cut&& value.size() > 1024 ? last += ' ' + field : out += field + ' ';
  }
  out += message + last;
  std::ranges::replace_if(
      out, [](unsigned char c) { return c < ' ' || c == 0x7f; }, ' ');
  return out;
}

} // namespace troupe
