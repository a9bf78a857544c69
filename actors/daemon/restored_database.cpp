#include "actors/daemon/restored_database.hpp"

#include "actors/archives/lost_things.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/members.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_owner.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/store/id_upkeep.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <fcntl.h>
#include <format>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr warning_kind records_outdated{"Database is older than the storage pools", schema::Warning::Severity::HIGH};

// In table::meta. A copy of the database has the identity of its original's file there.
constexpr const char* file_identity_key = "file_identity";

outcome<std::string> identity_of_file(const std::string& path) {
  struct statx facts {};
  if (statx(AT_FDCWD, path.c_str(), 0, STATX_INO | STATX_BTIME, &facts) != 0)
    return fail_errno(errno, "Cannot examine " + path);
  return std::format("{} {}.{}", facts.stx_ino, facts.stx_btime.tv_sec, facts.stx_btime.tv_nsec);
}

struct labelled_resource {
  lost_thing label;
  std::optional<record_key> record; // that has the name of its volume
  driver_ptr driver;
};

outcome<std::vector<labelled_resource>> read_pool(const services& with, const std::string& pool) {
  const auto driver = load<schema::PoolSpec>(with.db.read(), table::pools, pool)->read([&](auto spec) {
    return make_driver(with, pool, text(spec.getDriver()), to_map(spec.getConfig()));
  });
  if (!driver) return fail(fault::unsupported, "Its driver is unknown");
  TRY(driver->open());
  std::vector<labelled_resource> out;
  for (auto& label : TRY(read_all_things(with.db, pool, *driver))) {
    const auto records = with.db.read();
    auto record = has_record(records, pool, label.volume) ? record_of_volume(records, pool, volume_words(label.volume))
                                                          : std::nullopt;
    // Any other belongs to an entry of the trash, or to an unfinished operation.
    if (record || is_lost(records, pool, *driver, label.volume))
      out.emplace_back(std::move(label), std::move(record), driver);
  }
  return out;
}

bool confirms_its_record(const snapshot& records, const labelled_resource& found) {
  return found.record && id_of_record(records, *found.record).id == found.label.resource_id;
}

/// Empty unless that is the record of an instance or a custom volume.
std::string pool_of_record(const snapshot& records, const record_key& of) {
  const auto bytes = records.get(of.first, of.second);
  const auto pool_of = [](auto spec) { return text(spec.getPool()); };
  if (bytes && of.first == table::instances) return spec_record::from_bytes(*bytes).read(pool_of);
  if (bytes && of.first == table::custom_volumes) return volume_record::from_bytes(*bytes).read(pool_of);
  return {};
}

bool has_resources_on(const snapshot& records, const std::string& pool) {
  return std::ranges::any_of(std::array{table::instances, table::custom_volumes}, [&](table where) {
    const auto is_on_pool = [&](const std::string& key) { return pool_of_record(records, {where, key}) == pool; };
    return std::ranges::any_of(keys_of(records, where), is_on_pool);
  });
}

/// The administrator creates this file to start without that pool.
std::string skip_file_of(const services& with, const std::string& pool) { return with.dir.database + "/skip-" + pool; }

// If the pool opened later, the actors would overwrite its labels, and delete volumes by outdated records.
outcome<void> check_pool_can_be_skipped(const services& with, const std::string& pool, const error& cause) {
  const auto problem =
      std::format("Cannot compare the restored database with the storage pool {}: {}", pool, cause.message);
  const auto skip_file = skip_file_of(with, pool);
  if (has_resources_on(with.db.read(), pool) && access(skip_file.c_str(), F_OK) != 0)
    return fail(fault::unavailable,
                std::format("{}. Make the pool available. If it was deleted or is lost for good, create the file {}",
                            problem, skip_file));
  log().warn("{}", problem);
  return {};
}

/// The records whose name or ID is on another volume, and that no longer have their own.
std::set<record_key> outdated_records(const snapshot& records, const std::vector<labelled_resource>& all,
                                      const std::set<std::string>& read_pools) {
  std::set<record_key> out;
  for (const auto& found : all) {
    if (found.record) out.insert(*found.record);
    if (found.label.instance) out.emplace(table::instances, in_project(found.label.project, found.label.name));
    if (const auto with_its_id = record_with_id(records, found.label.resource_id)) out.insert(*with_its_id);
  }
  for (const auto& found : all) {
    const bool lacks_label = found.label.resource_id.empty(); // not written yet, or damaged
    if (found.record && (lacks_label || confirms_its_record(records, found))) out.erase(*found.record);
  }
  std::erase_if(out, [&](const auto& key) { return !read_pools.contains(pool_of_record(records, key)); });
  return out;
}

snapshot_record instance_snapshot_of(const lost_thing& label, size_t index) {
  const auto& described = label.instance->what.snapshots[index];
  const auto& found = label.snapshots[index];
  auto config = config_in(described);
  config.insert_range(found.own);
  return changed(with_config(described, config), [&](schema::SnapshotSpec::Builder out) {
    out.setPool(label.pool);
    out.setVolume(volume_named(found.volume).name);
    out.setScheduled(found.scheduled);
  });
}

volume_snapshot volume_snapshot_of(const lost_thing& label, size_t index) {
  const auto content = label.custom->volume.read([](auto volume) { return text(volume.getContentType()); });
  const auto name = volume_named(label.snapshots[index].volume).name;
  return changed(label.custom->snapshots[index], [&](schema::VolumeSnapshotSpec::Builder out) {
    out.setContentType(content);
    out.setVolume(name.substr(std::string_view{"snapshot-"}.size()));
  });
}

/// It replaces the record of a deleted namesake. If the namesake was only renamed, it gets a suffix instead.
template <class Spec>
write put_snapshot(const snapshot& records, const labelled_resource& owner, table where, const message<Spec>& taken) {
  const auto prefix = owner.record.value_or(record_key{}).second + '/';
  auto name = taken.read([](auto spec) { return text(spec.getName()); });
  const auto namesake = load<Spec>(records, where, prefix + name);
  if (namesake && !owner.driver->maker_of(volume_named(volume_of(*namesake))).empty())
    name += '-' + taken.read([](auto spec) { return text(spec.getVolume()); }).substr(0, 8);
  return put(where, prefix + name, changed(taken, [&](auto spec) { spec.setName(name); }));
}

void record_newer_snapshots(batch& change, const snapshot& records, const labelled_resource& owner) {
  const auto& label = owner.label;
  for (size_t index = 0; index < label.snapshots.size(); ++index)
    change.writes.push_back(
        label.instance ? put_snapshot(records, owner, table::snapshots, instance_snapshot_of(label, index))
                       : put_snapshot(records, owner, volume_snapshots_table, volume_snapshot_of(label, index)));
}

// Otherwise its next stop would delete it. It may have stopped already.
void keep_if_no_longer_ephemeral(batch& change, const snapshot& records, const labelled_resource& found) {
  const auto is_ephemeral = [](auto spec) { return spec.getEphemeral(); };
  if (!found.label.instance || found.label.instance->what.instance.read(is_ephemeral)) return;
  const auto key = in_project(found.label.project, found.label.name);
  const auto record = load<schema::InstanceSpec>(records, table::instances, key);
  if (record && record->read(is_ephemeral))
    change.writes.push_back(put(table::instances, key, changed(*record, [](auto spec) { spec.setEphemeral(false); })));
}

struct reconciliation {
  batch change;
  std::vector<std::string> removed;
};

outcome<reconciliation> compare_with_pools(const services& with) {
  reconciliation out;
  std::vector<labelled_resource> all;
  std::set<std::string> read_pools;
  const auto pools = keys_of(with.db.read(), table::pools);
  for (const auto& pool : pools) {
    log().info("The database is a copy; comparing it with the storage pool {}", pool);
    const auto found = read_pool(with, pool);
    if (!found) {
      TRY(check_pool_can_be_skipped(with, pool, found.error()));
      continue;
    }
    all.append_range(*found);
    read_pools.insert(pool);
  }
  const auto records = with.db.read();
  const auto outdated = outdated_records(records, all, read_pools);
  for (const auto& key : outdated) {
    erase_with_parts(out.change, records, key);
    if (key.first == table::instances) out.change.writes.push_back(erase(table::statuses, key.second));
    out.removed.push_back((key.first == table::instances ? "instance " : "volume ") + key.second);
  }
  for (const auto& found : all) {
    if (found.record && !outdated.contains(*found.record)) record_newer_snapshots(out.change, records, found);
    if (confirms_its_record(records, found)) keep_if_no_longer_ephemeral(out.change, records, found);
  }
  return out;
}

// Otherwise the next copy of the database would have them too.
void remove_skip_files(const services& with) {
  const auto pools = keys_of(with.db.read(), table::pools);
  for (const auto& pool : pools) unlink(skip_file_of(with, pool).c_str());
}

} // namespace

outcome<std::vector<std::string>> reconcile_restored_database(const services& with) {
  const auto identity = TRY(identity_of_file(with.dir.database + "/cluster.mdb"));
  const std::string recorded{with.db.read().get(table::meta, file_identity_key).value_or("")};
  if (recorded == identity) return std::vector<std::string>{};
  const bool is_copy = !recorded.empty() && !is_clustered(with.db.read()) && has_ids(with.db.read());
  auto result = is_copy ? TRY(compare_with_pools(with)) : reconciliation{};
  const bool has_differences = !result.change.writes.empty();
  result.change.writes.push_back({table::meta, file_identity_key, identity});
  keep_ids(with.db.read(), result.change);
  const auto committed = with.db.commit({&result.change, 1}).front();
  if (committed)
    remove_skip_files(with);
  else if (has_differences)
    return tl::unexpected{committed.error()};
  else // a full disk must not keep the daemon from starting
    log().warn("Cannot store the identity of the database's file: {}", committed.error().message);
  return result.removed;
}

void warn_of_removed_records(const services& with, const std::vector<std::string>& titles) {
  if (titles.empty()) return;
  const auto message = "These were renamed or replaced after the database was copied, and are no longer listed: " +
                       joined(titles, ", ") + ". Run troupe recover";
  log().warn("{}", message);
  raise_warning(with, records_outdated, "", "/1.0", message);
}

} // namespace troupe
