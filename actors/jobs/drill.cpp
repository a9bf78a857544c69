#include "actors/jobs/drill.hpp"

#include "actors/events/subscription.hpp"
#include "actors/instances/instance.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/trash_room.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/config_key.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/network_acl.capnp.h"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::chrono::milliseconds container_trial{5'000}, vm_boot_patience{600'000};

// What a guest needs to boot. Nothing here reaches the host, the network or another instance's volumes.
constexpr std::string_view verification_keys =
    "boot.mode boot.profile boot.emulation boot.machine_type image. agent. environment. cloud-init. user. "
    "limits.memory limits.cpu limits.processes security.nesting "
    "security.privileged security.secureboot security.csm security.idmap.isolated security.idmap.size";

/// Its pool, and its volume as steps name it.
std::pair<std::string, std::string> volume_of_original(const spec_record& instance) {
  return instance.read([](auto s) {
    return std::pair{text(s.getPool()),
                     volume_word(s.getType(), instance_key(view(s.getProject()), view(s.getName())))};
  });
}
std::pair<std::string, std::string> volume_of_original(const volume_record& volume) {
  return {place_of(volume).pool, place_of(volume).volume(content_of(volume))};
}

template <class Body>
outcome<void> create_for_drill(job_run& run, const char* type, nlohmann::json body) {
  body["name"] = drill_name(run);
  body["description"] = "Drill of the job " + run.job.name;
  body["config"][verification_key] = run.job.name;
  return run.perform(role::resources, resource_request(type, change_verb::CREATE, {}, TRY(message_from<Body>(body)),
                                                       run.head_in("default")));
}

template <class Spec>
outcome<void> delete_of_drill(job_run& run, const char* type) {
  resource_id id{find_resource_kind(type), "default", {drill_name(run)}};
  auto spec = load<Spec>(run.context.records(), id.place().first, id.key());
  if (!spec || config_in(*spec)[verification_key] != run.job.name) return {};
  return run.context.run(role::resources,
                         change_resource{run.head_in("default"), *id.kind, change_verb::REMOVE, {.names = id.names}},
                         on_cancel::finish);
}

// The ACL's own name stands for the copies. Of the host they reach only DHCP and DNS.
outcome<void> create_drill_site(job_run& run) {
  auto name = drill_name(run);
  auto rule = [&](const char* side) {
    return nlohmann::json::array({config_map{{"action", "allow"}, {"state", "enabled"}, {side, name}}});
  };
  TRY(create_for_drill<schema::ProjectsPost>(run, "project",
                                             {{"config", config_map{{"features.storage.volumes", "true"}}}}));
  TRY(create_for_drill<schema::NetworkAcl>(run, "network_acl",
                                           {{"ingress", rule("source")}, {"egress", rule("destination")}}));
  config_map network{{"ipv4.address", "auto"},
                     {"ipv4.nat", "false"},
                     {"ipv4.routing", "false"},
                     {"ipv6.address", "none"},
                     {"security.acls", name}};
  return create_for_drill<schema::NetworksPost>(run, "network", {{"type", "bridge"}, {"config", network}});
}

class drill_copies {
public:
  drill_copies(job_run& run, const drill_source& source) : run_{run}, source_{source} {}

  void add(const record_key& original) {
    run_.show(item_title(original));
    if (original.first == table::instances)
      report(original, start_instance(original.second));
    else
      static_cast<void>(volume(original.second)); // it is listed
  }

private:
  // Other projects can have the same names.
  static std::string name_of_copy(const std::string& key) {
    constexpr size_t kept = 56;
    auto name = key.substr(key.rfind('/') + 1);
    return key.starts_with("default/") ? name : name.substr(0, kept) + '-' + sha256_hex(key).substr(0, 6);
  }

  void report(const record_key& original, const outcome<void>& done) {
    run_.report({item_title(original), original.first == table::instances ? "boot" : "restore", "",
                 "as " + in_project(project_, name_of_copy(original.second))},
                done.and_then([&] { return source_.record_success(original); }));
  }

  outcome<volume_place> volume(const std::string& key) {
    volume_place copy{project_, std::string{split(key, '/').at(1)}, name_of_copy(key)};
    if (!volumes_.contains(key))
      report({table::custom_volumes, key},
             volumes_[key] = check_space_for_test(run_, {table::custom_volumes, key}).and_then([&] {
               return source_.create_volume(
                   key, copy, {{verification_key, run_.job.name}, {"security.protection.delete", "false"}});
             }));
    return volumes_[key].map([&] { return copy; });
  }

  outcome<void> start_instance(const std::string& key) {
    auto found = TRY(source_.find_instance(key));
    auto settings = isolated_settings(found.settings, run_.job.name);
    for (auto& [name, device] : found.settings.devices) {
      if (device["type"] == "nic") settings.devices[name] = {{"type", "nic"}, {"network", project_}};
      if (device["type"] == "nic" && device.contains("name")) settings.devices[name]["name"] = device["name"];
      if (!found.volumes.contains(name)) continue;
      auto copy = TRY(volume(found.volumes[name]));
      set_volume_of_disk(device, copy);
      settings.devices[name] = device;
    }
    TRY(check_space_for_test(run_, {table::instances, key}));
    TRY(found.create(name_of_copy(key), settings));
    return boot_test_copy(run_, project_, name_of_copy(key), found.is_vm);
  }

  job_run& run_;
  const drill_source& source_;
  const std::string project_ = drill_name(run_);
  std::map<std::string, outcome<void>> volumes_;
};

} // namespace

expansion isolated_settings(expansion settings, const std::string& job) {
  std::erase_if(settings.config, [](auto& entry) {
    return !matches_key(verification_keys, entry.first) || entry.first.starts_with("user.troupe.");
  });
  std::erase_if(settings.devices,
                [](auto& entry) { return !is_root(entry.second) && get(entry.second, "type") != "tpm"; });
  settings.config["boot.autostart"] = "false";
  settings.config[verification_key] = job;
  return settings;
}

outcome<void> boot_test_copy(job_run& run, const std::string& project, const std::string& name, bool is_vm) {
  constexpr uint32_t credits = 1000;
  auto stopped = std::make_shared<completion>(), answered = std::make_shared<completion>();
  open_subscription wanted;
  wanted.filter.subjects = {subject_part(project) + ".instance." + name + ".>"};
  wanted.filter.types = {"lifecycle"};
  wanted.deliver = [stopped, answered](const delivery& what) {
    if (what.what != delivery::kind::event) return;
    auto action = what.event.read([](auto event) { return text(event.getAction()); });
    if (action == "instance-agent-started") answered->complete();
    if (has_word("instance-shutdown instance-stopped instance-panicked", action)) stopped->complete();
  };
  wanted.ended = [](const error&) {};
  auto events = TRY(run.context.ask<subscription_ptr>(role::events, wanted));
  events->grant(credits);
  auto start = change_to(project, "start");
  start.head = run.head_in(project);
  TRY(run.perform(role::instances, letter_to_instance{{project, name}, start}));
  auto is_late = fiber::current()->alarm(is_vm ? vm_boot_patience : container_trial);
  TRY(run.context.wait([&] { return stopped->is_complete() || answered->is_complete() || *is_late; }));
  if (auto self = find_member(run.with.db.read(), run.context.self());
      stopped->is_complete() && self && is_evacuated(*self))
    return fail(fault::wrong_state, "The cluster member was evacuated during the boot");
  if (stopped->is_complete()) return fail(fault::backend_failed, "The restored instance stopped during its boot");
  if (is_vm && !answered->is_complete()) return fail(fault::timed_out, "The agent of the restored VM did not start");
  return {};
}

outcome<void> delete_test_copies(job_run& run, const std::string& beginning) {
  std::vector<to_instance> copies;
  each_own_instance(run.with.db.read(), beginning, [&](auto&, auto spec) {
    if (get(to_map(spec.getConfig()), verification_key) == run.job.name)
      copies.push_back({spec.getProject(), spec.getName()});
  });
  for (const auto& copy : copies) {
    auto ask_instance = [&](auto request) {
      return run.context.run(role::instances, letter_to_instance{copy, request}, on_cancel::finish);
    };
    static_cast<void>(ask_instance(stop_request(copy.project, forced_stop))); // it may not run
    TRY(ask_instance(delete_instance{run.head_in(copy.project)}));
  }
  return {};
}

outcome<void> check_space_for_test(const job_run& run, const record_key& original) {
  auto record = unchanged(run.context.records(), original.first, original.second).value;
  if (!record) return {};
  auto [pool, volume] = original.first == table::instances ? volume_of_original(spec_record::from_bytes(*record))
                                                           : volume_of_original(volume_record::from_bytes(*record));
  auto driver = TRY(await_driver(run.with, pool));
  auto bytes = run.context.blocking([&, id = volume_named(volume)] { return driver->usage(id); }).value_or(0);
  auto space = TRY(run.context.blocking([&] { return writable_space(*driver); }));
  if (space.used + bytes + bytes / 10 < space.total) return {};
  return fail(fault::too_large, "The pool " + pool + " has no space for a test copy");
}

std::string drill_name(const job_run& run) {
  return drill_prefix + sha256_hex(run.job.url() + ' ' + std::to_string(run.with.db.identity())).substr(0, 8);
}

outcome<void> run_drill(job_run& run, const drill_source& source) {
  if (source.originals.empty()) return fail(fault::not_found, "The drill selects nothing on this server");
  if (run.context.records().get(table::projects, drill_name(run)))
    return fail(fault::wrong_state,
                "The project " + drill_name(run) + " of an earlier drill still exists; end that drill first");
  auto site = run.context.step({"site", "Create the isolated network"}, [&] { return create_drill_site(run); });
  run.note("The isolated network", site);
  drill_copies copies{run, source};
  std::vector<job_task> tasks;
  std::ranges::transform(source.originals, std::back_inserter(tasks),
                         [&](const auto& one) { return job_task{[&] { copies.add(one); }}; });
  if (site) run.for_each({"copies", "Start the copies"}, "copies", tasks);
  if (site && !run.context.is_cancelled() && run.post.read([](auto p) { return p.getKeep(); }))
    run.context.metadata["project"] = dump_json(nlohmann::json(drill_name(run)));
  else
    run.note("The end of the drill", end_drill(run));
  return run.result();
}

outcome<void> end_drill(job_run& run) {
  auto project = drill_name(run);
  TRY(delete_test_copies(run, project + '/'));
  std::vector<volume_place> volumes;
  each_own_volume(run.context.records(), project + '/', [&](auto&, const volume_record& volume) {
    if (config_in(volume)[verification_key] == run.job.name) volumes.push_back(place_of(volume));
  });
  for (const auto& one : volumes)
    TRY(run.context.run(role::pools, delete_volume{one.pool, one.name, run.head_in(project)}, on_cancel::finish));
  TRY(delete_of_drill<schema::NetworkSpec>(run, "network"));
  TRY(delete_of_drill<schema::NetworkAcl>(run, "network_acl"));
  return delete_of_drill<schema::ProjectSpec>(run, "project");
}

} // namespace troupe
