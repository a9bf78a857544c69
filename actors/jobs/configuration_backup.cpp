#include "actors/config/server_keys.hpp"
#include "actors/daemon/server.hpp"
#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/recovered_pools.hpp"
#include "actors/jobs/restored_ports.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/members.hpp"
#include "actors/records/usage_totals.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/resources/planner.hpp"
#include "actors/storage/volumes.hpp"
#include "actors/store/restore_plan.hpp"
#include "backends/backup/stored_volume.hpp"
#include "backends/host/replace_file.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/network_acl.capnp.h"
#include "messages/sink.capnp.h"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <list>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// The files of the backup, beside its index. The second has the member's own keys, and the server's certificate.
constexpr const char *database_file = "backup/cluster.backup", *server_file = "backup/server.json";
constexpr const char* certificate_files[] = {"server.key", "server.crt"}; // the certificate makes the pair count

std::string id_in_backup(const cluster_backup& backup, const record_key& of) {
  const auto& ids = backup.records_of(table::resource_ids);
  auto found = ids.find(id_key(of));
  return found == ids.end() ? "" : versioned_id::parse(found->second).id;
}

/// The member that had each instance and volume of the backup, if this cluster has a member of that name.
config_map former_members(const snapshot& records, const cluster_backup& backup) {
  config_map names, out; // `names` is by location
  for (auto& [location, bytes] : backup.records_of(table::members))
    if (auto name = member_record::from_bytes(bytes).read([](auto was) { return text(was.getName()); });
        member_named(records, name))
      names[location] = name;
  for (auto [where, noun] : {std::pair{table::instances, "instance "}, {table::custom_volumes, "storage volume "}})
    for (auto& [key, bytes] : backup.records_of(where))
      if (auto name = names.find(location_of_member(member_at(location_in(where, bytes)))); name != names.end())
        out[noun + key] = name->second;
  return out;
}

/// When each instance and volume of the backup was created. An earlier backup of that name is of a namesake.
config_map creation_times(const cluster_backup& backup) {
  config_map out;
  auto created_at = [](auto record) { return to_rfc3339(record.getCreatedAt()); };
  for (auto& [key, bytes] : backup.records_of(table::instances))
    out["instance " + key] = spec_record::from_bytes(bytes).read(created_at);
  for (auto& [key, bytes] : backup.records_of(table::custom_volumes))
    out["storage volume " + key] = volume_record::from_bytes(bytes).read(created_at);
  return out;
}

/// The titles that the configuration has for the subjects of stored backups, by the backup's ID. A rename changes them.
config_map titles_of_backups(const cluster_backup& backup, const std::vector<stored_backup>& stored) {
  std::multimap<std::string, std::string> titles; // by ID, and by origin
  for (auto [where, noun] : {std::pair{table::instances, "instance "}, {table::custom_volumes, "storage volume "}})
    for (const auto& [key, bytes] : backup.records_of(where))
      for (const auto& known_as : {id_in_backup(backup, {where, key}), backup_origin(where, bytes)})
        if (!known_as.empty()) titles.emplace(known_as, noun + key);
  config_map out;
  for (const auto& one : stored)
    if (const auto& known_as = one.of.id.empty() ? one.of.origin : one.of.id;
        one.of.type != "server" && titles.count(known_as) == 1)
      out[one.id] = titles.find(known_as)->second;
  return out;
}

/// A drill's project, network and ACL have one name.
bool is_drill_in_backup(const cluster_backup& backup, const std::string& name) {
  const auto& projects = backup.records_of(table::projects);
  return projects.contains(name) &&
         is_in_drill(name, config_in(message<schema::ProjectSpec>::from_bytes(projects.at(name))));
}

/// Without what no job stores: test copies, and the server's own volumes.
std::vector<std::string> data_to_recover(const snapshot& records, const cluster_backup& backup) {
  auto out = data_missing_from(records, backup);
  for (const auto& [key, bytes] : backup.records_of(table::instances))
    if (spec_record::from_bytes(bytes).read(is_verification)) std::erase(out, "instance " + key);
  for (const auto& [key, bytes] : backup.records_of(table::custom_volumes))
    if (auto volume = volume_record::from_bytes(bytes);
        !check_not_server_volume(volume) || is_in_drill(place_of(volume).project, config_in(volume)))
      std::erase(out, "storage volume " + key);
  return out;
}

// The server that had the job may still run it.
std::string as_paused_job(const std::string& bytes) {
  auto job = message<schema::JobSpec>::from_bytes(bytes);
  auto config = config_in(job);
  config["paused"] = "true";
  config.erase("claim");
  return std::string{with_config(job, config).bytes()};
}

constexpr const char* empty_acl_key = "user.troupe.recovering"; // a repeated restore still adds its rules

std::string as_empty_acl(const std::string& bytes) {
  auto acl = changed(message<schema::NetworkAcl>::from_bytes(bytes), [](auto it) {
    it.initEgress(0);
    it.initIngress(0);
  });
  return std::string{with_config(acl, {{empty_acl_key, "true"}}).bytes()};
}

class configuration_restorer {
public:
  configuration_restorer(job_run& run, const cluster_backup& backup) : run_{run}, backup_{backup} {}

  // One resource may need another, in either order, so what has failed is tried again while anything succeeds.
  outcome<void> restore(const nlohmann::json& server) {
    auto stored = TRY(in_repository(run_, list_backups));
    run_.context.metadata["titles"] = dump_json(nlohmann::json(titles_of_backups(backup_, stored)));
    add_pools();
    for (auto& kind : resource_kinds())
      if (kind.lineage().front()->type != "storage_pool") add_resources(kind);
    for (auto [where, noun] : {std::pair{table::certificates, "certificate "}, {table::identities, "identity "}})
      for (auto& [key, bytes] : backup_.records_of(where)) add_record(noun + key, {where, key, bytes});
    if (!is_clustered(records())) add_certificate(server);
    if (!is_clustered(records())) add_server_volumes();
    add_server_keys(server);
    add_usage_totals();
    std::vector<std::string> created;
    auto succeeds = [&](missing_part& part) {
      if ((part.result = run_.is_dry ? part.validate() : part.create())) created.push_back(part.title);
      return part.result.has_value();
    };
    while (!run_.context.is_cancelled() && parts_.remove_if(succeeds) > 0) continue;
    for (const auto& part : parts_)
      if (part.create_empty && !run_.context.is_cancelled())
        run_.note("Cannot create the " + part.title, part.create_empty());
    while (!run_.context.is_cancelled() && parts_.remove_if(succeeds) > 0) continue;
    for (auto& part : parts_) run_.note("Cannot restore the " + part.title, part.result);
    if (adopts_) run_.note("The surviving pools", adopt_pool_contents(run_, adopted_));
    if (is_recovering_ && !run_.is_dry) run_.note("Cannot restore the addresses on OVN networks", restore_ports());
    run_.context.metadata["adopted"] = dump_json(nlohmann::json(adopted_));
    run_.context.metadata["obstacles"] = dump_json(nlohmann::json(obstacles()));
    run_.context.metadata["created"] = dump_json(nlohmann::json(created));
    run_.context.metadata["missing"] = dump_json(nlohmann::json(data_to_recover(records(), backup_)));
    run_.context.metadata["missing_host_paths"] = dump_json(nlohmann::json(TRY(missing_host_paths())));
    run_.context.metadata["members"] = dump_json(nlohmann::json(former_members(records(), backup_)));
    run_.context.metadata["creation_times"] = dump_json(nlohmann::json(creation_times(backup_)));
    return run_.result();
  }

private:
  struct missing_part {
    std::string title;
    std::function<outcome<void>()> create;
    std::function<outcome<void>()> validate = [] { return outcome<void>{}; };
    outcome<void> result = {};
    std::function<outcome<void>()> create_empty = {}; // of an ACL, which may need what needs it
  };

  snapshot records() const { return run_.with.db.read(); }

  outcome<void> request(role whom, question<operation_record> what) const {
    return run_.perform(whom, std::move(what));
  }

  void add_pools() {
    for (auto& [name, bytes] : backup_.records_of(table::pools)) {
      if (records().get(table::pools, name)) continue;
      auto pool = plan_recovered_pool(run_, message<schema::PoolSpec>::from_bytes(bytes), adopts_);
      adopted_.insert(adopted_.end(), pool.contents.begin(), pool.contents.end());
      auto create = [this, pool, record = write{table::pools, name, bytes}] {
        return assume(record, create_recovered_pool(run_, pool));
      };
      parts_.push_back(
          {"storage pool " + name + (pool.has_survived ? " (it has survived, with its data)" : ""), create, create});
    }
  }

  /// A dry run goes on as if the record had been created.
  outcome<void> assume(const write& record, const outcome<void>& valid) {
    if (valid && run_.is_dry) planned_.push_back(record);
    return valid;
  }

  /// Why instances and volumes of the configuration cannot be restored, by title. The data of a missing pool may have
  /// survived, so an older copy must not take its place in another pool.
  config_map obstacles() const {
    auto then = records();
    auto planned = planned_;
    config_map out;
    auto check_pool = [&](auto record) {
      return then.get(table::pools, view(record.getPool()))
                 ? outcome<void>{}
                 : fail(fault::not_found, "Its pool " + text(record.getPool()) + " is missing");
    };
    for (const auto& [key, bytes] : backup_.records_of(table::custom_volumes))
      planned.push_back(put(table::custom_volumes, key, changed(volume_record::from_bytes(bytes), [&](auto v) {
                              v.setLocation(own_location(then));
                            })));
    then.add(planned);
    for (const auto& [key, bytes] : backup_.records_of(table::custom_volumes))
      if (auto valid = volume_record::from_bytes(bytes).read(check_pool); !valid)
        out["storage volume " + key] = valid.error().message;
    for (const auto& [key, bytes] : backup_.records_of(table::instances)) {
      auto valid = spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader s) {
        if (!run_.is_dry || !check_pool(s)) return check_pool(s);
        instance_draft draft{s.getProject(),        s.getName(),           s.getType(), to_vector(s.getProfiles()),
                             to_map(s.getConfig()), to_map(s.getDevices())};
        draft.carried_over = true;
        return admit(then, run_.context.head->who, draft).map([](auto&&) {});
      });
      if (!valid) out["instance " + key] = valid.error().message;
    }
    return out;
  }

  /// The paths of this host that instances of the configuration have written to without a backup, by their titles.
  config_map uncovered_host_paths() const {
    auto then = records();
    then.add(planned_);
    auto members = former_members(then, backup_);
    auto here = own_name(then, "");
    config_map out;
    for (const auto& [key, bytes] : backup_.records_of(table::instances)) {
      if (get(members, "instance " + key, here) != here) continue;
      auto effective = spec_record::from_bytes(bytes).read([&](auto s) { return expand(then, s); });
      for (const auto& [name, disk] : uncovered_host_disks(effective))
        out[title_of_disk(name, disk) + " of the instance " + key] = get(disk, "source");
    }
    return out;
  }

  outcome<std::vector<std::string>> missing_host_paths() const {
    auto paths = uncovered_host_paths();
    return run_.context.blocking([&]() -> outcome<std::vector<std::string>> {
      std::vector<std::string> out;
      for (const auto& [title, path] : paths)
        if (path.starts_with('/') && access(path.c_str(), F_OK) != 0) out.push_back(title);
      return out;
    });
  }

  /// The server creates the project default, and each project's profile default. Whether that one is still untouched,
  /// or is an ACL that waits for its rules.
  static bool is_untouched_default(const resource_id& id, std::string_view now) {
    if (id.kind->type == "network_acl")
      return config_in(message<schema::NetworkAcl>::from_bytes(now)).contains(empty_acl_key);
    if (id.names.back() != "default") return false;
    if (id.kind->type == "profile")
      return message<schema::ProfileSpec>::from_bytes(now).read(
          [](auto profile) { return profile.getConfig().size() == 0 && profile.getDevices().size() == 0; });
    return id.kind->type == "project" && message<schema::ProjectSpec>::from_bytes(now).read([](auto project) {
      return std::ranges::all_of(to_map(project.getConfig()),
                                 [](auto& key) { return key.first.starts_with("features."); });
    });
  }

  static std::string with_secrets_in_config(const std::string& sink) {
    auto merged = changed(message<schema::SinkSpec>::from_bytes(sink), [](schema::SinkSpec::Builder spec) {
      auto config = to_map(spec.asReader().getConfig());
      config.merge(to_map(spec.asReader().getSecrets()));
      fill(spec.initConfig(count(config)), config);
    });
    return std::string{merged.bytes()};
  }

  outcome<void> create_resource(const resource_id& id, const std::string& bytes) const {
    bool exists =
        records().get(id.place().first, id.key()).has_value() || std::ranges::any_of(planned_, [&](const write& one) {
          return record_key{one.where, one.key} == id.place();
        });
    auto names = id.names;
    if (!exists) names.pop_back();
    auto stored = id.kind->type == "sink" ? with_secrets_in_config(bytes) : bytes;
    if (is_job_table(table_of(*id.kind))) stored = as_paused_job(bytes);
    auto head = std::make_shared<header>(*run_.head_in(id.kind->in_project() ? id.project : "default"));
    if (!is_job_table(table_of(*id.kind))) head->former_id = id_in_backup(backup_, id.place());
    auto change = read_spec(*id.kind, stored, [&](capnp::DynamicStruct::Reader spec) {
      return change_resource{
          head, *id.kind, exists ? change_verb::UPDATE : change_verb::CREATE, {.names = names, .body = spec}};
    });
    if (!run_.is_dry) return request(role::resources, change);
    return run_.context.blocking([&]() -> outcome<void> {
      auto then = records();
      then.add(planned_);
      if (!then.get(table::projects, head->project)) return fail(fault::not_found, "Project not found");
      return plan_resource(run_.with, then, change).map([](auto&&) {});
    });
  }

  void add_resources(const resource_kind& kind) {
    // A job that ran now would store the incomplete server as its latest backup.
    if (kind.type == "backup_job" && is_recovering_ && !run_.is_dry) return;
    for (auto& [key, bytes] : backup_.records_of(table_of(kind))) {
      auto id = resource_id::of_key(kind, key);
      if (is_drill_in_backup(backup_, id.project) || is_drill_in_backup(backup_, id.names.front())) continue;
      auto now = unchanged(records(), table_of(kind), key).value;
      if (now && (!is_untouched_default(id, *now) || is_untouched_default(id, bytes))) continue;
      auto create = [this, id, &was = bytes] {
        return assume({id.place().first, id.key(), was}, create_resource(id, was));
      };
      parts_.push_back({kind.noun() + ' ' + key, create, create});
      if (kind.type == "network_acl" && !now)
        parts_.back().create_empty = [this, id, empty = as_empty_acl(bytes)] {
          return assume({id.place().first, id.key(), empty}, create_resource(id, empty));
        };
    }
  }

  void add_record(const std::string& title, const write& record) {
    if (records().get(record.where, record.key)) return;
    parts_.push_back({title, [this, record] {
                        return run_.context.commit_planned([&](const snapshot&) { return batch{{}, {record}}; });
                      }});
  }

  // ACLs and forwards have the instances' dynamic addresses.
  outcome<void> restore_ports() const {
    for (const auto& stored : backup_.records_of(table::ovn)) {
      auto plan = [&](const snapshot& now) { return plan_restored_port(now, stored.first, stored.second); };
      if (!plan(records()).writes.empty()) TRY(run_.context.commit_planned(plan));
    }
    return {};
  }

  void add_usage_totals() {
    batch missing;
    for (const auto& [key, bytes] : backup_.records_of(table::counters))
      if (key.starts_with(usage_totals_key) && !records().get(table::counters, key))
        missing.writes.push_back({table::counters, key, bytes});
    if (missing.writes.empty()) return;
    parts_.push_back({"usage totals", [this, missing] {
                        return run_.context.commit_planned([&](const snapshot&) { return missing; });
                      }});
  }

  // A server that has its own certificate keeps it: clients may know it already.
  void add_certificate(const nlohmann::json& server) {
    auto directory = run_.with.dir.path + '/';
    if (!server.contains("server.crt") || access((directory + "server.crt").c_str(), F_OK) == 0) return;
    parts_.push_back({"server certificate", [directory, &server]() -> outcome<void> {
                        for (auto* file : certificate_files) {
                          TRY(replace_file(directory + file, server.value(file, "")));
                          if (fsync(TRY(open_path(directory + file, O_RDONLY)).get()) != 0)
                            return fail_errno(errno, "Cannot write " + directory + file);
                        }
                        return sync_folder(directory);
                      }});
  }

  void add_server_volumes() {
    for (const auto& [key, bytes] : backup_.records_of(table::custom_volumes)) {
      auto volume = volume_record::from_bytes(bytes);
      if (check_not_server_volume(volume) || records().get(table::custom_volumes, key) ||
          std::ranges::count(adopted_, "storage volume " + key) > 0)
        continue;
      parts_.push_back(
          {"empty storage volume " + key,
           [this, where = place_of(volume), config = config_in(volume)]() mutable -> outcome<void> {
             std::erase_if(config, [](const auto& entry) { return entry.first.starts_with("volatile."); });
             auto post = TRY(message_from<schema::VolumesPost>({{"name", where.name}, {"config", config}}));
             return request(role::pools, create_volume{where.pool, {post, run_.head_in(where.project)}});
           }});
    }
  }

  void add_server_keys(const nlohmann::json& server) {
    auto keys = is_clustered(records()) ? config_map{} : server.value("config", config_map{});
    keys.insert(backup_.records_of(table::config).begin(), backup_.records_of(table::config).end());
    for (auto& [key, value] : keys) {
      auto* row = find_server_key(key);
      if (!row || key.starts_with("cluster.") || records().get(table_of_server_key(key), key)) continue;
      if (key == "core.trust_password") { // stored as a hash
        add_record("server key " + key, {table::config, key, value});
        continue;
      }
      change_server_config change{run_.head_in("default"), {{key, value}}, true};
      parts_.push_back({"server key " + key, [this, change] { return request(role::server, change); }});
    }
  }

  job_run& run_;
  const cluster_backup& backup_;
  std::list<missing_part> parts_;
  const bool is_recovering_ = !run_.setting("user.troupe.recovering").empty(),
             adopts_ = is_recovering_ && !is_clustered(records());
  std::vector<std::string> adopted_;
  std::vector<write> planned_;
};

} // namespace

outcome<void> store_configuration(job_run& run) {
  run.show("The configuration");
  nlohmann::json server{{"config", nlohmann::json::object()}};
  run.with.db.read().scan(table::member_config, "", [&](std::string_view key, std::string_view value) {
    server["config"][std::string{key}] = value;
    return true;
  });
  for (auto* file : certificate_files)
    if (auto content = read_whole_file(run.with.dir.path + '/' + file)) server[file] = *content;
  backup_content content;
  auto& files = content.mounts;
  files.push_back(TRY(text_mount("backup/index.yaml", "type: server\n")));
  files.push_back(TRY(text_mount(database_file, encode_cluster_backup(run.with.db.read()))));
  files.push_back(TRY(text_mount(server_file, dump_json(server, {.indent = 2}))));
  backup_identity of{.host = run.setting("host"),
                     .job = run.job.name,
                     .type = "server",
                     .origin = backup_origin(run.job),
                     .server = installation_id(run.context.records())};
  return in_repository(run, store_backup, of, content, nullptr).map([](auto&&) {});
}

// A recovery asks for each of its instances, so the file is kept.
outcome<std::optional<spec_record>> instance_in_configuration(job_run& run, const std::string& id,
                                                              const std::string& key) {
  TRY(check_backup_id(id));
  auto path = backup_cache_of(run.with) + '/' + run.job.name + "/configuration-" + id;
  auto bytes = read_whole_file(path).value_or("");
  if (bytes.empty()) {
    bytes = TRY(read_stored_text(run, id, '/' + std::string{database_file}));
    TRY(replace_file(path, bytes));
  }
  auto backup = TRY(run.context.blocking([&] { return decode_cluster_backup(bytes); }));
  const auto& all = backup.records_of(table::instances);
  return all.contains(key) ? std::optional{spec_record::from_bytes(all.at(key))} : std::nullopt;
}

outcome<void> restore_configuration(job_run& run, const std::string& id) try {
  auto read = [&](const char* file) { return read_stored_text(run, id, '/' + std::string{file}); };
  auto backup = TRY(decode_cluster_backup(TRY(read(database_file))));
  auto server = TRY(parse_json_text(TRY(read(server_file))));
  return configuration_restorer{run, backup}.restore(server);
} catch (const kj::Exception& damage) {
  return fail(fault::corrupt, std::string{"The backup has a damaged record: "} + damage.getDescription().cStr());
}

} // namespace troupe
