#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/location.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/json_read.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

std::string source_name_of(const job_run& run, const std::string& key) {
  auto name = instance_at(key).name;
  bool has_suffix = run.setting("source.address").empty() && name.ends_with(member_replica_suffix);
  return name.substr(0, name.size() - (has_suffix ? member_replica_suffix.size() : 0));
}

std::string replicator::replica_key(const source_instance& of) const {
  auto key = in_project(of.project, replica_name(of));
  return std::string{get(former_keys_, key, key)};
}

std::string replicator::id_on_source(const std::string& url) const {
  return std::string{get(source_ids_, url.ends_with("?project=default") ? url.substr(0, url.find('?')) : url)};
}

// A cluster has no IDs until all its members are upgraded.
outcome<void> replicator::read_source_ids() {
  if (!source_.has_extension("troupe_ids")) return {};
  auto all = source_.call("GET", "/1.0/ids?all-projects=true");
  if (!all && all.error().code != fault::unavailable && all.error().code != fault::cancelled) {
    run_.report({"The source's IDs", "warning", "", all.error().message});
    return {};
  }
  for (const auto& one : TRY(all)) source_ids_[one.value("url", "")] = one.value("id", "");
  return {};
}

// `wanted`: their new keys, by their present ones. In a swap, one of them gets a temporary name.
void replicator::rename_replicas(config_map wanted) {
  auto exists = [&](const std::string& key) { return run_.context.records().get(table::instances, key).has_value(); };
  auto is_blocked = [&](const auto& one) { return exists(one.second) && !wanted.contains(one.second); };
  for (;;) {
    while (std::erase_if(wanted, is_blocked) > 0) continue; // the run reports the name that is taken
    if (wanted.empty() || run_.is_dry) break;
    auto next = std::ranges::find_if(wanted, [&](const auto& one) { return !exists(one.second); });
    auto entry = wanted.extract(next == wanted.end() ? wanted.begin() : next);
    auto from = instance_at(entry.key()), to = instance_at(entry.mapped());
    if (exists(entry.mapped())) to = {from.project, "replica-" + random_hex(6)};
    auto post = message<schema::RenameInstance>::make([&](auto p) {
      p.setName(to.name);
      p.setMigration(to.project != from.project);
      if (to.project != from.project) p.setProject(to.project);
    });
    auto done = run_.perform(
        role::instances, letter_to_instance{from, envelope<schema::RenameInstance>{post, run_.head_in(from.project)}});
    run_.report({"Instance " + entry.key(), "rename", "", "to " + in_project(to.project, to.name)}, done);
    if (auto key = in_project(to.project, to.name); done && key != entry.mapped()) wanted[key] = entry.mapped();
  }
  for (const auto& [from, to] : wanted) {
    former_keys_[to] = from;
    run_.report({"Instance " + from, "rename", "", "to " + to});
  }
}

outcome<void> replicator::follow_source() {
  for (const auto& shown : TRY(source_.call("GET", "/1.0/instances?recursion=1&all-projects=true"))) {
    source_instance one{shown};
    if (matches_names(run_.setting("projects"), one.project)) source_names_.insert(one.name);
    auto config = shown.value("expanded_config", config_map{});
    bool is_replica =
        config.contains(replica_job_key) && is_true(config[start_protection]) && shown.value("status", "") != "Running";
    bool may_be_test = one.project.starts_with(drill_prefix) ||
                       (one.project == "default" && one.name.starts_with(verification_prefix));
    if (!is_replica && !(may_be_test && config.contains(verification_key))) listed_.push_back(one);
  }
  TRY(read_source_ids());
  TRY(find_replicas_ahead_of_source());
  auto sources = origins();
  config_map keys, renamed; // `keys` is by origin
  for (const auto& [key, origin] : sources) keys[origin] = key;
  for (auto [key, state] : all_replicas(run_)) {
    if (key.first != table::instances || state.has_failed_over) continue;
    bool is_deleted = !keys.contains(state.origin) && !sources.contains(key.second);
    if (is_deleted) deleted_.insert(key.second);
    if (std::exchange(state.is_source_deleted, is_deleted) != is_deleted) TRY(save_replica(run_, key, state));
    if (keys.contains(state.origin) && get(sources, key.second) != state.origin)
      renamed[key.second] = keys[state.origin];
  }
  rename_replicas(renamed);
  return {};
}

// The rename of a replica can fail, and the run then creates a second one.
void replicator::note_outdated_replicas() const {
  const auto replicas = all_replicas(run_);
  const auto sources = origins();
  config_map current; // by origin
  for (const auto& [key, origin] : sources)
    if (replicas.contains({table::instances, key})) current[origin] = key;
  for (const auto& [key, state] : replicas) {
    if (key.first != table::instances || state.has_failed_over || sources.contains(key.second)) continue;
    if (auto found = current.find(state.origin); found != current.end())
      run_.note(item_title(key), fail(fault::wrong_state, "It is an outdated replica of " + found->second +
                                                              ", and would block a failover. Delete it"));
  }
}

} // namespace troupe
