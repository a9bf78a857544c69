#include "gateway/apply/dependencies.hpp"

#include "actors/messaging/readiness.hpp"
#include "actors/operations/job.hpp"
#include "actors/operations/operation_record.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr std::chrono::minutes autorestart_patience{1}; // from the first exit of a dependency that restarts itself

resource_ref dependency_ref(const declared_resource& instance, const std::string& name) {
  return {"instance", instance.of.project, "/1.0/instances/" + name};
}

outcome<void> check_dependencies(const change_set& all, const declared_resource& instance) {
  auto is_stopped = [](const declared_resource& one) { return value_at(one.values, {"state"}) == "stopped"; };
  for (const auto& [name, _] : instance.depends_on) {
    const auto* other = all.listing_of(dependency_ref(instance, name));
    if (other == nullptr)
      return fail(fault::invalid, "It depends on \"" + name + "\", which the document does not list in its project");
    if (is_stopped(*other) && !is_stopped(instance))
      return fail(fault::invalid, "It depends on \"" + name + R"(", which has "state: stopped")");
  }
  return {};
}

/// The length of the longest chain of dependencies of each resource, by its key.
outcome<std::map<std::string, size_t>> dependency_depths(const change_set& all) {
  std::map<std::string, size_t> out;
  for (size_t depth = 0; out.size() < all.declared.size(); ++depth) {
    std::vector<std::string> ready, waiting;
    for (const auto& one : all.declared) {
      if (out.contains(one.of.key())) continue;
      auto is_placed = [&](const auto& other) { return out.contains(dependency_ref(one, other.first).key()); };
      std::ranges::all_of(one.depends_on, is_placed) ? ready.push_back(one.of.key()) : waiting.push_back(one.of.name());
    }
    if (ready.empty())
      return fail(fault::invalid,
                  "\"depends_on\" has a cycle, so these instances cannot start: " + joined(waiting, ", "));
    for (const auto& key : ready) out[key] = depth;
  }
  return out;
}

nlohmann::json last_exit_of(const nlohmann::json& instance) {
  auto last = instance.value("/conditions/last_exit"_json_pointer, nlohmann::json{});
  return last.is_object() ? last : nlohmann::json::object();
}

bool has_completed(const nlohmann::json& instance) {
  auto last = last_exit_of(instance);
  return power_state_of(instance) == "stopped" && has_word("exit poweroff", last.value("cause", "")) &&
         last.value("status", 0) == 0;
}

std::string why_stopped(const nlohmann::json& instance) {
  auto last = last_exit_of(instance);
  auto cause = last.value("cause", "");
  if (cause == "exit") return "has exited with status " + std::to_string(last.value("status", 0));
  if (cause == "signal") return "was killed by signal " + std::to_string(last.value("signal", 0));
  return cause == "oom" ? "was killed for lack of memory" : "is stopped";
}

bool restarts_itself(const nlohmann::json& instance) {
  return power_state_of(instance) == "stopped" && last_exit_of(instance).value("cause", "stop") != "stop" &&
         is_true(instance.value("/expanded_config/boot.autorestart"_json_pointer, ""));
}

/// False: not yet. The message of an error continues "The instance …".
outcome<bool> meets_condition(const nlohmann::json& instance, const std::string& wanted) {
  auto state = power_state_of(instance);
  if (wanted == "started" && (state != "stopped" || last_exit_of(instance).value("cause", "stop") != "stop"))
    return true;
  if (wanted == "completed" && has_completed(instance)) return true;
  if (state != "running") return fail(fault::wrong_state, state == "frozen" ? "is paused" : why_stopped(instance));
  if (wanted == "completed" || has_word("Starting Stopping", instance.value("status", ""))) return false;
  auto health = instance.value("/conditions/health"_json_pointer, "");
  if (health.empty()) return fail(fault::wrong_state, "has no health check");
  if (health != "unhealthy") return health == "healthy";
  return fail(fault::wrong_state, "is unhealthy: " + instance.value("/conditions/health_message"_json_pointer, ""));
}

bool is_apply_cancelled(const api_session& session) {
  auto own = load<schema::Operation>(session.with.db.read(), table::operations, session.head.parent);
  return !own || state_of(*own) == schema::Operation::State::CANCELLING || is_over(state_of(*own));
}

// A cancellation is a commit, and so is each change of a condition: those of other members arrive as events.
outcome<void> await_dependency(const api_session& session, const resource_ref& of, const std::string& wanted) {
  using clock = std::chrono::steady_clock;
  auto& commits = session.with.ready->commits;
  std::optional<clock::time_point> deadline;
  while (true) {
    auto seen = commits.version();
    if (is_apply_cancelled(session)) return job_cancelled();
    auto live = TRY(session.find(of));
    if (!live) return fail(fault::wrong_state, "Its dependency \"" + of.name() + "\" was deleted");
    auto met = meets_condition(live->metadata, wanted);
    if (met && *met) return {};
    std::optional<std::chrono::nanoseconds> patience;
    if (!met) {
      deadline = deadline.value_or(clock::now() + autorestart_patience);
      patience = *deadline - clock::now();
      if (!restarts_itself(live->metadata) || patience->count() <= 0)
        return fail(fault::wrong_state, "Its dependency \"" + of.name() + "\" " + met.error().message);
    }
    commits.wait_until([&] { return commits.version() != seen; }, patience);
  }
}

} // namespace

outcome<config_map> take_dependencies(nlohmann::json& entry) {
  auto given = entry.value("depends_on", nlohmann::json{});
  entry.erase("depends_on");
  config_map out;
  for (const auto& [name, value] : given.items()) {
    auto word = value.is_string() ? value.get<std::string>() : "";
    if (given.is_array() && !word.empty())
      out[word] = "started";
    else if (given.is_object() && (word == "started" || word == "healthy" || word == "completed"))
      out[name] = word;
    else
      return fail(fault::invalid,
                  "\"depends_on\" must be a list of instances, or map each one to started, healthy or completed");
  }
  return out;
}

outcome<void> order_starts(const change_set& all, std::vector<planned_change>& starts) {
  for (const auto& one : all.declared)
    if (auto good = check_dependencies(all, one); !good) return failure_of(one.of, good.error());
  auto depths = TRY(dependency_depths(all));
  std::ranges::stable_sort(starts, {}, [&](const planned_change& one) { return depths.at(one.of.key()); });
  return {};
}

outcome<void> await_dependencies(const api_session& session, const declared_resource& instance) {
  for (const auto& [name, wanted] : instance.depends_on)
    TRY(await_dependency(session, dependency_ref(instance, name), wanted));
  return {};
}

bool has_declared_state(const nlohmann::json& instance, const nlohmann::json& state) {
  if (state == "started") return power_state_of(instance) == "running" || has_completed(instance);
  if (state == "stopped" && instance.value("/conditions/summary"_json_pointer, "") == "restarting") return false;
  return state == power_state_of(instance);
}

} // namespace troupe
