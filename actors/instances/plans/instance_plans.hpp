#pragma once

#include "actors/instances/instance.hpp"
#include "actors/instances/instance_ref.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/storage/backup_names.hpp"

// A planner validates a request and turns it into a saga. It changes nothing.

namespace troupe {

/// What a planner knows of an instance beyond the database: a copy of its actor's state.
struct instance_facts : instance_ref {
  caf::event_based_actor* actor = nullptr; // it is notified of the saga's end
  instance_state state = instance_state::STOPPED;
  status_record status = {};
  device_map live_devices = {};
  bool is_paused_for_copy = false;
  bool awaits_restart = false;
  backup_starter backups = {};

  to_instance target() const { return {project, name}; }
};

/// A saga about this instance, still without steps and commit.
std::shared_ptr<saga> instance_saga(const instance_facts& me, std::shared_ptr<const header> head, std::string kind,
                                    std::string description);
saga_step step_of(const instance_facts& me, std::string kind, config_map args = {});
/// Sets the size of the root volume. With `former_size`, the step can be undone.
saga_step root_size_step(const instance_facts& me, schema::InstanceSpec::Reader spec, std::string_view size,
                         std::optional<std::string_view> former_size = {});
write put_record(const instance_ref& me, const spec_record& spec);
/// The host's IDs for an instance with that config. Empty: no range is free. `except`: the instance itself.
id_range choose_ids(const services& with, const snapshot& records, const config_map& config, std::string_view except);

/// PUT and PATCH, or the restore of a snapshot.
outcome<std::shared_ptr<saga>> plan_update(const instance_facts& me, const envelope<schema::UpdateInstance>& request);
/// PUT and PATCH. `down`: validate it as for an instance that does not run.
outcome<std::shared_ptr<saga>> plan_change(const instance_facts& me, const envelope<schema::UpdateInstance>& request,
                                           bool down);
outcome<std::shared_ptr<saga>> plan_delete(const instance_facts& me, const delete_instance& request);
/// A start, stop, restart, freeze or unfreeze.
outcome<std::shared_ptr<saga>> plan_state_change(const instance_facts& me,
                                                 const envelope<schema::ChangeInstanceState>& request);
/// A copy or a migration that refreshes this instance.
outcome<std::shared_ptr<saga>> plan_overwrite(const instance_facts& me,
                                              const envelope<schema::CreateInstance>& request);
/// Replaces the root volume by one from an image, or by an empty one.
outcome<std::shared_ptr<saga>> plan_rebuild(const instance_facts& me, const envelope<schema::RebuildInstance>& request);

/// Another name, pool or project.
outcome<std::shared_ptr<saga>> plan_rename(const instance_facts& me, const envelope<schema::RenameInstance>& request);
/// Whether that would be allowed on that member of a cluster, if the instance were stopped.
outcome<void> check_rename(const instance_facts& me, const envelope<schema::RenameInstance>& request, uint32_t member);
/// Whether a move also changes the instance's config, devices or profiles.
inline bool has_overrides(schema::RenameInstance::Reader post) {
  return post.hasProfiles() || post.getConfig().size() > 0 || post.getDevices().size() > 0;
}

} // namespace troupe
