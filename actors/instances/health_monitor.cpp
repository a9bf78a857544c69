#include "actors/instances/health_monitor.hpp"

#include "actors/config/application.hpp"
#include "actors/config/config_keys.hpp"
#include "actors/config/health_probes.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/operations/operation_record.hpp"
#include "backends/instance/application/launch_paths.hpp"
#include "messages/try.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"
#include "runtime/keyed_work.hpp"

#include <caf/event_based_actor.hpp>
#include <csignal>
#include <fcntl.h>
#include <poll.h>

namespace troupe {

struct health_monitor {
  using clock = std::chrono::steady_clock;

  config_map keys;                        // those that its probes depend on
  clock::time_point since = clock::now(); // of its present health
  unsigned failures = 0;
  bool is_restarting = false, was_paused = false; // the latter: since the last probe began
  clock::time_point held_until = {};
};

namespace {

using namespace std::chrono_literals;

constexpr const char* probe_keys[] = {"health.tcp", "health.http", "health.command", "health.exec"};
// A signal reaches only the command itself, and the children of late probes would pile up.
constexpr const char* killable_probe = R"(trap 'kill -9 -$$' TERM; "$0" "$@" & wait $!)";
constexpr int64_t unhealthy_stop_seconds = 30;
constexpr auto stable_health_time = 10min; // then the delay between restarts begins at zero again

unsigned health_setting(const config_map& keys, const std::string& key) {
  const auto* row = find_instance_key(key);
  auto value = get(keys, key); // an image's value has not been validated
  return parse_number<unsigned>(is_well_formed(*row->form, value) ? value : "")
      .value_or(*parse_number<unsigned>(row->fallback));
}

// An application's probe runs as its user, and in its working directory.
outcome<exec_plan> probe_command(const config_map& keys, const std::string& key) {
  auto script = keys.at(key);
  std::erase(script, '\r');
  std::vector<std::string> words{"/bin/sh", "-c", script};
  if (key == "health.exec") words = TRY(shell_split(script));
  exec_plan plan{{"/bin/sh", "-c", killable_probe}, environment_in(keys)};
  plan.environment.emplace(
      "PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin:/run/current-system/sw/bin");
  if (is_application(keys))
    plan.command = {launch::program_path, keys.at("oci.user"), std::string{get(keys, "oci.groups")},
                    keys.at("oci.cwd")};
  else
    plan.environment.emplace("HOME", "/root");
  plan.command.insert(plan.command.end(), words.begin(), words.end());
  return plan;
}

// The first probes come every second. An image expects all its retries at its own interval before it is unhealthy.
std::chrono::seconds start_period_of(const config_map& keys) {
  const unsigned retries = is_application(keys) ? health_setting(keys, "health.retries") : 0;
  return 1s * (health_setting(keys, "health.start_period") +
               retries * (std::max(health_setting(keys, "health.interval"), 1U) - 1));
}

// Its output is dropped, because who may view the instance sees the result.
outcome<void> run_command_probe(instance_driver& driver, const live_instance& who, const config_map& keys,
                                const std::string& key) {
  auto plan = TRY(probe_command(keys, key));
  for (auto& stream : plan.stdio) stream.reset(::open("/dev/null", O_RDWR | O_CLOEXEC));
  auto session = TRY(driver.exec(who.key, who.leader, std::move(plan)));
  pollfd ended{session->done_fd(), POLLIN, 0};
  if (::poll(&ended, 1, static_cast<int>(health_setting(keys, "health.timeout")) * 1000) <= 0) {
    if (session->signal(SIGTERM)) ::poll(&ended, 1, 2000);
    return fail(fault::timed_out, "It did not end in time");
  }
  auto status = TRY(session->result());
  return status == 0 ? outcome<void>{} : fail(fault::backend_failed, "Exit status " + std::to_string(status));
}

outcome<void> run_health_probe(instance_driver& driver, const live_instance& who, const config_map& keys,
                               const std::string& key) {
  if (key == "health.command" || key == "health.exec") return run_command_probe(driver, who, keys, key);
  auto probe = TRY(key == "health.tcp" ? parse_tcp_probe(keys.at(key)) : parse_http_probe(keys.at(key)));
  probe.seconds = health_setting(keys, "health.timeout");
  auto reply = driver.probe(who.key, who.leader, probe);
  bool means_localhost = keys.at(key).find(probe.address) == std::string::npos;
  if (!reply && reply.error().code != fault::timed_out && means_localhost) {
    probe.address = "::1";
    if (auto other = driver.probe(who.key, who.leader, probe)) reply = other;
  }
  auto answer = TRY(reply);
  return key == "health.tcp" ? outcome<void>{} : check_http_reply(answer);
}

outcome<void> run_health_probes(instance_driver& driver, const live_instance& who, const config_map& keys) {
  for (const std::string key : probe_keys)
    if (auto passed = keys.contains(key) ? run_health_probe(driver, who, keys, key) : outcome<void>{}; !passed)
      return fail(passed.error().code, key + ": " + passed.error().message);
  return {};
}

std::string health_of(const instance_data& me) {
  return me.status.read([](auto s) { return text(s.getConditions().getHealth()); });
}

void set_health(const instance_ptr& me, const std::string& health, const std::string& message = {}) {
  if (me->health) me->health->since = health_monitor::clock::now();
  change_conditions(me, [&](conditions_builder c) {
    c.setHealth(health);
    c.setHealthMessage(message);
  });
}

void update_health_message(const instance_ptr& me, const std::string& message) {
  if (me->status.read([&](auto s) { return view(s.getConditions().getHealthMessage()) == message; })) return;
  change_conditions(me, [&](conditions_builder c) { c.setHealthMessage(message); });
  store_conditions(me);
}

// A guest that does not shut down in time is killed. Other failures, such as a refusal, wait for the next delay.
void restart_unhealthy(const instance_ptr& me, bool force) {
  me->health->is_restarting = true;
  auto ended = [me, monitor = std::weak_ptr{me->health}, force](const outcome<operation_record>& result) {
    if (!result) log().warn("The unhealthy instance {} is not restarted: {}", me->id(), result.error().message);
    if (monitor.expired()) return;
    me->health->is_restarting = false;
    me->health->since = health_monitor::clock::now();
    bool is_late =
        result && result->read([](auto op) { return static_cast<fault>(op.getError().getCode()) == fault::timed_out; });
    if (is_late && !force) restart_unhealthy(me, true);
  };
  ask<operation_record>(me->self, handle_of(me->self), change_to(me->project, "restart", unhealthy_stop_seconds, force),
                        [me, ended](const outcome<operation_record>& begun) {
                          if (!begun) return ended(begun);
                          ask<operation_record>(me->self, me->with.find(role::operations),
                                                await_operation{id_of(*begun)}, ended);
                        });
}

void take_probe_result(const instance_ptr& me, const outcome<void>& result) {
  auto& it = *me->health;
  auto health = health_of(*me);
  auto age = [&] { return health_monitor::clock::now() - it.since; };
  if (!result && health != "healthy") update_health_message(me, result.error().message);
  if (!result && health == "starting" && age() < start_period_of(it.keys)) return;
  it.failures = result ? 0 : it.failures + 1;
  if (!result && it.failures < health_setting(it.keys, "health.retries")) return;
  if (health == "healthy" && age() > stable_health_time) me->health_restarts = 0;
  if (std::string now = result ? "healthy" : "unhealthy"; now != health) {
    set_health(me, now, result ? "" : result.error().message);
    add_condition_event(me, "instance-" + now, result ? config_map{} : config_map{{"reason", result.error().message}});
    store_conditions(me);
  }
  // An agent that is too old for probes says nothing about the guest.
  if (result || result.error().code == fault::unsupported || !is_true(get(it.keys, "health.restart"))) return;
  auto delay = me->health_restarts == 0 ? 0s : std::min(5s * (1 << std::min(me->health_restarts, 6U)), 300s);
  if (me->busy || it.is_restarting || age() < delay || health_monitor::clock::now() < it.held_until) return;
  ++me->health_restarts;
  restart_unhealthy(me, false);
}

// A guest that is paused, also for a copy, cannot answer.
bool can_be_probed(const instance_data& me) {
  return me.now == instance_state::RUNNING && me.still_for.empty() && !me.freezer_changes;
}

void probe_after(const instance_ptr& me, std::chrono::seconds delay);

void probe_now(const instance_ptr& me) {
  auto next = [me] {
    probe_after(me, health_of(*me) == "starting" ? 1s : health_setting(me->health->keys, "health.interval") * 1s);
  };
  auto work = [&driver = me->driver(), who = live_instance_of(*me), keys = me->health->keys,
               monitor = std::weak_ptr{me->health}] {
    return monitor.expired() ? outcome<void>{} : run_health_probes(driver, who, keys);
  };
  auto done = [me, next, monitor = std::weak_ptr{me->health}](const outcome<void>& result) {
    if (monitor.expired()) return;
    if (can_be_probed(*me) && !me->health->was_paused && !*me->with.is_stopping) take_probe_result(me, result);
    next();
  };
  me->health->was_paused = false;
  if (!can_be_probed(*me) || !me->with.probes->submit(keyed_work{me->project, reporting_to(me->self, work, done)}))
    next();
}

void probe_after(const instance_ptr& me, std::chrono::seconds delay) {
  send_later(me->self, delay, resume{[weak = std::weak_ptr{me}, monitor = std::weak_ptr{me->health}] {
               if (!monitor.expired()) probe_now(weak.lock());
             }});
}

} // namespace

bool configure_probes(const instance_ptr& me, const config_map& config) {
  auto keys = with_image_defaults(config);
  std::erase_if(keys, [](auto& one) {
    return one.second.empty() || !matches_key("health. environment. oci. image.type image.oci.environment", one.first);
  });
  if (me->health) me->health->was_paused |= !can_be_probed(*me);
  if (me->health && me->health->keys == keys) return false;
  bool has_probe = std::ranges::any_of(probe_keys, [&](const char* key) { return keys.contains(key); });
  auto former = std::exchange(me->health, has_probe ? std::make_shared<health_monitor>(health_monitor{keys}) : nullptr);
  bool is_other_probe = former && std::ranges::any_of(probe_keys, [&](const char* key) {
                          return get(former->keys, key) != get(keys, key);
                        });
  if (has_probe) probe_after(me, 0s);
  if (!is_other_probe && has_probe != health_of(*me).empty()) return false;
  set_health(me, has_probe ? "starting" : "");
  return true;
}

void hold_health_restart(const instance_ptr& me) {
  if (me->health && !me->health->is_restarting) me->health->held_until = health_monitor::clock::now() + 10min;
}

} // namespace troupe
