#include "actors/instances/plans/instance_rebuild.hpp"

#include "actors/config/application.hpp"
#include "actors/images/images.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/instances/plans/image_volumes.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

// What the old image said of itself goes with it.
config_map config_without_image(config_map config) {
  std::erase_if(config, [](auto& entry) { return entry.first.starts_with("image."); });
  config.erase("volatile.base_image");
  config.erase("volatile.last_state.idmap");
  config.erase("volatile.apply_template");
  return config;
}

config_map config_with(const chosen_image& image, config_map config) {
  config.insert(image.properties.begin(), image.properties.end());
  mark_application(config);
  if (image.fingerprint.empty()) return config;
  config["volatile.base_image"] = image.fingerprint;
  config["volatile.apply_template"] = "create";
  return config;
}

/// `volumes` receives those that the image declares, and for which the instance has no disk yet.
outcome<admitted_instance> admit_rebuilt(const snapshot& records, const principal& who, schema::InstanceSpec::Reader is,
                                         const config_map& properties, image_volumes& volumes) {
  const auto project = text(is.getProject()), name = text(is.getName());
  instance_draft wanted{project,
                        name,
                        is.getType(),
                        to_vector(is.getProfiles()),
                        config_without_image(to_map(is.getConfig())),
                        to_map(is.getDevices()),
                        in_project(project, name)};
  volumes.add_missing(records, properties, wanted);
  TRY(volumes.check_rights(who, project));
  return admit(records, who, std::move(wanted));
}

} // namespace

outcome<void> check_rebuild(const snapshot& records, const std::shared_ptr<const header>& head, const spec_record& spec,
                            const config_map& properties) {
  image_volumes volumes;
  const auto it = TRY(spec.read([&](auto is) { return admit_rebuilt(records, head->who, is, properties, volumes); }));
  saga unused{.head = head};
  it.bind(unused);
  TRY(volumes.create_in(unused, it));
  if (!unused.claim) return {};
  return project_claims{}.grant(records, it.wanted().project, it.wanted().name, *unused.claim);
}

outcome<std::shared_ptr<saga>> plan_rebuild(const instance_facts& me,
                                            const envelope<schema::RebuildInstance>& request) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  // The update of an application has just kept the root disk in a snapshot.
  if (is_delete_protected(records, {table::instances, me.id()}) &&
      parent_kind(records, *request.head) != "instance.update-image")
    return fail(fault::forbidden,
                "Instance is protected from being deleted (security.protection.delete), so it cannot be rebuilt");
  if (!is_down(me.state)) return fail(fault::wrong_state, "A running instance cannot be rebuilt; stop it first");
  return request.body.read([&](schema::RebuildInstance::Reader post) -> outcome<std::shared_ptr<saga>> {
    auto type = view(post.getSource().getType());
    if (type != "image" && type != "none")
      return fail(fault::invalid, "The source type of a rebuild must be \"image\" or \"none\"");
    outcome<chosen_image> image = chosen_image{};
    bool emulated = spec->read([&](auto is) { return is_emulated(expand(records, is).config); });
    if (type == "image") image = choose_image(records, me.project, post.getSource(), me.type, emulated);
    if (!image) return tl::unexpected{image.error()};
    if (me.type == schema::InstanceType::VIRTUAL_MACHINE) image->properties.emplace("image.vm_layout", "lxd");
    if (auto own = config_in(*spec); own.contains(qemu::vm_serials_key)) // its cloud-init data may name its disks
      image->properties.insert(own.extract(qemu::vm_serials_key));
    return spec->read([&](schema::InstanceSpec::Reader is) -> outcome<std::shared_ptr<saga>> {
      image_volumes volumes;
      auto it = admit_rebuilt(records, request.head->who, is, image->properties, volumes);
      if (!it) return tl::unexpected{it.error()};
      auto pool = text(is.getPool());
      auto plan = instance_saga(me, request.head, "instance.rebuild", "Rebuilding instance");
      auto fresh = me.volume() + "." + make_uuid_v4();
      if (image->fetch) plan->before.push_back(*image->fetch);
      auto options = TRY(initial_options(records, *root_disk(it->effective.devices)));
      plan->before.push_back(
          with_options(make_volume_step(me.type, pool, fresh, image->fingerprint, it->root("size")), options));
      it->bind(*plan);
      TRY(volumes.create_in(*plan, *it));
      plan->may_cancel = !image->fingerprint.empty();
      plan->commit.conditions.push_back(unchanged(records, table::instances, me.id()));
      plan->commit.writes.push_back(put_record(me, changed(*spec, [&](schema::InstanceSpec::Builder b) {
                                                 it->write(b, config_with(*image, it->wanted().config));
                                                 b.setStateful(false);
                                                 if (!image->architecture.empty())
                                                   b.setArchitecture(image->architecture);
                                               })));
      if (!image->fingerprint.empty())
        plan->commit.writes.push_back(
            image_used(it->records, it->project.home_of(feature::images), image->fingerprint));
      plan->commit.events.push_back(lifecycle_event(*request.head, "instance", me.name, "instance-rebuilt", me.url()));
      plan->commit.writes.push_back(record_original({table::instances, me.id()}, ""));
      add_replacement(*plan, me, pool, fresh);
      return plan;
    });
  });
}

} // namespace troupe
