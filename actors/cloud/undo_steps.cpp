// The steps of `cloud init --undo`. A server whose cluster was never founded has only the last one to do.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cluster/members.hpp"
#include "actors/daemon/server.hpp"
#include "actors/operations/helper_steps.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

outcome<void> restore_default_profile(const cloud_job& job) {
  if (!users_of_profile(job.records(), "default", "default").empty()) return {};
  auto url = "/1.0/profiles/default";
  auto profile = TRY(job.call(job.self(), "GET", url));
  profile["devices"] = job.spec().origin.devices;
  return job.change(job.self(), "PUT", url, profile);
}

outcome<void> delete_created(const cloud_job& job) {
  auto created = job.spec().origin.created;
  for (auto url = created.rbegin(); url != created.rend(); ++url)
    if (auto done = job.change(job.self(), "DELETE", *url); !done && done.error().code != fault::not_found) return done;
  for (auto id : online_members(job.records())) TRY(job.change(id, "POST", "/internal/cluster/catch-up"));
  return {};
}

// OVN's databases are about to be deleted, so their rows need no removal.
outcome<void> restore_server_keys(const cloud_job& job) {
  if (job.spec().has_ovn())
    TRY(job.context.commit_planned([](const snapshot& records) -> outcome<batch> {
      batch out;
      erase_all(out, records, table::ovn);
      return out;
    }));
  auto keys = job.spec().origin.config;
  return keys.empty() ? outcome<void>{} : job.change(job.self(), "PATCH", "/1.0", {{"config", keys}});
}

outcome<void> release_members(const cloud_job& job) {
  auto online = online_members(job.records());
  return job.assign(online, [](assignment& member) { member.released = true; });
}

assignments servers_of_cloud(const cloud_job& job) {
  auto out = all_assignments(job.records());
  for (auto& planned : job.spec().planned)
    if (auto member = member_named(job.records(), planned.server); member && planned.id == 0) {
      out.push_back(planned);
      out.back().id = member->id;
    }
  return out;
}

// A server that never completed its join cannot be asked.
outcome<void> remove_joined_servers(const cloud_job& job) {
  for (auto& one : servers_of_cloud(job)) {
    auto member = find_member(job.records(), one.id);
    if (!member || one.was_member || one.id == job.self()) continue;
    auto name = percent_encoded(member->name);
    bool has_joined = member->state != member_state::JOINING;
    if (has_joined && member->state != member_state::LEAVING)
      TRY(job.change(one.id, "PATCH", "/1.0?target=" + name,
                     {{"config", {{"core.https_address", one.https_address}}}}));
    TRY(job.change(job.self(), "DELETE", "/1.0/cluster/members/" + name + (has_joined ? "" : "?force=1")));
  }
  return {};
}

outcome<void> forget_cloud(const cloud_job& job) {
  auto spec = job.spec();
  bool dissolves = !spec.origin.was_clustered && all_members(job.records()).size() <= 1;
  if (dissolves) {
    config_map keys{{"core.https_address", spec.origin.https_address}};
    if (!is_clustered(job.records())) keys["cluster.https_address"] = "";
    TRY(job.context.run(role::server, change_server_config{job.head, keys, true}, on_cancel::finish));
  }
  if (dissolves && is_clustered(job.records())) {
    TRY(job.context.ask<void>(role::members, dissolve_cluster{}));
    return job.context.commit({{}, {}, {cloud_event(*job.head, "cloud-deleted")}});
  }
  return job.context.commit_planned([&](const snapshot& records) -> outcome<batch> {
    batch out{{}, {}, {cloud_event(*job.head, "cloud-deleted")}};
    erase_all(out, records, table::cloud);
    return out;
  });
}

} // namespace

cloud_steps undo_steps() {
  auto in_cluster = [](auto run) {
    return [run](const cloud_job& job) {
      if (!is_clustered(job.records())) return outcome<void>{};
      return run(job);
    };
  };
  return {
      {"test", "Delete the test instances", in_cluster(delete_test_instances)},
      {"profile", "Restore the default profile", in_cluster(restore_default_profile)},
      {"resources", "Delete the cloud's networks and pools", in_cluster(delete_created)},
      {"keys", "Restore the server's configuration", in_cluster(restore_server_keys)},
      {"services", "Stop the services, and erase their data and disks", in_cluster(release_members)},
      {"leave", "Remove the servers that have joined", in_cluster(remove_joined_servers)},
      {"forget", "Delete the cloud, and the cluster if the cloud has created it", forget_cloud},
  };
}

} // namespace troupe::cloud
