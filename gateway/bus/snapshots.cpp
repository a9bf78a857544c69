#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/retention.hpp"
#include "actors/records/instance_records.hpp"

#include "gateway/bus/ask.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/instance_view.hpp"

namespace troupe::on_bus {
namespace {

to_instance snapshot_owner(const call_ptr& c) { return {c->at.head->project, c->at.name()}; }

} // namespace

kj::Promise<void> list_snapshots(const call_ptr& c) {
  auto records = c->with().db.read();
  if (!records.get(table::instances, c->at.key())) refuse(fault::not_found, "Instance not found");
  using sized = std::vector<std::pair<snapshot_record, std::string>>; // with the ETag of the record
  auto measure = [&with = c->with(),
                  all = snapshots_of(records, c->at.head->project, c->at.name())]() -> outcome<sized> {
    sized out;
    for (auto& taken : all) out.emplace_back(with_size(with, taken), etag_of(taken.bytes()));
    return out;
  };
  return on_blocking_thread(c->at, measure).then([c](sized&& found) {
    auto items = c->results<bus::Instance::SnapshotsResults>().initItems(static_cast<unsigned>(found.size()));
    for (unsigned i = 0; i < found.size(); ++i) {
      found[i].first.read([&](auto spec) { copy_shown(spec, items[i].initSpec()); });
      items[i].setEtag(found[i].second);
    }
  });
}

kj::Promise<void> take_snapshot(const call_ptr& c) {
  auto post = copy_of<schema::SnapshotsPost>(c->params<schema::SnapshotsPost>());
  return begin(c, c->at, role::instances,
               letter_to_instance{snapshot_owner(c), envelope<schema::SnapshotsPost>{post, c->at.head}});
}

kj::Promise<void> restore_snapshot(const call_ptr& c) {
  auto params = c->params<bus::Instance::RestoreParams>();
  auto name = params.getSnapshot();
  if (name.size() == 0) refuse(fault::invalid, "The snapshot name is missing");
  auto put = message<schema::UpdateInstance>::make([&](auto update) {
    update.setRestore(name);
    update.setRestoreDiskVolumesMode(params.getDiskVolumesMode());
  });
  return begin(c, c->at, role::instances,
               letter_to_instance{snapshot_owner(c), envelope<schema::UpdateInstance>{put, c->at.head}});
}

kj::Promise<void> rename_snapshot(const call_ptr& c) {
  auto params = c->params<bus::Instance::RenameSnapshotParams>();
  change_snapshot request{mail::Edit::RENAME, c->at.head, params.getSnapshot(), params.getName()};
  return begin(c, std::nullopt, role::instances, letter_to_instance{snapshot_owner(c), std::move(request)});
}

kj::Promise<void> update_snapshot(const call_ptr& c) {
  auto params = c->params<bus::Instance::UpdateSnapshotParams>();
  change_snapshot request{mail::Edit::UPDATE, c->at.head,           params.getSnapshot(), "",
                          params.getEtag(),   params.getExpiresAt()};
  return begin(c, std::nullopt, role::instances, letter_to_instance{snapshot_owner(c), std::move(request)});
}

kj::Promise<void> delete_snapshot(const call_ptr& c) {
  auto params = c->params<bus::Instance::DeleteSnapshotParams>();
  change_snapshot request{
      mail::Edit::REMOVE, c->at.head, params.getSnapshot(), "", "", 0, view(params.getDiskVolumesMode())};
  return begin(c, std::nullopt, role::instances, letter_to_instance{snapshot_owner(c), std::move(request)});
}

kj::Promise<void> retention_of_snapshots(const call_ptr& c) {
  auto records = c->with().db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, c->at.key());
  if (!spec) refuse(fault::not_found, "Instance not found");
  auto params = c->params<schema::RetentionTiers>();
  retention instead{{params.getHourly(), params.getDaily(), params.getWeekly(), params.getMonthly()}};
  auto tiers = retention_of(spec->read([&](auto s) { return expand(records, s); }).config, instead);
  auto all = retain(snapshots_of(records, c->at.head->project, c->at.name()), tiers);
  auto out = c->results<bus::Instance::RetentionResults>().initSnapshots(static_cast<unsigned>(all.size()));
  for (unsigned i = 0; i < out.size(); ++i) view_of(all[i]).read([&](auto one) { out.setWithCaveats(i, one); });
  return kj::READY_NOW;
}

kj::Promise<void> prune_snapshots_(const call_ptr& c) {
  return begin(c, std::nullopt, role::instances, letter_to_instance{snapshot_owner(c), prune_snapshots{c->at.head}});
}

} // namespace troupe::on_bus
