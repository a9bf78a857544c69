#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/job_status.hpp"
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

void replicator::report_to_source() const {
  if (run_.is_dry || !source_.has_extension("troupe_backup_proof")) return;
  nlohmann::json report{{"id", uuid_of(server_id(run_.with.db) + run_.job.name)},
                        {"name", in_project(own_name(run_.context.records(), run_.with.server_name), run_.job.name)}};
  auto is_detached = [&](const record_key& of) { // no run updates it any more
    auto records = run_.context.records();
    auto volume = of.first == table::custom_volumes ? own_volume(records, of.second) : std::nullopt;
    return volume && instances_with_volume(records, place_of(*volume)).empty();
  };
  for (const auto& [key, state] : all_replicas(run_))
    if (!state.has_failed_over && !state.source_id.empty() && !is_detached(key))
      report["replicas"].push_back(
          {{"id", state.source_id},
           {"updated_at", to_rfc3339(state.updated_at)},
           {"tested_at", to_rfc3339(state.tested_at)},
           {"overdue_at", to_rfc3339(overdue_at(run_.job, state.updated_at).value_or(0) * second_ns)}});
  auto source = source_;
  auto sent = (source.is_own_cluster() ? source.choose_member(run_.setting("member")) : outcome<void>{}).and_then([&] {
    return source.call("POST", "/1.0/replica-reports", report);
  });
  if (!sent)
    run_.report(
        {"The source's backup status", "warning", "", "It does not show the replicas: " + sent.error().message});
}

} // namespace troupe
