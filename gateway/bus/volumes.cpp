#include "actors/storage/volumes.hpp"
#include "actors/storage/volume_snapshots.hpp"

#include "actors/instances/plans/instance_volume_notes.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/volume_view.hpp"

namespace troupe::on_bus {
namespace {

// A volume's names: pool, type, name.
void require_custom(const call_ptr& c) {
  if (c->at.name(1) != "custom") refuse(fault::invalid, "Only custom volumes can be created, changed and deleted");
}

place volume_in(const call_ptr& c, const std::string& pool, const std::string& name) {
  auto where = c->at;
  where.names = {pool, "custom", name};
  return where;
}

template <class Guard>
kj::Promise<void> update_notes(const call_ptr& c, const message<schema::VolumePut>& put, std::string snapshot,
                               Guard guard) {
  change_volume_notes change{{put, c->at.head},   c->at.name(0),         c->at.name(1),
                             std::move(snapshot), text(guard.getEtag()), guard.getPatch()};
  return begin(c, std::nullopt, role::instances,
               letter_to_instance{{c->at.head->project, c->at.name(2)}, std::move(change)});
}

} // namespace

kj::Promise<void> create_volume_(const call_ptr& c) {
  auto params = c->params<schema::VolumesPost>();
  auto made = volume_in(c, c->at.name(), text(params.getName()));
  if (view(params.getSource().getType()) == "migration") return receive_volume(c, made);
  return begin(c, made, role::pools, create_volume{c->at.name(), {copy_of<schema::VolumesPost>(params), c->at.head}});
}

kj::Promise<void> update_volume_(const call_ptr& c) {
  auto params = c->params<bus::Volume::UpdateParams>();
  auto guard = params.getGuard();
  if (is_root_volume_type(c->at.name(1)))
    return update_notes(c, copy_of<schema::VolumePut>(params.getBody()), "", guard);
  require_custom(c);
  return begin(c, std::nullopt, role::pools,
               update_volume{c->at.name(0),
                             c->at.name(2),
                             text(guard.getEtag()),
                             {copy_of<schema::VolumePut>(params.getBody()), c->at.head},
                             guard.getPatch()});
}

kj::Promise<void> move_volume_(const call_ptr& c) {
  require_custom(c);
  auto params = c->params<schema::VolumePost>();
  if (auto project = view(params.getProject()); !project.empty() && project != c->at.head->project)
    refuse(fault::invalid, "The project must be the handle's project, or empty");
  auto pool = params.getPool().size() ? text(params.getPool()) : c->at.name(0);
  auto name = params.getName().size() ? text(params.getName()) : c->at.name(2);
  return begin(c, volume_in(c, pool, name), role::pools,
               move_volume{c->at.name(0), c->at.name(2), {copy_of<schema::VolumePost>(params), c->at.head}});
}

kj::Promise<void> relocate_volume(const call_ptr& c) {
  require_custom(c);
  auto member = text(c->params<bus::Volume::RelocateParams>().getTarget());
  if (member.empty()) refuse(fault::invalid, "The target member is missing");
  return begin(c, std::nullopt, role::pools,
               move_volume{c->at.name(0), c->at.name(2), {message<schema::VolumePost>{}, c->at.head}, member});
}

kj::Promise<void> delete_volume_(const call_ptr& c) {
  require_custom(c);
  return begin(c, std::nullopt, role::pools, delete_volume{c->at.name(0), c->at.name(2), c->at.head});
}

// ---- snapshots

namespace {

using volume_snapshot_verb = change_volume_snapshot::verb;

template <class Params>
change_volume_snapshot changing(const call_ptr& c, volume_snapshot_verb what) {
  require_custom(c);
  change_volume_snapshot out{what, c->at.name(0), c->at.name(2), text(c->params<Params>().getSnapshot())};
  out.head = c->at.head;
  return out;
}

} // namespace

kj::Promise<void> list_volume_snapshots(const call_ptr& c) {
  auto found =
      value_of(shown_snapshots(c->with().db.read(), c->at.name(0), c->at.head->project, c->at.name(1), c->at.name(2)));
  auto items = c->results<bus::Volume::SnapshotsResults>().initItems(static_cast<unsigned>(found.size()));
  for (unsigned i = 0; i < found.size(); ++i) {
    found[i].read([&](auto spec) { copy_shown(spec, items[i].initSpec()); });
    items[i].setEtag(etag_of(found[i].bytes()));
  }
  return kj::READY_NOW;
}

kj::Promise<void> take_volume_snapshot(const call_ptr& c) {
  require_custom(c);
  auto post = copy_of<schema::VolumeSnapshotsPost>(c->params<schema::VolumeSnapshotsPost>());
  return begin(c, std::nullopt, role::pools, snapshot_volume{c->at.name(0), c->at.name(2), {post, c->at.head}});
}

kj::Promise<void> restore_volume(const call_ptr& c) {
  require_custom(c);
  auto name = c->params<bus::Volume::RestoreParams>().getSnapshot();
  if (name.size() == 0) refuse(fault::invalid, "The snapshot name is missing");
  auto put = message<schema::VolumePut>::make([&](auto wish) { wish.setRestore(name); });
  return begin(c, std::nullopt, role::pools, update_volume{c->at.name(0), c->at.name(2), {}, {put, c->at.head}, false});
}

kj::Promise<void> rename_volume_snapshot(const call_ptr& c) {
  using params = bus::Volume::RenameSnapshotParams;
  auto request = changing<params>(c, volume_snapshot_verb::rename);
  request.new_name = text(c->params<params>().getName());
  return begin(c, std::nullopt, role::pools, std::move(request));
}

kj::Promise<void> update_volume_snapshot(const call_ptr& c) {
  using params_type = bus::Volume::UpdateSnapshotParams;
  auto body = c->params<params_type>().getBody();
  auto guard = c->params<params_type>().getGuard();
  if (is_root_volume_type(c->at.name(1))) {
    auto name = text(c->params<params_type>().getSnapshot());
    if (name.empty()) refuse(fault::invalid, "The snapshot name is missing");
    auto put = message<schema::VolumePut>::make([&](schema::VolumePut::Builder wish) {
      if (body.hasDescription()) wish.setDescription(body.getDescription());
    });
    return update_notes(c, put, std::move(name), guard);
  }
  auto request = changing<params_type>(c, volume_snapshot_verb::update);
  request.etag = text(guard.getEtag());
  bool patch = guard.getPatch();
  if (!patch || body.hasDescription()) request.description = text(body.getDescription());
  if (body.getExpiresAt() != -1 || !patch) request.expires_at = std::max<int64_t>(body.getExpiresAt(), 0);
  return begin(c, std::nullopt, role::pools, std::move(request));
}

kj::Promise<void> delete_volume_snapshot_(const call_ptr& c) {
  return begin(c, std::nullopt, role::pools,
               changing<bus::Volume::DeleteSnapshotParams>(c, volume_snapshot_verb::remove));
}

} // namespace troupe::on_bus
