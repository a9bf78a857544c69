#include "actors/jobs/replicator.hpp"

#include "actors/config/cloud_init_id.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr const char* stopped_by_failover = "Stopping"; // a status with which the replica is started
constexpr int source_stop_seconds = 120;

std::string in_url(const std::string& project, const std::string& path) {
  return path + "?project=" + percent_encoded(project);
}

outcome<void> update_replica(job_run& run, const std::string& project, const std::string& name,
                             const nlohmann::json& put) {
  auto body = TRY(message_from<schema::UpdateInstance>(put));
  envelope<schema::UpdateInstance> request{body, run.head_in(project)};
  return run.perform(role::instances, letter_to_instance{{project, name}, request});
}

// Of two disks or volumes. `usual`: what counts without a size.
bool is_larger(const config_map& one, const config_map& other, uint64_t usual) {
  auto bytes = [&](const config_map& of) {
    return get(of, "size").empty() ? usual : parse_size(get(of, "size")).value_or(0);
  };
  return bytes(one) > bytes(other);
}

/// The root disk among `devices` with the size that it has on the source, if that is larger.
device_map enlarged_root(device_map devices, const source_instance& of) {
  auto theirs = of.expanded_devices();
  const auto* source = root_disk(theirs);
  auto usual = of.shown.value("type", "") == "container" ? UINT64_MAX : parse_size(usual_disk_size).value_or(0);
  std::erase_if(devices, [&](auto& one) {
    return source == nullptr || !is_root(one.second) || !is_larger(*source, one.second, usual);
  });
  for (auto& [name, root] : devices) root["size"] = get(*source, "size");
  return devices;
}

// A refresh keeps the replica's size, into which the new data may not fit.
outcome<void> grow_replica(job_run& run, const spec_record& replica, const source_instance& of) {
  auto devices = enlarged_root(replica.read([&](auto s) { return expand(run.with.db.read(), s).devices; }), of);
  if (devices.empty()) return {};
  devices.merge(replica.read([](auto s) { return to_map(s.getDevices()); }));
  auto grown = changed(replica, [&](schema::InstanceSpec::Builder s) { fill(s.initDevices(count(devices)), devices); });
  return set_replica_config(run, grown, config_in(replica));
}

} // namespace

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

std::string source_instance::url(const std::string& below) const {
  return in_url(project, "/1.0/instances/" + percent_encoded(name) + below);
}

outcome<std::vector<source_instance>> replicator::selected(const std::vector<to_instance>& also) {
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

outcome<void> replicator::check_listed_instances() const {
  return check_listed_names(run_.job.config, "instances", source_names_);
}

config_map replicator::origins() const {
  config_map out;
  for (auto& one : listed_) out[in_project(one.project, replica_name(one))] = source_instance_origin(one.shown);
  return out;
}

outcome<void> replicator::check_no_other_users(const std::vector<to_instance>& replicas) const {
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

std::string replicator::replica_name(const source_instance& of) const {
  return of.name + std::string{source_.is_own_cluster() ? member_replica_suffix : ""};
}

outcome<void> replicator::replicate(const source_instance& of, const std::string& status) {
  TRY(address(of));
  auto key = in_project(of.project, replica_name(of));
  TRY(check_not_elsewhere(run_.with.db.read(), key));
  auto before = own_instance(run_.with.db.read(), key);
  auto had = before ? config_in(*before) : config_map{};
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
  if (auto now = own_instance(run_.with.db.read(), key)) TRY(grow_replica(run_, *now, of));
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
  for (auto& [name, value] : config_in(*after)) // a refresh keeps the old settings
    if (name.starts_with("volatile.")) body["config"].emplace(name, value);
  return update_replica(run_, of.project, replica_name(of), body);
}

outcome<bool> replicator::hand_over(const source_instance& of) {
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

outcome<void> replicator::hand_back(const source_instance& of) {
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

outcome<void> replicator::address(const source_instance& of) {
  return source_.is_own_cluster() ? source_.choose_member(of.shown.value("location", "")) : outcome<void>{};
}

bool replicator::has_replica_in(const std::vector<to_instance>& replicas, const source_instance& of) const {
  auto name = replica_name(of);
  return std::ranges::any_of(replicas, [&](auto& one) { return one.project == of.project && one.name == name; });
}

// The replica notes it first, so that the repeat of an interrupted failover starts it.
outcome<void> replicator::stop_source(const source_instance& of) {
  auto replica = own_instance(run_.with.db.read(), in_project(of.project, replica_name(of)));
  if (!replica) return fail(fault::not_found, "The replica has been deleted");
  auto config = config_in(*replica);
  config[replica_status_key] = stopped_by_failover;
  TRY(set_replica_config(run_, *replica, config));
  return source_.change("PUT", of.url("/state"), {{"action", "stop"}, {"timeout", source_stop_seconds}});
}

outcome<replication_peers*> replicator::peers() const {
  if (auto* found = run_.host.peers.load()) return found;
  return fail(fault::busy, "The server is starting or stopping");
}

outcome<bool> replicator::protect_from_start(const source_instance& of) {
  auto done = source_.call("PATCH", of.url(), {{"config", {{start_protection, "true"}}}});
  if (done || done.error().message.find(start_protection) == std::string::npos)
    return done.map([](auto&&) { return true; });
  return source_.call("PATCH", of.url(), {{"config", {{"boot.autostart", "false"}}}}).map([](auto&&) { return false; });
}

bool replicator::is_covered_by_cluster(const source_instance& of) const {
  if (!source_.is_own_cluster()) return false;
  auto devices = of.expanded_devices();
  auto* root = root_disk(devices);
  auto records = run_.with.db.read();
  return of.shown.value("location", "") == run_.setting("member") ||
         (root && !holder_of(records, own_member(records), std::string{get(*root, "pool")}).empty());
}

// Within one cluster the replica needs MAC addresses of its own, which cloud-init must configure.
nlohmann::json replicator::settings_of(const source_instance& of) const {
  auto config = of.shown.value("config", config_map{});
  std::erase_if(config, [&](auto& entry) {
    bool is_kept =
        entry.first == "volatile.base_image" ||
        ((entry.first.ends_with(".hwaddr") || entry.first == cloud_init_id_key) && !source_.is_own_cluster());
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
  auto profiles = of.shown.value("profiles", std::vector<std::string>{}); // which may have another size here
  auto here = expand(run_.with.db.read(), of.project, profiles, {}, devices).devices;
  for (auto& [name, root] : enlarged_root(here, of)) devices[name] = root;
  return {{"architecture", of.shown.value("architecture", "")},
          {"description", of.shown.value("description", "")},
          {"profiles", profiles},
          {"config", config},
          {"devices", devices}};
}

std::vector<replicated_volume> replicator::volumes_of(const source_instance& of) const {
  std::vector<replicated_volume> out;
  for (auto& entry : of.expanded_devices()) {
    if (!is_custom_disk(entry.second) || source_.is_own_cluster()) continue;
    std::string from{get(entry.second, "pool")}, name{split(get(entry.second, "source"), '/').front()};
    auto pool = run_.setting("pool").empty() ? from : run_.setting("pool");
    auto path = "/1.0/storage-pools/" + percent_encoded(from) + "/volumes/custom/" + percent_encoded(name);
    out.push_back({from, in_url(of.project, path), place_of(run_.with.db.read(), *run_.head_in(of.project), pool, name),
                   !is_true(get(entry.second, "readonly"))});
  }
  return out;
}

// The source is asked again, because another instance may have got the name since it was listed.
outcome<void> replicator::check_instance(const source_instance& of) const {
  auto now = TRY(source_.call("GET", of.url()));
  if (source_instance_origin(now) != source_instance_origin(of.shown))
    return fail(fault::busy, "It was replaced on the source during the run");
  auto records = run_.with.db.read();
  auto replica = own_instance(records, in_project(of.project, replica_name(of)));
  if (!replica) return {};
  return check_instance_replica(records, *replica, run_.job.name, now, !source_.is_own_cluster());
}

outcome<nlohmann::json> replicator::checked_volume(const replicated_volume& volume) const {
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

outcome<void> replicator::check_replicas(const source_instance& of) const {
  TRY(check_instance(of));
  for (auto& volume : volumes_of(of)) TRY(checked_volume(volume));
  return {};
}

outcome<void> replicator::pull_volume(const std::string& project, const replicated_volume& volume) {
  auto shown = TRY(checked_volume(volume));
  auto origin = source_volume_origin(shown, volume.source_pool);
  auto before = find_volume(run_.with.db.read(), volume.replica);
  if (before && !config_in(*before).contains(replica_origin_key))
    TRY(set_replica_volume_key(run_, volume.replica, replica_origin_key, origin));
  auto config = shown.value("config", config_map{});
  std::erase_if(config, [](auto& entry) { return entry.first.starts_with("volatile."); });
  config[replica_job_key] = run_.job.name;
  config[replica_origin_key] = origin;
  auto usual = before && is_disk(content_of(*before)) ? parse_size(usual_disk_size).value_or(0) : UINT64_MAX;
  if (before && content_of(*before) != "iso" && is_larger(config, config_in(*before), usual)) {
    auto size =
        TRY(message_from<schema::VolumePut>({{"config", config_map{{"size", std::string{get(config, "size")}}}}}));
    TRY(run_.perform(role::pools,
                     update_volume{volume.replica.pool, volume.replica.name, "", {size, run_.head_in(project)}, true}));
  }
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

} // namespace troupe
