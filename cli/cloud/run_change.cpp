#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/cloud/change.hpp"
#include "cli/cloud/runs.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

/// In `question` and `done`, "{}" stands for the member.
outcome<void> change_cloud_member(const invocation& call, json request, std::string question, std::string done) {
  auto found = TRY(find_remote(call, call.text("MEMBER")));
  if (found.name.empty()) return call.misuse("MEMBER is missing");
  request["member"] = found.name;
  for (auto* text : {&question, &done})
    if (auto at = text->find("{}"); at != text->npos) text->replace(at, 2, found.name);
  return change_cloud(found.on, call, request, question, done);
}

outcome<void> change_whole_cloud(const invocation& call, const json& request, const std::string& question,
                                 const std::string& done) {
  return chosen_server(call).and_then(
      [&](const remote& on) { return change_cloud(on, call, request, question, done); });
}

json typed_disks(const invocation& call, bool wipe) {
  auto out = json::array();
  for (auto& path : call.words) out.push_back({{"path", path}, {"wipe", wipe}});
  return out;
}

} // namespace

// A daemon that was restarted has resumed the creation, which is cancelled first.
outcome<void> run_cloud_undo(const invocation& call) {
  server daemon{call.dir};
  json request{{"action", "undo"}};
  auto cloud = TRY(daemon.get("/1.0/cloud"));
  if (text_of(cloud, "state") == "none") {
    std::cout << "There is no cloud to undo\n";
    return {};
  }
  auto digest = text_of(TRY(show_cloud_plan(daemon, request)), "digest");
  if (call.flag("--dry-run")) return {};
  TRY(confirm(call, "Delete the cloud?"));
  if (auto running = text_of(cloud, "operation");
      !running.empty() &&
      text_of(TRY(daemon.get("/1.0/operations/" + running + "?recursion=1")), "kind") == "cloud.init") {
    static_cast<void>(daemon.change("DELETE", "/1.0/operations/" + running, {})); // it may have ended
    TRY(daemon.get("/1.0/operations/" + running + "/wait"));
    digest.clear(); // the creation has gone on since the plan, with disks that were confirmed for it
  }
  interrupt stop;
  TRY(do_task({daemon, "default"}, stop, "Cloud", "POST", "/1.0/cloud", request, digest));
  std::cout << "The cloud is deleted\n";
  return {};
}

outcome<void> run_cloud_remove(const invocation& call) {
  return change_cloud_member(call, {{"action", "remove"}, {"force", call.flag("--force")}}, "Remove {} from the cloud?",
                             "{} is removed");
}

outcome<void> run_cloud_disk_add(const invocation& call) {
  return change_cloud_member(call, {{"action", "add-disks"}, {"disks", typed_disks(call, call.flag("--wipe"))}}, "",
                             "The disks of {} are added");
}

outcome<void> run_cloud_disk_remove(const invocation& call) {
  return change_cloud_member(
      call, {{"action", "remove-disks"}, {"disks", typed_disks(call, false)}, {"force", call.flag("--force")}},
      "Remove these disks of {}?", "The disks of {} are removed");
}

outcome<void> run_cloud_maintenance_enter(const invocation& call) {
  return change_cloud_member(call, {{"action", "enter-maintenance"}, {"force", call.flag("--force")}}, "",
                             "{} can be restarted or switched off");
}

outcome<void> run_cloud_maintenance_exit(const invocation& call) {
  return change_cloud_member(call, {{"action", "exit-maintenance"}}, "", "{} is in service again");
}

outcome<void> run_cloud_upgrade(const invocation& call) {
  return change_whole_cloud(call, {{"action", "upgrade"}, {"skip_install", call.flag("--skip-install")}},
                            "Upgrade the cloud?", "The cloud is upgraded");
}

outcome<void> run_cloud_shutdown(const invocation& call) {
  return change_whole_cloud(call, {{"action", "shutdown"}}, "Stop all instances of the cloud?",
                            "The cloud is shut down, and its hosts can be switched off in any order");
}

outcome<void> run_cloud_start(const invocation& call) {
  return change_whole_cloud(call, {{"action", "start"}}, "", "The cloud is running");
}

} // namespace troupe
