#include "actors/events/work_queue.hpp"

#include <algorithm>

namespace troupe {

void work_queue::join(uint64_t id, worker_options options, std::function<void(delivery)> deliver) {
  workers_.try_emplace(id, worker{options, std::move(deliver)});
}

void work_queue::leave(uint64_t id) {
  for (auto& [seq, one] : items_)
    if (one.worker == id) {
      release(seq, one);
      ready_.insert(seq);
    }
  workers_.erase(id);
}

void work_queue::add(const delivery& next) {
  bool is_stored_event = next.what == delivery::kind::event && next.event.read([](auto e) { return e.getSeq() > 0; });
  auto before = std::exchange(read_, next.at.seq);
  if (!is_stored_event && next.what != delivery::kind::gap) return;
  items_.emplace(next.at.seq, item{next, before});
  ready_.insert(next.at.seq);
  bytes_ += next.event.bytes().size();
}

void work_queue::release(uint64_t seq, item& one) {
  one.worker = 0;
  deadlines_.erase({one.deadline, seq});
}

bool work_queue::complete(uint64_t id, uint64_t seq) {
  workers_.at(id).note_answer(seq);
  auto at = items_.find(seq);
  if (at == items_.end()) return read_ >= seq;
  if (at->second.what.attempt == 0) return false;
  release(seq, at->second);
  ready_.erase(seq);
  bytes_ -= at->second.what.event.bytes().size();
  items_.erase(at);
  return true;
}

void work_queue::retry(uint64_t id, uint64_t seq, time at) {
  workers_.at(id).note_answer(seq);
  auto found = items_.find(seq);
  if (found == items_.end() || found->second.worker != id) return;
  release(seq, found->second);
  deadlines_.emplace(found->second.deadline = at, seq);
}

// A worker that has not answered this delivery gets it again only if all have had it.
std::map<uint64_t, work_queue::worker>::iterator work_queue::next_free_worker(uint64_t seq) {
  bool have_all = std::ranges::all_of(workers_, [seq](const auto& one) { return one.second.open.contains(seq); });
  auto is_free = [&](const auto& one) {
    return have_all ? one.second.repeats < repeats_max : one.second.has_capacity() && !one.second.open.contains(seq);
  };
  auto at = std::find_if(workers_.upper_bound(last_worker_), workers_.end(), is_free);
  return at != workers_.end() ? at : std::ranges::find_if(workers_, is_free);
}

void work_queue::dispatch(time now) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
    auto seq = deadlines_.begin()->second;
    release(seq, items_.at(seq));
    ready_.insert(seq);
  }
  for (auto at = ready_.begin(); at != ready_.end();) {
    auto seq = *at++;
    auto to = next_free_worker(seq);
    if (to == workers_.end() && items_.at(seq).what.attempt == 0) return; // nor does one take the later ones
    if (to == workers_.end()) continue;
    ready_.erase(seq);
    auto& one = items_.at(seq);
    one.worker = last_worker_ = to->first;
    if (!to->second.open.insert(seq).second) ++to->second.repeats;
    ++one.what.attempt;
    deadlines_.emplace(one.deadline = now + std::chrono::milliseconds{to->second.options.ack_timeout_ms}, seq);
    to->second.deliver(one.what);
  }
}

std::optional<work_queue::time> work_queue::next_deadline() const {
  return deadlines_.empty() ? std::nullopt : std::optional{deadlines_.begin()->first};
}

std::optional<uint64_t> work_queue::completed_up_to() const {
  return items_.empty() ? read_ : items_.begin()->second.before;
}

bool work_queue::wants_more() const {
  constexpr size_t ready_max = 256, items_max = 16'384, bytes_max = 16 << 20;
  return !workers_.empty() && ready_.size() < ready_max && items_.size() < items_max && bytes_ < bytes_max;
}

size_t work_queue::unacknowledged() const {
  return std::ranges::count_if(items_, [](const auto& one) { return one.second.what.attempt > 0; });
}

} // namespace troupe
