#include "connection.hpp"

#include <charconv>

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

/// Brings deliveries from the cursor on, over as many connections as it takes.
class event_feed {
public:
  event_feed(bus_client& client, bool& was_served, size_t address_count, const subscription_filter& filter,
             const std::string& cursor)
      : client_{client}, was_served_{was_served}, untried_{address_count}, filter_{filter}, cursor_{cursor} {}

  event_inbox::batch next() {
    for (patience trying{client_};; trying.pause()) try {
        if (!inbox_) open();
        return inbox_->next(client_.scope());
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
  void open() {
    auto request = client_.project(filter_.project).eventsRequest().send().getEvents().subscribeRequest();
    auto filter = request.initFilter();
    set_list(filter.initSubjects(static_cast<unsigned>(filter_.subjects.size())), filter_.subjects);
    set_list(filter.initTypes(static_cast<unsigned>(filter_.types.size())), filter_.types);
    set_start(request.initStart(), cursor_);
    request.setCredits(event_inbox::credits);
    auto inbox = std::make_shared<event_inbox>();
    request.setTo(event_inbox::sink(inbox));
    subscription_ = request.send().wait(client_.scope()).getSubscription();
    inbox_ = std::move(inbox);
    was_served_ = true;
  }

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
      if (one.isGap()) tell_gap(filter, one.getGap());
      if (!more) return;
    }
    feed.grant(deliveries.size());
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
