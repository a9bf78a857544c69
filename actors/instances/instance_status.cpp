#include "actors/instances/instance_status.hpp"

#include "actors/records/records.hpp"

namespace troupe {
namespace {

/// Empty: the cause is unknown.
std::string describe_exit(schema::InstanceConditions::Exit::Reader exit) {
  const auto cause = view(exit.getCause());
  if (cause == "exit") return "exit " + std::to_string(exit.getStatus());
  if (cause == "signal") return exit.getSignal() == 0 ? "killed" : "signal " + std::to_string(exit.getSignal());
  if (cause == "oom") return "out of memory";
  return cause == "panic" ? "kernel panic" : "";
}

std::string with_exit(const std::string& word, schema::InstanceStatus::Reader status) {
  const auto exit = describe_exit(status.getConditions().getLastExit());
  return exit.empty() ? word : word + ", " + exit;
}

} // namespace

bool has_crashed(schema::InstanceStatus::Reader status) {
  const auto exit = status.getConditions().getLastExit();
  const auto cause = view(exit.getCause());
  if (cause == "exit") return exit.getStatus() != 0;
  // The releases that stored no boot keys did not record how a guest ended either.
  if (cause == "unknown") return status.hasBootKeys();
  return cause == "signal" || cause == "oom" || cause == "panic";
}

std::optional<status_summary> summary_of(schema::InstanceStatus::Reader status) {
  if (status.getState() == instance_state::STOPPED) {
    if (status.getStartError().size() > 0) return status_summary{"start-failed", "Start failed"};
    if (status.getGoneDown()) return status_summary{"restarting", with_exit("Restarting", status)};
    if (has_crashed(status)) return status_summary{"crashed", with_exit("Crashed", status)};
  }
  if (status.getState() == instance_state::RUNNING) {
    const auto conditions = status.getConditions();
    if (conditions.getHealth() == "unhealthy") return status_summary{"unhealthy", "Unhealthy"};
    if (conditions.getPendingRestart().size() > 0) return status_summary{"needs-restart", "Needs restart"};
  }
  return std::nullopt;
}

message<schema::InstanceConditions> shown_conditions(schema::InstanceStatus::Reader status) {
  capnp::MallocMessageBuilder copy;
  copy.setRoot(status.getConditions());
  if (const auto summary = summary_of(status)) {
    auto conditions = copy.getRoot<schema::InstanceConditions>();
    conditions.setSummary(std::string{summary->code});
    conditions.setSummaryText(summary->text);
  }
  return message<schema::InstanceConditions>::of(copy);
}

} // namespace troupe
