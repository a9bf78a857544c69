#include "actors/operations/pins.hpp"

#include "actors/messaging/readiness.hpp"
#include "runtime/awaited.hpp"

#include <algorithm>
#include <map>
#include <mutex>

namespace troupe {
namespace {

pin_kind excluded_by(pin_kind kind) {
  constexpr pin_kind opposite[] = {pin_kind::remove, pin_kind::read, pin_kind::write, pin_kind::freeze};
  return opposite[static_cast<size_t>(kind)];
}

} // namespace

class pin_entry;

/// Holds the pins of granted and of waiting requests alike. A request is granted when no earlier one conflicts with it.
struct pin_table {
  std::mutex lock; // guards this table and all of its entries
  std::map<std::tuple<std::string, pin_kind, uint64_t>, const pin_entry*> pins;
  std::map<uint64_t, pin_entry*> waiting;
  uint64_t arrivals = 0;
};

std::shared_ptr<pin_table> make_pin_table() { return std::make_shared<pin_table>(); }

class pin_entry final : public held_pins {
public:
  pin_entry(const services& with, pin_request request)
      : table_{with.pins}, ready_{with.ready}, request_{std::move(request)} {
    std::lock_guard guard{table_->lock};
    number_ = ++table_->arrivals;
    for (auto& each : request_.pins) table_->pins.emplace(std::tuple{each.key, each.kind, number_}, this);
  }
  pin_entry(const pin_entry&) = delete;
  ~pin_entry() override {
    drop([](const pin&) { return true; }, true);
  }

  void release_if(const std::function<bool(const pin&)>& which) override { drop(which, false); }

  /// Success if the pins are granted, else the conflict.
  outcome<void> check() const {
    std::lock_guard guard{table_->lock};
    auto* other = blocker();
    if (!other) return {};
    return fail(fault::busy, "The instance or volume is in use by another operation (" + other->request_.purpose +
                                 "); try again when it has finished");
  }

  /// False if waiting is unnecessary or useless. Otherwise `granted` is called later, on the thread that releases the
  /// last conflicting pin.
  bool wait(std::function<void()> granted) {
    std::lock_guard guard{table_->lock};
    if (request_.patience.count() == 0 || !blocker() || is_refused()) return false;
    granted_ = std::move(granted);
    table_->waiting.emplace(number_, this);
    return true;
  }

private:
  /// The first earlier request that conflicts with this pin and is accepted by `counts`.
  template <class Predicate>
  const pin_entry* blocker_of(const pin& mine, Predicate counts) const {
    auto kind = excluded_by(mine.kind);
    auto end = table_->pins.lower_bound({mine.key, kind, number_});
    for (auto at = table_->pins.lower_bound({mine.key, kind, 0}); at != end; ++at)
      if (counts(*at->second)) return at->second;
    return nullptr;
  }

  const pin_entry* blocker() const {
    for (auto& each : request_.pins)
      if (auto* other = blocker_of(each, [](const pin_entry&) { return true; })) return other;
    return nullptr;
  }

  bool is_refused() const {
    return std::ranges::any_of(request_.pins, [this](const pin& each) {
      return each.kind == pin_kind::remove &&
             blocker_of(each, [](const pin_entry& other) { return other.request_.refuses_removals; });
    });
  }

  void drop(const std::function<bool(const pin&)>& which, bool leaves) {
    std::vector<std::function<void()>> granted;
    bool was_granted = false;
    {
      std::lock_guard guard{table_->lock};
      was_granted = !blocker();
      if (leaves) table_->waiting.erase(number_);
      for (auto& each : request_.pins)
        if (which(each)) table_->pins.erase({each.key, each.kind, number_});
      if (std::erase_if(request_.pins, which) == 0) return;
      std::erase_if(table_->waiting, [&](auto& waiter) {
        if (waiter.second->blocker()) return false;
        granted.push_back(std::move(waiter.second->granted_));
        return true;
      });
    }
    for (auto& call : granted) call();
    if (was_granted) ready_->unblocked.note_change(); // a refused request must not wake its own retry
  }

  const std::shared_ptr<pin_table> table_;
  const std::shared_ptr<readiness> ready_;
  pin_request request_; // no two of its pins have the same key and kind
  uint64_t number_ = 0;
  std::function<void()> granted_;
};

namespace {

/// Is run once: after the grant or after the timeout, whichever comes first.
class pin_continuation {
public:
  explicit pin_continuation(std::function<void()> run) : run_{std::move(run)} {}
  std::function<void()> take() {
    std::lock_guard guard{lock_};
    return std::exchange(run_, [] {});
  }

private:
  std::mutex lock_;
  std::function<void()> run_;
};

outcome<pins_ptr> pins_if_granted(std::shared_ptr<pin_entry> entry) {
  if (auto granted = entry->check(); !granted) return tl::unexpected{granted.error()};
  return pins_ptr{std::move(entry)};
}

} // namespace

std::string instance_pin(std::string_view key) { return "root/" + std::string{key}; }

std::string volume_pin(std::string_view pool, std::string_view volume) {
  auto slash = volume.find('/');
  if (slash == volume.npos) return instance_pin(volume);
  auto kind = volume.substr(0, slash);
  if (kind == "containers" || kind == "virtual-machines") return instance_pin(volume.substr(slash + 1));
  return "volume/" + std::string{pool} + '/' + std::string{volume};
}

void held_pins::release(pin_kind kind) {
  release_if([kind](const pin& each) { return each.kind == kind; });
}

void held_pins::release() {
  release_if([](const pin&) { return true; });
}

void take_pins(caf::event_based_actor* self, const services& with, pin_request request,
               std::function<void(outcome<pins_ptr>)> then) {
  auto patience = request.patience;
  auto entry = std::make_shared<pin_entry>(with, std::move(request));
  auto next = std::make_shared<pin_continuation>(
      [entry, then = std::move(then)]() mutable { then(pins_if_granted(std::move(entry))); });
  // The message owns the continuation from then on, so an actor that has ended keeps neither the pins nor a promise.
  auto granted = [actor = handle_of(self), weak = std::weak_ptr{next}] {
    if (auto waiting = weak.lock()) post(actor, resume{waiting->take()});
  };
  if (!std::exchange(entry, nullptr)->wait(granted)) return next->take()();
  send_later(self, patience, resume{[next] { next->take()(); }});
}

outcome<pins_ptr> take_pins_and_wait(const services& with, pin_request request) {
  auto patience = request.patience;
  auto entry = std::make_shared<pin_entry>(with, std::move(request));
  auto granted = std::make_shared<completion>();
  if (entry->wait([granted] { granted->complete(); })) granted->wait(patience);
  return pins_if_granted(std::move(entry));
}

pins_ptr force_pins(const services& with, pin_request request) {
  return std::make_shared<pin_entry>(with, std::move(request));
}

} // namespace troupe
