#include "actors/events/subscription.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/location.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr std::chrono::milliseconds container_trial{5'000}, vm_boot_patience{600'000};

// What a guest needs to boot. Nothing here reaches the host, the network or another instance's volumes.
constexpr std::string_view verification_keys =
    "boot.mode boot.profile boot.emulation boot.machine_type image. agent. environment. cloud-init. user. "
    "limits.memory limits.cpu limits.processes security.nesting "
    "security.privileged security.secureboot security.csm security.idmap.isolated security.idmap.size";

backup_index isolated_index(const snapshot& records, const backup_index& index, const std::string& project,
                            const std::string& job) {
  auto out = index;
  out.what.instance = changed(index.what.instance, [&](schema::InstanceSpec::Builder spec) {
    auto was = spec.asReader();
    auto [config, devices, home] =
        expand(records, project, to_vector(was.getProfiles()), to_map(was.getConfig()), to_map(was.getDevices()));
    std::erase_if(config, [](auto& entry) { return !matches_key(verification_keys, entry.first); });
    std::erase_if(devices, [](auto& entry) { return !is_root(entry.second) && get(entry.second, "type") != "tpm"; });
    config.insert_or_assign("boot.autostart", "false");
    config.insert_or_assign(verification_key, job);
    spec.initProfiles(0);
    spec.setEphemeral(false);
    fill(spec.initConfig(count(config)), config);
    fill(spec.initDevices(count(devices)), devices);
  });
  return out;
}

/// A VM has booted when its agent answers, and a container when it still runs after some seconds.
outcome<void> boot_restored(job_run& run, const std::string& name, bool is_vm) {
  constexpr uint32_t credits = 1000;
  auto stopped = std::make_shared<completion>(), answered = std::make_shared<completion>();
  open_subscription wanted;
  wanted.filter.subjects = {"default.instance." + name + ".>"};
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
  auto start = change_to("default", "start");
  start.head = run.head_in("default");
  TRY(run.perform(role::instances, letter_to_instance{{"default", name}, start}));
  auto is_late = fiber::current()->alarm(is_vm ? vm_boot_patience : container_trial);
  TRY(run.context.wait([&] { return stopped->is_complete() || answered->is_complete() || *is_late; }));
  if (auto self = find_member(run.with.db.read(), run.context.self());
      stopped->is_complete() && self && is_evacuated(*self))
    return fail(fault::wrong_state, "The cluster member was evacuated during the boot");
  if (stopped->is_complete()) return fail(fault::backend_failed, "The restored instance stopped during its boot");
  if (is_vm && !answered->is_complete()) return fail(fault::timed_out, "The agent of the restored VM did not start");
  return {};
}

outcome<void> try_backup(job_run& run, const stored_backup& backup) {
  auto request = TRY(instance_import_of(run, TRY(read_stored_index(run, backup.id)), "default"));
  request.name = verification_prefix + random_hex(6);
  request.index = std::make_shared<const backup_index>(
      isolated_index(run.with.db.read(), *request.index, backup.of.project, run.job.name));
  TRY(run.perform(role::instances, request));
  auto booted = boot_restored(run, request.name, request.index->what.is_machine());
  auto deleted = delete_verifications(run);
  return booted ? deleted : booted;
}

/// The latest backup of the instance or volume, also from before a rename. `backups`: the job's, newest first.
outcome<stored_backup> latest_backup_of(job_run& run, const std::vector<stored_backup>& backups, const std::string& key,
                                        const std::string& origin) {
  for (auto& backup : backups) {
    auto& of = backup.of;
    if (of.origin == origin) return backup;
    if (in_project(of.project, of.pool.empty() ? of.name : in_project(of.pool, of.name)) != key) continue;
    // A recovery gives everything a new origin, which its paused jobs cannot have stored.
    if (is_paused(run.job) || TRY(stored_origin(run, backup)) == origin) return backup;
  }
  return fail(fault::not_found, "The repository has no backup of it");
}

/// Notes each selected instance and volume that has no backup. Returns the instances' latest backups by their keys.
outcome<std::map<std::string, stored_backup>> find_selected_backups(job_run& run, const backup_selection& selected) {
  auto backups = TRY(in_repository(run, list_backups));
  std::erase_if(backups, [&](auto& one) { return one.of.job != run.job.name || one.of.host != run.setting("host"); });
  std::ranges::reverse(backups);
  if (stores_configuration(run) && std::ranges::none_of(backups, [](auto& one) { return one.of.type == "server"; }))
    run.note("The configuration", fail(fault::not_found, "The repository has no backup of it"));
  for (auto& key : selected.volumes)
    if (auto volume = own_volume(run.with.db.read(), key))
      run.note("Storage volume " + key, latest_backup_of(run, backups, key, backup_origin(*volume)).map([](auto&&) {}));
  std::map<std::string, stored_backup> out;
  for (auto& key : selected.instances)
    if (auto spec = own_instance(run.with.db.read(), key))
      run.note("Instance " + key,
               latest_backup_of(run, backups, key, backup_origin(*spec)).map([&](const stored_backup& found) {
                 out[key] = found;
               }));
  return out;
}

void boot_backups(job_run& run, const std::map<std::string, stored_backup>& latest) {
  size_t booted = 0;
  auto boot = [&](const std::string& key, const stored_backup& backup) {
    run.show("Booting the backup of " + key);
    auto done = try_backup(run, backup);
    booted += done ? 1 : 0;
    run.note("Instance " + key, done);
  };
  std::vector<job_task> items;
  items.reserve(latest.size());
  for (auto& [key, backup] : latest) items.push_back({std::bind_front(boot, key, backup)});
  run.for_each({"boot", "Boot the backups"}, "instances", items);
  run.context.metadata["booted"] = std::to_string(booted);
}

/// This member has stored nothing, and another has.
bool is_left_to_other_members(const snapshot& records, const job_record& job) {
  auto has_stored = [&](member_id member) {
    return stored_job_state(records, job, member).read([](auto s) { return s.hasRepository(); });
  };
  return !has_stored(own_member(records)) && std::ranges::any_of(members_of_job(records, job), has_stored);
}

} // namespace

outcome<void> delete_verifications(job_run& run) {
  std::vector<std::string> names;
  each_own_instance(run.with.db.read(), in_project("default", verification_prefix), [&](auto&, auto spec) {
    if (get(to_map(spec.getConfig()), verification_key) == run.job.name) names.push_back(text(spec.getName()));
  });
  for (auto& name : names) {
    auto ask_instance = [&](auto request) {
      return run.context.run(role::instances, letter_to_instance{{"default", name}, request}, on_cancel::finish);
    };
    static_cast<void>(ask_instance(change_to("default", "stop", -1, true))); // it may not run
    TRY(ask_instance(delete_instance{run.head_in("default")}));
  }
  return {};
}

outcome<void> verify_backups(job_run& run) {
  TRY(delete_verifications(run));
  auto selected = select_for_backup(run.with.db.read(), run.job);
  run.note("The selection", selected.completeness);
  bool stores_nothing = selected.instances.empty() && selected.volumes.empty() && !stores_configuration(run);
  if (stores_nothing && is_left_to_other_members(run.with.db.read(), run.job)) return run.result();
  TRY(run.context.step({"check", "Check the repository"}, [&]() -> outcome<void> {
    TRY(in_repository(run, open_repository));
    TRY(in_repository(run, check_repository_keys));
    run.show("Checking the repository");
    return in_repository(run, check_repository, parse_number<int>(run.setting("verify.data")).value_or(0));
  }));
  auto latest = TRY(find_selected_backups(run, selected));
  if (is_true(run.setting("verify.boot"))) boot_backups(run, latest);
  return run.result();
}

} // namespace troupe
