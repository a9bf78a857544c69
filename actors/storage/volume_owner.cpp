#include "actors/storage/volume_owner.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "backends/image/image_files.hpp"
#include "backends/storage/concurrent_volumes.hpp"
#include "backends/storage/partial_volume.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

bool is_instance(const snapshot& records, std::string_view pool, const volume_id& volume) {
  auto id = id_of_key(records, volume.name);
  if (id.empty()) return false;
  auto spec = own_instance(records, id);
  bool machine = volume.kind == "virtual-machines";
  return spec && spec->read([&](schema::InstanceSpec::Reader is) {
    return view(is.getPool()) == pool && machine == (is.getType() == schema::InstanceType::VIRTUAL_MACHINE);
  });
}

// PROJECT_NAME; no project has an underscore in its name.
bool is_custom(const snapshot& records, std::string_view pool, const volume_id& volume) {
  auto line = volume.name.find('_');
  if (line == volume.name.npos) return false;
  auto record = own_volume(
      records, volume_place{volume.name.substr(0, line), std::string{pool}, volume.name.substr(line + 1)}.key());
  return record && is_disk(content_of(*record)) == (volume.kind == "disks");
}

bool is_in_trash(const snapshot& records, std::string_view pool, const volume_id& volume) {
  auto entry = find_in_trash(records, trash_id_in(volume.name));
  return entry && entry->read([&](auto e) {
    return view(e.getPool()) == pool && volume_named(view(e.getVolumes()[0])) == volume;
  });
}

// Its operation may still be undone, or commit.
bool is_at_work(const snapshot& records, const std::string& maker) {
  auto phase = records.get(table::journal, maker);
  return phase && *phase != journal_committed;
}

volume_id of(const volume_id& volume, std::string maker) { return {volume.kind, volume.name, std::move(maker)}; }

bool is_marked(std::string_view maker) { return !maker.empty() && maker != nobody && maker != anybody; }

bool will_be_destroyed(const snapshot& records, const std::string& pool, const volume_id& volume) {
  bool found = false;
  records.scan(table::journal, "", [&](std::string_view id, std::string_view phase) {
    auto operation = load<schema::Operation>(records, table::operations, id);
    if (phase != journal_committed || !operation) return true;
    for (auto& step : steps_of(*operation, true))
      found |= step.kind == "volume.destroy" && get(step.args, "pool") == pool &&
               volume_named(get(step.args, "volume")) == volume;
    return !found;
  });
  return found;
}

// Its operation failed, and could not undo it.
bool was_left(const snapshot& records, const std::string& maker) {
  auto operation = load<schema::Operation>(records, table::operations, maker);
  return operation && is_over(state_of(*operation)) && state_of(*operation) != schema::Operation::State::SUCCEEDED;
}

// What bears its mark may be the only volume of an instance, on its way to another name.
bool renames(const snapshot& records, const std::string& maker) {
  auto operation = load<schema::Operation>(records, table::operations, maker);
  return operation &&
         std::ranges::any_of(steps_of(*operation, false), [](auto& step) { return step.kind == "volume.rename"; });
}

tl::unexpected<error> taken(const volume_id& name) {
  return fail(fault::already_exists, "The storage volume " + name.kind + '/' + name.name + " already exists");
}

// Frees the name if a leftover of ours has it. Any other volume without a record may be an instance's: the records may
// come from a copy that is older than the instance.
outcome<void> make_way(const volume_work& at, const volume_id& name) {
  auto maker = at.driver.maker_of(name);
  auto records = at.db.read(); // after the mark: by now its operation may have committed
  if (is_at_work(records, maker) || has_record(records, at.pool, name)) return taken(name);
  if (is_marked(maker) && (will_be_destroyed(records, at.pool, name) || was_left(records, maker)))
    return at.driver.destroy_volume(of(name, maker));
  if (at.driver.maker_of(name).empty()) return {}; // its deletion has ended meanwhile
  auto where = name.kind + '/' + name.name;
  return fail(fault::already_exists,
              "The storage pool " + at.pool + " has a volume " + where +
                  " that is not in the database: use another name, or move or delete storage-pools/" + at.pool + '/' +
                  where + " in the server's state directory first");
}

// As the operation's own; nothing: it is surely another's.
std::optional<volume_id> own(const volume_work& at, const volume_id& volume) {
  auto maker = at.driver.maker_of(volume);
  bool unmarked = maker == anybody || (maker == nobody && at.recovered);
  if (!unmarked) return of(volume, at.operation);
  // Where there is no mark the record tells. One that is undone has none.
  if (has_record(at.db.read(), at.pool, volume)) return std::nullopt;
  return of(volume, maker);
}

// With their makers. Images last: overlays stand on them.
outcome<std::vector<volume_id>> volumes_in(storage_driver& driver) {
  auto all = driver.list();
  if (!all) return all;
  for (auto& volume : *all) volume.maker = driver.maker_of(volume);
  std::stable_partition(all->begin(), all->end(), [](auto& volume) { return volume.kind != "images"; });
  return all;
}

} // namespace

bool has_record(const snapshot& records, std::string_view pool, const volume_id& volume) {
  if (is_in_trash(records, pool, volume)) return true;
  if (volume.kind == "containers" || volume.kind == "virtual-machines") return is_instance(records, pool, volume);
  if (volume.kind == "custom" || volume.kind == "disks") return is_custom(records, pool, volume);
  return false; // named by a UUID: nobody else ever has that name
}

bool is_lost(const snapshot& records, const std::string& pool, const storage_driver& driver, const volume_id& volume) {
  if (is_partial_volume(volume)) return false;
  auto maker = driver.maker_of(volume);
  if (maker.empty() || has_record(records, pool, volume) || is_at_work(records, maker)) return false;
  return !will_be_destroyed(records, pool, volume) && (!is_marked(maker) || !was_left(records, maker));
}

outcome<void> take_name(const volume_work& at, volume_id name,
                        const std::function<outcome<void>(const volume_id&)>& make) {
  if (has_record(at.db.read(), at.pool, name)) return taken(name); // also while its volume is away under another name
  name.maker = at.operation;
  auto made = make(name);
  if (!made && made.error().code == fault::already_exists) {
    made = make_way(at, name);
    if (made) made = make(name);
  }
  if (!made) return made;
  // The name may have been free because the volume that it belongs to is being renamed. Should that be undone, it is
  // needed, and ours has gone: so the mark is looked at last.
  bool recorded = has_record(at.db.read(), at.pool, name);
  auto maker = at.driver.maker_of(name);
  if (!recorded && (maker == anybody || maker == name.maker)) return {};
  return taken(name);
}

outcome<void> undo_making(const volume_work& at, const volume_id& volume) {
  auto mine = own(at, volume);
  return mine ? at.driver.destroy_volume(*mine) : outcome<void>{};
}

outcome<void> undo_renaming(const volume_work& at, const volume_id& from, const volume_id& to) {
  auto mine = own(at, to);
  if (!mine) return {};
  auto back = at.driver.rename_volume(*mine, of(from, {}));
  if (back || back.error().code != fault::already_exists) return back;
  // Who has taken the name meanwhile cannot commit: the record is there still.
  auto maker = at.driver.maker_of(from);
  auto records = at.db.read();
  if (mine->maker != at.operation || !is_at_work(records, maker) || !has_record(records, at.pool, from)) return back;
  if (renames(records, maker)) return back; // that one is undone first; this is tried again
  if (auto gone = at.driver.destroy_volume(of(from, maker)); !gone) return gone;
  return at.driver.rename_volume(*mine, of(from, {}));
}

outcome<void> destroy_forgotten(const volume_work& at, const volume_id& volume) {
  auto maker = at.driver.maker_of(volume);
  auto records = at.db.read();
  if (maker.empty() || has_record(records, at.pool, volume) || is_at_work(records, maker)) return {};
  auto gone = at.driver.destroy_volume(of(volume, maker));
  if (gone) at.driver.labels().remove(volume);
  return gone;
}

outcome<void> keep_replaced(const volume_work& at, const volume_id& volume, const volume_id& by, const volume_id& as) {
  if (at.driver.maker_of(by).empty() || !has_record(at.db.read(), at.pool, volume)) return {};
  if (at.driver.maker_of(as).empty() && at.driver.maker_of(volume).empty()) return {}; // a restore repairs a lost disk
  if (at.driver.maker_of(as).empty()) TRY(at.driver.rename_volume(volume, of(as, at.operation)));
  auto* concurrent = at.driver.concurrent();
  return concurrent ? concurrent->retire(as, false) : outcome<void>{};
}

outcome<void> replace_volume(const volume_work& at, const volume_id& volume, const volume_id& by) {
  if (!has_record(at.db.read(), at.pool, volume)) return at.driver.destroy_volume(by);
  if (at.driver.maker_of(by).empty()) return {}; // done before
  auto rename = [&] { return at.driver.replace_volume(of(volume, at.operation), by); };
  auto done = rename();
  bool taken = !done && done.error().code == fault::already_exists; // by a creation that will fail
  return taken ? rename() : done;
}

outcome<void> vacate_pool(const volume_work& at, bool for_good) {
  auto all = volumes_in(at.driver);
  if (!all) return tl::unexpected{all.error()};
  auto records = at.db.read(); // one state of them for all: snapshots have no record by their names
  auto trash = volumes_in_trash(records, at.pool);
  for (auto& volume : trash) std::erase(*all, volume_named(volume));
  auto stays = std::find_if(all->begin(), all->end(), [&](const volume_id& volume) {
    if (is_partial_volume(volume)) return false;
    if (volume.kind == "images") return !is_fingerprint(volume.name); // else an administrator has put it there
    bool is_left = is_marked(volume.maker) &&
                   (for_good || (!is_at_work(records, volume.maker) && !is_lost(records, at.pool, at.driver, volume)));
    return !is_left || has_record(records, at.pool, volume);
  });
  if (stays != all->end()) {
    bool lost = is_lost(records, at.pool, at.driver, *stays);
    return fail(fault::in_use,
                "The storage pool " + at.pool + " still holds " + stays->kind + '/' + stays->name +
                    (lost
                         ? ", which is not in the database: recover it (troupe recover), or delete that directory first"
                         : ""));
  }
  if (!trash.empty() && !for_good) return {}; // it is deleted after the commit, and may stand on an image
  for (auto& volume : *all)
    if (auto gone = at.driver.destroy_volume(volume); !gone) return gone;
  return at.driver.purge_trash();
}

} // namespace troupe
