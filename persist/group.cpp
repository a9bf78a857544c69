#include "persist/group.hpp"

#include "persist/event_log.hpp"
#include "persist/index_upkeep.hpp"
#include "persist/keys.hpp"
#include "persist/origins.hpp"

#include <algorithm>
#include <chrono>
#include <kj/exception.h>

namespace troupe {
namespace {

constexpr size_t key_bytes_max = 511; // LMDB's

outcome<void> check_key(std::string_view key) {
  if (key.empty()) return fail(fault::invalid, "The key of a record is empty");
  if (key.size() > key_bytes_max) return fail(fault::invalid, "The key of a record is longer than 511 bytes");
  return {};
}

outcome<void> check_write(const write& w) {
  bool own = w.where == table::meta && w.key.starts_with(own_meta_prefix);
  if (own || !row_of(w.where).writable)
    return fail(fault::invalid, std::string{"Internal records in "} + row_of(w.where).name + " cannot be set");
  return check_key(w.key);
}

bool replaces_event(const batch& b, const write& w) {
  return w.where == table::events && w.value &&
         std::ranges::any_of(b.conditions, [&](auto& c) { return c.where == w.where && c.key == w.key && c.value; });
}

outcome<void> check_event(const message<schema::Event>& event) {
  try {
    if (std::ranges::any_of(history_of(event), [](auto& prefix) { return prefix.size() + 8 > key_bytes_max; }))
      return fail(fault::invalid, "The project, kind and entity of an event are too long together");
    return {};
  } catch (const kj::Exception& e) {
    return fail(fault::invalid, std::string{"An event cannot be parsed: "} + e.getDescription().cStr());
  }
}

int64_t wall_clock_ns() {
  using namespace std::chrono;
  return duration_cast<nanoseconds>(system_clock::now().time_since_epoch()).count();
}

} // namespace

outcome<void> check_batch(const batch& b) {
  for (const condition& c : b.conditions)
    if (auto ok = check_key(c.key); !ok) return ok;
  for (const write& w : b.writes)
    if (auto ok = check_write(w); !ok && !replaces_event(b, w)) return ok;
  for (const auto& event : b.events)
    if (auto ok = check_event(event); !ok) return ok;
  return {};
}

group::group(store_state& state, std::span<const batch> batches, bool later)
    : state_{state}, batches_{batches}, later_{later}, now_{wall_clock_ns()}, next_{*state.newest()} {
  base_ = next_.index;
  results_.reserve(batches.size());
  for (const batch& b : batches) {
    auto ok = check_batch(b);
    if (ok)
      results_.emplace_back(committed{});
    else
      results_.emplace_back(tl::unexpected{ok.error()});
  }
}

std::vector<outcome<committed>> group::run() {
  auto done = guarded([&] {
    for (size_t i = 0; i < batches_.size(); ++i)
      if (results_[i]) apply(i);
  });
  for (auto& view : views_) view.reset();
  if (done && next_.index == base_) return std::move(results_);
  if (done) done = log();
  if (done)
    state_.publish(std::move(next_));
  else
    fail_all(done.error());
  return std::move(results_);
}

std::optional<std::string_view> group::find(table where, std::string_view key) {
  if (const memtable::entry* recent = next_.recent.find(where, key)) return recent->value;
  scope in = row_of(where).where;
  auto& view = views_[static_cast<size_t>(in)];
  if (!view) view.emplace(state_.of(in));
  return view->get(where, key);
}

bool group::holds(const batch& b) {
  return std::all_of(b.conditions.begin(), b.conditions.end(),
                     [&](auto& c) { return find(c.where, c.key) == c.value; });
}

/// The event with its origin and number; nullopt: the log has it already.
std::optional<message<schema::Event>> group::count(const message<schema::Event>& event) {
  if (state_.origin == 0) return event;
  return event.read([&](schema::Event::Reader e) -> std::optional<message<schema::Event>> {
    bool is_own = e.getOrigin() == 0;
    auto key = origin_key(is_own ? state_.origin : e.getOrigin());
    auto counted = find(table::meta, key);
    uint64_t last = counted ? decode_number(*counted) : 0, number = is_own ? last + 1 : e.getNumber();
    if (number <= last) return std::nullopt;
    put(table::meta, std::move(key), encode_number(number));
    if (!is_own) return event;
    capnp::MallocMessageBuilder builder;
    builder.setRoot(e);
    auto root = builder.getRoot<schema::Event>();
    root.setOrigin(state_.origin);
    root.setNumber(number);
    root.setLocation(state_.origin_name);
    return message<schema::Event>::of(builder);
  });
}

void group::put(table where, std::string key, std::optional<std::string> value) {
  next_.recent.put(where, {key, value, next_.index}, base_);
  record_.writes.push_back({where, std::move(key), std::move(value)});
}

void group::update_index(const write& change) {
  if (!state_.index) return;
  for (write& w : index_writes(*state_.index, change, std::bind_front(&group::find, this)))
    next_.recent.put(w.where, {std::move(w.key), std::move(w.value), next_.index}, base_);
}

void group::apply(size_t number) {
  const batch& b = batches_[number];
  if (!holds(b)) {
    results_[number] = fail(fault::precondition, "The resource was changed by another request");
    return;
  }
  committed done{++next_.index, {}};
  for (const write& w : b.writes) {
    update_index(w);
    put(w.where, w.key, w.value);
  }
  for (const auto& given : b.events) {
    auto event = count(given);
    if (!event) continue;
    uint64_t seq = ++next_.last_seq;
    const auto& stamped = done.events.emplace_back(stamp_event(*event, state_.epoch, state_.member, seq, now_));
    std::string key = event_key(seq);
    put(table::events, key, std::string{stamped.bytes()});
    for (const auto& prefix : history_of(stamped)) put(table::history, prefix + key, std::string{});
  }
  results_[number] = std::move(done);
}

/// The decision: what is in the log has happened.
outcome<void> group::log() {
  record_.last_seq = next_.last_seq;
  std::string bytes = encode_record(record_);
  if (later_) {
    state_.log.append_later(base_ + 1, next_.index, bytes);
    return {};
  }
  if (!state_.log.fits(bytes.size(), state_.newest()->checkpointed))
    if (auto made_room = state_.checkpoint(); !made_room) return made_room;
  return state_.log.append(base_ + 1, next_.index, bytes, state_.newest()->checkpointed);
}

void group::fail_all(const error& why) {
  error shown = why;
  if (shown.code == fault::internal) shown.code = fault::backend_failed;
  for (auto& result : results_)
    if (result) result = tl::unexpected{shown};
}

} // namespace troupe
