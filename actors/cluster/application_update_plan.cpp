#include "actors/cluster/application_update.hpp"
#include "actors/config/application.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/instances/host/exclusive_disks.hpp"
#include "actors/instances/plans/image_volumes.hpp"
#include "actors/instances/plans/instance_rebuild.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/attached_snapshots.hpp"
#include "actors/storage/trash_plans.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<spec_record> application_to_update(const snapshot& records, const update_application& update) {
  const auto& head = *update.request.head;
  auto spec = own_instance(records, in_project(head.project, update.name));
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (!is_application(config_in(*spec)))
    return fail(fault::invalid, "Only an application container can be updated from its image");
  if (spec->read([](auto s) { return s.getEphemeral(); }))
    return fail(fault::invalid, "An ephemeral instance cannot be updated, because its stop deletes it");
  for (const std::string entitlement : {"can_edit", "can_update_state", "can_manage_snapshots"})
    if (!head.who.may(entitlement, {"instance", head.project, update.name}))
      return fail(fault::forbidden, "An update needs the entitlement " + entitlement);
  return *spec;
}

outcome<message<schema::RebuildInstance>> rebuild_for(const spec_record& spec, const update_application& update) {
  auto config = config_in(spec);
  return update.request.body.read(
      [&](schema::UpdateApplication::Reader post) -> outcome<message<schema::RebuildInstance>> {
        if (post.hasSource() && post.getSource().getType() != "image")
          return fail(fault::invalid, "The source type of an update must be \"image\"");
        if (!post.hasSource() && !config.contains("image.oci.reference"))
          return fail(fault::invalid, "The tag or alias of the instance's image is not known; name the image");
        return message<schema::RebuildInstance>::make([&](schema::RebuildInstance::Builder out) {
          if (post.hasSource()) return out.setSource(post.getSource());
          auto source = out.initSource();
          source.setType("image");
          source.setAlias(config["image.oci.reference"]);
          source.setProtocol(config.contains("image.oci.server") ? "oci" : "");
          source.setServer(config["image.oci.server"]);
          source.setCertificate(config["image.oci.certificate"]);
        });
      });
}

std::string free_snapshot_name(const snapshot& records, const update_plan& plan) {
  const auto stem = "before-" + plan.to.substr(0, 12);
  auto name = stem;
  for (int number = 2; records.get(table::snapshots, snapshot_key(plan.project, plan.name, name)); ++number)
    name = stem + '-' + std::to_string(number);
  return name;
}

bool fits_in_trash(const snapshot& records, const update_plan& plan, const device_map& devices,
                   const std::vector<std::string>& included) {
  std::set<record_key> restored{{table::instances, in_project(plan.project, plan.name)}};
  for (const auto& name : included)
    restored.emplace(table::custom_volumes, volume_of_disk(records, plan.project, devices.at(name)).key());
  auto has_one = [&](const record_key& of) { return has_trash(records, of.second.substr(0, of.second.find('/'))); };
  return std::ranges::all_of(restored, has_one) && check_trash_holds(records, restored);
}

/// The arguments of the step "snapshot": the devices whose data a rollback restores, and the other writable ones.
outcome<config_map> disks_of_snapshot(const snapshot& records, const spec_record& spec, const update_plan& plan,
                                      const std::shared_ptr<const header>& head) {
  saga unused{.head = head};
  auto taken = spec.read([&](auto s) { return make_snapshot(s, plan.snapshot, 0, 0); });
  auto included = TRY(snapshot_attached(unused, records, {plan.project, plan.name, taken}));
  std::vector<std::string> others;
  const auto devices = spec.read([&](auto s) { return expand(records, s); }).devices;
  auto is_included = [&](const config_map& disk) { // a volume may be attached twice
    return is_custom_disk(disk) && std::ranges::any_of(included, [&](const auto& name) {
             return volume_of_disk("", devices.at(name)).key() == volume_of_disk("", disk).key();
           });
  };
  for (const auto& [name, disk] : devices) {
    if (get(disk, "type") != "disk" || get(disk, "source", "tmpfs:") == "tmpfs:" || is_true(get(disk, "readonly")) ||
        is_included(disk))
      continue;
    if (is_exclusive_disk(disk))
      return fail(fault::in_use, "A rollback could not restore the disk \"" + name +
                                     "\", because another instance has its volume too. "
                                     "Detach it there, or unset the disk's option \"exclusive\"");
    others.push_back(name);
  }
  return config_map{{"name", plan.snapshot},
                    {"volumes", joined(included, ", ")},
                    {"other_disks", joined(others, ", ")},
                    {"trash", fits_in_trash(records, plan, devices, included) ? "true" : "false"}};
}

/// The VOLUME paths of the image with these properties for which the instance has no disk.
std::string paths_without_disk(const snapshot& records, const spec_record& spec, const config_map& properties) {
  auto draft = spec.read([](schema::InstanceSpec::Reader s) {
    return instance_draft{text(s.getProject()),  text(s.getName()), s.getType(), to_vector(s.getProfiles()), {},
                          to_map(s.getDevices())};
  });
  image_volumes{}.add_missing(records, properties, draft);
  for (auto& name : draft.arriving_disks) name = draft.devices[name]["path"];
  return joined(draft.arriving_disks, ", ");
}

// What would refuse the snapshot or the switch, and is known now, must not stop the application first.
outcome<void> check_before_stop(const snapshot& records, const std::shared_ptr<const header>& head,
                                const spec_record& spec, const chosen_image& image) {
  if (auto paths = paths_without_disk(records, spec, config_in(spec)); !paths.empty())
    return fail(fault::wrong_state,
                "The data in " + paths + " is on the root disk, which an update replaces; move it to a volume first");
  TRY(check_snapshots_allowed(find_project(records, head->project)));
  return check_rebuild(records, head, spec, image.properties);
}

config_map changed_origin(const config_map& before, const config_map& after) {
  config_map out;
  for (const char* key : {"image.oci.server", "image.oci.reference", "image.oci.certificate"})
    if (after.contains("image.oci.reference") && get(before, key) != get(after, key)) out.emplace(key, get(after, key));
  return out;
}

std::string changed_defaults(const config_map& before, const config_map& after) {
  constexpr std::string_view prefix = "image.oci.";
  std::set<std::string> names;
  for (const auto* side : {&before, &after})
    for (const auto& [key, value] : *side)
      if (key.starts_with(prefix) && key != "image.oci.digest" && get(before, key) != get(after, key))
        names.insert(key.substr(prefix.size()));
  return joined(names, ", ");
}

void describe_update(job_request& to, const snapshot& records, const spec_record& spec, const update_plan& plan,
                     const chosen_image& image, const config_map& disks) {
  if (image.fetch) to.steps.push_back({"download", {}});
  if (plan.was_running) to.steps.push_back({"stop", {}});
  to.steps.push_back({"snapshot", disks});
  to.steps.push_back({"switch",
                      {{"from", plan.from},
                       {"to", plan.to},
                       {"new_volumes", paths_without_disk(records, spec, image.properties)},
                       {"changed_defaults", changed_defaults(config_in(spec), image.properties)}}});
  if (plan.was_running) to.steps.push_back({"check", {}});
  const auto address = address_of_record({table::instances, in_project(plan.project, plan.name)}, spec.bytes());
  to.effects.push_back({.action = "overwrite",
                        .of = address,
                        .id = plan.id,
                        .details = plan.from + plan.to + plan.other_disks + disks.at("trash")});
  if (plan.was_running) to.effects.push_back({"restart", address, plan.id});
}

} // namespace

outcome<std::optional<find_remote_image>> question_before(const snapshot& records, const update_application& update) {
  auto spec = TRY(application_to_update(records, update));
  auto question = TRY(rebuild_for(spec, update)).read([&](auto post) {
    return question_about(records, update.request.head, post.getSource(), schema::InstanceType::CONTAINER);
  });
  if (question) question->anew = true;
  return question;
}

outcome<job_request> plan_job(const snapshot& records, const update_application& update) {
  constexpr auto container = schema::InstanceType::CONTAINER;
  const auto& head = update.request.head;
  const auto key = in_project(head->project, update.name);
  auto spec = TRY(application_to_update(records, update));
  auto rebuild = TRY(rebuild_for(spec, update));
  auto image =
      TRY(rebuild.read([&](auto post) { return choose_image(records, head->project, post.getSource(), container); }));
  if (!is_application(image.properties))
    return fail(fault::invalid, "The new image is not that of an application container");
  update_plan plan{head->project, update.name, id_of_record(records, {table::instances, key}).id,
                   config_in(spec)["volatile.base_image"], image.fingerprint};
  const bool has_changed = plan.from != plan.to;
  if (has_changed) TRY(check_before_stop(records, head, spec, image));
  if (!has_changed) plan.origin = changed_origin(config_in(spec), image.properties);
  if (has_changed) plan.snapshot = free_snapshot_name(records, plan);
  auto disks = has_changed ? TRY(disks_of_snapshot(records, spec, plan, head)) : config_map{};
  plan.volumes = disks["volumes"];
  plan.other_disks = disks["other_disks"];
  plan.to_trash = disks["trash"] == "true";
  plan.timeout = update.request.body.read([](auto post) { return post.getTimeout(); });
  plan.was_running =
      load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{}).read([](auto s) {
        return s.getState() != instance_state::STOPPED || s.getGoneDown();
      });
  job_request out{{schema::Operation::Class::TASK,
                   {},
                   application_update_kind,
                   "Updating application",
                   "instance/" + key,
                   head,
                   resources_of(container, plan.project, plan.name),
                   metadata_of(plan)}};
  if (has_changed) describe_update(out, records, spec, plan, image, disks);
  if (!plan.origin.empty()) out.steps.push_back({"origin", plan.origin});
  out.run = [plan, rebuild, head, fetch = image.fetch](job_context& job) {
    return run_application_update(job, plan, {rebuild, head}, fetch);
  };
  return out;
}

} // namespace troupe
