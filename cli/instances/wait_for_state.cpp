#include "cli/instances/wait_for_state.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/http/event_stream.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_key.hpp"
#include "messages/far_time.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// Whether commands can be run inside.
bool has_agent(const remote& on, const std::string& path, const json& instance) {
  if (instance.value("type", "container") == "container") return true;
  auto state = on.at.get(on.url(path + "/state"));
  if (state && state->value("processes", -1) > 0) return true; // only an agent tells their number
  // It may keep its figures to itself.
  auto entity = "instance/" + on.project + "/" + instance.value("name", "");
  auto history = on.at.get("/1.0/events/history?limit=100&entity=" + percent_encoded(entity));
  if (!history || !history->is_array()) return false;
  bool there = false;
  for (auto& event : *history) {
    auto action = event.value("/metadata/action"_json_pointer, "");
    if (action == "instance-agent-started") there = true;
    if (has_word("instance-agent-stopped instance-started instance-restarted instance-stopped", action)) there = false;
  }
  return there;
}

// An instance without a probe would never be healthy.
outcome<bool> has_condition(const json& instance, const std::string& wanted) {
  if (!instance.contains("conditions"))
    return fail(fault::unsupported, "The server does not report this condition; upgrade it");
  const auto& now = instance["conditions"];
  if (wanted == "start-failed") return instance.contains("start_error");
  if (wanted == "oom-killed") return now.at("oom_kills") > 0;
  if (wanted == "restart-required") return !now.at("pending_restart").empty();
  if (const auto& last = now.at("last_exit"); wanted == "crashed")
    return instance.at("status") == "Stopped" && !last.is_null() &&
           (last.at("status") != 0 || !has_word("stop poweroff exit", last.value("cause", "")));
  if (wanted.ends_with("healthy")) {
    for (const auto* key : {"health.command", "health.exec", "health.tcp", "health.http"})
      if (instance.at("expanded_config").contains(key))
        return now.at("health") == wanted && instance.at("status") != "Frozen";
    return fail(fault::invalid, "It has no health probe; set health.command, health.exec, health.tcp or health.http");
  }
  return std::ranges::any_of(now.at("addresses"), [&](const json& one) {
    return wanted == "address" || (one.value("address", "").find(':') != std::string::npos) == (wanted == "ipv6");
  });
}

std::string unmet_text(const std::string& state) {
  if (has_word("address ipv4 ipv6", state))
    return state == "address" ? "has no address" : "has no IP" + state.substr(2) + " address";
  if (has_word("crashed oom-killed start-failed restart-required", state))
    return "has not reached the condition " + state;
  return "is not " + (state == "agent" ? "ready for commands" : state);
}

outcome<void> check_not_ended(const json& instance) {
  auto last = instance.value("/conditions/last_exit"_json_pointer, json{});
  if (instance.value("status", "") != "Stopped" || last.is_null() || last["cause"] == "stop" ||
      is_true(instance.at("expanded_config").value("boot.autorestart", "")))
    return {};
  return fail(fault::invalid, "It has ended (" + last.value("cause", "") + "); see troupe info");
}

outcome<bool> is_in_state(const remote& on, const std::string& path, const std::string& wanted, bool was_started) {
  auto instance = on.at.get(on.url(path));
  if (!instance && instance.error().code == fault::not_found && wanted == "deleted") return true;
  if (!instance) return tl::unexpected{instance.error()};
  auto status = instance->value("status", "");
  bool runs = status == "Running" || status == "Ready";
  if (was_started && has_word("ready agent address ipv4 ipv6 healthy", wanted)) TRY(check_not_ended(*instance));
  if (wanted == "running") return runs;
  if (wanted == "stopped") return status == "Stopped";
  if (wanted == "paused") return status == "Frozen";
  if (wanted == "ready") return status == "Ready";
  if (wanted == "agent") return runs && has_agent(on, path, *instance);
  return wanted == "deleted" ? false : has_condition(*instance, wanted);
}

// A lost connection has many codes.
bool is_cut_off(const auto& result, std::initializer_list<fault> unless) {
  return !result && result.error().code != fault::cancelled && result.error().code != fault::forbidden &&
         std::ranges::count(unless, result.error().code) == 0;
}

} // namespace

outcome<void> wait_for_state(const remote& on, const interrupt& stop, const std::string& instance,
                             const std::string& state, long timeout_s, bool was_started) {
  auto here = on.until(stop);
  auto path = "/1.0/instances/" + percent_encoded(instance);
  outcome<bool> there = false;
  bool has_answered = false;
  auto look = [&] {
    there = is_in_state(here, path, state, was_started);
    has_answered |= there.has_value();
    return there && !*there;
  };
  auto take = [&](const std::string& text) {
    auto event = try_parse_json(text);
    auto source = event.is_object() ? event.value("/metadata/source"_json_pointer, "") : "";
    source.resize(std::min(source.size(), source.find('?')));
    auto action = source.empty() ? "" : event["metadata"].value("action", "");
    if (source != path) return action != "instance-renamed" || look();
    // A restart, or the deletion of an ephemeral instance, may come before the next look.
    bool is_gone = !look() && !there && there.error().code == fault::not_found;
    if ((has_word("crashed oom-killed start-failed unhealthy", state) && action == "instance-" + state) ||
        (is_gone && state == "stopped" && action == "instance-deleted"))
      there = true;
    return there ? !*there : is_gone && action != "instance-deleted";
  };
  auto deadline = std::chrono::steady_clock::now() + bounded_wait(std::max(timeout_s, 0L));
  outcome<void> heard;
  for (;;) { // the daemon may restart
    auto left_ms = std::max<long>((deadline - std::chrono::steady_clock::now()) / std::chrono::milliseconds{1}, 0);
    there = false;
    heard = read_messages(here.at.http(), "/1.0/events?type=lifecycle&project=" + percent_encoded(on.project), look,
                          take, timeout_s < 0 ? -1 : left_ms);
    bool was_cut = is_cut_off(heard, {fault::timed_out}) ||
                   is_cut_off(there, {fault::not_found, fault::invalid, fault::unsupported});
    if (!has_answered || !was_cut || (timeout_s >= 0 && left_ms == 0)) break;
    TRY(stop.wait(-1, 0, 500));
  }
  if (!there) return tl::unexpected{about(instance, there.error())};
  if (*there) return {};
  if (heard) return fail(fault::internal, "The event stream ended");
  if (heard.error().code != fault::timed_out) return heard;
  return fail(fault::timed_out,
              instance + ' ' + unmet_text(state) + " after " + std::to_string(timeout_s) + " seconds");
}

} // namespace troupe
