#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* never = "0001-01-01T00:00:00Z";

/// "web/before" or "web" and "before": the instance, and a snapshot of it.
struct snapshot_place {
  remote on;
  std::string instance, snapshot;

  std::string path() const { return "/1.0/instances/" + percent_encoded(instance) + "/snapshots"; }
  std::string url() const { return on.url(path() + "/" + percent_encoded(snapshot)); }
};

outcome<snapshot_place> find_snapshot(const invocation& call, const std::string& typed, const std::string& snapshot) {
  auto found = TRY(find_remote(call, typed));
  auto slash = found.name.find('/');
  snapshot_place out{found.on, found.name.substr(0, slash), snapshot};
  if (slash == std::string::npos) return out;
  if (!snapshot.empty()) return call.misuse("The snapshot is named twice: \"" + typed + "\" and \"" + snapshot + "\"");
  out.snapshot = found.name.substr(slash + 1);
  return out;
}

outcome<void> want_name(const invocation& call, const snapshot_place& at) {
  if (!at.snapshot.empty()) return {};
  return call.misuse("SNAPSHOT is missing: `troupe snapshot list " + at.instance + "` shows them");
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
  interrupt stop;
  if (call.flag("--reuse") && !at.snapshot.empty()) {
    auto gone = do_task(at.on, stop, "Deleting the old snapshot", "DELETE", at.url(), nullptr);
    if (!gone && gone.error().code != fault::not_found) return tl::unexpected{gone.error()};
  }
  json body{{"name", at.snapshot}, {"stateful", call.flag("--stateful")}};
  if (call.flag("--no-expiry")) body["expires_at"] = never;
  return do_task(at.on, stop, "Creating a snapshot of " + at.instance, "POST", at.on.url(at.path()), body)
      .map([](auto&&) {});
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
    auto done = do_task(at.on, stop, "Deleting " + at.instance + "/" + at.snapshot, "DELETE", at.url(), nullptr);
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
  interrupt stop;
  json body{{"restore", at.instance + "/" + at.snapshot}, {"stateful", call.flag("--stateful")}};
  return do_task(at.on, stop, "Restoring " + at.instance, "PUT",
                 at.on.url("/1.0/instances/" + percent_encoded(at.instance)), body)
      .map([](auto&&) {});
}

} // namespace troupe
