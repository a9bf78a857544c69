#include "actors/events/event_history.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr uint64_t history_portion = 8192; // events that are looked at, and at most a window more

uint64_t first_kept(const snapshot& from) {
  uint64_t first = from.last_seq() + 1;
  from.scan(table::events, "", [&](std::string_view key, std::string_view) {
    first = event_seq(key);
    return false;
  });
  return first;
}

int64_t time_of(const message<schema::Event>& event) {
  return event.read([](schema::Event::Reader e) { return e.getTime(); });
}

// The number of the first event that is later than that. Numbers are dense, so each between the two is there.
uint64_t first_later(const snapshot& from, int64_t time, uint64_t first, uint64_t end) {
  while (first < end) {
    auto middle = first + (end - first) / 2;
    auto bytes = from.get(table::events, event_key(middle));
    if (bytes && time_of(message<schema::Event>::from_bytes(*bytes)) > time)
      end = middle;
    else
      first = middle + 1;
  }
  return end;
}

} // namespace

// The time is looked for in the whole log, so that all pages agree on its place where times are out of order.
history_search::numbers history_search::bounds(const snapshot& from) const {
  numbers out{first_kept(from), from.last_seq() + 1};
  if (query_.until) out.end = first_later(from, *query_.until, out.first, out.end);
  if (query_.before != 0) out.end = std::min(out.end, query_.before);
  if (query_.after) out.first = std::max(out.first, std::min(*query_.after, out.end) + 1);
  return out;
}

// A view is walked forwards only: the way back is window by window. They grow, as most searches end in the first.
history_search::numbers history_search::take_window() {
  auto width = std::min({width_, history_portion, left_->end - left_->first});
  width_ = 2 * width;
  auto window = *left_;
  if (query_.after)
    left_->first = window.end = window.first + width;
  else
    left_->end = window.first = window.end - width;
  return window;
}

bool history_search::is_wanted(const message<schema::Event>& event) const {
  if (query_.until && time_of(event) > *query_.until) return false;
  return query_.wanted.everything() || query_.wanted.matches(event.read(facts_of));
}

// Gives back how many it has looked at.
size_t history_search::read_window(const snapshot& from, numbers window) {
  auto& entity = query_.entity;
  auto missing = query_.count_max - found_.size();
  std::deque<message<schema::Event>> here;
  size_t looked_at = 0;
  auto visit = [&](std::string_view key, std::string_view value) {
    auto seq = event_seq(key);
    if (!key.starts_with(entity) || seq >= window.end) return false;
    ++looked_at;
    auto bytes = entity.empty() ? value : from.get(table::events, event_key(seq));
    if (!bytes) return true;
    if (auto event = message<schema::Event>::from_bytes(*bytes); is_wanted(event)) here.push_back(std::move(event));
    if (here.size() > missing) here.pop_front();
    return !query_.after || here.size() < missing;
  };
  from.scan_from(entity.empty() ? table::events : table::history, entity + event_key(window.first), visit);
  found_.insert(query_.after ? found_.end() : found_.begin(), here.begin(), here.end());
  return looked_at;
}

bool history_search::go_on(const snapshot& from) {
  if (!left_) left_ = bounds(from);
  for (size_t looked_at = 0; !is_over() && looked_at < history_portion;) looked_at += read_window(from, take_window());
  return !is_over();
}

} // namespace troupe
