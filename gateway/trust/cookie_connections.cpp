#include "gateway/trust/cookie_connections.hpp"

#include "gateway/trust/tls_listeners.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>

namespace troupe {

struct cookie_connections::data {
  data(services& s, tls_listeners& l) : with{s}, listeners{l} {}

  /// Nobody tells of a connection's end: those that are no more are looked for whenever their number has doubled.
  void forget_ended() {
    std::unique_lock guard{lock};
    auto began = notes;
    guard.unlock();
    std::set<std::string> open;
    listeners.disconnect([&](const http_peer& peer) {
      open.insert(peer.address);
      return false;
    });
    guard.lock();
    std::erase_if(noted, [&](auto& each) { return each.second <= began && !open.contains(each.first.second); });
    look_at = std::max(few, 2 * noted.size());
  }

  static constexpr size_t few = 128;
  services& with;
  tls_listeners& listeners;
  std::mutex lock;
  std::map<std::pair<std::string, std::string>, uint64_t> noted; // user and address: when; guarded, as what follows
  uint64_t notes = 0;
  size_t look_at = few;
};

cookie_connections::cookie_connections(services& with, tls_listeners& listeners)
    : data_{std::make_shared<data>(with, listeners)} {}

void cookie_connections::note(const std::string& user, const std::string& address) {
  std::lock_guard guard{data_->lock};
  data_->noted[{user, address}] = ++data_->notes;
  if (data_->noted.size() >= data_->look_at && data_->with.blocking.submit([d = data_] { d->forget_ended(); }))
    data_->look_at = SIZE_MAX;
}

// Asked on the loop's thread, where callers are judged and noted in one turn: none slips in between.
void cookie_connections::cut(const std::string& user) {
  data_->listeners.disconnect([&](const http_peer& peer) {
    std::lock_guard guard{data_->lock};
    return data_->noted.contains({user, peer.address});
  });
}

} // namespace troupe
