#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

// A refresh leaves the snapshots that both servers have as they are. Their settings can change on the source.

namespace troupe {
namespace {

/// As the source shows them, by name.
using source_snapshots = std::map<std::string, nlohmann::json>;

int64_t time_in(const nlohmann::json& shown, const char* field) {
  auto value = shown.value(field, nlohmann::json{});
  return value.is_string() ? std::max<int64_t>(from_rfc3339(value.get<std::string>()).value_or(0), 0) : 0;
}

/// `url` is that of their instance or volume, with its project.
outcome<source_snapshots> list_source_snapshots(const replication_source& source, std::string url) {
  source_snapshots out;
  url.insert(url.find('?'), "/snapshots");
  for (const auto& shown : TRY(source.call("GET", url + "&recursion=1"))) {
    auto name = shown.value("name", "");
    out[name.substr(name.rfind('/') + 1)] = shown;
  }
  return out;
}

/// Null if the source has no such snapshot, or another of that name. LXD reports whole seconds.
template <class Reader>
const nlohmann::json* original_of(Reader copy, const source_snapshots& originals) {
  auto found = originals.find(text(copy.getName()));
  bool is_same =
      found != originals.end() && time_in(found->second, "created_at") / second_ns == copy.getCreatedAt() / second_ns;
  return is_same ? &found->second : nullptr;
}

/// The original's expiry, if the copy has another.
template <class Reader>
std::optional<int64_t> changed_expiry(Reader copy, const nlohmann::json& original) {
  auto expiry = time_in(original, "expires_at");
  return expiry / second_ns == copy.getExpiresAt() / second_ns ? std::nullopt : std::optional{expiry};
}

/// `devices` with the original's custom volumes, by their present names. `pool` has the replicas; empty: their own.
device_map with_volumes_of(device_map devices, const nlohmann::json& original, const std::string& pool) {
  for (auto [name, disk] : original.value(pool.empty() ? "devices" : "expanded_devices", device_map{})) {
    if (!is_custom_disk(disk)) continue;
    if (!pool.empty()) disk["pool"] = pool;
    devices[name] = disk;
  }
  return devices;
}

outcome<void> set_snapshot_devices(const job_run& run, const to_instance& of, const std::string& name,
                                   const device_map& devices) {
  return run.context.commit_planned([&](const snapshot& records) {
    auto key = snapshot_key(of.project, of.name, name);
    auto taken = load<schema::SnapshotSpec>(records, table::snapshots, key);
    if (!taken) return batch{};
    auto url = "/1.0/instances/" + of.name + "/snapshots/" + percent_encoded(name);
    return batch{
        {unchanged(records, table::snapshots, key)},
        {put(table::snapshots, key, changed(*taken, [&](auto s) { fill(s.initDevices(count(devices)), devices); }))},
        {lifecycle_event(*run.head_in(of.project), "instance", of.name, "instance-snapshot-updated", url)}};
  });
}

} // namespace

outcome<void> replicator::update_snapshots(const source_instance& of) const {
  const auto replica = instance_at(replica_key(of));
  const auto copies = snapshots_of(run_.context.records(), replica.project, replica.name);
  if (copies.empty()) return {};
  const auto originals = TRY(list_source_snapshots(source_, of.url()));
  for (const auto& copy : copies) {
    const auto* original = copy.read([&](auto s) { return original_of(s, originals); });
    if (original == nullptr) continue;
    auto [name, devices] = copy.read([](auto s) { return std::pair{text(s.getName()), to_map(s.getDevices())}; });
    if (auto expiry = copy.read([&](auto s) { return changed_expiry(s, *original); })) {
      change_snapshot request{mail::Edit::UPDATE, run_.head_in(replica.project), name, "", "", *expiry};
      TRY(run_.perform(role::instances, letter_to_instance{replica, request}));
    }
    auto wanted = source_.is_own_cluster() ? devices : with_volumes_of(devices, *original, run_.setting("pool"));
    if (wanted != devices) TRY(set_snapshot_devices(run_, replica, name, wanted));
  }
  return {};
}

outcome<void> replicator::update_snapshots(const source_instance& of, const replicated_volume& volume) const {
  const auto copies = snapshots_of(run_.context.records(), volume.replica);
  if (copies.empty()) return {};
  const auto originals = TRY(list_source_snapshots(source_, volume.url));
  for (const auto& copy : copies) {
    const auto* original = copy.read([&](auto s) { return original_of(s, originals); });
    auto expiry = original ? copy.read([&](auto s) { return changed_expiry(s, *original); }) : std::nullopt;
    if (!expiry) continue;
    TRY(run_.perform(role::pools,
                     change_volume_snapshot{.pool = volume.replica.pool,
                                            .name = volume.replica.name,
                                            .snapshot = copy.read([](auto s) { return text(s.getName()); }),
                                            .new_name = "",
                                            .etag = "",
                                            .head = run_.head_in(of.project),
                                            .expires_at = expiry}));
  }
  return {};
}

} // namespace troupe
