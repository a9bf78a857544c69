#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/cloud/change.hpp"
#include "cli/cloud/runs.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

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

json new_disk(const invocation& call, const std::string& path) {
  return {{"path", path},
          {"wipe", call.flag("--wipe")},
          {"encrypt", call.flag("--encrypt")},
          {"device_class", call.text("--class")}};
}

outcome<json> servers_for(const invocation& call, const std::string& service) {
  std::map<std::string, json> servers;
  for (const auto& word : call.words) {
    auto colon = word.find(':');
    if (colon == std::string::npos || service == "cephfs")
      return fail(fault::invalid, '"' + word + "\" is not MEMBER:DISK for ceph, or MEMBER:INTERFACE for ovn");
    auto& server = servers[word.substr(0, colon)];
    server["name"] = word.substr(0, colon);
    if (service == "ovn")
      server["uplink"] = word.substr(colon + 1);
    else
      server["ceph_disks"].push_back(new_disk(call, word.substr(colon + 1)));
  }
  auto out = json::array();
  for (const auto& [name, server] : servers) out.push_back(server);
  return out;
}

json typed_disks(const invocation& call, bool are_new) {
  auto out = json::array();
  for (auto& path : call.words) out.push_back(are_new ? new_disk(call, path) : json{{"path", path}});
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
  return change_cloud_member(
      call, {{"action", "remove"}, {"force", call.flag("--force")}, {"keep_disks", call.flag("--keep-disks")}},
      "Remove {} from the cloud?", "{} is removed");
}

outcome<void> run_cloud_disk_add(const invocation& call) {
  return change_cloud_member(call, {{"action", "add-disks"}, {"disks", typed_disks(call, true)}}, "",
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

outcome<void> run_cloud_disk_replace(const invocation& call) {
  auto disks = json::array({json{{"path", call.text("OLD")}}, new_disk(call, call.text("NEW"))});
  return change_cloud_member(call, {{"action", "replace-disk"}, {"disks", disks}}, "Replace this disk of {}?",
                             "The disk of {} is replaced");
}

outcome<void> run_cloud_reboot(const invocation& call) {
  return change_whole_cloud(call, {{"action", "reboot"}, {"member", call.text("--member")}}, "Reboot these hosts?",
                            "The hosts are rebooted");
}

outcome<void> run_cloud_recover(const invocation& call) {
  return change_whole_cloud(call, {{"action", "recover"}, {"force", call.flag("--force")}}, "Recover the cloud?",
                            "The recovery is complete");
}

outcome<void> run_cloud_pool(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("POOL")));
  const auto& name = call.text("CLASS");
  return change_cloud(found.on, call,
                      {{"action", "set-pool"}, {"pool", found.name}, {"device_class", name == "all" ? "" : name}},
                      "Go ahead?", "The pool " + found.name + " uses " + name + " disks");
}

outcome<void> run_cloud_service_add(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("SERVICE")));
  auto service = lower(found.name);
  json setup{{"skip_gateway_test", call.flag("--skip-gateway-test")}};
  setup["servers"] = TRY(servers_for(call, service));
  for (std::string key :
       {"public-network", "internal-network", "ipv4-gateway", "ipv4-range", "ipv6-gateway", "dns-servers", "vlan"}) {
    auto value = call.text("--" + key);
    bool is_of_ceph = key.ends_with("network");
    if (!value.empty() && service != (is_of_ceph ? "ceph" : "ovn"))
      return call.misuse("--" + key + " is not for " + service);
    std::ranges::replace(key, '-', '_');
    setup[is_of_ceph ? "ceph" : "network"][key] = value;
  }
  return change_cloud(found.on, call, {{"action", "add-service"}, {"service", service}, {"setup", setup}}, "Go ahead?",
                      "The cloud has " + service + " now");
}

} // namespace troupe
