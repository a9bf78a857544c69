// The steps of `cloud init --undo`. A server whose cluster was never founded has only the last one to do.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cluster/members.hpp"
#include "actors/daemon/server.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/resources/resources.hpp"
#include "actors/storage/pools.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

outcome<void> restore_default_profile(const cloud_job& job) {
  return edit_default_devices(job, [&](device_map& devices) { devices = job.spec().origin.devices; });
}

outcome<void> await_online_members(const cloud_job& job, const std::string& url) {
  auto online = online_members(job.records());
  return job.catch_up(online, url);
}

outcome<void> delete_shared(const cloud_job& job, const std::string& url) {
  auto name = url.substr(url.rfind('/') + 1);
  bool is_network = url.starts_with("/1.0/networks");
  auto key = is_network ? record_key{table::networks, in_project("default", name)} : record_key{table::pools, name};
  if (!job.records().get(key.first, key.second))
    return job.context.commit_planned([&](const snapshot& records) { return plan_abandonment(records, key); });
  TRY(is_network ? job.perform(role::resources,
                               change_resource{job.head, *find_resource_kind("network"), change_verb::REMOVE, {{name}}})
                 : job.perform(role::pools, delete_pool{name, job.head}));
  return await_online_members(job, url);
}

outcome<void> delete_created(const cloud_job& job) {
  auto created = job.spec().origin.created;
  for (auto url = created.rbegin(); url != created.rend(); ++url)
    if (auto done = delete_shared(job, *url); !done && done.error().code != fault::not_found) return done;
  return await_online_members(job, "");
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
  return keys.empty() ? outcome<void>{} : patch_server(job, keys);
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
    bool has_joined = member->state != member_state::JOINING;
    if (has_joined && member->state != member_state::LEAVING)
      TRY(job.ask(one.id, {}, [&](request_builder to) {
        fill(to.initChangeConfig(1), config_map{{"core.https_address", one.https_address}});
      }));
    TRY(remove_member(job, *member, !has_joined));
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
