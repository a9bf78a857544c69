#include "actors/instances/conditions.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/instances/guest_observer.hpp"
#include "actors/instances/health_monitor.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "backends/instance/instance_driver.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/sha256.hpp"

#include <nlohmann/json.hpp>
#include <sys/wait.h>

namespace troupe {
namespace {

// Digests, because the values can be long or secret.
config_map boot_keys_of(const config_map& config) {
  config_map out;
  for (const auto& key : changes_at_restart({}, {.config = config})) {
    std::string_view value = get(config, key), fallback = find_instance_key(key)->fallback;
    if (value.empty()) continue;
    if (has_word("true false", fallback)) value = is_true(value) ? "true" : "false";
    if (value != fallback) out.emplace(key, sha256_hex(value).substr(0, 16));
  }
  return out;
}

// It is unknown for an instance that an older release has started.
void update_pending_restart(const instance_ptr& me, const config_map& config) {
  if (!me->status.read([](auto s) { return s.hasBootKeys(); })) return;
  auto booted = me->status.read([](auto s) { return to_map(s.getBootKeys()); });
  auto wanted = boot_keys_of(config);
  wanted.emplace("image.type", get(config, "image.type")); // decides which keys count
  auto keys = changes_at_restart({.config = booted}, {.config = wanted});
  if (keys == me->status.read([](auto s) { return to_vector(s.getConditions().getPendingRestart()); })) return;
  change_conditions(me, [&](conditions_builder c) { fill(c.initPendingRestart(count(keys)), keys); });
  keys.empty() ? add_condition_event(me, "instance-restart-unneeded")
               : add_condition_event(me, "instance-restart-required", {{"keys", dump_json(keys)}});
  store_conditions(me);
}

struct exit_cause {
  std::string word;
  int status = 0, signal = 0;
};

// The kernel reports a poweroff as SIGINT. An OOM kill that nobody has seen yet is that of init.
exit_cause cause_of_container(const instance_ptr& me) {
  auto ended = me->driver().last_exit(me->key());
  if (!ended) return {"unknown"};
  bool has_new_kill = ended->oom_kills > 0 && (set_oom_kills(me, ended->oom_kills) > 0 || has_just_seen_oom_kill(*me));
  if (WIFEXITED(ended->wait_status)) return {"exit", WEXITSTATUS(ended->wait_status)};
  int signal = WTERMSIG(ended->wait_status);
  return signal == SIGINT ? exit_cause{"poweroff"}
                          : exit_cause{signal == SIGKILL && has_new_kill ? "oom" : "signal", 0, signal};
}

// A QEMU that ends by itself says why.
exit_cause cause_of_vm(const instance_data& me) {
  if (me.life == 0) return {"unknown"}; // no daemon was listening
  if (me.has_panicked || me.last_words == "guest-panic") return {"panic"};
  return {me.last_words.empty() || me.last_words == "host-signal" ? "signal" : "poweroff"};
}

void clear_health(conditions_builder of) {
  of.disownHealth();
  of.disownHealthMessage();
}

} // namespace

void change_conditions(const instance_ptr& me, const std::function<void(conditions_builder)>& change) {
  me->status = changed(me->status, [&](schema::InstanceStatus::Builder status) { change(status.getConditions()); });
}

void add_condition_event(const instance_ptr& me, std::string_view action, const config_map& context) {
  me->untold.push_back(lifecycle_event({{}, me->project}, "instance", me->name, action, me->url(), context));
}

size_t set_addresses(const instance_ptr& me, const guest_addresses& now) {
  guest_addresses before;
  me->status.read([&](auto s) {
    for (auto one : s.getConditions().getAddresses()) before.emplace(text(one.getInterface()), text(one.getAddress()));
  });
  if (before == now) return 0;
  auto events_before = me->untold.size();
  auto announce = [&](const guest_addresses& all, const guest_addresses& except, std::string_view action) {
    for (const auto& one : all)
      if (!except.contains(one)) add_condition_event(me, action, {{"interface", one.first}, {"address", one.second}});
  };
  announce(before, now, "instance-address-removed");
  announce(now, before, "instance-address-added");
  change_conditions(me, [&](conditions_builder c) {
    auto list = c.initAddresses(now.size());
    for (unsigned i = 0; const auto& one : now) {
      list[i].setInterface(one.first);
      list[i++].setAddress(one.second);
    }
  });
  return me->untold.size() - events_before;
}

size_t set_oom_kills(const instance_ptr& me, uint64_t total, bool were_reported) {
  auto before = me->status.read([](auto s) { return s.getConditions().getOomKills(); });
  if (total <= before) return 0;
  change_conditions(me, [&](conditions_builder c) { c.setOomKills(total); });
  if (were_reported) return 1;
  add_condition_event(me, "instance-oom-killed",
                      {{"count", std::to_string(total - before)}, {"total", std::to_string(total)}});
  return 1;
}

void store_conditions(const instance_ptr& me) {
  if (me->stores_conditions) return;
  auto operation = std::exchange(me->status_taken_by, {});
  if (operation.empty()) {
    if (!is_down(*me) && own_instance(me->with.db.read(), me->id()))
      record_state(me, me->status.read([](auto s) { return text(s.getReason()); }));
    return;
  }
  me->stores_conditions = true;
  ask<operation_record>(me->self, me->with.find(role::operations), await_operation{operation},
                        [me](const outcome<operation_record>&) {
                          me->stores_conditions = false;
                          store_conditions(me);
                        });
}

void note_boot_config(const instance_ptr& me, const config_map& config) {
  auto keys = boot_keys_of(config);
  me->status = changed(me->status, [&](schema::InstanceStatus::Builder s) { fill(s.initBootKeys(count(keys)), keys); });
}

void renew_conditions(const instance_ptr& me, const config_map& config) {
  change_conditions(me, [](conditions_builder c) {
    clear_health(c);
    c.setOomKills(0);
  });
  me->health.reset();
  configure_probes(me, config);
  observe_guest(me);
}

config_map expanded_config_of(const instance_data& me) {
  auto spec = me.spec();
  return spec ? spec->read([&](auto s) { return expand(me.with.db.read(), s).config; }) : config_map{};
}

void follow_conditions(const instance_ptr& me) {
  if (!me->observer || !me->spec()) return;
  auto config = expanded_config_of(*me);
  update_pending_restart(me, config);
  if (configure_probes(me, config)) store_conditions(me);
}

config_map end_conditions(const instance_ptr& me, bool was_asked) {
  auto cause = was_asked ? exit_cause{"stop"} : me->is_machine() ? cause_of_vm(*me) : cause_of_container(me);
  me->observer.reset();
  me->health.reset();
  set_addresses(me, {});
  change_conditions(me, [&](conditions_builder c) {
    clear_health(c);
    c.disownPendingRestart();
    auto last = c.initLastExit();
    last.setCause(cause.word);
    last.setStatus(cause.status);
    last.setSignal(cause.signal);
    last.setTime(now_ns());
  });
  config_map context{{"cause", cause.word}};
  if (cause.word == "exit") context["exit_status"] = std::to_string(cause.status);
  if (cause.signal != 0) context["signal"] = std::to_string(cause.signal);
  return context;
}

void record_exit(const instance_ptr& me, const config_map& context) {
  auto with_reason = context;
  if (me->is_machine() && get(context, "cause") != "unknown")
    with_reason["reason"] = me->last_words.empty() ? "its process was killed" : me->last_words;
  bool is_from_older_release = !me->status.read([](auto s) { return s.hasBootKeys(); }); // which recorded no cause
  if (has_word(is_from_older_release ? "poweroff stop unknown" : "poweroff stop", get(context, "cause")) ||
      get(context, "exit_status") == "0")
    return record_unasked(me, "instance-shutdown", with_reason);
  add_condition_event(me, "instance-shutdown", with_reason);
  record_unasked(me, "instance-crashed", context);
}

} // namespace troupe
