#include "actors/storage/volume_plans.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/operations/adapt_arguments.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/lifted_limits.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/storage/pools.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

// As limits know it.
std::string counted_as(const volume_place& where) { return '@' + where.pool + '/' + where.name; }

outcome<project_use> use_of_new_size(const project_facts& in, std::string_view pool, const config_map& config) {
  TRY(check_size_is_bounded(in, pool, get(config, "size")));
  return use_of_volume(in, pool, config);
}

} // namespace

std::shared_ptr<saga> volume_saga(const volume_place& where, std::shared_ptr<const header> head, std::string kind,
                                  std::string description) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = std::move(head);
  plan->entity = "storage-volume/" + where.key();
  plan->resources = {{"storage_volumes", {where.url()}}};
  return plan;
}

void add_volume_event(saga& plan, const volume_place& where, std::string_view action, config_map context) {
  context.emplace("type", "custom");
  plan.commit.events.push_back(lifecycle_event(*plan.head, "storage-volume", where.pool + "/custom/" + where.name,
                                               std::string{action}, where.url(), context));
}

outcome<void> claim_volume(saga& plan, const snapshot& records, const volume_place& where, std::string_view content,
                           const config_map& config, const volume_place* from) {
  auto in = find_project(records, where.project);
  auto use = TRY(use_of_new_size(in, where.pool, config));
  if (!is_disk(content)) TRY(check_sizes_enforced(records, in, where.pool));
  bool stays = from && from->project == where.project;
  auto was = counted_as(stays ? *from : where);
  if (is_limited(in.config)) {
    plan.claim = use;
    plan.claimant = in_project(where.project, was);
    if (stays) {
      plan.claim->pools[from->pool] = use.disk;
      plan.claimant += '\n' + counted_as(where);
    }
  }
  also_admit(plan, [where, config, was, granted = plan.claim.value_or(project_use{})](const snapshot& now) {
    auto in_now = find_project(now, where.project);
    return use_of_new_size(in_now, where.pool, config).and_then([&](const project_use& use_now) {
      return admit_use(now, in_now, was, use_now, granted);
    });
  });
  return {};
}

outcome<void> check_new_volume(const snapshot& records, const volume_place& where) {
  TRY(check_plain_name("Storage volume", where.name));
  if (!records.get(table::pools, where.pool)) return fail(fault::not_found, "Storage pool not found");
  if (records.get(table::custom_volumes, where.key()))
    return fail(fault::already_exists, "A volume by that name already exists on the storage pool");
  return {};
}

outcome<void> check_not_on_other_member(const snapshot& records, const volume_place& where) {
  auto record = records.get(table::custom_volumes, where.key());
  if (!record || own_volume(records, where.key())) return {};
  return fail(fault::wrong_state, "The storage volume is on cluster member \"" +
                                      shown_location(records, location_in(table::custom_volumes, *record)) + '"');
}

outcome<void> check_volume_unused(const snapshot& records, const volume_place& where) {
  auto users = users_of_volume(records, where);
  if (users.empty()) return {};
  return fail(fault::in_use, "The storage volume is still in use by " + users.front(), users.front());
}

outcome<void> check_no_running_user(const snapshot& records, const volume_place& of) {
  auto users = running_users(records, of);
  if (users.empty()) return check_no_user_elsewhere(records, of);
  return fail(fault::in_use, "The storage volume is in use by the running instance \"" + users.front().second + '"',
              url_of_in("instances", users.front().first, users.front().second));
}

namespace {

device_map devices_attached_by(const snapshot& records, const saga_step& step) {
  if (step.kind == "instance.adapt") return from_arguments(step.args).devices;
  if (step.kind != "instance.boot") return {};
  auto spec = load<schema::InstanceSpec>(records, table::instances,
                                         in_project(get(step.args, "project"), get(step.args, "name")));
  return spec ? spec->read([&](auto is) { return expand(records, is).devices; }) : device_map{};
}

bool attaches_volume(const snapshot& records, const saga_step& step, const volume_place& of) {
  auto project = get(step.args, "project");
  auto devices = devices_attached_by(records, step);
  return std::ranges::any_of(devices, [&](auto& each) { return is_disk_of(records, project, each.second, of); });
}

// A start or a hot-plug mounts its volumes before the records show that. It is in the journal by then.
outcome<void> check_no_attaching_user(const snapshot& records, const volume_place& of) {
  for (auto& record : advancing_operations(records))
    for (bool after_commit : {false, true})
      for (auto& step : steps_of(record, after_commit))
        if (attaches_volume(records, step, of))
          return fail(fault::in_use, "The storage volume is being attached to the instance \"" +
                                         std::string{get(step.args, "name")} + '"');
  return {};
}

} // namespace

outcome<void> require_no_running_user(saga& plan, const snapshot& records, const volume_place& of) {
  also_admit(plan, [of](const snapshot& now) -> outcome<batch> {
    TRY(check_no_running_user(now, of));
    TRY(check_no_attaching_user(now, of));
    return batch{};
  });
  return check_no_running_user(records, of);
}

void retire_content(saga& plan, const snapshot& records, const volume_place& of) {
  if (!is_concurrent_pool(records, of.pool)) return;
  plan.before.push_back(typed_step<mail::AcquireVolume>("volume.retire", [&](mail::AcquireVolume::Builder step) {
    step.setPool(of.pool);
    step.setKind("custom");
    step.setName(volume_named(of.volume("filesystem")).name);
  }));
}

} // namespace troupe
