#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/resources/definition.hpp"
#include "cli/tasks/dry_run.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* never = "0001-01-01T00:00:00Z";
constexpr yaml_field new_snapshot_fields[] = {{"description", yaml_shape::text}, {"expires_at", yaml_shape::text}};

/// "web/before" or "web" and "before": the instance, and a snapshot of it.
struct snapshot_place {
  remote on;
  std::string instance, snapshot;

  std::string path() const { return "/1.0/instances/" + percent_encoded(instance) + "/snapshots"; }
  std::string url(const std::string& disk_volumes = {}) const {
    return on.url(path() + "/" + percent_encoded(snapshot), disk_volumes.empty() ? "" : "disk-volumes=" + disk_volumes);
  }
};

outcome<snapshot_place> find_snapshot(const invocation& call, const std::string& typed, const std::string& snapshot) {
  auto found = TRY(find_remote(call, typed));
  auto slash = found.name.find('/');
  snapshot_place out{found.on, found.name.substr(0, slash), snapshot};
  if (out.instance.empty()) return call.misuse("\"" + typed + "\" has no instance name");
  if (slash == std::string::npos) return out;
  if (!snapshot.empty()) return call.misuse("The snapshot is named twice: \"" + typed + "\" and \"" + snapshot + "\"");
  out.snapshot = found.name.substr(slash + 1);
  return out;
}

outcome<void> want_name(const invocation& call, const snapshot_place& at) {
  if (!at.snapshot.empty()) return {};
  return call.misuse("SNAPSHOT is missing: `troupe snapshot list " + at.instance + "` shows them");
}

// A server without the extension would ignore the mode, and leave the volumes out.
outcome<std::string> disk_volumes_mode(const invocation& call, const remote& on) {
  auto& mode = call.text("--disk-volumes");
  if (mode != "all-exclusive") return std::string{};
  auto extensions = TRY(on.at.get(on.url("/1.0"))).value("api_extensions", json::array());
  if (std::find(extensions.begin(), extensions.end(), "instance_snapshots_multi_volume") != extensions.end())
    return mode;
  return fail(fault::unsupported, "The server does not support --disk-volumes=all-exclusive");
}

void note_exclusive_disks(const snapshot_place& at) {
  const auto devices = at.on.at.get(at.url()).value_or(json::object()).value("devices", json::object());
  for (const auto& [name, device] : devices.items())
    if (is_true(device.value("exclusive", "")))
      std::cerr << "Note: Without --disk-volumes all-exclusive, the disk " << name << " keeps its present data\n";
}

// The old snapshot is kept under another name until `create` has succeeded.
outcome<void> replace_snapshot(const snapshot_place& at, const std::string& mode, const interrupt& stop,
                               const std::function<outcome<void>()>& create) {
  snapshot_place old{at.on, at.instance, "replaced-" + make_uuid_v4()};
  auto renamed = at.on.at.change("POST", at.url(), {{"name", old.snapshot}});
  if (!renamed) return renamed.error().code == fault::not_found ? create() : tl::unexpected{renamed.error()};
  auto done = create();
  if (!done && at.on.at.change("POST", old.url(), {{"name", at.snapshot}})) return done;
  if (done)
    done = do_task(at.on, stop, "Deleting the old snapshot", "DELETE", old.url(mode), nullptr).map([](auto&&) {});
  if (!done) done.error().message += "; the old snapshot is now named " + old.snapshot;
  return done;
}

constexpr column snapshot_columns[] = {
    {'n', "NAME",
     [](const json& each) {
       auto name = each.value("name", "");
       return name.substr(name.rfind('/') + 1);
     }},
    {'c', "TAKEN AT", [](const json& each) { return local_time(each.value("created_at", "")); }},
    {'e', "EXPIRES AT", [](const json& each) { return local_time(each.value("expires_at", "")); }},
    {'s', "STATEFUL", [](const json& each) { return std::string{each.value("stateful", false) ? "YES" : "NO"}; }},
};

} // namespace

outcome<void> run_snapshot_create(const invocation& call) {
  auto at = TRY(find_snapshot(call, call.text("INSTANCE"), call.text("NAME")));
  auto mode = TRY(disk_volumes_mode(call, at.on));
  json body{{"name", at.snapshot}, {"stateful", call.flag("--stateful")}};
  if (call.flag("--no-expiry")) body["expires_at"] = never;
  if (!mode.empty()) body["disk_volumes_mode"] = mode;
  body = TRY(with_definition("snapshot", new_snapshot_fields, call, body));
  interrupt stop;
  auto create = [&] {
    return do_task(at.on, stop, "Creating a snapshot of " + at.instance, "POST", at.on.url(at.path()), body)
        .map([](auto&&) {});
  };
  return call.flag("--reuse") && !at.snapshot.empty() ? replace_snapshot(at, mode, stop, create) : create();
}

outcome<void> run_snapshot_list(const invocation& call) {
  auto at = TRY(find_snapshot(call, call.text("INSTANCE"), ""));
  auto all = TRY(at.on.at.get(at.on.url(at.path(), "recursion=1")));
  std::stable_sort(all.begin(), all.end(),
                   [](auto& a, auto& b) { return a.value("created_at", "") < b.value("created_at", ""); });
  return print_ordered_list(call, snapshot_columns, all);
}

outcome<void> run_snapshot_delete(const invocation& call) {
  interrupt stop;
  auto names = call.words.empty() ? std::vector<std::string>{""} : call.words;
  for (auto& name : names) {
    auto at = TRY(find_snapshot(call, call.text("INSTANCE"), name));
    TRY(want_name(call, at));
    auto mode = TRY(disk_volumes_mode(call, at.on));
    auto done = do_task(at.on, stop, "Deleting " + at.instance + "/" + at.snapshot, "DELETE", at.url(mode), nullptr);
    if (!done)
      return tl::unexpected{error{done.error().code, at.instance + "/" + at.snapshot + ": " + done.error().message}};
  }
  return {};
}

outcome<void> run_snapshot_rename(const invocation& call) {
  auto at = TRY(find_snapshot(call, call.text("INSTANCE"), call.text("SNAPSHOT")));
  interrupt stop;
  return do_task(at.on, stop, "Renaming", "POST", at.url(), {{"name", call.text("NAME")}}).map([](auto&&) {});
}

outcome<void> run_restore(const invocation& call) {
  auto at = TRY(find_snapshot(call, call.text("INSTANCE"), call.text("SNAPSHOT")));
  TRY(want_name(call, at));
  json body{{"restore", at.instance + "/" + at.snapshot}, {"stateful", call.flag("--stateful")}};
  if (auto mode = TRY(disk_volumes_mode(call, at.on)); !mode.empty()) body["restore_disk_volumes_mode"] = mode;
  if (call.text("--disk-volumes").empty()) note_exclusive_disks(at);
  return run_destructive(call, at.on, "Restoring " + at.instance, "PUT",
                         "/1.0/instances/" + percent_encoded(at.instance), body);
}

} // namespace troupe
