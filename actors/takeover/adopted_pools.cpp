#include "actors/messaging/commit.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/resource_tables.hpp"
#include "actors/storage/pool_site.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_owner.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/takeover/inventory.hpp"
#include "actors/takeover/saved_descriptions.hpp"
#include "actors/takeover/takeover.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/transfer/received_volume.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <unistd.h>

namespace troupe {
namespace {

using json = nlohmann::json;

bool is_recorded(const services& with, const std::string& pool) {
  return with.db.read().get(table::pools, pool).has_value();
}

// Whether the adopted pool was deleted, and a pool on other storage has its name.
bool is_replaced_pool(const snapshot& records, const json& pool) {
  auto now = load<schema::PoolSpec>(records, table_here(records, table::pools), pool.at("name").get<std::string>());
  if (!now) return false;
  foreign_pool was = pool.at("stored");
  if (now->read([](auto p) { return text(p.getDriver()); }) != was.driver) return true;
  auto config = config_in(*now);
  for (auto* key : {"volatile.fs_uuid", "volatile.holder", "source"})
    if (was.config.contains(key)) return get(was.config, key) != get(config, key);
  return false;
}

outcome<void> remove_release_mark(const services& with, const std::string& pool) {
  auto mark = release_mark(with, pool);
  if (unlink(mark.c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot remove " + mark);
  return sync_folder(with.dir.disks);
}

outcome<void> record_image_volumes(const services& with, const std::string& name, const foreign_pool& pool) {
  batch change;
  for (auto& volume : pool.volumes)
    if (volume.kind == "images")
      change.writes.push_back(put(table::image_volumes, name + "/image/" + volume.id.name,
                                  image_volume_record(with.db.read(), name, volume.id.name)));
  return change.writes.empty() ? outcome<void>{} : commit_and_wait(with, change);
}

// A volume's snapshot does not record who has taken it.
bool is_scheduled_snapshot(const snapshot& records, const record_key& of) {
  if (of.first == table::snapshots)
    return load<schema::SnapshotSpec>(records, of.first, of.second)->read([](auto s) { return s.getScheduled(); });
  return of.first == volume_snapshots_table &&
         config_in(*load<schema::VolumeSnapshotSpec>(records, of.first, of.second)).contains("snapshots.schedule");
}

// The titles and records of all instances, custom volumes and snapshots, by POOL/KIND/NAME of their volumes.
auto recorded_volumes(const snapshot& records) {
  std::map<std::string, std::pair<std::string, record_key>> out;
  auto add = [&](table where, const std::string& noun, auto locate) {
    records.scan(where, "", [&](std::string_view key, std::string_view bytes) {
      auto [pool, word] = locate(key, bytes);
      auto id = volume_named(word);
      out[pool + '/' + id.kind + '/' + id.name] = {noun + std::string{key}, record_key{where, key}};
      return true;
    });
  };
  add(table::instances, "instance ", [](auto, auto bytes) {
    return spec_record::from_bytes(bytes).read([](auto s) {
      return std::pair{text(s.getPool()),
                       volume_word(s.getType(), instance_key(view(s.getProject()), view(s.getName())))};
    });
  });
  add(table::snapshots, "snapshot ", [](auto, auto bytes) {
    auto taken = snapshot_record::from_bytes(bytes);
    return std::pair{taken.read([](auto s) { return text(s.getPool()); }), volume_of(taken)};
  });
  add(table::custom_volumes, "storage volume ", [](auto, auto bytes) {
    auto volume = volume_record::from_bytes(bytes);
    return std::pair{place_of(volume).pool, place_of(volume).volume(content_of(volume))};
  });
  add(volume_snapshots_table, "snapshot ", [](std::string_view key, auto bytes) { // PROJECT/POOL/VOLUME/SNAPSHOT
    return std::pair{std::string{split(key, '/')[1]}, volume_of(volume_snapshot::from_bytes(bytes))};
  });
  return out;
}

// A volume without a record has no valid marker yet, and Troupe has not shifted it.
outcome<void> restore_volumes(const services& with, const std::string& name, const foreign_pool& pool) {
  auto driver = TRY(await_driver(with, name));
  TRY(prepare_return(*driver, pool));
  for (auto& volume : pool.volumes)
    if (!volume.has_disk && has_record(with.db.read(), name, volume.id))
      TRY(shift_disk_ids(TRY(driver->use(volume.id)).path, volume.kind == "custom", volume.idmap));
  for (const auto& volume : pool.volumes) // a full volume must not prevent the return
    if (auto returned = return_description(with, volume.id, *driver); !returned)
      log().warn("{} lacks its backup.yaml until it is started: {}", volume.name, returned.error().message);
  return {};
}

} // namespace

takeover_answer adopt_pool(const takeover_call& call) {
  std::string name = call.body.at("name");
  foreign_pool pool = call.body.at("stored");
  if (is_recorded(call.with, name)) return fail(fault::already_exists, "The storage pool already exists");
  auto post = TRY(message_from<schema::PoolsPost>({{"name", name},
                                                   {"driver", pool.driver},
                                                   {"description", call.body.value("description", "")},
                                                   {"config", pool.config}}));
  TRY(adopt_foreign_pool(place_of_pool(call.with, name), pool));
  // Without the mark, the pool would destroy its image volumes, which have no records yet.
  TRY(replace_file(release_mark(call.with, name), "").and_then([&] { return sync_folder(call.with.dir.disks); }));
  TRY(run_operation_and_wait(call.with, role::pools, recover_pool{{post, call.head}}));
  TRY(record_image_volumes(call.with, name, pool));
  TRY(remove_release_mark(call.with, name));
  auto driver = TRY(await_driver(call.with, name));
  for (auto& volume : pool.volumes)
    if (volume.kind == "images")
      TRY(check_received(TRY(driver->use(volume.id)).path,
                         volume.has_disk ? backup_kind::machine : backup_kind::container));
  return json::object();
}

takeover_answer compare_pools(const takeover_call& call) {
  auto records = call.with.db.read();
  auto recorded = recorded_volumes(records);
  json out{{"added", json::array()}, {"deleted", json::array()}};
  for (auto& pool : call.body)
    for (auto& volume : pool.at("stored").get<foreign_pool>().volumes) {
      std::string name = pool.at("name");
      bool is_there = volume.kind == "images"
                          ? records.get(table::image_volumes, name + "/image/" + volume.id.name).has_value()
                          : recorded.erase(name + '/' + volume.id.kind + '/' + volume.id.name) > 0;
      if (!is_there)
        out["deleted"].push_back(name + '/' + volume.kind + '/' + volume.name + (volume.snapshot.empty() ? "" : "/") +
                                 volume.snapshot);
    }
  for (const auto& entry : recorded) {
    const auto& [title, record] = entry.second;
    bool is_scheduled = is_scheduled_snapshot(records, record);
    out[is_scheduled ? "dropped" : "added"].push_back(title);
    if (is_scheduled)
      out["scheduled"].push_back(address_of_record(record, *records.get(record.first, record.second)).url());
  }
  for (auto& pool : call.body)
    if (is_replaced_pool(records, pool)) out["added"].push_back("storage pool " + pool.at("name").get<std::string>());
  return out;
}

takeover_answer release_pools(const takeover_call& call) {
  std::vector<std::string> open;
  for (auto& pool : call.body)
    if (std::string name = pool.at("name"); is_recorded(call.with, name) && !is_released(call.with, name)) {
      TRY(restore_volumes(call.with, name, pool.at("stored")));
      open.push_back(name);
    }
  for (auto& name : open) TRY(replace_file(release_mark(call.with, name), ""));
  TRY(sync_folder(call.with.dir.disks));
  return json::object();
}

takeover_answer keep_pools(const takeover_call& call) {
  for (auto& pool : call.body) TRY(remove_release_mark(call.with, pool.at("name")));
  return json::object();
}

takeover_answer return_pool(const takeover_call& call) {
  std::string name = call.body.at("name");
  foreign_pool pool = call.body.at("stored");
  if (is_recorded(call.with, name)) {
    if (!is_released(call.with, name)) return fail(fault::wrong_state, "The storage pool was not released");
    TRY(run_operation_and_wait(call.with, role::pools, delete_pool{name, call.head}));
  }
  TRY(return_foreign_pool(place_of_pool(call.with, name), pool));
  TRY(remove_release_mark(call.with, name));
  return json::object();
}

takeover_answer finish_pools(const takeover_call& call) {
  for (auto& pool : call.body)
    if (std::string name = pool.at("name");
        is_recorded(call.with, name) && !is_replaced_pool(call.with.db.read(), pool))
      TRY(drop_foreign_leftovers(*TRY(await_driver(call.with, name))));
  return json::object();
}

} // namespace troupe
