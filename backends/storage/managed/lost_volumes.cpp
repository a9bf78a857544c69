#include "backends/storage/managed/lost_volumes.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>
#include <utility>

namespace troupe {
namespace {

constexpr size_t lost_names_max = 20;

// The parts of a hidden or unfinished volume need not exist.
bool has_lost_a_part(managed_pool& pool, const std::shared_ptr<managed_volume>& volume) {
  auto id = pool.index.id_of(volume);
  auto listed = id.kind == hidden_kind ? nullptr : pool.index.peek(id);
  if (listed != volume) return false;
  auto entry = pool.index.entry_of(listed);
  auto is_missing = [&](const std::string& handle) { return !handle.empty() && !pool.store->has(handle); };
  return is_missing(entry.files) || is_missing(entry.disk);
}

std::string name_for_users(managed_pool& pool, const std::shared_ptr<managed_volume>& volume) {
  auto id = pool.index.id_of(volume);
  auto title = pool.index.title_of(volume);
  if (!is_snapshot_volume(id) || title.snapshot.empty()) return id.kind + '/' + id.name;
  return "the snapshot " + title.snapshot + " of " + title.kind + '/' + title.name;
}

} // namespace

std::string lost_volumes::describe(managed_pool& pool) {
  std::lock_guard lock{mutex_};
  if (pool.store->take_new_listing()) {
    suspects_.clear();
    for (const auto& volume : pool.index.all()) suspects_.push_back(volume->weak_from_this());
  }
  std::vector<std::string> names;
  for (const auto& suspect : std::exchange(suspects_, {})) {
    auto volume = suspect.lock();
    if (!volume || !has_lost_a_part(pool, volume)) continue;
    suspects_.push_back(suspect);
    names.push_back(name_for_users(pool, volume));
  }
  if (names.empty()) return {};
  std::ranges::sort(names);
  if (auto count = names.size(); count > lost_names_max) {
    names.resize(lost_names_max);
    names.push_back(std::to_string(count - lost_names_max) + " more");
  }
  return "The data of these is missing from the pool: " + joined(names, ", ") +
         ". Delete them, and restore from a backup what you still need";
}

} // namespace troupe
