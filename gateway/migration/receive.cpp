#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/operations/tenant_admission.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "gateway/migration/volume_receiver.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

transfer_notes notes_in_index(const nlohmann::json& index) {
  transfer_notes out;
  auto config = index.find("config");
  if (config == index.end()) return out;
  if (auto volume = config->find("Volume"); volume != config->end()) out.own = notes_in(*volume);
  if (auto snapshots = config->find("VolumeSnapshots"); snapshots != config->end())
    out.snapshots = notes_by_name(*snapshots);
  return out;
}

std::string name_of_taken(const snapshot_record& taken) {
  return taken.read([](auto s) { return text(s.getName()); });
}

// Refuses to refresh a protected target from an unrelated source; a replication job has stricter checks of its own.
// Returns the record of the original, unless this is a move within the cluster.
outcome<std::vector<write>> admit_sender(const snapshot& records, const step_act& act, const record_key& target,
                                         const transfer_header& offer) {
  if (is_true(act.arg("same"))) return std::vector<write>{};
  refresh_source source{is_uuid(offer.source) ? offer.source : "", {}, std::string{act.arg("source_uuid")}};
  for (const auto& one : offer.snapshots) source.snapshots.emplace(one.name, one.created_at);
  if (!act.arg("base").empty() && !parent_kind(records, *act.head).starts_with("replication_job."))
    TRY(check_refresh_source(records, target, source));
  return std::vector{record_original(target, source.id)};
}

outcome<batch> receive_known_volume(transfer_link& from, store& db, storage_driver& driver, const step_act& act,
                                    const receive_context& context) {
  volume_work at{db, std::string{act.arg("pool")}, driver, act.operation()};
  volume_receiver receiver{from, at, act.step(), context, act.head->who};
  auto offered = TRY(receiver.read_offer());
  const auto& offers = offered.snapshots;
  if (!act.arg("disk_holder").empty()) {
    TRY(receiver.answer({}, {}));
    return receiver.receive({}).map([] { return batch{}; });
  }
  auto original =
      TRY(admit_sender(db.read(), act, {table::custom_volumes, transferred_volume(act.step()).key()}, offered));
  auto kept = TRY(validate_volume_offer(db.read(), act.step(), offers));
  std::vector<std::string> wanted;
  for (auto& offer : offers)
    if (!kept.contains(offer.name)) wanted.push_back(offer.name);
  auto index = TRY(receiver.answer(wanted, kept));
  if (auto common = TRY(receiver.find_common()))
    for (size_t i = *common; i < offers.size(); ++i) kept.erase(offers[i].name);
  static const nlohmann::json none;
  auto list = "/config/VolumeSnapshots"_json_pointer;
  auto& described = index.contains(list) ? index[list] : none;
  auto snapshots = TRY(plan_received_snapshots(db.read(), act, offers, kept, described));
  TRY(receiver.receive(snapshots.volumes));
  std::ranges::move(original, std::back_inserter(snapshots.commit.writes));
  return std::move(snapshots.commit);
}

} // namespace

outcome<received> receive_instance(transfer_link& from, store& db, storage_driver& driver, const step_act& act,
                                   const receive_context& context) {
  auto step = act.step();
  volume_work at{db, std::string{act.arg("pool")}, driver, act.operation()};
  volume_receiver receiver{from, at, step, context, act.head->who};
  auto offer = TRY(receiver.read_offer());
  auto original =
      TRY(admit_sender(db.read(), act, {table::instances, in_project(act.arg("project"), act.arg("name"))}, offer));
  auto taken = act.arg("disk_holder").empty() ? TRY(judge_offer(db.read(), step, offer.snapshots))
                                              : std::vector<snapshot_record>{};
  std::vector<std::string> wanted;
  std::ranges::transform(taken, std::back_inserter(wanted), name_of_taken);
  auto spec = input_of<spec_record>(act);
  auto id = spec ? spec->read([](auto s) { return s.getId(); }) : 0;
  std::map<std::string, volume_id> kept;
  for (auto snapshots = snapshots_of(db.read(), act.arg("project"), act.arg("name")); auto& each : snapshots)
    if (std::ranges::count(wanted, name_of_taken(each)) == 0)
      kept.emplace(name_of_taken(each), volume_named(volume_of(each)));
  auto notes = notes_in_index(TRY(receiver.answer(wanted, std::move(kept), id)));
  bool has_record = is_true(act.arg("same")) || !act.arg("base").empty(); // which keeps its keys
  if (!has_record) receiver.add_options(TRY(adopt_options(db.read(), at.pool, notes.own.config)));
  if (!has_record && is_tenant(act.head->who))
    TRY(check_mount_options(find_project(db.read(), act.head->project), get(notes.own.config, "block.mount_options")));
  if (auto common = TRY(receiver.find_common())) taken = TRY(judge_offer(db.read(), step, offer.snapshots, *common));
  std::vector<std::pair<std::string, volume_id>> snapshots;
  for (auto& each : taken) {
    snapshots.emplace_back(name_of_taken(each), volume_named(received_volume(step, snapshots.size())));
    if (is_true(act.arg("same"))) continue; // its record is here already
    each = with_recorded_idmap(each, receiver.idmap_of(name_of_taken(each)));
    each = with_notes(each, notes.snapshots[name_of_taken(each)]);
  }
  TRY(receiver.receive(snapshots));
  return received{std::move(taken),         std::move(offer.snapshots), std::move(notes.own),
                  std::move(offer.machine), receiver.idmap_of(""),      std::move(original)};
}

// A volume that follows a running VM begins with its description, which a member of the same cluster does not need.
outcome<batch> receive_custom_volume(transfer_link& from, store& db, storage_driver& driver, const step_act& act,
                                     const receive_context& context) {
  constexpr size_t description_bytes_max = 1 << 20;
  auto said = act.arg("device").empty() ? "" : TRY(from.data().receive_part(header_time, description_bytes_max));
  if (!is_true(act.arg("described"))) return receive_known_volume(from, db, driver, act, context);
  auto description = parse_json_text(said);
  if (!description) return fail(fault::invalid, "The other server's description of a volume cannot be parsed");
  auto [step, commit] = TRY(plan_described_volume(db.read(), act, *description));
  auto snapshots = TRY(receive_known_volume(from, db, driver, {act.operation(), act.head, step}, context));
  std::ranges::move(snapshots.conditions, std::back_inserter(commit.conditions));
  std::ranges::move(snapshots.writes, std::back_inserter(commit.writes));
  return std::move(commit);
}

outcome<void> undo_receiving(const store& db, storage_driver& driver, const step_undo& undo) {
  auto step = undo.step();
  auto there = driver.list();
  if (!there) return tl::unexpected{there.error()};
  auto prefix = received_snapshot_prefix(step);
  if (received_prefix(step).size() != 24) return fail(fault::internal, "The receive step has no valid volume prefix");
  volume_work at{db, std::string{get(step.args, "pool")}, driver, undo.operation(), undo->getRecovered()};
  auto first = undo_making(at, volume_named(get(step.args, "volume")));
  for (auto& volume : *there)
    if (volume.kind == prefix.kind && volume.name.starts_with(prefix.name))
      if (auto gone = driver.destroy_volume(volume); !gone && first) first = gone;
  return first;
}

} // namespace troupe
