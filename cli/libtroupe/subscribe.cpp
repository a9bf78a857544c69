#include "cli/libtroupe/troupe/controller.hpp"
#include "connection.hpp"

#include <charconv>
#include <iostream>

namespace troupe {
namespace {

constexpr std::string_view from_the_beginning = "beginning";

std::string to_text(uint32_t epoch, capnp::Text::Reader member, uint64_t seq, const std::string& position = {}) {
  return std::to_string(epoch) + ':' + member.cStr() + (position.empty() ? "" : '@' + position) + ':' +
         std::to_string(seq);
}

std::string cursor_at(bus::Delivery::Reader one) {
  auto at = one.getAt();
  return to_text(at.getEpoch(), at.getMember(), at.getSeq(), at.getPosition().cStr());
}

template <class Number>
bool read_number(std::string_view text, Number& into) {
  auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), into);
  return !text.empty() && problem == std::errc{} && end == text.data() + text.size();
}

void set_start(bus::EventStream::Start::Builder start, const std::string& cursor) {
  start.setPortable(true);
  if (cursor.empty()) return start.setNow();
  if (cursor == from_the_beginning) return start.setBeginning();
  auto first = cursor.find(':'), last = cursor.rfind(':');
  uint32_t epoch = 0;
  uint64_t seq = 0;
  if (first == cursor.npos || first == last || !read_number(std::string_view{cursor}.substr(0, first), epoch) ||
      !read_number(std::string_view{cursor}.substr(last + 1), seq))
    kj::throwFatalException(
        KJ_EXCEPTION(FAILED, "invalid: \"" + cursor + "\" is neither a cursor EPOCH:MEMBER:SEQ nor \"beginning\""));
  auto at = start.initCursor();
  at.setEpoch(epoch);
  auto member = cursor.substr(first + 1, last - first - 1);
  auto position = member.rfind('@');
  at.setMember(member.substr(0, position).c_str());
  if (position != member.npos) at.setPosition(member.substr(position + 1).c_str());
  at.setSeq(seq);
}

void set_list(capnp::List<capnp::Text>::Builder out, const std::vector<std::string>& from) {
  for (unsigned i = 0; i < from.size(); ++i) out.set(i, from[i].c_str());
}

void warn(const subscription_filter& filter, const std::string& text) {
  filter.on_warning ? filter.on_warning(text) : void(std::cerr << "Warning: " << text << '\n');
}

/// False: it has thrown, which is reported.
bool run_or_warn(const subscription_filter& filter, const std::string& what, const std::function<void()>& work) {
  KJ_IF_MAYBE (why, kj::runCatchingExceptions(work)) {
    warn(filter, what + " is retried: " + error_of(*why).message);
    return false;
  }
  return true;
}

/// Brings deliveries from the cursor on, over as many connections as it takes.
class event_feed {
public:
  event_feed(bus_client& client, bool& was_served, size_t address_count, const subscription_filter& filter,
             const std::string& cursor)
      : client_{client}, was_served_{was_served}, untried_{address_count}, filter_{filter}, cursor_{cursor} {}

  /// Makes it a watch, or a worker. Before the first `next`.
  void watch_into(resource_cache& cache) { cache_ = &cache; }
  void work_within(std::chrono::milliseconds ack_timeout) { ack_timeout_ = ack_timeout; }
  bus::Subscription::Client& subscription() { return subscription_; }

  /// Null: that time has passed.
  event_inbox::batch next(std::optional<std::chrono::nanoseconds> limit = {}) {
    for (patience trying{client_};; trying.pause()) try {
        if (!inbox_) open();
        if (!limit) return inbox_->next(client_.scope());
        client_.scope().poll();
        return inbox_->next(client_.scope(),
                            client_.io().provider->getTimer().afterDelay(limit->count() * kj::NANOSECONDS));
      } catch (const kj::Exception& why) {
        inbox_.reset();
        if (!is_passing(why) || (!was_served_ && --untried_ == 0)) throw;
      }
  }

  void grant(uint32_t credits) {
    auto more = subscription_.grantRequest();
    more.setCredits(credits);
    more.send().detach([](kj::Exception&&) {}); // `next` will notice
  }

private:
  template <class Request>
  Request with_filter(Request request) const {
    auto filter = request.initFilter();
    set_list(filter.initSubjects(static_cast<unsigned>(filter_.subjects.size())), filter_.subjects);
    set_list(filter.initTypes(static_cast<unsigned>(filter_.types.size())), filter_.types);
    set_start(request.initStart(), cursor_);
    request.setDurable(filter_.durable);
    return request;
  }

  template <class Request>
  void send(Request& request) {
    auto inbox = std::make_shared<event_inbox>();
    request.setTo(event_inbox::sink(inbox));
    auto reply = request.send().wait(client_.scope());
    subscription_ = reply.getSubscription();
    inbox_ = std::move(inbox);
    was_served_ = true;
    for (auto text : reply.getWarnings()) warn(filter_, text);
  }

  void open() {
    auto events = filter_.all_projects ? client_.bus().eventsRequest().send().getEvents()
                                       : client_.project(filter_.project).eventsRequest().send().getEvents();
    if (cache_ != nullptr) {
      cache_->begin_snapshot();
      auto request = events.watchRequest();
      set_list(request.initSubjects(static_cast<unsigned>(filter_.subjects.size())), filter_.subjects);
      request.setCredits(event_inbox::credits);
      return send(request);
    }
    if (ack_timeout_) {
      auto request = with_filter(events.workRequest());
      request.setAckTimeoutMs(static_cast<uint32_t>(std::clamp<int64_t>(ack_timeout_->count(), 0, UINT32_MAX)));
      request.setPrefetch(1); // the time of further ones would run while they wait
      return send(request);
    }
    auto request = with_filter(events.subscribeRequest());
    request.setCredits(event_inbox::credits);
    send(request);
  }

  resource_cache* cache_ = nullptr;
  std::optional<std::chrono::milliseconds> ack_timeout_;
  bus_client& client_;
  bool& was_served_;
  size_t untried_; // a member without a quorum closes the connection, like one that does not trust the client
  const subscription_filter& filter_;
  const std::string& cursor_; // of what was dealt with
  std::shared_ptr<event_inbox> inbox_;
  bus::Subscription::Client subscription_ = nullptr;
};

void tell_gap(const subscription_filter& filter, bus::Delivery::Gap::Reader gap) {
  if (filter.on_gap) return filter.on_gap(gap.getFrom(), gap.getTo());
  auto what = gap.getFrom() == 0
                  ? std::string{"The cursor belongs to another event log: the events after it are unknown"}
                  : "The events " + std::to_string(gap.getFrom()) + " to " + std::to_string(gap.getTo()) +
                        " are no longer stored";
  kj::throwFatalException(KJ_EXCEPTION(FAILED, "not_found: " + what));
}

/// If the connection is lost, the feed notices, and the events come again.
template <class Request>
void confirm(bus_client& client, Request& request) {
  request.send().ignoreResult().catch_([](kj::Exception&&) {}).wait(client.scope());
}

void acknowledge(bus_client& client, event_feed& feed, bus::Delivery::Reader one) {
  auto request = feed.subscription().acknowledgeRequest();
  request.setSeq(one.getAt().getSeq());
  confirm(client, request);
}

resource_cache::changes apply_to_cache(resource_cache& cache, bus::Delivery::Reader one) {
  if (one.isMarker()) return cache.end_snapshot();
  if (one.isRemoved()) return cache.remove(one.getRemoved());
  return cache.put(one.isSnapshot() ? one.getSnapshot() : one.getChanged());
}

} // namespace

void bus_client::subscribe(const subscription_filter& filter, std::string& cursor,
                           const std::function<bool(schema::Event::Reader)>& take) {
  event_feed feed{*this, data_->was_served, data_->address_count, filter, cursor};
  for (;;) {
    auto batch = feed.next();
    auto deliveries = batch->getRoot<event_inbox::contents>().asReader().getDeliveries();
    for (auto one : deliveries) {
      bool more = !one.isEvent() || take(one.getEvent());
      cursor = cursor_at(one);
      if (!filter.durable.empty()) acknowledge(*this, feed, one);
      if (one.isGap()) tell_gap(filter, one.getGap());
      if (!more) return;
    }
    feed.grant(deliveries.size());
  }
}

void bus_client::work(const subscription_filter& filter, const std::function<bool(schema::Event::Reader)>& take,
                      std::chrono::milliseconds ack_timeout, const std::string& start) {
  event_feed feed{*this, data_->was_served, data_->address_count, filter, start};
  feed.work_within(ack_timeout);
  for (bool more = true; more;) {
    auto batch = feed.next();
    for (auto one : batch->getRoot<event_inbox::contents>().asReader().getDeliveries()) {
      if (!more || one.isBookmark()) continue;
      if (one.isGap() || run_or_warn(filter, "Event " + cursor_at(one), [&] { more = take(one.getEvent()); })) {
        acknowledge(*this, feed, one);
        if (one.isGap()) tell_gap(filter, one.getGap());
        continue;
      }
      auto again = feed.subscription().retryRequest();
      again.setSeq(one.getAt().getSeq());
      again.setDelayMs(50 << std::min(one.getAttempt(), 10U));
      confirm(*this, again);
    }
  }
}

// One key runs between two looks at the watch, so neither starves the other.
void bus_client::run(const subscription_filter& filter, controller& it) {
  std::string no_cursor;
  event_feed feed{*this, data_->was_served, data_->address_count, filter, no_cursor};
  feed.watch_into(it.cache);
  for (it.stop = false; !it.stop;) {
    auto batch = feed.next(it.cache.is_current() ? it.queue.time_to_next() : std::nullopt);
    for (size_t taken = 0; batch;
         batch = ++taken < event_inbox::credits ? feed.next(std::chrono::nanoseconds{}) : event_inbox::batch{}) {
      auto deliveries = batch->getRoot<event_inbox::contents>().asReader().getDeliveries();
      for (auto one : deliveries)
        for (const auto& changed : apply_to_cache(it.cache, one))
          if (auto key = it.key_of(changed); !key.empty()) it.queue.add(key);
      feed.grant(deliveries.size());
    }
    auto key = it.cache.is_current() ? it.queue.take_due() : std::nullopt;
    if (key)
      run_or_warn(filter, *key, [&] { it.reconcile(*key); }) ? it.queue.forget_failures(*key) : it.queue.retry(*key);
  }
}

std::string bus_client::now(const std::string& project) {
  std::string cursor;
  subscription_filter filter{.project = project};
  event_feed feed{*this, data_->was_served, data_->address_count, filter, cursor};
  auto first = feed.next(); // how far the log is, if it is not an event already
  return cursor_at(first->getRoot<event_inbox::contents>().asReader().getDeliveries()[0]);
}

std::string cursor_of(schema::Event::Reader event) {
  return to_text(event.getEpoch(), event.getMember(), event.getSeq());
}

} // namespace troupe
