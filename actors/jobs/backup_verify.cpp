#include "actors/jobs/backups.hpp"
#include "actors/jobs/drill.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/jobs/repository_state.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

/// The job's latest backups.
class backup_finder {
public:
  backup_finder(const job_run& run, const std::vector<stored_backup>& all)
      : run_{run}, latest_{latest_backups(run, all)} {
    for (auto owner = owner_of_backups(run); const auto& one : all)
      if (const auto& of = one.of;
          is_paused(run.job) && owner.has_names_of(one) && of.server.empty()) // its recovery has given it a new ID
        latest_[in_project(of.project, of.pool.empty() ? of.name : in_project(of.pool, of.name))] = one;
  }

  outcome<stored_backup> find(const std::string& subject) const {
    if (auto found = latest_.find(subject); found != latest_.end() && !subject.empty()) return found->second;
    return fail(fault::not_found, "The repository has no backup of it");
  }
  outcome<stored_backup> find(const record_key& of) const {
    auto found = find(backup_subject(run_.context.records(), of));
    return found ? found : find(of.second);
  }

private:
  const job_run& run_;
  std::map<std::string, stored_backup> latest_;
};

outcome<void> import_test_copy(job_run& run, const stored_index& index, const to_instance& copy,
                               const expansion& settings) {
  auto request = TRY(instance_import_of(run, index, copy.project));
  auto lasting = std::make_shared<backup_index>(*request.index);
  lasting->what.instance = changed(lasting->what.instance, [](auto spec) { spec.setEphemeral(false); });
  request.index = lasting;
  request.name = copy.name;
  set_imported_settings(request, {}, settings.config, settings.devices);
  auto head = std::make_shared<header>(*request.head);
  head->plan = run.is_dry;
  request.head = head;
  return run.is_dry ? run.validate(role::instances, request) : run.perform(role::instances, request);
}

outcome<void> try_backup(job_run& run, const record_key& original, const stored_backup& backup) {
  run.show("Booting the backup of " + original.second);
  auto index = TRY(read_stored_index(run, backup.id));
  auto name = verification_prefix + random_hex(6);
  TRY(check_space_for_test(run, original));
  TRY(import_test_copy(run, index, {"default", name}, isolated_settings(index.expanded(), run.job.name)));
  if (run.is_dry) return {};
  auto booted = boot_test_copy(run, "default", name, index.type != "container");
  auto deleted = delete_verifications(run);
  TRY(booted ? deleted : booted);
  return record_test(run, backup.of.id);
}

std::string age_of_backup(const outcome<stored_backup>& backup) {
  return backup ? "the backup " + backup->id.substr(0, 8) + " from " +
                      to_rfc3339(backup->created_at / second_ns * second_ns)
                : "";
}

void check_selected(job_run& run, const backup_selection& selected, const backup_finder& backups) {
  size_t booted = 0;
  bool boots = is_true(run.setting("verify.boot"));
  std::vector<job_task> tasks;
  for (const auto& one : selected.all()) {
    auto backup = backups.find(one);
    job_item item{item_title(one), "find", backup_subject(run.context.records(), one), age_of_backup(backup)};
    if (item.id.empty()) continue; // it was deleted meanwhile
    if (!backup || !boots || one.first != table::instances)
      run.report(item, backup.map([](auto&&) {}));
    else
      tasks.push_back({[&, one, backup, item] {
        auto done = try_backup(run, one, *backup);
        booted += done && !run.is_dry ? 1 : 0;
        run.report({item.title, "boot", item.id, item.detail}, done);
      }});
  }
  if (!boots) return;
  run.for_each({"boot", "Boot the backups"}, "instances", tasks);
  run.context.metadata["booted"] = std::to_string(booted);
}

/// This member has stored nothing, and another has.
bool is_left_to_other_members(const snapshot& records, const job_record& job) {
  auto has_stored = [&](member_id member) {
    return stored_job_state(records, job, member).read([](auto s) { return s.hasRepository(); });
  };
  return !has_stored(own_member(records)) && std::ranges::any_of(members_of_job(records, job), has_stored);
}

outcome<void> check_stored_data(job_run& run, int percent) {
  TRY(check_password(run));
  TRY(in_repository(run, check_repository_keys));
  if (run.is_dry) return {};
  run.show("Checking the repository");
  return in_repository(run, check_repository, percent);
}

// A sample may miss the damaged part, so only a check of all data proves a repair.
outcome<std::vector<stored_backup>> checked_backups(job_run& run) {
  auto damage = present_damage(run);
  bool was_damaged = has_damaged_repository(run.context.records(), run.job);
  int percent = was_damaged ? 100 : parse_number<int>(run.setting("verify.data")).value_or(0);
  auto checked = run.context.step({"check", "Check the repository"}, [&] { return check_stored_data(run, percent); });
  if (!checked && was_damaged) run.findings->is_damaged = true; // this error replaces one that may be the only record
  TRY(checked);
  run.report({"The repository", "check", "",
              std::to_string(percent) + " % of its data" + (was_damaged ? ", because it was damaged" : "")});
  auto all = TRY(reconciled_backups(run));
  TRY(clear_damage(run, damage));
  return all;
}

outcome<drill_source::instance> instance_for_drill(job_run& run, const stored_backup& backup,
                                                   const backup_selection& selected) {
  auto index = TRY(read_stored_index(run, backup.id));
  drill_source::instance out{index.expanded(), index.type != "container"};
  auto records = run.context.records();
  for (const auto& [name, disk] : out.settings.devices) {
    if (!is_custom_disk(disk)) continue;
    auto volume = record_with_id(records, index.volume_ids()[name])
                      .value_or(record_key{table::custom_volumes, volume_of_disk(records, index.project, disk).key()});
    if (volume.first == table::custom_volumes && selected.everywhere.contains(volume))
      out.volumes[name] = volume.second;
    else
      run.report({item_title(volume), "warning", "",
                  "The job does not store it, so " + backup.of.name + " starts without it"});
  }
  out.create = [&run, index](const std::string& name, const expansion& settings) {
    return import_test_copy(run, index, {drill_name(run), name}, settings);
  };
  return out;
}

outcome<void> import_test_volume(job_run& run, const stored_backup& backup, const volume_place& copy,
                                 config_map config) {
  auto request = TRY(volume_import_of(run, TRY(read_stored_index(run, backup.id)), copy.project));
  auto index = std::make_shared<volume_index>(*request.index);
  config.merge(config_in(index->volume));
  index->volume = with_config(index->volume, config);
  std::tie(request.index, request.pool, request.name) = std::tie(index, copy.pool, copy.name);
  return run.perform(role::pools, request);
}

} // namespace

outcome<void> delete_verifications(job_run& run) {
  return delete_test_copies(run, in_project("default", verification_prefix));
}

outcome<void> verify_backups(job_run& run) {
  if (!run.is_dry) TRY(delete_verifications(run));
  auto selected = select_for_backup(run.with.db.read(), run.job);
  run.note("The selection", selected.completeness);
  bool stores_nothing = selected.all().empty() && !stores_configuration(run);
  if (stores_nothing && is_left_to_other_members(run.with.db.read(), run.job)) return run.result();
  backup_finder backups{run, TRY(checked_backups(run))};
  if (auto found = backups.find("server"); stores_configuration(run))
    run.report({"The configuration", "find", "", age_of_backup(found)}, found.map([](auto&&) {}));
  check_selected(run, selected, backups);
  return run.result();
}

outcome<void> drill_backups(job_run& run) {
  auto selected = select_for_backup(run.with.db.read(), run.job);
  auto is_wanted = [patterns = run.patterns()](const record_key& one) {
    return patterns.empty() ||
           (one.first == table::instances && matches_names(patterns, one.second.substr(one.second.find('/') + 1)));
  };
  std::set<std::string> names;
  for (const auto& one : selected.everywhere) names.insert(one.second.substr(one.second.find('/') + 1));
  TRY(check_listed_names({{"instances", run.patterns()}}, "instances", names));
  drill_source source{selected.all()};
  std::erase_if(source.originals, std::not_fn(is_wanted));
  if (source.originals.empty() && std::ranges::any_of(selected.everywhere, is_wanted))
    return {}; // other members have them
  backup_finder backups{run, TRY(reconciled_backups(run))};
  source.find_instance = [&](const std::string& key) {
    return backups.find(record_key{table::instances, key}).and_then([&](const auto& backup) {
      return instance_for_drill(run, backup, selected);
    });
  };
  source.create_volume = [&](const std::string& key, const volume_place& copy, const config_map& config) {
    return backups.find(record_key{table::custom_volumes, key}).and_then([&](const auto& backup) {
      return import_test_volume(run, backup, copy, config);
    });
  };
  source.record_success = [&](const record_key& original) {
    return backups.find(original).and_then([&](const auto& backup) { return record_test(run, backup.of.id); });
  };
  return run_drill(run, source);
}

} // namespace troupe
