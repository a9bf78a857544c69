#include "actors/instances/running/conditions.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/records/expander.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "runtime/base/sha256.hpp"

#include <nlohmann/json.hpp>
#include <sys/wait.h>

namespace troupe {
namespace {

// The status has digests, because the values can be long or secret.
config_map boot_keys_of(const config_map& config) {
  config_map digests;
  for (const auto& key : changes_at_restart({}, {.config = config})) {
    std::string_view value = get(config, key);
    const std::string_view fallback = find_instance_key(key)->fallback;
    if (value.empty()) continue;
    if (fallback == "true" || fallback == "false") value = is_true(value) ? "true" : "false";
    if (value != fallback) digests.emplace(key, sha256_hex(value).substr(0, 16));
  }
  return digests;
}

guest_addresses addresses_in(const status_record& record) {
  guest_addresses addresses;
  const auto status = record.view();
  for (const auto one : status->getConditions().getAddresses())
    addresses.emplace(text(one.getInterface()), text(one.getAddress()));
  return addresses;
}

size_t add_address_events(instance& me, const guest_addresses& all, const guest_addresses& except,
                          std::string_view action) {
  size_t added = 0;
  for (const auto& one : all) {
    if (except.contains(one)) continue;
    me.status.add_event(me.event(action, {{"interface", one.first}, {"address", one.second}}));
    ++added;
  }
  return added;
}

} // namespace

void edit_conditions(instance& me, const std::function<void(conditions_builder)>& change) {
  me.status.edit([&](schema::InstanceStatus::Builder status) { change(status.getConditions()); });
}

size_t set_addresses(instance& me, const guest_addresses& current) {
  const auto before = addresses_in(me.status.record());
  if (before == current) return 0;
  const auto removed = add_address_events(me, before, current, "instance-address-removed");
  const auto added = add_address_events(me, current, before, "instance-address-added");
  edit_conditions(me, [&](conditions_builder conditions) {
    auto list = conditions.initAddresses(count(current));
    for (unsigned i = 0; const auto& [interface, address] : current) {
      list[i].setInterface(interface);
      list[i++].setAddress(address);
    }
  });
  return removed + added;
}

bool set_oom_kills(instance& me, uint64_t total, bool were_reported) {
  const auto before = me.status.view()->getConditions().getOomKills();
  if (total <= before) return false;
  edit_conditions(me, [&](conditions_builder conditions) { conditions.setOomKills(total); });
  const config_map context{{"count", std::to_string(total - before)}, {"total", std::to_string(total)}};
  if (!were_reported) me.status.add_event(me.event("instance-oom-killed", context));
  return true;
}

void set_boot_config(instance& me, const config_map& config) {
  const auto keys = boot_keys_of(config);
  me.status.edit([&](schema::InstanceStatus::Builder status) { fill(status.initBootKeys(count(keys)), keys); });
}

bool update_pending_restart(instance& me, const config_map& config) {
  const auto status = me.status.view();
  if (!status->hasBootKeys()) return false; // an older release has started it
  auto wanted = boot_keys_of(config);
  wanted.emplace("image.type", get(config, "image.type")); // it decides which keys count
  const auto keys = changes_at_restart({.config = to_map(status->getBootKeys())}, {.config = wanted});
  if (keys == to_vector(status->getConditions().getPendingRestart())) return false;

  edit_conditions(me, [&](conditions_builder conditions) { fill(conditions.initPendingRestart(count(keys)), keys); });
  me.status.add_event(keys.empty() ? me.event("instance-restart-unneeded")
                                   : me.event("instance-restart-required", {{"keys", dump_json(keys)}}));
  return true;
}

// The kernel reports a poweroff as SIGINT. An OOM kill that nobody has seen yet is that of init.
exit_cause container_exit_cause(instance& me, bool had_recent_oom_kill) {
  const auto exit = me.driver().last_exit(me.key());
  if (!exit) return {.kind = "unknown"};
  const bool has_new_oom_kill = exit->oom_kills > 0 && (set_oom_kills(me, exit->oom_kills) || had_recent_oom_kill);
  if (WIFEXITED(exit->wait_status)) return {.kind = "exit", .status = WEXITSTATUS(exit->wait_status)};
  const int signal = WTERMSIG(exit->wait_status);
  if (signal == SIGINT) return {.kind = "poweroff"};
  return {.kind = signal == SIGKILL && has_new_oom_kill ? "oom" : "signal", .signal = signal};
}

exit_cause unobserved_exit_cause(instance& me) {
  return me.is_vm() ? exit_cause{.kind = "unknown"} : container_exit_cause(me, false);
}

void record_exit(instance& me, const exit_cause& cause) {
  set_addresses(me, {});
  edit_conditions(me, [&](conditions_builder conditions) {
    conditions.disownHealth();
    conditions.disownHealthMessage();
    conditions.disownPendingRestart();
    auto exit = conditions.initLastExit();
    exit.setCause(cause.kind);
    exit.setStatus(cause.status);
    exit.setSignal(cause.signal);
    exit.setTime(now_ns());
  });
}

void add_exit_events(instance& me, const exit_cause& cause) {
  config_map context{{"cause", cause.kind}};
  if (cause.kind == "exit") context["exit_status"] = std::to_string(cause.status);
  if (cause.signal != 0) context["signal"] = std::to_string(cause.signal);

  auto with_reason = context;
  if (!cause.vm_reason.empty()) with_reason["reason"] = cause.vm_reason;
  me.status.add_event(me.event("instance-shutdown", with_reason));
  if (has_crashed(*me.status.view())) me.status.add_event(me.event("instance-crashed", context));
}

} // namespace troupe
