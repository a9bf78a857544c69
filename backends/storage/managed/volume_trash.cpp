#include "backends/storage/managed/managed_pool.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

using trash_clock = std::chrono::steady_clock;
constexpr std::chrono::seconds first_retry{2}, last_retry{300};

// False: other parts still depend on one of its parts.
outcome<bool> remove_volume(managed_pool& pool, const std::shared_ptr<managed_volume>& volume) {
  {
    std::lock_guard lock{volume->attaching};
    detach_volume(pool, *volume);
  }
  outcome<bool> is_gone = true;
  auto is_in_catalog = [&](const std::string& handle) { return pool.index.references_to(handle) > 0; };
  auto entry = pool.index.entry_of(volume);
  for (auto& handle : entry.parts()) {
    if (!TRY(pool.index.give_up_part(entry, handle))) continue;
    auto removed = pool.store->remove(handle, is_in_catalog);
    if (!removed || is_gone.value_or(false)) is_gone = removed;
  }
  if (is_gone.value_or(false)) TRY(pool.index.forget(volume));
  return is_gone;
}

// Removing one volume may free another, so this repeats until nothing changes.
outcome<void> remove_hidden(managed_pool& pool, bool patient) {
  outcome<void> first;
  for (bool progress = true; std::exchange(progress, false);)
    for (auto& volume : pool.index.trash()) {
      if (volume->problem && trash_clock::now() < volume->retry_at && (patient || !first)) {
        if (first) first = tl::unexpected{*volume->problem};
        continue;
      }
      auto removed = remove_volume(pool, volume);
      progress |= removed.value_or(false);
      volume->problem = removed ? std::nullopt : std::optional{removed.error()};
      if (removed) continue;
      volume->retry_after = std::clamp(volume->retry_after * 2, first_retry, last_retry);
      volume->retry_at = trash_clock::now() + volume->retry_after;
      if (first) first = tl::unexpected{removed.error()};
    }
  return first;
}

// A sealed image on ZFS is the snapshot @readonly of the datasets that it was unpacked into.
outcome<bool> rename_parts(managed_pool& pool, const volume_entry& entry, part_name name) {
  bool is_named = true;
  for (auto& handle : entry.others) is_named &= TRY(pool.store->rename(handle, name));
  for (auto& handle : {entry.files, entry.disk})
    if (!handle.empty()) is_named &= TRY(pool.store->rename(handle, name));
  return is_named;
}

// True: a part has got its name, which may let others have theirs.
outcome<bool> name_parts(managed_pool& pool) {
  outcome<bool> out = false;
  for (auto& [volume, name] : pool.index.take_misnamed()) {
    auto named = volume->is_delegated ? false : rename_parts(pool, pool.index.entry_of(volume), name);
    if (!named.value_or(false)) pool.index.postpone_name(volume);
    if (out) out = named.map([&](bool now) { return now || *out; });
  }
  return out;
}

} // namespace

outcome<void> tidy_pool(managed_pool& pool, bool patient) {
  std::lock_guard lock{pool.tidying};
  TRY(pool.index.require_loaded());
  pool.store->tidy();
  for (;;) {
    auto named = name_parts(pool);
    auto removed = remove_hidden(pool, patient);
    auto freed = name_parts(pool); // the removed parts had names that others want
    if (freed.value_or(false)) continue;
    pool.index.trash(); // notes hidden volumes that are still held
    if (!removed) return removed;
    return named.and_then([&](bool) { return freed; }).map([](bool) {});
  }
}

outcome<void> require_no_strays(managed_pool& pool) {
  std::lock_guard lock{pool.tidying};
  return pool.store->require_no_strays([&](const std::string& handle) { return pool.index.references_to(handle) > 0; });
}

} // namespace troupe
