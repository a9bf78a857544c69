#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/trash_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "messages/volume_snapshot.capnp.h"
#include "runtime/base/text.hpp"

namespace troupe {

// A refresh deletes the snapshots that the source lacks, and the trash does not keep those.
outcome<bool> replicator::check_overwrite(const source_instance& of, const record_key& here, const std::string& url,
                                          outcome<void> verdict, bool is_same) const {
  auto former = find_replica(run_.context.records(), run_.job, here).value_or(replica_state{});
  auto has_changed = [](const std::string& was, const std::string& is) {
    return !was.empty() && !is.empty() && was != is;
  };
  if (verdict && has_changed(former.source_server, id_on_source("/1.0/projects/default")))
    verdict = fail(fault::wrong_state, "The source was reinstalled, so the replica may have newer data");
  if (verdict && has_changed(former.source_id, id_on_source(url)))
    verdict = fail(fault::wrong_state, "It was deleted and imported on the source, so the replica may have newer data");
  if (verdict && is_ahead_of_source(former))
    verdict = fail(fault::wrong_state, "The source was restored from a copy, so the replica may have newer data");
  if (verdict) return false;
  if (!is_same) return tl::unexpected{verdict.error()};
  if (!run_.post.read([](auto p) { return p.getOverwrite(); }) || !matches_names(run_.patterns(), of.name))
    return fail(verdict.error().code,
                verdict.error().message + ". A run with --overwrite replaces it, and keeps its data in the trash");
  std::set<std::pair<std::string, int64_t>> theirs;
  for (const auto& one :
       TRY(source_.call("GET", std::string{url}.insert(url.find('?'), "/snapshots") + "&recursion=1"))) {
    auto name = one.value("name", "");
    theirs.emplace(name.substr(name.rfind('/') + 1), from_rfc3339(one.value("created_at", "")).value_or(0) / second_ns);
  }
  auto records = run_.context.records();
  std::vector<std::string> lost;
  auto compare = [&](auto s) {
    if (!theirs.contains({text(s.getName()), s.getCreatedAt() / second_ns})) lost.push_back(text(s.getName()));
  };
  if (here.first == table::instances)
    for (const auto& one : load_by_age<schema::SnapshotSpec>(records, table::snapshots, here.second + '/'))
      one.read(compare);
  else
    for (const auto& one : load_by_age<schema::VolumeSnapshotSpec>(records, table::volume_snapshots, here.second + '/'))
      one.read(compare);
  if (!lost.empty())
    return fail(fault::wrong_state,
                here.second + " has snapshots that the source lacks; copy or delete them first: " + joined(lost, ", "));
  if (!has_trash(records, here.second.substr(0, here.second.find('/'))))
    return fail(fault::unsupported, "The project has no trash for the present data");
  trashed_.insert(here);
  return check_trash_holds(records, trashed_).map([] { return true; });
}

// The source is asked again, because another instance may have got the name since it was listed.
outcome<bool> replicator::check_instance(const source_instance& of) const {
  auto now = TRY(source_.call("GET", of.url()));
  if (source_instance_origin(now) != source_instance_origin(of.shown))
    return fail(fault::busy, "It was replaced on the source during the run");
  auto replica = own_instance(run_.context.records(), replica_key(of));
  if (!replica) return false;
  auto verdict = check_instance_replica(run_.context.records(), *replica, run_.job, now, !source_.is_own_cluster());
  bool to_trash =
      TRY(check_overwrite(of, {table::instances, replica_key(of)}, of.url(), verdict, is_same_instance(*replica, now)));
  if (has_run_since(run_.context.records(), *replica, INT64_MAX))
    return fail(fault::wrong_state, "It runs here; stop it first");
  return to_trash;
}

outcome<bool> replicator::check_volume(const source_instance& of, const replicated_volume& volume,
                                       const nlohmann::json& shown) const {
  record_key key{table::custom_volumes, volume.replica.key()};
  auto replica = find_volume(run_.context.records(), volume.replica);
  const auto& pools = source_pools_.at(key.second);
  if (pools.size() > 1 && find_replica(run_.context.records(), run_.job, key).value_or(replica_state{}).origin.empty())
    return fail(fault::already_exists,
                "The volumes \"" + volume.replica.name + "\" of the pools " + joined(pools, " and ") +
                    " would have the same replica. Rename one of them, or unset the job's key pool");
  if (!run_.context.records().get(table::pools, volume.replica.pool))
    return fail(fault::not_found, "Storage pool \"" + volume.replica.pool + "\" not found");
  if (!replica) return false;
  auto verdict = check_volume_replica(run_.context.records(), *replica, run_.job, shown, volume.source_pool);
  return check_overwrite(of, key, volume.url, verdict, is_same_volume(*replica, shown, volume.source_pool));
}

// Without its volumes, which may not be here yet.
outcome<void> replicator::check_settings(const source_instance& of) const {
  auto settings = settings_of(of);
  auto type = of.shown.value("type", "") == "container" ? schema::InstanceType::CONTAINER
                                                        : schema::InstanceType::VIRTUAL_MACHINE;
  instance_draft draft{of.project,           replica_name(of),   type,
                       settings["profiles"], settings["config"], settings["devices"]};
  auto records = run_.context.records();
  if (!records.get(table::projects, of.project))
    return fail(fault::not_found, "Project \"" + of.project + "\" not found");
  for (const auto& [name, device] : of.expanded_devices())
    if (is_custom_disk(device) && !source_.is_own_cluster()) draft.devices[name] = {{"type", "none"}};
  std::erase_if(draft.config, [](auto& entry) { return entry.second.empty() || entry.first.starts_with("volatile."); });
  if (records.get(table::instances, replica_key(of))) draft.replaces = replica_key(of);
  draft.carried_over = true;
  return admit(records, run_.context.head->who, draft).map([](auto&&) {});
}

outcome<void> replicator::check_replicas(const source_instance& of) const {
  std::vector<std::string> replaced;
  if (TRY(check_instance(of))) replaced.push_back("Instance " + replica_key(of));
  for (const auto& volume : volumes_of(of))
    if (TRY(check_volume(of, volume, TRY(source_.call("GET", volume.url)))))
      replaced.push_back("Storage volume " + volume.replica.key());
  for (const auto& title : replaced) run_.report({title, "overwrite", "", "its present data goes to the trash"});
  return run_.is_dry ? check_settings(of) : outcome<void>{};
}

} // namespace troupe
