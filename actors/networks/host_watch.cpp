#include "actors/networks/host_watch.hpp"

#include "net/firewall/nft.hpp"
#include "net/firewall/ruleset.hpp"
#include "net/firewall/tables.hpp"

#include <algorithm>
#include <future>
#include <mutex>

namespace troupe {

struct host_watch::data {
  struct subscriber {
    uint8_t link_events;
    std::function<void(const notice&)> notify;
  };
  // By "link NAME", "table NAME", "foreign" or "unclaimed".
  using index = std::multimap<std::string, std::shared_ptr<subscriber>>;

  loop& io;
  blocking_pool& threads;
  outcome<link_monitor> links = link_monitor::open();
  outcome<firewall_monitor> firewall = firewall_monitor::open();
  loop::handle_ptr link_handle = {}, firewall_handle = {}, release_timer = {};
  std::mutex lock = {};
  index subscribers = {};

  template <class Use>
  void each_subscriber(const std::string& key, const Use& use) {
    for (auto [at, end] = subscribers.equal_range(key); at != end; ++at) use(*at->second);
  }

  void read_links() {
    auto changes = links->read();
    std::lock_guard held{lock};
    std::set<subscriber*> damaged;
    if (changes.lost)
      for (auto& [key, one] : subscribers) damaged.insert(one.get());
    for (auto& event : changes.events)
      each_subscriber("link " + event.link, [&](subscriber& one) {
        if ((one.link_events & event.kind) == 0) return;
        event.kind == port_added ? one.notify({notice::new_port, event.port}) : void(damaged.insert(&one));
      });
    for (auto* one : damaged) one->notify({notice::damage});
  }

  void read_firewall() {
    constexpr std::chrono::seconds keep_library{2};
    auto changes = firewall->read();
    if (changes.own) release_timer = io.after(keep_library, release_nft);
    if (changes.lost) std::ranges::copy(firewall_table_names(), std::inserter(changes.tables, changes.tables.end()));
    bool foreign = changes.lost || !std::ranges::all_of(changes.tables, is_troupe_table);
    std::vector<std::string> unclaimed(changes.lost ? 1 : 0);
    std::erase_if(changes.tables, [&](auto& name) {
      if (note_firewall_damage(name)) return false;
      if (is_troupe_table(name)) unclaimed.push_back(name);
      return true;
    });
    if (!changes.tables.empty()) static_cast<void>(threads.submit(restore_firewall)); // else the owners do it
    std::lock_guard held{lock};
    for (auto& name : changes.tables)
      each_subscriber("table " + name, [&](subscriber& one) { one.notify({notice::damage, changes.program}); });
    for (auto& name : unclaimed)
      each_subscriber("unclaimed", [&](subscriber& one) { one.notify({notice::unclaimed_table, name}); });
    if (foreign) each_subscriber("foreign", [](subscriber& one) { one.notify({notice::foreign_rules}); });
  }
};

host_watch::host_watch(loop& io, blocking_pool& threads) : data_{new data{io, threads}} {
  if (!data_->firewall) problem_ = data_->firewall.error().message;
  if (!data_->links) problem_ = data_->links.error().message;
  io.post([it = data_.get()] {
    if (it->links) it->link_handle = it->io.watch_readable(it->links->descriptor(), [it] { it->read_links(); });
    if (it->firewall)
      it->firewall_handle = it->io.watch_readable(it->firewall->descriptor(), [it] { it->read_firewall(); });
  });
}

host_watch::~host_watch() {
  std::promise<void> closed;
  data_->io.post([&] {
    for (auto* handle : {&data_->link_handle, &data_->firewall_handle, &data_->release_timer}) handle->reset();
    closed.set_value();
  });
  closed.get_future().wait();
}

host_watch::subscription host_watch::subscribe(const interest& what, std::function<void(const notice&)> notify) {
  auto one = std::make_shared<data::subscriber>(data::subscriber{what.link_events, std::move(notify)});
  std::vector<data::index::iterator> entries;
  std::lock_guard held{data_->lock};
  for (auto& link : what.links) entries.push_back(data_->subscribers.emplace("link " + link, one));
  if (!what.table.empty()) entries.push_back(data_->subscribers.emplace("table " + what.table, one));
  if (what.foreign_rules) entries.push_back(data_->subscribers.emplace("foreign", one));
  if (what.unclaimed_tables) entries.push_back(data_->subscribers.emplace("unclaimed", one));
  // `one` is destroyed with the deleter, outside of the lock.
  return {one.get(), [all = data_, one, entries](void*) {
            std::lock_guard ending{all->lock};
            for (auto entry : entries) all->subscribers.erase(entry);
          }};
}

} // namespace troupe
