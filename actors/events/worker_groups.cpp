#include "actors/events/worker_groups.hpp"

#include "actors/events/shared_subscriptions.hpp"
#include "actors/events/work_queue.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/cluster_view.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr size_t workers_max = 256; // of one subscription
constexpr uint32_t group_credits = 256;
constexpr std::chrono::minutes group_linger{10}; // a worker that restarts does not get completed events again

} // namespace

struct worker_groups::group {
  std::string name;
  subscription_ptr reader = {};
  std::vector<std::function<void(const outcome<void>&)>> joining = {}; // until the reader is open
  std::map<uint64_t, open_subscription> workers = {};
  std::set<uint64_t> started = {};
  work_queue queue = {};
  uint32_t credits = 0;
  uint64_t last_joined = 0;
  std::optional<uint64_t> acknowledged = {};
  std::set<work_queue::time> alarms = {};
  bool is_due = false, has_ended = false;
};

void worker_groups::join(uint64_t id, const open_subscription& request, const std::function<outcome<void>()>& check,
                         const sure_promise& promise) {
  auto [at, is_new] = groups_.try_emplace(request.durable, std::make_shared<group>(group{request.durable}));
  auto it = at->second;
  auto enter = [this, weak = std::weak_ptr{it}, id, request, check, promise](const outcome<void>& opened) {
    auto joined = weak.lock();
    if (auto good = opened.and_then(check); !good) return promise.deliver(good.error());
    if (joined->workers.size() >= workers_max)
      return promise.deliver(error{fault::too_large, "The subscription has 256 workers already"});
    joined->workers.emplace(joined->last_joined = id, request);
    members_.emplace(id, joined);
    promise.deliver(std::make_shared<subscription>(self_->address(), id));
  };
  it->reader ? enter({}) : it->joining.push_back(enter);
  if (is_new) open(it, request);
}

// The reader's functions run in this actor.
void worker_groups::open(const group_ptr& it, open_subscription request) {
  request.worker.reset();
  request.portable = false;
  request.deliver = [this, it](const delivery& next) {
    --it->credits;
    it->queue.add(next);
    advance_soon(it);
  };
  request.ended = [this, it](const error& why) { end(it, why); };
  ask<subscription_ptr>(self_, handle_of(self_), open_group_reader{request},
                        [this, it](const outcome<subscription_ptr>& made) {
                          if (!made) return end(it, made.error());
                          if (it->has_ended) return;
                          it->reader = *made;
                          for (auto& enter : std::exchange(it->joining, {})) enter({});
                        });
}

void worker_groups::start(uint64_t id) {
  if (!has(id) || !members_[id]->started.insert(id).second) return;
  auto it = members_[id];
  const auto& request = it->workers.at(id);
  request.deliver({delivery::kind::bookmark, {}, {with_.db.epoch(), with_.db.member(), it->acknowledged.value_or(0)}});
  it->queue.join(id, *request.worker, request.deliver);
  advance_soon(it);
}

void worker_groups::leave(uint64_t id) {
  if (!has(id)) return;
  auto it = members_.extract(id).mapped();
  it->workers.erase(id);
  it->started.erase(id);
  it->queue.leave(id);
  advance_soon(it);
  if (!it->workers.empty()) return;
  send_later(self_, group_linger, resume{[this, weak = std::weak_ptr{it}, last = it->last_joined] {
               if (auto idle = weak.lock(); idle && idle->last_joined == last) end(idle, {});
             }});
}

void worker_groups::complete(const complete_events& what) {
  if (!has(what.id)) return;
  start(what.id);
  auto it = members_[what.id];
  advance_soon(it);
  if (std::ranges::all_of(what.seqs, [&](auto seq) { return it->queue.complete(what.id, seq); })) return;
  it->workers.at(what.id).ended({fault::invalid, "An event was acknowledged that was not delivered"});
  leave(what.id);
}

void worker_groups::retry(const retry_event& what) {
  if (!has(what.id)) return;
  start(what.id);
  members_[what.id]->queue.retry(what.id, what.seq,
                                 std::chrono::steady_clock::now() + std::chrono::milliseconds{what.delay_ms});
  advance_soon(members_[what.id]);
}

void worker_groups::describe(durable_facts& facts) const {
  auto at = groups_.find(facts.name);
  if (at == groups_.end()) return;
  facts.workers = at->second->workers.size();
  facts.unacknowledged = at->second->queue.unacknowledged();
  facts.connected = facts.workers > 0;
}

void worker_groups::advance_soon(const group_ptr& it) {
  if (!std::exchange(it->is_due, true)) send(self_, self_, resume{[this, it] { advance(it); }});
}

void worker_groups::advance(const group_ptr& it) {
  it->is_due = false;
  if (it->has_ended) return;
  auto now = std::chrono::steady_clock::now();
  it->queue.dispatch(now);
  if (auto done = it->queue.completed_up_to(); done > it->acknowledged)
    it->reader->acknowledge(*(it->acknowledged = done));
  if (it->queue.wants_more() && it->credits <= group_credits / 2)
    it->reader->grant(group_credits - std::exchange(it->credits, group_credits));
  auto next = it->queue.next_deadline();
  if (!next || (!it->alarms.empty() && *it->alarms.begin() <= *next)) return;
  it->alarms.insert(*next);
  send_later(self_, std::chrono::ceil<std::chrono::milliseconds>(*next - now),
             resume{[this, weak = std::weak_ptr{it}, next] {
               if (auto alive = weak.lock(); alive && alive->alarms.erase(*next) > 0) advance_soon(alive);
             }});
}

void worker_groups::end(const group_ptr& it, error why) {
  if (std::exchange(it->has_ended, true)) return;
  if (auto records = with_.db.read(); why.code == fault::cancelled)
    if (auto shared = find_shared_subscription(records, it->name); shared && shared->holder != own_member(records))
      why = {fault::busy, "Another cluster member serves the subscription now; join it again"};
  groups_.erase(it->name);
  it->reader = nullptr;
  for (bool is_first = true; auto& enter : std::exchange(it->joining, {})) // it was opened with the first one's request
    enter(std::exchange(is_first, false) ? tl::unexpected{why}
                                         : fail(fault::busy, "The subscription was not opened; join it again"));
  for (auto& [id, request] : std::exchange(it->workers, {})) {
    members_.erase(id);
    request.ended(why);
  }
}

std::string member_for_workers(const services& with, const snapshot& records, const std::string& durable) {
  constexpr size_t name_max = 400; // a longer one is refused later, and is no valid key
  if (!is_cluster_subscription(durable) || durable.size() > name_max) return {};
  auto shared = find_shared_subscription(records, durable);
  for (auto id : {shared ? shared->holder : 0, with.cluster->now().leader})
    if (auto member = find_member(records, id); member && member->online) return member->name;
  return {};
}

} // namespace troupe
