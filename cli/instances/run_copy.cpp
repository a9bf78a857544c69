#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/wishes.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/tasks/migration.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

/// From where to where, and what is to be different there.
struct copy_plan {
  remote from, to;
  std::string source, name; // the source may be a snapshot
  bool same_server = false;
  json changes; // of config, devices, profiles, ephemeral

  std::string instance() const { return source.substr(0, source.find('/')); }
};

constexpr const char* refused_change =
    " applies only to a move to another server; on one server, use troupe config or troupe profile";

/// Keys that belong to the one instance that has them.
bool is_own(const std::string& key) {
  return key.starts_with("volatile.") && key != "volatile.base_image" && !key.starts_with("volatile.idmap");
}

/// A device that is changed is named in whole, as it is with the profiles applied.
outcome<void> change_devices(const invocation& call, const json& instance, json& changes) {
  auto devices = json::object();
  auto whole = instance.value("expanded_devices", instance.value("devices", json::object()));
  auto change = [&](const std::string& name, const std::string& key, const std::string& value) {
    if (!devices.contains(name)) devices[name] = whole.value(name, json::object());
    devices[name][key] = value;
  };
  for (auto& typed : call.all("--device")) {
    auto comma = typed.find(','), equals = typed.find('=');
    if (comma == std::string::npos || equals == std::string::npos || equals < comma)
      return call.misuse("--device expects DEVICE,KEY=VALUE, not \"" + typed + "\"");
    change(typed.substr(0, comma), typed.substr(comma + 1, equals - comma - 1), typed.substr(equals + 1));
  }
  if (auto& pool = call.text("--storage"); !pool.empty()) {
    std::string root = "root";
    for (auto& [name, device] : whole.items())
      if (device.value("type", "") == "disk" && device.value("path", "") == "/") root = name;
    change(root, "pool", pool);
    devices[root]["type"] = "disk", devices[root]["path"] = "/";
  }
  if (!devices.empty()) changes["devices"] = devices;
  return {};
}

outcome<json> changes_of(const invocation& call, const json& instance) {
  auto out = json::object();
  auto config = TRY(read_pairs(call, "--config"));
  if (!config.empty()) out["config"] = config;
  if (!call.all("--profile").empty()) out["profiles"] = call.all("--profile");
  if (call.flag("--no-profiles")) out["profiles"] = json::array();
  if (call.flag("--ephemeral")) out["ephemeral"] = true;
  TRY(change_devices(call, instance, out));
  return out;
}

outcome<json> look_at_source(const copy_plan& plan, const interrupt& stop) {
  auto slash = plan.source.find('/');
  auto path = "/1.0/instances/" + percent_encoded(plan.instance());
  if (slash != std::string::npos) path += "/snapshots/" + percent_encoded(plan.source.substr(slash + 1));
  return plan.from.at.until(stop).get(plan.from.url(path));
}

/// Whether more than the name changes.
bool goes_elsewhere(const invocation& call, const copy_plan& plan) {
  return !plan.same_server || plan.from.project != plan.to.project || call.flag("--storage") || call.flag("--target");
}

/// Without a target, and with `stays` also for one without a remote, the source's server is meant.
outcome<copy_plan> make_plan(const invocation& call, bool stays = false) {
  auto from = TRY(find_remote(call, call.text("SOURCE")));
  if (from.name.empty()) return call.misuse("SOURCE has no instance name");
  auto typed = call.text("TARGET");
  auto source = split_name(call.text("SOURCE"));
  if ((stays || typed.empty()) && source.has_remote && !split_name(typed).has_remote)
    typed = source.remote + ":" + typed;
  auto to = TRY(find_remote(call, typed));
  if (auto& project = call.text("--target-project"); !project.empty()) to.on.project = project;
  copy_plan plan{from.on, to.on.targeted(call), from.name, to.name};
  plan.same_server = plan.from.at.http().where().text() == plan.to.at.http().where().text();
  if (!plan.name.empty()) return plan;
  if (!goes_elsewhere(call, plan)) return call.misuse("TARGET is missing: the new name");
  plan.name = plan.instance();
  return plan;
}

/// What is sent to another server. A moved instance stays itself: its addresses and whether it is ephemeral go along.
json whole_of(const json& instance, bool moves) {
  auto whole = json::object();
  for (auto* key : {"architecture", "config", "devices", "description", "profiles", "type"})
    if (instance.contains(key)) whole[key] = instance[key];
  if (moves) {
    whole["ephemeral"] = instance.value("ephemeral", false);
    return whole;
  }
  auto config = json::object(), all = whole.value("config", json::object());
  for (auto& [key, value] : all.items())
    if (!is_own(key)) config[key] = value;
  whole["config"] = config;
  return whole;
}

// The other server may have a volume of that name from a former instance.
outcome<void> require_named_volumes(const json& instance, const json& changes) {
  for (const auto devices = instance.value("devices", json::object()); const auto& [name, disk] : devices.items())
    if (is_true(disk.value("exclusive", "")) && !changes.value("devices", json::object()).contains(name))
      return fail(fault::invalid, "The volume " + disk.value("source", "") +
                                      " does not go along to another server. Stop the instance, "
                                      "copy the volume there, and name that copy with --device " +
                                      name + ",source=VOLUME");
  return {};
}

void note_host_disks(const json& instance) {
  for (const auto devices = instance.value("expanded_devices", device_map{}); const auto& [name, disk] : devices)
    if (get(disk, "type") == "disk" && get(disk, "source").starts_with('/') && !is_true(get(disk, "readonly")))
      std::cerr << printable("Note: The files in " + disk.at("source") + " (disk " + name +
                             ") stay on the source server")
                << '\n';
}

void note_volumes(const json& instance, const json& changes) {
  for (const auto devices = instance.value("expanded_devices", device_map{}); const auto& [name, disk] : devices) {
    bool is_volume = disk.contains("pool") && disk.contains("source") && disk.contains("path");
    if (!is_volume || is_true(get(disk, "readonly")) || changes.value("devices", json::object()).contains(name))
      continue;
    std::cerr << printable("Note: The volume " + disk.at("source") + " (disk " + name +
                           ") stays on the source server. The other server uses its own volume of that name")
              << '\n';
  }
}

// The server keeps the configuration of a copy that it refreshes.
outcome<void> change_refreshed(const invocation& call, const interrupt& stop, const copy_plan& plan) {
  auto is_given = [&](const char* option) { return call.flag(option) || !call.all(option).empty(); };
  if (std::ranges::none_of(std::array{"--config", "--device", "--profile", "--no-profiles", "--ephemeral"}, is_given))
    return {};
  const auto url = plan.to.url("/1.0/instances/" + percent_encoded(plan.name));
  const auto copy = TRY(plan.to.at.until(stop).get(url)), changes = TRY(changes_of(call, copy));
  return plan.to.at.change("PATCH", url, changes).map([](auto&&) {});
}

/// `options` are fields of the request to another server.
outcome<void> copy(const invocation& call, const interrupt& stop, const copy_plan& plan, const json& instance,
                   bool moves, json options = json::object()) {
  auto body = TRY(changes_of(call, instance));
  body["name"] = plan.name;
  bool instance_only = call.flag("--instance-only");
  if (plan.same_server) {
    body["source"] = {{"type", "copy"},
                      {"source", plan.source},
                      {"project", plan.from.project},
                      {"instance_only", instance_only},
                      {"refresh", call.flag("--refresh")},
                      {"allow_inconsistent", call.flag("--allow-inconsistent")}};
    TRY(do_task(plan.to, stop, "Copying " + plan.source, "POST", plan.to.url("/1.0/instances"), body));
    return call.flag("--refresh") ? change_refreshed(call, stop, plan) : outcome<void>{};
  }
  if (call.flag("--refresh"))
    return fail(fault::unsupported, "--refresh is supported only between pools and projects of one server; use lxc");
  TRY(require_named_volumes(instance, body));
  note_host_disks(instance);
  note_volumes(instance, body);
  auto whole = whole_of(instance, moves);
  whole.merge_patch(body);
  options["instance_only"] = instance_only;
  return copy_between(plan.from, plan.source, plan.to, stop, whole, call.text("--mode"), options);
}

/// What only a copy, or a move to another server, can change on its way.
outcome<void> want_no_changes(const invocation& call) {
  for (auto* option : {"--config", "--device", "--profile"})
    if (!call.all(option).empty()) return call.misuse(std::string{option} + refused_change);
  return call.flag("--no-profiles") ? call.misuse(std::string{"--no-profiles"} + refused_change) : outcome<void>{};
}

bool moves_live(const invocation& call, const json& instance, bool to_member = false) {
  auto status = instance.value("status", "");
  return !call.flag("--stateless") && instance.value("type", "") == "virtual-machine" &&
         (status == "Running" || status == "Ready" || (to_member && status == "Frozen")) &&
         is_true(instance.value("/expanded_config/migration.stateful"_json_pointer, ""));
}

/// Within one server or cluster the instance stays the same: its name, pool, project or member changes.
outcome<void> move_here(const invocation& call, const interrupt& stop, const copy_plan& plan) {
  TRY(want_no_changes(call));
  json body{{"name", plan.name}};
  auto& pool = call.text("--storage");
  bool other_project = plan.from.project != plan.to.project;
  if (goes_elsewhere(call, plan)) {
    body["migration"] = true;
    body["instance_only"] = call.flag("--instance-only");
    if (!pool.empty()) body["pool"] = pool;
    if (other_project) body["project"] = plan.to.project;
  }
  // To another member, the server stops any other running instance, and starts it again.
  if (call.flag("--target") || !pool.empty())
    body["live"] = moves_live(call, TRY(look_at_source(plan, stop)), pool.empty());
  return do_task(plan.from, stop, "Moving " + plan.source, "POST",
                 plan.from.targeted(call).url("/1.0/instances/" + percent_encoded(plan.source)), body)
      .map([](auto&&) {});
}

outcome<void> start_instance(const remote& on, const interrupt& stop, const std::string& name) {
  auto url = on.url("/1.0/instances/" + percent_encoded(name) + "/state");
  return do_task(on, stop, "Starting " + name, "PUT", url, {{"action", "start"}}).map([](auto&&) {});
}

outcome<void> delete_instance(const remote& on, const interrupt& stop, const std::string& name, const char* doing) {
  return do_task(on, stop, doing, "DELETE", on.url("/1.0/instances/" + percent_encoded(name)), nullptr).map([](auto&&) {
  });
}

/// Whether the source can send a running container in rounds, and stop it before the last one.
outcome<bool> stops_late(const copy_plan& plan, const interrupt& stop, const json& instance) {
  if (instance.value("type", "") != "container" || instance.value("status", "") != "Running") return false;
  auto extensions = TRY(plan.from.at.until(stop).get("/1.0")).value("api_extensions", json::array());
  return std::find(extensions.begin(), extensions.end(), "troupe_move_rounds") != extensions.end();
}

/// A container that does not start at the target runs at the source again.
outcome<void> start_moved(const interrupt& stop, const copy_plan& plan) {
  auto started = start_instance(plan.to, stop, plan.name);
  if (started) return {};
  auto undone = delete_instance(plan.to, stop, plan.name, "Deleting the copy").and_then([&] {
    return start_instance(plan.from, stop, plan.source);
  });
  return fail(started.error().code, "The instance did not start on the other server: " + started.error().message +
                                        (undone ? "; it runs on the source again"
                                                : "; it is stopped on the source: " + undone.error().message));
}

/// To another server: a copy, after which the old one goes. What would keep it from going is found out first.
outcome<void> move_away(const invocation& call, const interrupt& stop, const copy_plan& plan) {
  auto instance = TRY(look_at_source(plan, stop));
  bool live = moves_live(call, instance), restarts = TRY(stops_late(plan, stop, instance));
  if (instance.value("status", "") != "Stopped" && !live && !restarts)
    return fail(fault::wrong_state,
                plan.source + " must be stopped before it moves to another server: troupe stop " + call.text("SOURCE"));
  TRY(check_movable(plan.source, instance.value("expanded_config", json::object())));
  auto options = json::object();
  if (live || restarts) options[live ? "live" : "stop_late"] = true;
  TRY(copy(call, stop, plan, instance, true, options));
  if (restarts) TRY(start_moved(stop, plan));
  return as_end_of_move(delete_instance(plan.from, stop, plan.source, "Deleting the source instance"));
}

outcome<void> rename_snapshot(const invocation& call, const interrupt& stop, const copy_plan& plan) {
  TRY(want_no_changes(call));
  if (goes_elsewhere(call, plan) || split_name(call.text("TARGET")).name.empty())
    return call.misuse("A snapshot can be renamed, but not moved. To create an instance from it: troupe copy " +
                       call.text("SOURCE") + " TARGET");
  auto from = plan.source.substr(plan.source.find('/') + 1), to = plan.name;
  if (auto slash = to.find('/'); slash != std::string::npos) {
    if (to.substr(0, slash) != plan.instance())
      return call.misuse("A snapshot cannot be moved to another instance: " + plan.instance() + "/NEWNAME");
    to = to.substr(slash + 1);
  }
  auto path = "/1.0/instances/" + percent_encoded(plan.instance()) + "/snapshots/" + percent_encoded(from);
  return do_task(plan.from, stop, "Renaming " + plan.source, "POST", plan.from.url(path), {{"name", to}})
      .map([](auto&&) {});
}

} // namespace

outcome<void> run_copy(const invocation& call) {
  auto plan = TRY(make_plan(call));
  interrupt stop;
  auto instance = look_at_source(plan, stop);
  return instance ? copy(call, stop, plan, *instance, false) : tl::unexpected{instance.error()};
}

outcome<void> run_move(const invocation& call) {
  bool is_snapshot = split_name(call.text("SOURCE")).name.find('/') != std::string::npos;
  auto plan = TRY(make_plan(call, is_snapshot));
  interrupt stop;
  if (is_snapshot) return rename_snapshot(call, stop, plan);
  return plan.same_server ? move_here(call, stop, plan) : move_away(call, stop, plan);
}

outcome<void> run_rename(const invocation& call) {
  auto plan = TRY(make_plan(call, true));
  if (!plan.same_server) return call.misuse("rename works on one server only: use `troupe move` for another server");
  interrupt stop;
  return plan.source.find('/') == std::string::npos ? move_here(call, stop, plan) : rename_snapshot(call, stop, plan);
}

} // namespace troupe
