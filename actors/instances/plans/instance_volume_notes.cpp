#include "actors/instances/plans/instance_volume_notes.hpp"

#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/volume_options.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

outcome<void> check_note(const std::string& key, std::string_view value) {
  if (key == "size")
    return fail(fault::invalid, "The size of an instance's volume is set with the option \"size\" of its root disk");
  if (!key.starts_with("user.") && driver_options({{key, std::string{value}}}).empty())
    return fail(fault::invalid, "The volume of an instance has only user.* keys and those of its storage driver; \"" +
                                    key + "\" cannot be set");
  return check_text("config", key).and_then([&] { return check_text(key, value); });
}

outcome<volume_notes> changed_notes(volume_notes notes, const change_volume_notes& change) {
  auto put = change->getPut();
  if (put.getRestore().size() > 0)
    return fail(fault::invalid, "The volume of an instance is restored with the instance (lxc restore)");
  if (!change->getPatch() || put.hasDescription()) notes.description = text(put.getDescription());
  TRY(check_text("description", notes.description));
  if (!text(change->getSnapshot()).empty()) return notes;
  auto config = to_map(put.getConfig());
  if (change->getPatch()) config.merge(notes.config);
  std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
  for (auto& [key, value] : config) TRY(check_note(key, value));
  notes.config = std::move(config);
  return notes;
}

/// `record` is that of the instance or of the snapshot; `shown_etag` is that of its volume as clients see it.
template <class Spec>
outcome<write> noted_record(table where, const std::string& key, const message<Spec>& record,
                            const std::string& shown_etag, const change_volume_notes& change) {
  if (record.read([](auto spec) { return text(spec.getPool()); }) != text(change->getPool()))
    return fail(fault::not_found, "Storage volume not found");
  if (!text(change->getEtag()).empty() && text(change->getEtag()) != shown_etag)
    return fail(fault::precondition, "The storage volume was changed in the meantime (ETag does not match)");
  return changed_notes(notes_of(record), change).map([&](const volume_notes& notes) {
    return put(where, key, with_notes(record, notes));
  });
}

outcome<write> noted_write(const instance_facts& me, const snapshot& records, const change_volume_notes& change) {
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec || word_of(me.type) != text(change->getType())) return fail(fault::not_found, "Storage volume not found");
  if (text(change->getSnapshot()).empty()) {
    auto etag = etag_of(as_located(records, spec->read(root_volume)).bytes());
    return noted_record(table::instances, me.id(), *spec, etag, change);
  }
  auto key = snapshot_key(me.project, me.name, text(change->getSnapshot()));
  auto taken = load<schema::SnapshotSpec>(records, table::snapshots, key);
  if (!taken) return fail(fault::not_found, "Storage volume snapshot not found");
  return noted_record(table::snapshots, key, *taken, etag_of(root_volume_snapshot(me.type, *taken).bytes()), change);
}

// Keys that came with a copy from a pool of another driver stay without effect.
outcome<void> apply_driver_keys(saga& plan, const instance_facts& me, const snapshot& records, const std::string& pool,
                                const write& noted) {
  auto before = notes_of(*load<schema::InstanceSpec>(records, table::instances, me.id())).config;
  auto after = notes_of(spec_record::from_bytes(*noted.value)).config;
  auto added = driver_options(after);
  std::erase_if(added, [&](auto& each) { return get(before, each.first) == each.second; });
  TRY(check_volume_keys(records, pool, added));
  auto step = with_option_changes({"volume.limit", {{"pool", pool}, {"volume", me.volume()}, {"keeps_size", "true"}}},
                                  before, after);
  if (step.args.contains("options")) plan.before.push_back(std::move(step));
  return {};
}

} // namespace

outcome<std::shared_ptr<saga>> plan_volume_notes(const instance_facts& me, const change_volume_notes& change) {
  auto records = me.services.db.read();
  auto noted = noted_write(me, records, change);
  if (!noted) return tl::unexpected{noted.error()};
  bool own = text(change->getSnapshot()).empty();
  auto plan = own ? instance_saga(me, change.head, "volume.update", "Updating storage volume")
                  : instance_saga(me, change.head, "volume.snapshot.update", "Updating storage volume snapshot");
  auto url = "/1.0/storage-pools/" + text(change->getPool()) + "/volumes/" + text(change->getType()) + "/" + me.name;
  if (own) TRY(apply_driver_keys(*plan, me, records, text(change->getPool()), *noted));
  plan->commit.conditions.push_back(unchanged(records, noted->where, noted->key));
  plan->commit.writes.push_back(std::move(*noted));
  plan->commit.events.push_back(lifecycle_event(
      *change.head, "storage-volume", text(change->getPool()) + "/" + text(change->getType()) + "/" + me.name,
      own ? "storage-volume-updated" : "storage-volume-snapshot-updated",
      own ? url : url + "/snapshots/" + text(change->getSnapshot()), {{"type", text(change->getType())}}));
  return plan;
}

} // namespace troupe
