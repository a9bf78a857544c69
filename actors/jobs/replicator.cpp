#include "actors/jobs/replicator.hpp"

#include "actors/archives/lost_things.hpp"
#include "actors/config/cloud_init_id.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/instances/plans/inherited_ids.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/trash_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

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
  return replica.read([&](schema::InstanceSpec::Reader s) {
    return update_replica(run, text(s.getProject()), text(s.getName()),
                          {{"description", text(s.getDescription())},
                           {"profiles", to_vector(s.getProfiles())},
                           {"config", to_map(s.getConfig())},
                           {"devices", devices}});
  });
}

// A refresh keeps the old settings. Those of the pool's driver stay.
outcome<void> update_volume_replica(job_run& run, const volume_place& where, const nlohmann::json& source) {
  auto replica = TRY(find_volume(run.context.records(), where));
  auto present = config_in(replica), changes = source.value("config", config_map{});
  for (const auto& entry : present) changes.emplace(entry.first, "");
  std::erase_if(changes, [&](const auto& entry) {
    return entry.second == get(present, entry.first) ||
           !matches_key("backups. security. snapshots. user.", entry.first) ||
           matches_key("user.troupe.replica. user.troupe.failover.", entry.first);
  });
  auto description = source.value("description", "");
  if (changes.empty() && description == replica.read([](auto v) { return text(v.getDescription()); })) return {};
  auto put = TRY(message_from<schema::VolumePut>({{"config", changes}, {"description", description}}));
  return run.perform(role::pools, update_volume{where.pool, where.name, "", {put, run.head_in(where.project)}, true});
}

} // namespace

std::string source_instance::url(const std::string& below) const {
  return in_url(project, "/1.0/instances/" + percent_encoded(name) + below);
}

std::vector<source_instance> replicator::selected(const std::vector<to_instance>& also) {
  std::vector<source_instance> out;
  for (const auto& one : listed_)
    if (has_replica_in(also, one) ||
        (!is_covered_by_cluster(one) &&
         selects_instance(run_.job.config, one.project, one.name, one.shown.value("expanded_config", config_map{}))))
      out.push_back(one);
  for (auto& one : out)
    for (auto& volume : volumes_of(one)) source_pools_[volume.replica.key()].insert(volume.source_pool);
  return out;
}

outcome<void> replicator::check_listed_instances() const {
  return check_listed_names(run_.job.config, "instances", source_names_);
}

config_map replicator::origins() const {
  config_map out;
  for (auto& one : listed_) out[replica_key(one)] = source_instance_origin(one.shown);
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
  auto key = replica_key(of);
  TRY(check_not_elsewhere(run_.with.db.read(), key));
  auto had = find_replica(run_.with.db.read(), run_.job, {table::instances, key}).value_or(replica_state{});
  bool awaits_failover = !of.runs() && had.status == stopped_by_failover;
  replica_state state{source_instance_origin(of.shown),
                      id_on_source(of.url()),
                      id_on_source("/1.0/projects/default"),
                      awaits_failover ? stopped_by_failover : status,
                      now_ns(),
                      had.tested_at};
  TRY(check_replicas(of));
  auto from = run_.is_dry ? remote_view{} : TRY(source_.open_view(of.url()));
  bool has_views = run_.is_dry ? source_.has_extension(views_extension) : !from.name.empty();
  if (!has_views && of.runs() && status != stopped_by_failover)
    run_.report({"Instance " + key, "warning", state.source_id,
                 "It runs on LXD or an older release, so its replica and volumes may not be from one instant"});
  for (const auto& [name, disk] :
       uncovered_host_disks({of.shown.value("expanded_config", config_map{}), of.expanded_devices()}))
    run_.report({"Instance " + key, "warning", state.source_id,
                 "The replica lacks " + title_of_disk(name, disk) + ". Move that data to a custom volume, or add " +
                     guest_path_of_disk(name, disk) + " to backups.exclude"});
  auto done = pull_all(of, state, from);
  source_.close_view(of.url(), from);
  return done;
}

// A volume stays of the instant of its writer's root disk, so an instance that only reads it does not pull it again.
outcome<void> replicator::pull_all(const source_instance& of, const replica_state& state, const remote_view& from) {
  for (const auto& volume : volumes_of(of)) {
    if (!volume.is_writable && pulled_with_writer_.contains(volume.key())) continue;
    bool is_omitted = from.omitted.contains(volume.source_pool + '/' + volume.replica.name);
    if (!run_.is_dry) TRY(pull_volume(of, volume, is_omitted ? remote_view{} : from));
    if (volume.is_writable) pulled_with_writer_.insert(volume.key());
    run_.report({"Storage volume " + volume.replica.key(), "replicate", id_on_source(volume.url),
                 is_omitted ? "not from the same instant as its instance, because another member has it" : ""});
  }
  return run_.is_dry ? outcome<void>{} : pull_instance(of, state, from);
}

outcome<void> replicator::pull_instance(const source_instance& of, const replica_state& state,
                                        const remote_view& from) {
  bool to_trash = TRY(check_instance(of)); // the volumes may have taken hours
  auto before = own_instance(run_.with.db.read(), replica_key(of));
  TRY(before ? grow_replica(run_, *before, of) : expect_replica(run_, replica_key(of)));
  auto settings = settings_of(of);
  config_map config = settings["config"];
  show_replica_state(config, run_.job.name, state);
  settings["config"] = config;
  auto post = settings;
  post.update({{"name", replica_name(of)}, {"type", of.shown.value("type", "")}});
  post["source"] = TRY(source_.offer(from.url_of(of.url())));
  post["source"]["refresh"] = before.has_value();
  auto request = TRY(message_from<schema::CreateInstance>(post));
  auto begun = TRY(TRY(peers())->receive({request, head_for(of.project, of.url(), to_trash)}));
  TRY(run_.context.await(id_of(begun), on_cancel::cancel));
  TRY(settle_replica(of, state, settings));
  if (!before) TRY(expect_replica(run_, ""));
  return update_snapshots(of);
}

// A refresh keeps the old settings. On another server, the replica is the same machine as its source.
outcome<void> replicator::settle_replica(const source_instance& of, const replica_state& state,
                                         const nlohmann::json& settings) {
  auto theirs = of.shown.value("config", config_map{}), identity = identity_keys(theirs);
  std::erase_if(identity, [](auto& entry) { return entry.first.ends_with(".host_name"); });
  TRY(save_replica(
      run_, {table::instances, replica_key(of)}, state, [&](const snapshot& records, const spec_record& replica) {
        auto config = config_in(with_start_protection(replica, true));
        if (source_.is_own_cluster()) return with_config(replica, config);
        config.erase("volatile.apply_template");
        return with_identity(run_.with, records, with_config(replica, config), identity, shown_id_range(theirs));
      }));
  return update_replica(run_, of.project, replica_name(of), settings);
}

std::shared_ptr<const header> replicator::head_for(const std::string& project, const std::string& url,
                                                   bool to_trash) const {
  auto out = std::make_shared<header>(*run_.head_in(project));
  out->former_id = id_on_source(url);
  out->to_trash = to_trash;
  return out;
}

outcome<bool> replicator::hand_over(const source_instance& of) {
  TRY(address(of));
  if (of.shown.value("ephemeral", false)) return fail(fault::unsupported, "It is ephemeral: a stop would delete it");
  TRY(check_replicas(of));
  if (run_.is_dry) return replicate(of, "").map([] { return true; });
  if (!own_instance(run_.with.db.read(), replica_key(of)).has_value()) TRY(replicate(of, of.shown.value("status", "")));
  if (of.runs()) TRY(stop_source(of));
  auto done =
      replicate(of, of.runs() ? stopped_by_failover : "Stopped").and_then([&] { return protect_from_start(of); });
  if (done) return done;
  bool runs_again = of.runs() && source_.change("PUT", of.url("/state"), {{"action", "start"}});
  return fail(done.error().code, done.error().message + (runs_again ? "; it runs on the source again" : ""));
}

outcome<void> replicator::hand_back(const source_instance& of) {
  if (run_.is_dry) return {};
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
  return std::ranges::any_of(replicas,
                             [key = replica_key(of)](auto& one) { return in_project(one.project, one.name) == key; });
}

// The replica notes it first, so that the repeat of an interrupted failover starts it.
outcome<void> replicator::stop_source(const source_instance& of) {
  record_key key{table::instances, replica_key(of)};
  auto state = find_replica(run_.with.db.read(), run_.job, key);
  if (!state) return fail(fault::not_found, "The replica has been deleted");
  state->status = stopped_by_failover;
  TRY(save_replica(run_, key, *state));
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
        matches_key("volatile.base_image volatile.vsock_id volatile.vm.*",
                    entry.first) || // the last two mark a VM of LXD

        ((entry.first.ends_with(".hwaddr") || entry.first == cloud_init_id_key) && !source_.is_own_cluster());
    return entry.first.starts_with("volatile.") && !is_kept;
  });
  config[start_protection] = "true";
  auto devices = of.shown.value("devices", device_map{});
  if (auto pool = run_.setting("pool"); !pool.empty())
    for (auto& [name, device] : of.expanded_devices())
      if (is_root(device) || (is_custom_disk(device) && !source_.is_own_cluster()))
        (devices[name] = device)["pool"] = pool;
  auto profiles = of.shown.value("profiles", std::vector<std::string>{}); // which may have another size here
  auto here = expand(run_.with.db.read(), of.project, profiles, {}, devices).devices;
  for (auto& [name, root] : enlarged_root(here, of)) devices[name] = root;
  if (auto replica = own_instance(run_.with.db.read(), replica_key(of))) // it stays in its pool
    devices = with_root_in(expand(run_.with.db.read(), of.project, profiles, {}, devices).devices, devices,
                           replica->read([](auto s) { return text(s.getPool()); }));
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
    std::string from{get(entry.second, "pool")}, name{disk_source_of(entry.second).volume};
    auto pool = run_.setting("pool").empty() ? from : run_.setting("pool");
    auto path = "/1.0/storage-pools/" + percent_encoded(from) + "/volumes/custom/" + percent_encoded(name);
    out.push_back({from, in_url(of.project, path), place_of(run_.with.db.read(), *run_.head_in(of.project), pool, name),
                   !is_true(get(entry.second, "readonly"))});
  }
  return out;
}

outcome<void> replicator::pull_volume(const source_instance& of, const replicated_volume& volume,
                                      const remote_view& from) {
  const auto& project = of.project;
  auto shown = TRY(source_.call("GET", volume.url));
  bool to_trash = TRY(check_volume(of, volume, shown));
  record_key key{table::custom_volumes, volume.replica.key()};
  auto before = find_volume(run_.with.db.read(), volume.replica);
  auto tested_at = find_replica(run_.with.db.read(), run_.job, key).value_or(replica_state{}).tested_at;
  auto url = in_url(shown.value("project", project), volume.url.substr(0, volume.url.find('?')));
  replica_state state{source_volume_origin(shown, volume.source_pool),
                      id_on_source(url),
                      id_on_source("/1.0/projects/default"),
                      "",
                      now_ns(),
                      tested_at};
  auto config = shown.value("config", config_map{});
  std::erase_if(config, [](auto& entry) { return entry.first.starts_with("volatile."); });
  show_replica_state(config, run_.job.name, state);
  if (!before) TRY(expect_replica(run_, key.second));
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
  post["source"] = TRY(source_.offer(from.url_of(volume.url)));
  post["source"]["refresh"] = before.has_value();
  auto request = TRY(message_from<schema::VolumesPost>(post));
  auto begun = TRY(TRY(peers())->receive(volume.replica.pool, {request, head_for(project, url, to_trash)}));
  TRY(run_.context.await(id_of(begun), on_cancel::cancel));
  TRY(save_replica(run_, key, state));
  if (!before) TRY(expect_replica(run_, ""));
  TRY(update_volume_replica(run_, volume.replica, shown));
  return update_snapshots(of, volume);
}

} // namespace troupe
