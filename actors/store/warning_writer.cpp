#include "actors/store/warning_writer.hpp"

#include "runtime/log.hpp"

#include <set>
#include <utility>

namespace troupe {
namespace {

// A damaged record must not end the store for everybody.
batch plan_unless_damaged(store& db, const std::string& key, std::span<const warning_update> updates) try {
  return plan_warning(db.read(), key, updates);
} catch (const std::exception& e) {
  log().error("Cannot update the warning {}: {}", key, e.what());
  return {};
}

} // namespace

// Ends exactly once, also if its commit is never answered.
struct warning_writer::pending_commit {
  pending_commit(std::weak_ptr<warning_writer> of, std::string warning, ptrdiff_t updates)
      : writer{std::move(of)}, key{std::move(warning)}, count{updates} {}
  pending_commit(const pending_commit&) = delete;
  pending_commit& operator=(const pending_commit&) = delete;
  ~pending_commit() { end(true); }

  /// `repeat`: the updates are applied again, to the current record. Otherwise they are stored, or the disk is full.
  void end(bool repeat) {
    auto alive = std::exchange(writer, {}).lock();
    if (!alive) return;
    auto& rest = alive->unstored_.at(key);
    if (!repeat) rest.erase(rest.begin(), rest.begin() + count);
    alive->commit_next(key);
  }

  std::weak_ptr<warning_writer> writer;
  std::string key;
  ptrdiff_t count;
};

void warning_writer::add(const warning_update& update) {
  if (!update.is_prefix) return add_to(update.key, update);
  auto stored = keys_of(db_.read(), table::warnings, update.key);
  std::set<std::string> keys{stored.begin(), stored.end()};
  for (auto at = unstored_.lower_bound(update.key); at != unstored_.end() && at->first.starts_with(update.key); ++at)
    keys.insert(at->first);
  for (auto& key : keys) add_to(key, update);
}

void warning_writer::add_to(const std::string& key, const warning_update& update) {
  auto [at, is_first] = unstored_.try_emplace(key);
  at->second.push_back(update);
  if (is_first) commit_next(key);
}

void warning_writer::commit_next(const std::string& key) {
  auto& updates = unstored_.at(key);
  auto change = plan_unless_damaged(db_, key, updates);
  if (change.writes.empty()) return void(unstored_.erase(key));
  auto pending = std::make_shared<pending_commit>(weak_from_this(), key, std::ssize(updates));
  propose_(std::move(change),
           [pending](const outcome<void>& done) { pending->end(!done && done.error().code == fault::precondition); });
}

} // namespace troupe
