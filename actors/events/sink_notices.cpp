#include "actors/events/sink_notices.hpp"

#include "actors/messaging/warnings.hpp"
#include "actors/operations/job_kinds.hpp"
#include "messages/config_key.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

/// "Instance crashed" for instance-crashed.
std::string title_of_action(std::string action) {
  std::ranges::replace(action, '-', ' ');
  return upper(action.substr(0, 1)) + action.substr(std::min<size_t>(action.size(), 1));
}

std::string context_text(const nlohmann::json& context) {
  std::string out;
  for (const auto& [key, value] : context.items())
    out += (out.empty() ? ": " : ", ") + key + '=' + (value.is_string() ? value.get<std::string>() : dump_json(value));
  return out;
}

std::string resources_text(const nlohmann::json& resources) {
  std::string out;
  for (const auto& urls : resources)
    if (!urls.empty()) out += ' ' + urls.front().get<std::string>();
  return out;
}

/// `messages`: of the warnings, by their IDs.
std::string notice_of(const sink_record& record, const config_map& messages) {
  auto event = parse_json(record.data);
  auto& shown = event["metadata"];
  auto type = event.value("type", ""), project = event.value("project", "default");
  auto name = percent_decoded(split(record.subject, '.').at(2)).value_or("");
  auto where = project == "default" ? "" : " in project " + project;
  if (type == "gap") return "Events were lost\nThey were deleted before this sink could deliver them";
  if (type == "security")
    return "Security: " + shown.value("name", "") + '\n' + name + ": " + shown.value("description", "");
  if (type == "operation")
    return "Operation: " + shown.value("status", "") + '\n' + shown.value("description", "") +
           resources_text(shown["resources"]) + where + " (" + name + ") " + shown.value("err", "");
  if (shown["action"] == "warning-raised")
    return "Warning: " + shown["context"].value("type", "") + '\n' + shown["context"].value("entity_url", "") + ' ' +
           std::string{get(messages, name)};
  return title_of_action(shown.value("action", "")) + '\n' + name + where + context_text(shown["context"]);
}

} // namespace

std::vector<std::string> trouble_subjects() {
  return {"*.instance.*.crashed",  "*.instance.*.oom-killed",    "*.instance.*.start-failed", "*.instance.*.unhealthy",
          "*.backup-job.*.failed", "*.replication-job.*.failed", "*.warning.*.raised",        "*.operation.*.failure"};
}

bool is_trouble(const snapshot& records, schema::Event::Reader event) {
  if (event.getType() != schema::Event::Type::OPERATION) return true;
  auto record = load<schema::Operation>(records, table::operations, view(event.getEntity()));
  return !record || record->read([&](schema::Operation::Reader op) {
    bool has_own_event = has_word("instance.start instance.restart backup_job.run backup_job.verify backup_job.prune "
                                  "backup_job.drill replication_job.run replication_job.drill",
                                  view(op.getKind()));
    bool is_unattended = op.getOwner().getProtocol() == schema::Principal::Protocol::INTERNAL;
    return op.getParent().size() == 0 && !has_own_event && (is_unattended || find_job_kind(*record));
  });
}

void add_notices(const snapshot& records, std::span<sink_record> events) {
  config_map messages;
  for (const auto& one : all_warnings(records))
    one.record.read([&](schema::Warning::Reader w) {
      messages[text(w.getUuid())] =
          (w.getProject().size() > 0 ? "in project " + text(w.getProject()) + ": " : "") + text(w.getLastMessage());
    });
  for (auto& one : events) one.detail = notice_of(one, messages);
}

} // namespace troupe
