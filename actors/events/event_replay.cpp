#include "actors/events/event_replay.hpp"

#include "actors/events/event_history.hpp"
#include "actors/events/watched_records.hpp"

#include <deque>

namespace troupe {
namespace {

constexpr size_t portion_bytes_max = 1 << 20;
constexpr size_t looked_at_max = 20'000; // so that a filter that matches little does not hold a thread, or its view

/// Copies events into shared blocks. Another thread frees them, and would contend for malloc's lock with each event.
class event_blocks {
public:
  message<schema::Event> copy(std::string_view bytes) {
    auto size = bytes.size() / sizeof(capnp::word);
    if (size > block_words / 8) return message<schema::Event>::from_bytes(bytes);
    if (!last_ || last_->used + size > block_words) last_ = std::make_shared<block>();
    auto* start = last_->words.begin() + std::exchange(last_->used, last_->used + size);
    std::memcpy(start, bytes.data(), size * sizeof(capnp::word));
    const auto& part = last_->parts.emplace_back(start, size, kj::NullArrayDisposer::instance);
    return message<schema::Event>{std::shared_ptr<const kj::Array<capnp::word>>{last_, &part}};
  }

private:
  static constexpr size_t block_words = 4096;
  struct block {
    kj::Array<capnp::word> words = kj::heapArray<capnp::word>(block_words);
    size_t used = 0;
    std::deque<kj::Array<capnp::word>> parts;
  };
  std::shared_ptr<block> last_;
};

void add_gap(replay_portion& into, const snapshot& records, uint64_t to) {
  into.position.skip_to(records, to);
  into.found.push_back({delivery::kind::gap, {}, {0, "", to, into.position.counts_text(to)}, into.next, to});
  into.next = to + 1;
}

} // namespace

replay_portion replay(const snapshot& from, uint64_t next, const event_matcher& wanted, size_t count_max,
                      position_tracker position) {
  replay_portion out{{}, next, std::move(position)};
  out.found.reserve(std::min(count_max, looked_at_max));
  event_blocks blocks;
  size_t bytes = 0, looked_at = 0;
  bool all = true, by_type = wanted.needs_only_type();
  std::vector<uint64_t> aligned;
  from.scan_from(table::events, event_key(next), [&](std::string_view key, std::string_view value) {
    all = out.found.size() < count_max && bytes < portion_bytes_max && looked_at++ < looked_at_max;
    if (!all) return false;
    auto seq = event_seq(key);
    if (seq != out.next) { // the event itself is for the next round, which has room for it
      add_gap(out, from, seq - 1);
      if (out.found.size() == count_max) return all = false;
    }
    out.next = seq + 1;
    aligned.resize(std::max(aligned.size(), value.size() / sizeof(uint64_t) + 1));
    std::memcpy(aligned.data(), value.data(), value.size());
    capnp::FlatArrayMessageReader reader{
        {reinterpret_cast<const capnp::word*>(aligned.data()), value.size() / sizeof(capnp::word)}};
    auto event = reader.getRoot<schema::Event>();
    if (!out.position.pass(seq, event.getOrigin(), event.getNumber())) return true;
    if (!wanted.wants(event.getType()) || (!by_type && !wanted.matches(facts_of(event)))) return true;
    bytes += value.size();
    out.found.push_back({delivery::kind::event, blocks.copy(value), {0, "", seq, out.position.counts_text(seq)}});
    return true;
  });
  if (auto last = from.last_seq(); all && out.next <= last && out.found.size() < count_max)
    add_gap(out, from, last); // all of it was removed
  return out;
}

outcome<snapshot_rows> read_rows(const snapshot& from, const event_matcher& wanted, const row_renderer& render,
                                 size_t bytes_max) {
  snapshot_rows out{{}, 0, from.last_seq(), counted_events(from)};
  for (const auto& key : with_tables_listed(from, all_watched())) {
    if (auto row = render(from, wanted, key)) out.bytes += out.rows.emplace_back(std::move(*row)).bytes().size();
    if (out.bytes > bytes_max) return tl::unexpected{snapshot_too_large()};
  }
  return out;
}

std::vector<message<schema::Event>> entity_history(const snapshot& from, history_query query) {
  history_search search{std::move(query)};
  while (search.go_on(from)) { // without a filter it looks at little more than it finds
  }
  return {search.found().begin(), search.found().end()};
}

} // namespace troupe
