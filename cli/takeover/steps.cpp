#include "cli/takeover/steps.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/quiet.hpp"
#include "cli/takeover/inventory.hpp"
#include "messages/try.hpp"

#include <atomic>
#include <future>
#include <iostream>
#include <poll.h>

namespace troupe {

using nlohmann::json;

namespace {

int boot_number(const json& instance, const char* key, int fallback = 0) {
  return parse_number<int>(text_of(instance.at("expanded_config"), key)).value_or(fallback);
}

// Instances of one priority are handled together, the highest first.
outcome<void> by_priority(const json& instances, const char* key,
                          const std::function<outcome<void>(const json&)>& work) {
  std::map<int, json, std::greater<>> waves;
  for (auto& each : instances) waves[boot_number(each, key)].push_back(each);
  std::vector<std::string> failures;
  for (auto& [priority, wave] : waves)
    if (auto done = for_all(wave, work); !done) failures.push_back(done.error().message);
  return failures.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(failures, "; "));
}

bool is_stopped_on(const server& on, const json& instance) {
  auto now = on.get(instance_path(instance));
  return now ? text_of(*now, "status") == "Stopped" : now.error().code == fault::not_found;
}

} // namespace

void announce_step(const std::string& what) {
  if (!quiet_mode) std::cout << what << std::endl;
}

outcome<json> ask_daemon(const server& daemon, const std::string& step, const json& body) {
  return daemon.change("POST", "/internal/takeover/" + step, body);
}

outcome<void> concerning(const char* verb, const char* noun, const json& entry, outcome<json> result) {
  if (result) return {};
  auto name = entry.value("name", entry.value("fingerprint", entry.value("listen_address", "")));
  return fail(result.error().code,
              std::string{"Cannot "} + verb + " the " + noun + " \"" + name + "\": " + result.error().message);
}

outcome<void> for_all(const json& entries, const std::function<outcome<void>(const json&)>& work) {
  constexpr size_t threads_max = 16;
  std::atomic<size_t> next = 0;
  std::vector<outcome<void>> results(entries.size());
  std::vector<std::future<void>> threads;
  while (threads.size() < std::min(threads_max, entries.size()))
    threads.push_back(std::async(std::launch::async, [&] {
      for (size_t at = next++; at < entries.size(); at = next++) results[at] = work(entries[at]);
    }));
  for (auto& each : threads) each.get();
  std::vector<std::string> failures;
  for (auto& each : results)
    if (!each) failures.push_back(each.error().message);
  return failures.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(failures, "; "));
}

outcome<void> await_requests(const server& daemon) {
  TRY(ask_daemon(daemon, "wait", json::object()));
  for (auto by_state = TRY(list_at(daemon, "/1.0/operations?all-projects=true")); auto& operations : by_state)
    for (auto& each : operations)
      if (text_of(each, "class") == "task") // its result does not matter
        static_cast<void>(daemon.get("/1.0/operations/" + text_of(each, "id") + "/wait?timeout=600"));
  return {};
}

outcome<json> running_instances(const server& on) {
  auto all = TRY(list_at(on, "/1.0/instances?all-projects=true"));
  std::erase_if(all.get_ref<json::array_t&>(), [](const json& each) { return text_of(each, "status") == "Stopped"; });
  return all;
}

outcome<void> start_in_order(const server& on, const json& instances) {
  return by_priority(instances, "boot.autostart.priority", [&](const json& instance) -> outcome<void> {
    auto needs_no_start = [&] { // a server that does not answer has not started it
      auto now = on.get(instance_path(instance));
      return now ? text_of(*now, "status") != "Stopped" : false;
    };
    if (needs_no_start()) return {};
    auto started = on.change("PUT", instance_path(instance, "/state"), {{"action", "start"}});
    if (started) poll(nullptr, 0, std::clamp(boot_number(instance, "boot.autostart.delay"), 0, 3600) * 1000);
    // The server may be starting it by itself.
    return started || needs_no_start() ? outcome<void>{} : concerning("start", "instance", instance, started);
  });
}

outcome<void> stop_in_order(const server& on, const json& instances) {
  return by_priority(instances, "boot.stop.priority", [&](const json& instance) -> outcome<void> {
    auto stop = [&](bool force) {
      return on.change(
          "PUT", instance_path(instance, "/state"),
          {{"action", "stop"}, {"force", force}, {"timeout", boot_number(instance, "boot.host_shutdown_timeout", 30)}});
    };
    if (stop(false)) return {};
    auto killed = stop(true);
    return is_stopped_on(on, instance) ? outcome<void>{} : concerning("stop", "instance", instance, killed);
  });
}

} // namespace troupe
