#include "actors/messaging/cluster_view.hpp"

namespace troupe {

std::shared_ptr<cluster_view> make_cluster_view() { return std::make_shared<cluster_view>(); }

cluster_view::standing cluster_view::now() const {
  std::lock_guard guard{lock_};
  return now_;
}

void cluster_view::set(standing next) {
  decltype(waiting_) never; // destroyed without the lock
  std::lock_guard guard{lock_};
  if (now_.leader != 0 && next.leader == 0) lost_leader_at_ = clock::now();
  now_ = std::move(next);
  if (now_.self != 0) return;
  progress_.clear();
  heard_.clear();
  reached_.clear();
  never.swap(waiting_);
}

cluster_view::clock::time_point cluster_view::heard_from(member_id who) const {
  std::lock_guard guard{lock_};
  auto at = heard_.find(who);
  return at == heard_.end() ? clock::time_point{} : at->second;
}

void cluster_view::hear(member_id who) {
  std::lock_guard guard{lock_};
  heard_[who] = clock::now();
}

uint64_t cluster_view::reached(member_id line) const {
  std::lock_guard guard{lock_};
  auto at = reached_.find(line);
  return at == reached_.end() ? 0 : at->second;
}

void cluster_view::reach(member_id line, uint64_t number) {
  std::vector<std::function<void()>> due;
  {
    std::lock_guard guard{lock_};
    if (number <= reached_[line]) return;
    reached_[line] = number;
    auto first = waiting_.lower_bound({line, 0}), end = waiting_.upper_bound({line, number});
    for (auto at = first; at != end; ++at) due.push_back(std::move(at->second));
    waiting_.erase(first, end);
  }
  for (auto& then : due) then();
}

void cluster_view::when_reached(member_id line, uint64_t number, std::function<void()> then) {
  {
    std::lock_guard guard{lock_};
    if (number > reached_[line]) return void(waiting_.emplace(std::pair{line, number}, std::move(then)));
  }
  then();
}

std::map<member_id, cluster_view::progress> cluster_view::progress_of_members() const {
  std::lock_guard guard{lock_};
  return progress_;
}

void cluster_view::set_progress(std::map<member_id, progress> all) {
  std::lock_guard guard{lock_};
  progress_.swap(all);
}

cluster_view::clock::duration cluster_view::time_without_leader() const {
  std::lock_guard guard{lock_};
  if (now_.leader != 0) return {};
  return lost_leader_at_ ? clock::now() - *lost_leader_at_ : clock::duration::max();
}

error cluster_view::why_no_quorum() const {
  std::lock_guard guard{lock_};
  if (disk_trouble_.empty()) return no_majority();
  return {fault::unavailable, "This member cannot store the cluster's database; nothing was changed: " + disk_trouble_};
}

void cluster_view::set_disk_trouble(std::string why) {
  std::lock_guard guard{lock_};
  disk_trouble_.swap(why);
}

void cluster_view::watch_access(std::function<void(const message<schema::Event>&)> watcher) {
  std::lock_guard guard{lock_};
  access_watcher_.swap(watcher);
}

void cluster_view::tell_of_access(const message<schema::Event>& event) const {
  std::unique_lock guard{lock_};
  auto watcher = access_watcher_;
  guard.unlock();
  if (watcher) watcher(event);
}

std::shared_ptr<member_network> cluster_view::network() const {
  std::lock_guard guard{lock_};
  return network_;
}

void cluster_view::use(std::shared_ptr<member_network> network) {
  std::lock_guard guard{lock_};
  network_.swap(network);
}

} // namespace troupe
