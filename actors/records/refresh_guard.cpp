#include "actors/records/refresh_guard.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/time.hpp"
#include "messages/volume_snapshot.capnp.h"

#include <algorithm>

namespace troupe {
namespace {

config_map effective_config_at(const snapshot& records, const record_key& of) {
  auto bytes = records.get(of.first, of.second);
  if (!bytes) return {};
  if (of.first != table::instances) return config_in(volume_record::from_bytes(*bytes));
  return spec_record::from_bytes(*bytes).read([&](auto spec) { return expand(records, spec).config; });
}

int64_t creation_time_at(const snapshot& records, const record_key& of) {
  auto bytes = records.get(of.first, of.second);
  if (!bytes) return 0;
  auto time = [](auto record) { return record.getCreatedAt(); };
  return of.first == table::instances ? spec_record::from_bytes(*bytes).read(time)
                                      : volume_record::from_bytes(*bytes).read(time);
}

// A time of whole seconds proves nothing, because schedules give many snapshots the same name and second.
bool shares_a_snapshot(const snapshot& records, const record_key& target, const refresh_source& source) {
  return std::ranges::any_of(dates_of_snapshots(records, target), [&](const auto& date) {
    return date.second % second_ns != 0 && source.snapshots.contains(date);
  });
}

bool is_copy_of(const snapshot& records, const record_key& target, const refresh_source& source) {
  if (!source.uuid.empty() && source.uuid == effective_config_at(records, target)["volatile.uuid"]) return true;
  if (!source.id.empty() && source.id == id_of_record(records, target).id) return true;
  if (auto original = records.get(table::counters, original_key(target))) return *original == source.id;
  // Older releases have not recorded the original. It shares snapshots with its copies, and is older than they are.
  auto local = source.id.empty() ? std::nullopt : record_with_id(records, source.id);
  if (local && local->first == target.first && creation_time_at(records, *local) > creation_time_at(records, target))
    return false;
  return shares_a_snapshot(records, target, source);
}

} // namespace

write record_original(const record_key& copy, const std::string& id) {
  return id.empty() ? erase(table::counters, original_key(copy)) : write{table::counters, original_key(copy), id};
}

bool is_delete_protected(const snapshot& records, const record_key& of) {
  return is_true(effective_config_at(records, of)["security.protection.delete"]);
}

std::string parent_kind(const snapshot& records, const header& head) {
  auto parent = head.parent.empty() ? std::nullopt : load<schema::Operation>(records, table::operations, head.parent);
  return parent ? parent->read([](auto operation) { return text(operation.getKind()); }) : "";
}

// The snapshots that different volumes get together with their instance have one name and time, and are left out.
snapshot_dates dates_of_snapshots(const snapshot& records, const record_key& of) {
  snapshot_dates out;
  auto add = [&](auto taken) { out.emplace(text(taken.getName()), taken.getCreatedAt()); };
  if (of.first == table::instances) {
    for (const auto& one : load_by_age<schema::SnapshotSpec>(records, table::snapshots, of.second + '/')) one.read(add);
    return out;
  }
  for (const auto& one : load_by_age<schema::VolumeSnapshotSpec>(records, table::volume_snapshots, of.second + '/'))
    one.read([&](schema::VolumeSnapshotSpec::Reader taken) {
      if (!view(taken.getDescription()).starts_with("Taken with snapshot ")) add(taken);
    });
  return out;
}

outcome<void> check_refresh_source(const snapshot& records, const record_key& target, const refresh_source& source) {
  if (!is_delete_protected(records, target) || is_copy_of(records, target, source)) return {};
  std::string noun = target.first == table::instances ? "instance" : "storage volume";
  return fail(fault::forbidden, "The " + noun + " \"" + target.second.substr(target.second.rfind('/') + 1) +
                                    "\" is protected (security.protection.delete), and is not known to be a copy of "
                                    "the source. To overwrite it and its snapshots, unset that key");
}

} // namespace troupe
