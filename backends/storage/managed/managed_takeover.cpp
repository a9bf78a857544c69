#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/takeover/foreign_pool.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

// LXD adds the file system to the name of an image that is stored for one kind of file system.
part_name foreign_name(const foreign_pool& pool, const foreign_volume& volume, const volume_entry& entry) {
  bool has_suffix = volume.kind == "images" && !entry.file_system.empty() && pool.driver != "lvm";
  return {volume.kind, volume.name + (has_suffix ? '_' + entry.file_system : ""), volume.snapshot, volume.is_iso};
}

volume_entry foreign_entry(const part_store& store, const foreign_volume& volume) {
  volume_entry out{.options = volume.options, .size = volume.size, .is_iso = volume.is_iso};
  auto layout = volume.options;
  if (volume.has_disk) layout.erase("zfs.block_mode");
  if (volume.has_files && store.needs_block(layout)) out.file_system = get(layout, "block.filesystem", "ext4");
  out.files = volume.has_files ? "new" : "";
  out.disk = volume.has_disk ? "new" : "";
  out = entry_like(out);
  out.has_foreign_name = volume.kind == "images";
  out.is_frozen = volume.kind == "images" || !volume.snapshot.empty();
  out.needs_uuid &= !volume.snapshot.empty();
  if (!volume.snapshot.empty() && !volume.has_disk) out.idmap = volume.idmap;
  if (volume.kind != "images" || !store.abilities().shares_snapshots) return out;
  auto origin = entry_like(out); // the image is the snapshot "readonly" of these parts
  out.others = origin.parts();
  return out;
}

std::vector<foreign_part> foreign_parts(const foreign_pool& pool, const foreign_volume& volume,
                                        const volume_entry& entry) {
  std::vector<foreign_part> out;
  auto name = foreign_name(pool, volume, entry);
  for (auto& handle : entry.others) out.push_back({handle, name});
  for (auto& handle : {entry.files, entry.disk})
    if (!handle.empty())
      out.push_back({handle, name, !volume.snapshot.empty() || !entry.others.empty(), entry.needs_uuid});
  return out;
}

} // namespace

outcome<void> managed_driver::adopt(const foreign_pool& from) {
  auto& store = *pool_->store;
  std::vector<volume_entry> entries;
  std::vector<foreign_part> parts;
  for (auto& volume : from.volumes)
    std::ranges::move(foreign_parts(from, volume, entries.emplace_back(foreign_entry(store, volume))),
                      std::back_inserter(parts));
  TRY(prepare_directory());
  TRY(store.adopt(from.config, pool_->catalog_directory(), parts));
  auto& stored = pool_->index.stored();
  TRY(stored.create(get(from.config, "volatile.fs_uuid")));
  TRY(load_catalog());
  for (size_t i = 0; i < entries.size(); ++i) {
    if (!entries[i].file_system.empty()) entries[i].size = TRY(store.size_of(entries[i].files));
    TRY(pool_->index.add(from.volumes[i].id, entries[i], false));
  }
  for (auto* kind : {"containers", "virtual-machines", "snapshots", "images", "custom", "disks"})
    TRY(stored.sync(kind));
  return {};
}

outcome<void> managed_driver::restore_names(const foreign_pool& to) {
  for (auto& volume : to.volumes)
    if (!volume.snapshot.empty()) title_snapshot(volume.id, {volume.kind, volume.name}, volume.snapshot);
  TRY(tidy_pool(*pool_, false));
  for (auto& volume : to.volumes) {
    auto held = TRY(pool_->index.find(volume.id));
    if (!held || volume.kind == "images") continue;
    for (auto& part : foreign_parts(to, volume, pool_->index.entry_of(held)))
      if (!TRY(pool_->store->has_name(part)))
        return fail(fault::wrong_state,
                    volume.snapshot.empty()
                        ? "The volume " + volume.name + " does not have its former name in the pool " +
                              pool_->place.name
                        : "The snapshot " + volume.name + '/' + volume.snapshot +
                              " no longer belongs to its volume on disk, as after a restore; delete the snapshot");
  }
  return {};
}

outcome<void> managed_driver::give_back(const foreign_pool& to) {
  auto& directory = pool_->place.directory;
  if (access(directory.c_str(), F_OK) != 0) return {};
  TRY(prepare_directory());
  TRY(take_down());
  TRY(pool_->store->give_back(to.config));
  return remove_directory();
}

outcome<void> managed_driver::drop_leftovers() {
  {
    std::lock_guard no_renames{pool_->tidying};
    for (auto handles = TRY(pool_->store->claim_leftovers()); auto& handle : handles)
      if (pool_->index.references_to(handle) == 0)
        TRY(pool_->index.add_hidden({.key = make_uuid_v4(), .files = handle}));
  }
  return empty_trash();
}

} // namespace troupe
