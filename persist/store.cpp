#include "persist/store.hpp"

#include "persist/checkpointer.hpp"
#include "persist/event_log.hpp"
#include "persist/group.hpp"
#include "persist/index_upkeep.hpp"
#include "persist/keys.hpp"
#include "persist/open.hpp"

#include <stdexcept>

namespace troupe {
namespace {

constexpr size_t trim_step_events = 2000; // of one transaction

// A snapshot has no way to say that it cannot read but an exception.
template <class Work>
auto reading(Work&& work) {
  try {
    return work();
  } catch (const lmdb_failure& e) {
    throw std::runtime_error{e.where->to_error(e.code).message};
  }
}

} // namespace

struct store::data : store_state {
  std::optional<checkpointer> in_background;
};

struct snapshot::data {
  std::shared_ptr<const version> newest;
  read_txn local;
  read_txn cluster;
  const index_definition* index;

  const read_txn& of(table where) const { return row_of(where).where == scope::cluster ? cluster : local; }

  std::optional<std::string_view> get(const version& on_top, table where, std::string_view key) const {
    if (const memtable::entry* recent = on_top.recent.find(where, key)) return recent->value;
    return reading([&] { return of(where).get(where, key); });
  }
};

namespace {
thread_local int open_snapshots = 0;
}

snapshot::snapshot(std::unique_ptr<data> d) : data_{std::move(d)} { ++open_snapshots; }
snapshot::snapshot(snapshot&&) noexcept = default;
snapshot::~snapshot() { open_snapshots -= data_ ? 1 : 0; }
int snapshot::open_count() { return open_snapshots; }

std::optional<std::string_view> snapshot::get(table where, std::string_view key) const {
  return data_->get(*data_->newest, where, key);
}

void snapshot::scan(table where, std::string_view prefix, const visitor& visit) const {
  scan_from(where, prefix,
            [&](std::string_view key, std::string_view value) { return key.starts_with(prefix) && visit(key, value); });
}

void snapshot::scan_from(table where, std::string_view from, const visitor& visit) const {
  memtable::cursor recent = data_->newest->recent.lower_bound(where, from);
  // A deleted record is skipped, not shown.
  auto show = [&](const memtable::entry& e) { return !e.value || visit(e.key, *e.value); };
  bool more = true;
  reading([&] {
    data_->of(where).scan(where, from, [&](std::string_view key, std::string_view value) {
      for (; more && recent.get() && recent.get()->key < key; recent.next()) more = show(*recent.get());
      if (!more) return false;
      if (!recent.get() || recent.get()->key != key) return more = visit(key, value);
      more = show(*recent.get());
      recent.next();
      return more;
    });
  });
  for (; more && recent.get(); recent.next()) more = show(*recent.get());
}

void snapshot::add(std::span<const write> more) {
  version next = *data_->newest;
  uint64_t shown = next.index++;
  auto put = [&](const write& w) { next.recent.put(w.where, {w.key, w.value, next.index}, shown); };
  auto before = [&](table where, std::string_view key) { return data_->get(next, where, key); };
  for (const write& w : more) {
    if (data_->index)
      for (const write& derived : index_writes(*data_->index, w, before)) put(derived);
    put(w);
  }
  data_->newest = std::make_shared<const version>(std::move(next));
}

uint64_t snapshot::last_seq() const { return data_->newest->last_seq; }

store::store(std::unique_ptr<data> d) : data_{std::move(d)} {}

store::~store() {
  data_->in_background.reset();
  (void)data_->checkpoint(); // the next start has less to do; if it fails, the log has it all
}

outcome<std::unique_ptr<store>> store::open(const std::string& directory, const std::string& member,
                                            const store_options& options) {
  auto state = std::make_unique<data>();
  if (auto done = open_state(*state, directory, member, options); !done) return tl::unexpected{done.error()};
  std::unique_ptr<store> opened{new store{std::move(state)}};
  auto& held = *opened->data_;
  if (options.index)
    if (auto indexed = guarded([&] { open_index(held, *options.index, opened->read()); }); !indexed)
      return tl::unexpected{indexed.error()};
  held.in_background.emplace(held, options.checkpoint_after);
  if (held.newest()->is_ahead_of_lmdb()) held.in_background->notify(false);
  return opened;
}

snapshot store::read() const {
  return reading([&] {
    // Under the lock, so that no checkpoint takes anything from the one side that the other does not show yet.
    std::lock_guard guard{data_->publishing};
    return snapshot{std::unique_ptr<snapshot::data>{
        new snapshot::data{data_->current, read_txn{*data_->local}, read_txn{*data_->cluster}, data_->index}}};
  });
}

std::vector<outcome<committed>> store::commit(std::span<const batch> batches) { return commit(batches, false); }
std::vector<outcome<committed>> store::commit_later(std::span<const batch> batches) { return commit(batches, true); }

outcome<void> store::sync() {
  if (!data_->log.fits(0, data_->newest()->checkpointed))
    if (auto made_room = data_->checkpoint(); !made_room) return made_room;
  return data_->log.sync(data_->newest()->checkpointed);
}

std::vector<outcome<committed>> store::commit(std::span<const batch> batches, bool later) {
  if (batches.empty()) return {};
  auto results = group{*data_, batches, later}.run();
  auto newest = data_->newest();
  if (newest->index != newest->checkpointed)
    data_->in_background->notify(data_->log.wants_checkpoint(newest->checkpointed));
  return results;
}

outcome<void> store::checkpoint() { return data_->checkpoint(); }

void store::watch_disk(std::function<void(const outcome<void>&)> told) { data_->in_background->watch(std::move(told)); }

void store::set_origin(uint32_t id, std::string name) {
  data_->origin = id;
  data_->origin_name = std::move(name);
}

uint64_t store::identity() const { return data_->identity; }
uint32_t store::epoch() const { return data_->epoch; }
const std::string& store::member() const { return data_->member; }
uint64_t store::last_seq() const { return data_->newest()->last_seq; }
uint64_t store::first_seq() const { return data_->first_seq; }

outcome<bool> store::trim_events(int64_t before, uint64_t keep_max, uint64_t count_max) {
  // What is removed must be in LMDB alone.
  if (auto settled = data_->checkpoint(); !settled) return tl::unexpected{settled.error()};
  std::lock_guard writer{data_->writing_lmdb};
  uint64_t end = last_seq() + 1;
  uint64_t first_kept = end > keep_max ? end - keep_max : 0;
  uint64_t begin = data_->first_seq;
  bool more = false;
  auto done = guarded([&] {
    for (uint64_t first = begin; first < end;) {
      more = first - begin >= count_max;
      if (more) return;
      uint64_t left = first;
      with_recovery([&] {
        write_txn txn{*data_->local};
        left = trim_front(txn, before, first_kept, end, trim_step_events);
        if (left != first) txn.commit();
      });
      if (left == first) return;
      data_->first_seq = first = left;
    }
  });
  if (!done) return tl::unexpected{done.error()};
  return more;
}

} // namespace troupe
