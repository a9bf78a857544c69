#include "actors/instances/instance.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/replica_guards.hpp"
#include "actors/jobs/replication.hpp"
#include "actors/jobs/replication_source.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {
namespace {

constexpr const char* replica_status_key = "user.troupe.replica.status";
constexpr const char* stopped_by_failover = "Stopping";             // a status with which the replica is started
constexpr const char* failed_over_key = "user.troupe.failover.job"; // holds the job's name
constexpr std::string_view member_replica_suffix = "-replica";      // names are unique in a cluster
constexpr int source_stop_seconds = 120;

std::string in_url(const std::string& project, const std::string& path) {
  return path + "?project=" + percent_encoded(project);
}

/// An instance as the source shows it.
struct source_instance {
  nlohmann::json shown;
  std::string project = shown.value("project", "default"), name = shown.value("name", "");

  std::string url(const std::string& below = "") const {
    return in_url(project, "/1.0/instances/" + percent_encoded(name) + below);
  }
  bool runs() const { return shown.value("status", "") != "Stopped"; }
  device_map expanded_devices() const { return shown.value("expanded_devices", device_map{}); }
};

config_map config_of_replica(const spec_record& spec) {
  return spec.read([](auto s) { return to_map(s.getConfig()); });
}

outcome<void> update_replica(job_run& run, const std::string& project, const std::string& name,
                             const nlohmann::json& put) {
  auto body = TRY(message_from<schema::UpdateInstance>(put));
  envelope<schema::UpdateInstance> request{body, run.head_in(project)};
  return run.perform(role::instances, letter_to_instance{{project, name}, request});
}

outcome<void> set_replica_config(job_run& run, const spec_record& replica, const config_map& config) {
  return replica.read([&](schema::InstanceSpec::Reader s) {
    return update_replica(run, text(s.getProject()), text(s.getName()),
                          {{"architecture", text(s.getArchitecture())},
                           {"description", text(s.getDescription())},
                           {"profiles", to_vector(s.getProfiles())},
                           {"config", config},
                           {"devices", to_map(s.getDevices())}});
  });
}

/// An empty value unsets the key.
outcome<void> set_replica_volume_key(const job_run& run, const volume_place& where, const char* key,
                                     const std::string& value) {
  return run.context.commit_planned([&](const snapshot& records) -> outcome<batch> {
    auto volume = TRY(find_volume(records, where));
    auto config = config_in(volume);
    config.erase(key);
    if (!value.empty()) config[key] = value;
    return batch{{unchanged(records, table::custom_volumes, where.key())},
                 {put(table::custom_volumes, where.key(), with_config(volume, config))}};
  });
}

/// A custom volume that is attached to an instance of the source.
struct replicated_volume {
  std::string source_pool, url;
  volume_place replica;
  bool is_writable;

  std::string key() const { return source_pool + ' ' + replica.key(); }
};

class replicator {
public:
  replicator(job_run& run, replication_source source) : run_{run}, source_{std::move(source)} {}

  /// With the sources of the replicas in `also`, which the job may have ceased to select.
  outcome<std::vector<source_instance>> selected(const std::vector<to_instance>& also = {}) {
    std::vector<source_instance> out;
    for (auto& shown : TRY(source_.call("GET", "/1.0/instances?recursion=1&all-projects=true"))) {
      source_instance one{shown};
      if (matches_names(run_.setting("projects"), one.project)) source_names_.insert(one.name);
      auto config = shown.value("expanded_config", config_map{});
      if (config.contains(replica_job_key) || config.contains(verification_key)) continue;
      listed_.push_back(one);
      if (has_replica_in(also, one) ||
          (!is_covered_by_cluster(one) && selects_instance(run_.job.config, one.project, one.name, config)))
        out.push_back(std::move(one));
    }
    for (auto& one : out)
      for (auto& volume : volumes_of(one)) source_pools_[volume.replica.key()].insert(volume.source_pool);
    return out;
  }

  /// Requires a call of `selected`.
  outcome<void> check_listed_instances() const {
    return check_listed_names(run_.job.config, "instances", source_names_);
  }

  /// Of all instances that `selected` has seen, by the keys that their replicas would have.
  config_map origins() const {
    config_map out;
    for (auto& one : listed_) out[in_project(one.project, replica_name(one))] = source_instance_origin(one.shown);
    return out;
  }

  /// Refuses to fail these over while an instance that stays on the source uses one of their volumes.
  outcome<void> check_no_other_users(const std::vector<to_instance>& replicas) const {
    std::multimap<std::string, std::pair<std::string, bool>> staying; // by volume: a user, and whether it writes
    for (auto& one : listed_)
      if (one.runs() && !has_replica_in(replicas, one))
        for (auto& volume : volumes_of(one)) staying.insert({volume.key(), {one.name, volume.is_writable}});
    for (auto& one : listed_)
      for (auto& volume : has_replica_in(replicas, one) ? volumes_of(one) : std::vector<replicated_volume>{})
        for (auto [user, end] = staying.equal_range(volume.key()); user != end; ++user)
          if ((volume.is_writable || user->second.second) &&
              TRY(source_.call("GET", volume.url)).value("content_type", "") != "iso")
            return fail(fault::wrong_state, "The instance " + user->second.first + " would go on using the volume " +
                                                volume.replica.name + " of " + one.name +
                                                " on the source. Stop it, or replicate it too");
    return {};
  }

  std::string replica_name(const source_instance& of) const {
    return of.name + std::string{source_.is_own_cluster() ? member_replica_suffix : ""};
  }

  /// `status`: that decides whether a failover starts the replica.
  outcome<void> replicate(const source_instance& of, const std::string& status) {
    TRY(address(of));
    auto key = in_project(of.project, replica_name(of));
    TRY(check_not_elsewhere(run_.with.db.read(), key));
    auto before = own_instance(run_.with.db.read(), key);
    auto had = before ? config_of_replica(*before) : config_map{};
    if (get(had, failed_over_key) == run_.job.name) {
      if (auto origin = source_instance_origin(of.shown); get(had, replica_origin_key, origin) != origin)
        return fail(fault::already_exists, "Another instance of that name has failed over to this server");
      if (!of.runs()) return {};
      return fail(fault::wrong_state, "It has failed over to this server, but also runs on the source");
    }
    auto started_at = to_rfc3339(now_seconds() * second_ns);
    TRY(check_replicas(of));
    for (auto& volume : volumes_of(of)) TRY(pull_volume(of.project, volume));
    TRY(check_instance(of)); // the volumes may have taken hours
    auto body = settings_of(of);
    bool awaits_failover = !of.runs() && get(had, replica_status_key) == stopped_by_failover;
    body["config"][replica_status_key] = awaits_failover ? stopped_by_failover : status;
    body["config"][replica_time_key] = started_at;
    auto post = body;
    post.update({{"name", replica_name(of)}, {"type", of.shown.value("type", "")}});
    post["source"] = TRY(source_.offer(of.url()));
    post["source"]["refresh"] = before.has_value();
    auto request = TRY(message_from<schema::CreateInstance>(post));
    auto begun = TRY(TRY(peers())->receive({request, run_.head_in(of.project)}));
    TRY(run_.context.await(id_of(begun), on_cancel::cancel));
    auto after = own_instance(run_.with.db.read(), key);
    if (!after) return fail(fault::not_found, "The replica has been deleted");
    body["config"][replica_creation_key] = to_rfc3339(after->read([](auto s) { return s.getCreatedAt(); }));
    for (auto& [name, value] : config_of_replica(*after)) // a refresh keeps the old settings
      if (name.starts_with("volatile.")) body["config"].emplace(name, value);
    return update_replica(run_, of.project, replica_name(of), body);
  }

  /// Stops the instance for good, and replicates it. Returns whether the source now refuses to start it.
  outcome<bool> hand_over(const source_instance& of) {
    TRY(address(of));
    if (of.shown.value("ephemeral", false)) return fail(fault::unsupported, "It is ephemeral: a stop would delete it");
    TRY(check_replicas(of));
    if (of.runs()) TRY(stop_source(of));
    auto done =
        replicate(of, of.runs() ? stopped_by_failover : "Stopped").and_then([&] { return protect_from_start(of); });
    if (done) return done;
    bool runs_again = of.runs() && source_.change("PUT", of.url("/state"), {{"action", "start"}});
    return fail(done.error().code, done.error().message + (runs_again ? "; it runs on the source again" : ""));
  }

  /// Undoes `hand_over`.
  outcome<void> hand_back(const source_instance& of) {
    TRY(address(of));
    auto now = TRY(source_.call("GET", of.url()));
    for (auto* key : {start_protection, "boot.autostart"})
      if (auto before = of.shown.value("config", config_map{}); before.contains(key))
        now["config"][key] = before[key];
      else
        now["config"].erase(key);
    TRY(source_.change("PUT", of.url(), now));
    if (of.runs()) TRY(source_.change("PUT", of.url("/state"), {{"action", "start"}}));
    return {};
  }

  outcome<void> address(const source_instance& of) {
    return source_.is_own_cluster() ? source_.choose_member(of.shown.value("location", "")) : outcome<void>{};
  }

private:
  bool has_replica_in(const std::vector<to_instance>& replicas, const source_instance& of) const {
    auto name = replica_name(of);
    return std::ranges::any_of(replicas, [&](auto& one) { return one.project == of.project && one.name == name; });
  }

  // The replica notes it first, so that the repeat of an interrupted failover starts it.
  outcome<void> stop_source(const source_instance& of) {
    auto replica = own_instance(run_.with.db.read(), in_project(of.project, replica_name(of)));
    if (!replica) return fail(fault::not_found, "The replica has been deleted");
    auto config = config_of_replica(*replica);
    config[replica_status_key] = stopped_by_failover;
    TRY(set_replica_config(run_, *replica, config));
    return source_.change("PUT", of.url("/state"), {{"action", "stop"}, {"timeout", source_stop_seconds}});
  }

  outcome<replication_peers*> peers() const {
    if (auto* found = run_.host.peers.load()) return found;
    return fail(fault::busy, "The server is starting or stopping");
  }

  /// False: the source lacks that key, as LXD 5.0 does, and only does not start the instance by itself.
  outcome<bool> protect_from_start(const source_instance& of) {
    auto done = source_.call("PATCH", of.url(), {{"config", {{start_protection, "true"}}}});
    if (done || done.error().message.find(start_protection) == std::string::npos)
      return done.map([](auto&&) { return true; });
    return source_.call("PATCH", of.url(), {{"config", {{"boot.autostart", "false"}}}}).map([](auto&&) {
      return false;
    });
  }

  /// It is on this member, or on a pool from which any member can take it over.
  bool is_covered_by_cluster(const source_instance& of) const {
    if (!source_.is_own_cluster()) return false;
    auto devices = of.expanded_devices();
    auto* root = root_disk(devices);
    auto records = run_.with.db.read();
    return of.shown.value("location", "") == run_.setting("member") ||
           (root && !holder_of(records, own_member(records), std::string{get(*root, "pool")}).empty());
  }

  // Within one cluster the replica needs MAC addresses of its own.
  nlohmann::json settings_of(const source_instance& of) const {
    auto config = of.shown.value("config", config_map{});
    std::erase_if(config, [&](auto& entry) {
      bool is_kept = entry.first == "volatile.base_image" || entry.first == "volatile.cloud-init.instance-id" ||
                     (entry.first.ends_with(".hwaddr") && !source_.is_own_cluster());
      return entry.first == failed_over_key || entry.first == replica_creation_key ||
             (entry.first.starts_with("volatile.") && !is_kept);
    });
    config[replica_job_key] = run_.job.name;
    config[replica_origin_key] = source_instance_origin(of.shown);
    config[start_protection] = "true";
    auto devices = of.shown.value("devices", device_map{});
    if (auto pool = run_.setting("pool"); !pool.empty())
      for (auto& [name, device] : of.expanded_devices())
        if (is_root(device) || (is_custom_disk(device) && !source_.is_own_cluster()))
          (devices[name] = device)["pool"] = pool;
    return {{"architecture", of.shown.value("architecture", "")},
            {"description", of.shown.value("description", "")},
            {"profiles", of.shown.value("profiles", std::vector<std::string>{})},
            {"config", config},
            {"devices", devices}};
  }

  std::vector<replicated_volume> volumes_of(const source_instance& of) const {
    std::vector<replicated_volume> out;
    for (auto& entry : of.expanded_devices()) {
      if (!is_custom_disk(entry.second) || source_.is_own_cluster()) continue;
      std::string from{get(entry.second, "pool")}, name{split(get(entry.second, "source"), '/').front()};
      auto pool = run_.setting("pool").empty() ? from : run_.setting("pool");
      auto path = "/1.0/storage-pools/" + percent_encoded(from) + "/volumes/custom/" + percent_encoded(name);
      out.push_back({from, in_url(of.project, path),
                     place_of(run_.with.db.read(), *run_.head_in(of.project), pool, name),
                     !is_true(get(entry.second, "readonly"))});
    }
    return out;
  }

  // The source is asked again, because another instance may have got the name since it was listed.
  outcome<void> check_instance(const source_instance& of) const {
    auto now = TRY(source_.call("GET", of.url()));
    if (source_instance_origin(now) != source_instance_origin(of.shown))
      return fail(fault::busy, "It was replaced on the source during the run");
    auto records = run_.with.db.read();
    auto replica = own_instance(records, in_project(of.project, replica_name(of)));
    if (!replica) return {};
    return check_instance_replica(records, *replica, run_.job.name, now, !source_.is_own_cluster());
  }

  /// Returns the volume as the source shows it, if its replica may be written.
  outcome<nlohmann::json> checked_volume(const replicated_volume& volume) const {
    auto shown = TRY(source_.call("GET", volume.url));
    auto records = run_.with.db.read();
    auto replica = find_volume(records, volume.replica);
    auto& pools = source_pools_.at(volume.replica.key());
    if (pools.size() > 1 && !(replica && config_in(*replica).contains(replica_origin_key)))
      return fail(fault::already_exists,
                  "The volumes \"" + volume.replica.name + "\" of the pools " + joined(pools, " and ") +
                      " would have the same replica. Rename one of them, or unset the job's key pool");
    if (replica) TRY(check_volume_replica(records, *replica, run_.job.name, shown, volume.source_pool));
    return shown;
  }

  /// Checks the instance and all its volumes, so that a refusal leaves them consistent.
  outcome<void> check_replicas(const source_instance& of) const {
    TRY(check_instance(of));
    for (auto& volume : volumes_of(of)) TRY(checked_volume(volume));
    return {};
  }

  outcome<void> pull_volume(const std::string& project, const replicated_volume& volume) {
    auto shown = TRY(checked_volume(volume));
    auto origin = source_volume_origin(shown, volume.source_pool);
    auto before = find_volume(run_.with.db.read(), volume.replica);
    if (before && !config_in(*before).contains(replica_origin_key))
      TRY(set_replica_volume_key(run_, volume.replica, replica_origin_key, origin));
    auto config = shown.value("config", config_map{});
    std::erase_if(config, [](auto& entry) { return entry.first.starts_with("volatile."); });
    config[replica_job_key] = run_.job.name;
    config[replica_origin_key] = origin;
    nlohmann::json post{{"name", volume.replica.name},
                        {"type", "custom"},
                        {"content_type", shown.value("content_type", "")},
                        {"config", config}};
    post["source"] = TRY(source_.offer(volume.url));
    post["source"]["refresh"] = before.has_value();
    auto request = TRY(message_from<schema::VolumesPost>(post));
    auto begun = TRY(TRY(peers())->receive(volume.replica.pool, {request, run_.head_in(project)}));
    return run_.context.await(id_of(begun), on_cancel::cancel);
  }

  job_run& run_;
  replication_source source_;
  std::vector<source_instance> listed_;                       // also those that are not selected
  std::set<std::string> source_names_;                        // of all instances in the selected projects
  std::map<std::string, std::set<std::string>> source_pools_; // by the key of a volume's replica
};

/// Its volumes are no replicas any more, so that no run overwrites them.
outcome<void> release_volumes(job_run& run, const std::string& project, const device_map& devices) {
  for (auto& entry : devices) {
    if (!is_custom_disk(entry.second)) continue;
    auto where = place_of(run.with.db.read(), *run.head_in(project), std::string{get(entry.second, "pool")},
                          std::string{split(get(entry.second, "source"), '/').front()});
    TRY(set_replica_volume_key(run, where, replica_job_key, ""));
  }
  return {};
}

outcome<void> promote_replica(job_run& run, const std::string& project, const std::string& name) {
  auto spec = own_instance(run.with.db.read(), in_project(project, name));
  if (!spec) return fail(fault::not_found, "Instance not found");
  TRY(release_volumes(run, project, spec->read([&](auto s) { return expand(run.with.db.read(), s).devices; })));
  auto config = config_of_replica(*spec);
  bool starts = get(config, replica_status_key) != "Stopped";
  for (auto* key : {replica_job_key, replica_status_key, replica_creation_key, start_protection}) config.erase(key);
  config[failed_over_key] = run.job.name;
  TRY(set_replica_config(run, *spec, config));
  if (!starts) return {};
  auto start = change_to(project, "start");
  start.head = run.head_in(project);
  return run.perform(role::instances, letter_to_instance{{project, name}, start}).map_error([](const error& why) {
    return error{why.code, "It has failed over, but did not start: " + why.message};
  });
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
    auto origin = spec ? config_of_replica(*spec)[replica_origin_key] : "";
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

} // namespace

outcome<void> run_replication(job_run& run) {
  replicator work{run, TRY(replication_source::connect(run))};
  size_t replicated = 0;
  auto selected = TRY(work.selected());
  run.note("The selection",
           selected.empty() ? fail(fault::not_found, "The job selects no instance") : work.check_listed_instances());
  auto replicate = [&](const source_instance& one) {
    auto title = "Instance " + in_project(one.project, one.name);
    run.show(title);
    auto done = work.replicate(one, one.shown.value("status", ""));
    replicated += done ? 1 : 0;
    run.note(title, done);
  };
  std::vector<job_task> items;
  items.reserve(selected.size());
  for (auto& one : selected) items.push_back({[&] { replicate(one); }});
  run.for_each({"instances", "Replicate the instances"}, "instances", items);
  run.context.metadata["replicated"] = std::to_string(replicated);
  return run.result();
}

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
  for (auto& [replica, stopped_source, is_source_protected] : ready) {
    auto done = promote_replica(run, replica.project, replica.name);
    run.note("Instance " + in_project(replica.project, replica.name), done);
    auto spec = own_instance(run.with.db.read(), in_project(replica.project, replica.name));
    if (!done || !spec) continue;
    promoted.push_back(in_project(replica.project, replica.name));
    results.push_back({{"project", replica.project},
                       {"name", replica.name},
                       {"source_stopped", stopped_source != nullptr},
                       {"source_protected", is_source_protected},
                       {"data_from", config_of_replica(*spec)[replica_time_key]}});
  }
  run.context.metadata["failed_over"] = dump_json(results);
  auto done = run.result();
  if (!done && !promoted.empty()) done.error().message += ". These have failed over: " + joined(promoted, ", ");
  return done;
}

} // namespace troupe
