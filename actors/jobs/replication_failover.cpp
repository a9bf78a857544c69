#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

/// Without a `job`, its volumes are no replicas any more, so that no run overwrites them.
outcome<void> mark_volumes(job_run& run, const std::string& project, const spec_record& replica,
                           const std::string& job) {
  auto devices = replica.read([&](auto s) { return expand(run.with.db.read(), s).devices; });
  for (auto& entry : devices) {
    if (!is_custom_disk(entry.second)) continue;
    auto where = place_of(run.with.db.read(), *run.head_in(project), std::string{get(entry.second, "pool")},
                          std::string{split(get(entry.second, "source"), '/').front()});
    TRY(set_replica_volume_key(run, where, replica_job_key, job));
  }
  return {};
}

outcome<void> promote_replica(job_run& run, const std::string& project, const std::string& name) {
  auto spec = own_instance(run.with.db.read(), in_project(project, name));
  if (!spec) return fail(fault::not_found, "Instance not found");
  TRY(mark_volumes(run, project, *spec, ""));
  auto config = config_in(*spec);
  bool starts = get(config, replica_status_key) != "Stopped";
  for (auto* key : {replica_job_key, replica_status_key, replica_creation_key, start_protection}) config.erase(key);
  config[failed_over_key] = run.job.name;
  TRY(set_replica_config(run, *spec, config));
  if (!starts) return {};
  auto start = change_to(project, "start");
  start.head = run.head_in(project);
  return run.perform(role::instances, letter_to_instance{{project, name}, start});
}

/// Makes it the replica `before` again, unless it has run since.
outcome<void> demote_replica(job_run& run, const to_instance& replica, const spec_record& before) {
  auto has_run = [&] {
    return before.read([&](auto s) { return shown_status_of(run.with.db.read(), s); }).read([](auto s) {
      return s.getLastUsedAt() > 0 || s.getMonitor() > 0;
    });
  };
  if (!has_run()) TRY(set_replica_config(run, before, config_in(before))); // which prevents a start
  if (has_run()) return fail(fault::wrong_state, "it has run here");
  if (run.setting("source.address").empty()) return {}; // within a cluster, the volumes are the originals
  return mark_volumes(run, replica.project, before, run.job.name);
}

std::vector<to_instance> replicas_of(const job_run& run, const std::string& patterns, bool also_promoted = false) {
  std::vector<to_instance> out;
  each_own_instance(run.with.db.read(), "", [&](auto&, schema::InstanceSpec::Reader spec) {
    auto name = text(spec.getName());
    bool has_suffix = run.setting("source.address").empty() && name.ends_with(member_replica_suffix);
    auto original = name.substr(0, name.size() - (has_suffix ? member_replica_suffix.size() : 0));
    bool is_promoted = also_promoted && get(to_map(spec.getConfig()), failed_over_key) == run.job.name;
    if ((is_promoted || is_replica_of_job(spec, run.job.name)) && matches_names(patterns, original))
      out.push_back({text(spec.getProject()), name});
  });
  return out;
}

outcome<void> check_have_replicas(const job_run& run, std::vector<std::string> names) {
  std::erase_if(names, [&](auto& one) {
    return one.find_first_of("!*?[") != std::string::npos || !replicas_of(run, one, true).empty();
  });
  if (names.empty()) return {};
  return fail(fault::not_found, "The job has no such replica: " + joined(names, ", ") + ". Nothing has failed over");
}

/// Refuses a failover after which a renamed instance would run twice. `sources`: their origins, by the keys of their
/// replicas.
outcome<void> check_none_renamed(const job_run& run, const std::vector<to_instance>& replicas,
                                 const config_map& sources) {
  config_map names; // by origin
  for (auto& [key, origin] : sources) names[origin] = key;
  for (auto& replica : replicas) {
    auto key = in_project(replica.project, replica.name);
    auto spec = own_instance(run.with.db.read(), key);
    auto origin = spec ? config_in(*spec)[replica_origin_key] : "";
    if (origin.empty() || sources.contains(key)) continue;
    if (auto [other, is_first] = names.emplace(origin, key); !is_first)
      return fail(
          fault::wrong_state,
          key + " and " + other->second +
              " are one instance that was renamed. Run the job if the "
              "source answers. Then delete the replica with the former name, or name the instances to fail over");
  }
  return {};
}

/// Empty: the two use no custom volume in common.
std::string common_volume(const job_run& run, const to_instance& one, const to_instance& other) {
  auto volumes_of = [&, records = run.with.db.read()](const to_instance& replica) {
    std::set<std::string> out;
    if (auto spec = own_instance(records, in_project(replica.project, replica.name)))
      for (auto& [name, device] : spec->read([&](auto s) { return expand(records, s).devices; }))
        if (is_custom_disk(device))
          out.insert(place_of(records, *run.head_in(replica.project), std::string{get(device, "pool")},
                              std::string{split(get(device, "source"), '/').front()})
                         .key());
    return out;
  };
  for (auto theirs = volumes_of(other); auto& key : volumes_of(one))
    if (theirs.contains(key)) return key;
  return {};
}

// Each server would continue with its own copy of the volume.
outcome<void> check_not_separated(const job_run& run, const to_instance& replica,
                                  const std::vector<to_instance>& staying) {
  if (run.setting("source.address").empty()) return {}; // within a cluster, volumes are not replicated
  for (auto& other : staying)
    if (auto volume = common_volume(run, replica, other); !volume.empty())
      return fail(fault::wrong_state, "The instances " + replica.name + " and " + other.name + " share the volume " +
                                          volume + ", and can only fail over together");
  return {};
}

struct ready_replica {
  to_instance replica;
  const source_instance* stopped_source; // null: the source was not reached
  bool is_source_protected;
};

/// An instance that does not start here runs on its source again, unless it shares a volume with another of `all`.
outcome<void> promote_or_return(job_run& run, std::optional<replicator>& source, const ready_replica& one,
                                const std::vector<ready_replica>& all) {
  auto before = own_instance(run.with.db.read(), in_project(one.replica.project, one.replica.name));
  auto done = promote_replica(run, one.replica.project, one.replica.name);
  if (done || !before) return done;
  bool shares = std::ranges::any_of(
      all, [&](auto& other) { return &other != &one && !check_not_separated(run, one.replica, {other.replica}); });
  if (one.stopped_source == nullptr || shares)
    return fail(done.error().code, "It has failed over, but did not start: " + done.error().message);
  auto back =
      demote_replica(run, one.replica, *before).and_then([&] { return source->hand_back(*one.stopped_source); });
  return fail(done.error().code,
              "It did not start here: " + done.error().message +
                  (back ? "; it is back on the source" : "; it cannot return to the source: " + back.error().message));
}

} // namespace

outcome<void> fail_over_replicas(job_run& run, const message<schema::JobStatePost>& request) {
  auto named = request.read([](auto post) { return to_vector(post.getInstances()); });
  TRY(check_have_replicas(run, named));
  auto replicas = replicas_of(run, joined(named, ","));
  if (replicas.empty()) return fail(fault::not_found, "The job has no such replica");
  auto staying = replicas_of(run, "");
  std::erase_if(staying, [&](auto& one) {
    return std::ranges::any_of(replicas, [&](auto& it) { return it.project == one.project && it.name == one.name; });
  });
  bool is_forced = request.read([](auto post) { return post.getForce(); });
  if (is_forced) staying.clear();
  for (auto& replica : replicas) TRY(check_not_separated(run, replica, staying));
  std::optional<replicator> work;
  std::vector<source_instance> sources;
  if (!is_forced) {
    auto source = replication_source::connect(run);
    if (source || source.error().code != fault::unavailable)
      sources = TRY(work.emplace(run, TRY(source)).selected(replicas));
  }
  TRY(check_none_renamed(run, replicas, work ? work->origins() : config_map{}));
  if (work) TRY(work->check_no_other_users(replicas));
  // Instances may share a volume, so all sources are stopped and replicated before any replica is promoted.
  std::vector<ready_replica> ready;
  for (auto& replica : replicas) {
    auto title = "Instance " + in_project(replica.project, replica.name);
    run.show(title);
    auto original = std::ranges::find_if(
        sources, [&](auto& one) { return one.project == replica.project && work->replica_name(one) == replica.name; });
    bool is_reachable = original != sources.end() && work->address(*original);
    auto done = is_reachable ? work->hand_over(*original) : outcome<bool>{false};
    run.note(title, done.map([](bool) {}));
    if (done) ready.push_back({replica, is_reachable ? &*original : nullptr, *done});
    if (!done) staying.push_back(replica);
  }
  auto must_stay = [&](auto& each) {
    auto together = check_not_separated(run, each.replica, staying);
    if (together) return false;
    auto title = "Instance " + in_project(each.replica.project, each.replica.name);
    run.note(title, together);
    if (each.stopped_source) run.note(title, work->hand_back(*each.stopped_source));
    staying.push_back(each.replica);
    return true;
  };
  while (std::erase_if(ready, must_stay) > 0) continue;
  auto results = nlohmann::json::array();
  std::vector<std::string> promoted;
  for (const auto& one : ready) {
    const auto& [replica, stopped_source, is_source_protected] = one;
    auto done = promote_or_return(run, work, one, ready);
    run.note("Instance " + in_project(replica.project, replica.name), done);
    auto spec = own_instance(run.with.db.read(), in_project(replica.project, replica.name));
    if (!done || !spec) continue;
    promoted.push_back(in_project(replica.project, replica.name));
    results.push_back({{"project", replica.project},
                       {"name", replica.name},
                       {"source_stopped", stopped_source != nullptr},
                       {"source_protected", is_source_protected},
                       {"data_from", config_in(*spec)[replica_time_key]}});
  }
  run.context.metadata["failed_over"] = dump_json(results);
  auto done = run.result();
  if (!done && !promoted.empty()) done.error().message += ". These have failed over: " + joined(promoted, ", ");
  return done;
}

} // namespace troupe
