#include "actors/instances/host/address_watch.hpp"

#include "messages/try.hpp"
#include "net/address_monitor.hpp"

#include <map>
#include <mutex>

namespace troupe {
namespace {

/// One for all containers, while any is watched. It is destroyed on the loop's thread.
struct address_watchers {
  address_monitor monitor;
  loop::handle_ptr readable = {};
  std::mutex lock = {};
  std::multimap<int, std::function<void()>> waiting = {};

  void listen(loop& on) {
    readable.reset();
    readable = on.watch_readable(monitor.fd(), [this, &on] { notify(on); });
  }

  void notify(loop& on) {
    auto found = monitor.read();
    if (found.lost) listen(on); // libuv stops watching a descriptor that has an error
    auto call = [](auto& one) {
      if (auto changed = std::exchange(one.second, nullptr)) changed();
    };
    std::lock_guard held{lock};
    if (found.lost) std::ranges::for_each(waiting, call);
    for (int id : found.namespaces) std::for_each(waiting.lower_bound(id), waiting.upper_bound(id), call);
  }
};

outcome<std::shared_ptr<address_watchers>> shared_address_watchers(loop& on) {
  static std::mutex lock;
  static std::weak_ptr<address_watchers> shared;
  std::lock_guard held{lock};
  if (auto open = shared.lock()) return open;
  auto monitor = TRY(address_monitor::open());
  std::shared_ptr<address_watchers> made{
      new address_watchers{std::move(monitor)}, [&on](address_watchers* last) {
        on.post([owned = std::shared_ptr<address_watchers>{last}] { owned->readable.reset(); });
      }};
  on.post([&on, made] { made->listen(on); });
  shared = made;
  return made;
}

} // namespace

outcome<std::shared_ptr<void>> watch_addresses(loop& on, pid_t leader, std::function<void()> changed) {
  auto all = TRY(shared_address_watchers(on));
  auto id = TRY(namespace_id_of(leader));
  std::lock_guard held{all->lock};
  return std::shared_ptr<void>{all.get(), [all, at = all->waiting.emplace(id, std::move(changed))](void*) {
                                 std::lock_guard erasing{all->lock};
                                 all->waiting.erase(at);
                               }};
}

} // namespace troupe
