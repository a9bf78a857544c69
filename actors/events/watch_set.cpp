#include "actors/events/watch_set.hpp"

#include "actors/access/identities.hpp"
#include "actors/events/event_log_data.hpp"
#include "actors/events/watched_records.hpp"
#include "messages/message_copy.hpp"

namespace troupe {
namespace {

constexpr size_t watches_max = 1000, watches_of_tenant_max = 32;
constexpr size_t renderings_max = 4;           // of the blocking pool, which others need too
constexpr size_t noted_keys_max = 20'000;      // then the watch compares all records instead
constexpr size_t unsent_bytes_max = 128 << 20; // of all watches

// Permissions name their resources, so stale ones would show the next resource of a name.
bool has_current_rights(const snapshot& records, const principal& who) {
  if (who.level != trust::granted) return true;
  auto identity = load<schema::Identity>(records, table::identities, identity_key(who.protocol, who.username));
  return rights_of(records, identity ? effective_groups(records, *identity) : who.groups) == *who.given;
}

/// What a reader has. Only one thread uses it at a time.
class watched_rows {
public:
  /// The deliveries that bring the reader to the state of `records`. Removals come first, because another record can
  /// take a URL over.
  outcome<std::deque<delivery>> update(const snapshot& records, const std::set<record_key>& noted,
                                       const event_matcher& wanted, const row_renderer& render) {
    if (!has_current_rights(records, wanted.reader()))
      return fail(fault::busy, "Your permissions have changed; watch again");
    std::deque<delivery> out;
    size_t bytes = 0;
    for (const auto& key : keys_to_compare(records, noted)) {
      auto row = render(records, wanted, key);
      if (row && (bytes += row->bytes().size()) > unsent_bytes_max / 2) return tl::unexpected{snapshot_too_large()};
      compare(key, row, out);
    }
    if (!std::exchange(has_snapshot_, true)) out.push_back({delivery::kind::marker, {}, {}});
    return out;
  }

private:
  struct sent_row {
    size_t hash;
    message<schema::Event> identity;
  };

  std::set<record_key> keys_to_compare(const snapshot& records, const std::set<record_key>& noted) const {
    auto out = with_tables_listed(records, noted);
    for (const auto& key : noted)
      for (auto at = sent_.lower_bound(key); key.second.empty() && at != sent_.end() && at->first.first == key.first;
           ++at)
        out.insert(at->first);
    return out;
  }

  static std::string url_and_id(const message<schema::Event>& row) {
    return row.read([](auto e) { return text(e.getSource()) + ' ' + text(e.getResourceId()); });
  }

  static message<schema::Event> identity_of(const message<schema::Event>& row) {
    return changed(row, [](schema::Event::Builder e) { e.setMetadata("null"); }).read([](schema::Event::Reader e) {
      return copy_of<schema::Event>(e); // without the space that the object has taken
    });
  }

  void compare(const record_key& key, const std::optional<message<schema::Event>>& row, std::deque<delivery>& out) {
    auto hash = row ? std::hash<std::string_view>{}(row->bytes()) : 0;
    if (auto at = sent_.find(key); at != sent_.end()) {
      if (row && at->second.hash == hash) return;
      // A resource of an older release gets its ID later, and is still the same one.
      if (!row || !url_and_id(*row).starts_with(url_and_id(at->second.identity)))
        out.push_front({delivery::kind::removed, at->second.identity, {}});
      sent_.erase(at);
    }
    if (!row) return;
    sent_.emplace(key, sent_row{hash, identity_of(*row)});
    out.push_back({has_snapshot_ ? delivery::kind::changed : delivery::kind::snapshot, *row, {}});
  }

  std::map<record_key, sent_row> sent_;
  bool has_snapshot_ = false;
};

} // namespace

struct watch_set::watch {
  uint64_t id;
  open_subscription request;
  event_matcher wanted;
  std::set<record_key> noted = all_watched();
  watched_rows rows = {};
  std::deque<delivery> unsent = {};
  size_t unsent_bytes = 0;
  uint64_t credits = 0;
  bool is_due = false; // from its place in the queue to the end of its rendering
};

outcome<void> watch_set::add(uint64_t id, const open_subscription& request, event_matcher wanted) {
  const auto& who = request.head->who;
  size_t own =
      std::ranges::count_if(all_, [&](auto& one) { return one.second->request.head->who.username == who.username; });
  if (all_.size() >= watches_max) return fail(fault::busy, "The server has 1,000 watches already");
  if (who.level != trust::full && own >= watches_of_tenant_max) return fail(fault::busy, "You have 32 watches already");
  all_.emplace(id, std::make_shared<watch>(watch{id, request, std::move(wanted)}));
  ++*with_.watches;
  return {};
}

void watch_set::grant(uint64_t id, uint32_t credits) {
  auto at = all_.find(id);
  if (at == all_.end()) return;
  at->second->credits += credits;
  advance(watch_ptr{at->second});
}

void watch_set::remove(uint64_t id) { *with_.watches -= all_.erase(id); }

void watch_set::note(const std::set<record_key>& changed) {
  for (auto at = all_.begin(); at != all_.end();) {
    auto one = at++->second;
    one->noted.insert(changed.begin(), changed.end());
    if (one->noted.size() > noted_keys_max) one->noted = all_watched();
    advance(one);
  }
}

void watch_set::end_all(const error& why) {
  while (!all_.empty()) end(watch_ptr{all_.begin()->second}, why);
}

void watch_set::end(const watch_ptr& one, const error& why) {
  remove(one->id);
  if (one->request.ended) one->request.ended(why);
}

void watch_set::advance(const watch_ptr& one) {
  for (; one->credits > 0 && !one->unsent.empty(); one->unsent.pop_front(), --one->credits) {
    one->unsent_bytes -= one->unsent.front().event.bytes().size();
    one->request.deliver(std::move(one->unsent.front()));
  }
  if (one->credits == 0 || one->noted.empty() || std::exchange(one->is_due, true)) return;
  rendering_ < renderings_max ? render(one) : due_.push_back(one);
}

void watch_set::render(const watch_ptr& one) {
  auto work = [&db = with_.db, one, noted = std::exchange(one->noted, {})] {
    return reading([&] { return one->rows.update(db.read(), noted, one->wanted, one->request.render); });
  };
  ++rendering_;
  on_blocking_thread(self_, with_, std::move(work), [this, one](outcome<std::deque<delivery>> found) {
    --rendering_;
    std::erase_if(due_, [&](auto& next) { return !all_.contains(next->id); });
    if (!due_.empty()) {
      auto next = std::move(due_.front());
      due_.pop_front();
      render(next);
    }
    if (!all_.contains(one->id)) return;
    if (!found) return end(one, found.error());
    one->is_due = false;
    one->unsent = std::move(*found);
    for (const auto& each : one->unsent) one->unsent_bytes += each.event.bytes().size();
    advance(one);
    if (!one->unsent.empty()) limit_unsent();
  });
}

// The oldest watch with much unread data goes first.
void watch_set::limit_unsent() {
  size_t total = 0;
  for (const auto& [id, one] : all_) total += one->unsent_bytes;
  for (auto at = all_.begin(); total > unsent_bytes_max && at != all_.end();) {
    auto one = at++->second;
    if (one->unsent_bytes < unsent_bytes_max / watches_max) continue;
    total -= one->unsent_bytes;
    end(one, {fault::busy, "The watches have too much unread data; watch again"});
  }
}

} // namespace troupe
