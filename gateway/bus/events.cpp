#include "actors/events/subscription.hpp"

#include "actors/events/durable_scope.hpp"
#include "actors/events/event_replay.hpp"
#include "actors/records/project_shares.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/block_copy.hpp"
#include "gateway/bus/delivery_pacer.hpp"
#include "gateway/bus/mailbox.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/visible_operation.hpp"
#include "gateway/views/event_scope.hpp"
#include "gateway/views/event_types.hpp"
#include "gateway/views/watch_rows.hpp"
#include "messages/event_catalog.hpp"
#include "runtime/memory.hpp"

#include <algorithm>
#include <boost/container/deque.hpp>
#include <variant>

namespace troupe::on_bus {
namespace {

constexpr uint32_t credits_max = 1 << 16; // of one grant
constexpr uint32_t history_shown = 100, history_max = 10'000;
constexpr size_t call_bytes = 200 << 10; // fits the socket's buffer
constexpr size_t delivery_overhead = 72;
constexpr int64_t tenant_window = 64; // of deliveries that wait in memory, whatever a tenant grants

// What the events actor has delivered and the bus thread has not yet fetched; never more than the client's credits.
using news = std::variant<delivery, error>; // an error is the end
// std::deque would allocate for every third one, on one thread, and free on another.
using news_queue =
    boost::container::deque<news, void, boost::container::deque_options_t<boost::container::block_size<64>>>;
using inbox = mailbox<news, news_queue>;

void fill_cursor(bus::Cursor::Builder out, const event_cursor& from) {
  out.setEpoch(from.epoch);
  out.setMember(from.member);
  out.setSeq(from.seq);
  if (!from.position.empty()) out.setPosition(from.position);
}

void fill_event(bus::Delivery::Builder out, const message<schema::Event>& event) {
  static const auto index =
      capnp::Schema::from<bus::Delivery>().getFieldByName("event").getProto().getSlot().getOffset();
  out.adoptEvent({}); // selects the member of the union
  if (!set_by_block_copy(kj::cp(out), index, event.bytes())) event.read([&](auto whole) { out.setEvent(whole); });
}

void fill_delivery(bus::Delivery::Builder out, const delivery& from) {
  using kind = delivery::kind;
  fill_cursor(out.initAt(), from.at);
  out.setAttempt(from.attempt);
  switch (from.what) {
    case kind::snapshot:
      return from.event.read([&](auto event) { out.setSnapshot(event); });
    case kind::changed:
      return from.event.read([&](auto event) { out.setChanged(event); });
    case kind::removed:
      return from.event.read([&](auto event) { out.setRemoved(event); });
    case kind::marker:
      return out.setMarker();
    case kind::event:
      return fill_event(out, from.event);
    case kind::bookmark:
      return out.setBookmark();
    case kind::gap:
      out.initGap().setFrom(from.gap_from);
      return out.getGap().setTo(from.gap_to);
  }
}

void fill_durable(bus::EventStream::Durable::Builder out, const durable_facts& from) {
  out.setName(from.name);
  auto filter = out.initFilter();
  fill(filter.initSubjects(static_cast<unsigned>(from.filter.subjects.size())), from.filter.subjects);
  fill(filter.initTypes(static_cast<unsigned>(from.filter.types.size())), from.filter.types);
  filter.setLeastLevel(from.filter.least_level);
  filter.setOperation(from.filter.operation);
  filter.setPrincipal(from.filter.principal);
  fill_cursor(out.initAcknowledged(), from.acknowledged);
  out.setCreatedAt(from.created_at);
  out.setAcknowledgedAt(from.acknowledged_at);
  out.setOwner(from.owner);
  out.setConnected(from.connected);
  out.setLag(from.lag);
  out.setWorkers(from.workers);
  out.setUnacknowledged(from.unacknowledged);
  out.setLocation(from.location);
}

// The client's end; with it the subscription goes.
class subscriber final : public bus::Subscription::Server {
public:
  subscriber(const place& at, subscription_ptr from, std::shared_ptr<inbox> in, bus::EventSink::Client to,
             uint32_t credits)
      : window_{is_tenant(at.head->who) ? tenant_window : UINT32_MAX}, engaged_{at.of->doings}, from_{std::move(from)},
        in_{std::move(in)}, to_{kj::mv(to)}, timer_{at.of->io.provider->getTimer()}, withheld_{credits}, task_{
                                                                                                             follow()} {
    pass_on_credits();
  }

  kj::Promise<void> grant(GrantContext context) override {
    auto credits = context.getParams().getCredits();
    if (credits > credits_max) refuse(fault::too_large, "More than 65,536 credits at once");
    withheld_ += credits;
    pass_on_credits();
    return kj::READY_NOW;
  }
  kj::Promise<void> acknowledge(AcknowledgeContext context) override {
    from_->acknowledge(context.getParams().getSeq());
    return kj::READY_NOW;
  }
  kj::Promise<void> complete(CompleteContext context) override {
    std::vector<uint64_t> seqs;
    for (auto seq : context.getParams().getSeqs()) seqs.push_back(seq);
    from_->complete(std::move(seqs));
    return kj::READY_NOW;
  }
  kj::Promise<void> retry(RetryContext context) override {
    from_->retry(context.getParams().getSeq(), context.getParams().getDelayMs());
    return kj::READY_NOW;
  }
  kj::Promise<void> close(CloseContext) override {
    from_->close();
    engaged_.reset();
    return kj::READY_NOW;
  }

private:
  void pass_on_credits() {
    auto more = std::min(withheld_, window_ - credits_);
    if (more <= 0) return;
    from_->grant(static_cast<uint32_t>(more));
    credits_ += more;
    withheld_ -= more;
  }

  kj::Promise<void> follow() {
    return run().then([this] { engaged_.reset(); }).eagerlyEvaluate([this](kj::Exception&&) { // nobody listens any more
      from_->close();
      engaged_.reset();
    });
  }

  std::chrono::milliseconds now() const {
    return std::chrono::milliseconds{(timer_.now() - kj::origin<kj::TimePoint>()) / kj::MILLISECONDS};
  }

  kj::Promise<void> run() {
    return in_->filled().then([this, idle_since = now()] {
      constexpr size_t long_backlog = 512;
      constexpr int64_t worth_waiting_for = 64;
      static thread_local delivery_pacer::load load;
      unsent_ = in_->take();
      auto delay = pacer_.delay(load, now(), now() - idle_since);
      has_backlog_ = unsent_.size() >= long_backlog;
      if (has_backlog_) heap_.emplace();
      if (heap_ || delay.count() == 0 || credits_ < std::ssize(unsent_) + worth_waiting_for)
        return send_after(kj::READY_NOW);
      heap_.emplace();
      return timer_.afterDelay(delay.count() * kj::MILLISECONDS).then([this] {
        for (auto& one : in_->take()) unsent_.push_back(std::move(one));
        return send_after(kj::READY_NOW);
      });
    });
  }

  // The client gets one call at a time. The next one is built while it reads.
  kj::Promise<void> send_after(kj::Promise<void> last_call) {
    if (const auto* why = std::get_if<error>(&unsent_.front()))
      return last_call.then([this, why] {
        auto request = to_.endedRequest();
        request.setReason(std::string{to_string(why->code)} + ": " + why->message);
        return request.send().ignoreResult();
      });
    return last_call.then([this, request = next_call()]() mutable {
      auto sent = request.send().ignoreResult();
      if (unsent_.empty() && has_backlog_) unsent_ = in_->take();
      if (unsent_.empty()) {
        heap_.reset();
        return sent.then([this] { return run(); });
      }
      auto written = timer_.afterDelay(0 * kj::SECONDS);
      return written.then([this, sent = kj::mv(sent)]() mutable { return send_after(kj::mv(sent)); });
    });
  }

  capnp::Request<bus::EventSink::DeliverParams, bus::EventSink::DeliverResults> next_call() {
    size_t bytes = 0, taken = 0;
    while (taken < unsent_.size() && bytes < call_bytes && std::holds_alternative<delivery>(unsent_[taken])) {
      const auto& one = std::get<delivery>(unsent_[taken++]);
      bytes += one.event.bytes().size() + one.at.member.size() + one.at.position.size() + delivery_overhead;
    }
    credits_ -= static_cast<int64_t>(taken);
    pass_on_credits();
    auto request = to_.deliverRequest(capnp::MessageSize{bytes / sizeof(capnp::word), 0});
    for (auto out : request.initDeliveries(taken)) {
      fill_delivery(out, std::get<delivery>(unsent_.front()));
      unsent_.pop_front();
    }
    return request;
  }

  int64_t window_;
  std::optional<activity::engagement> engaged_; // until its end
  subscription_ptr from_;
  std::shared_ptr<inbox> in_;
  bus::EventSink::Client to_;
  kj::Timer& timer_;
  int64_t credits_ = 0; // passed on, and not used by a call yet. A worker has none
  int64_t withheld_;
  news_queue unsent_;
  delivery_pacer pacer_;
  std::optional<streaming_heap> heap_; // while its calls are large
  bool has_backlog_ = false;
  kj::Promise<void> task_;
};

kj::Promise<bus::Subscription::Client> open(const call_ptr& c, open_subscription request, bus::EventSink::Client to,
                                            uint32_t credits) {
  if (credits > credits_max) refuse(fault::too_large, "More than 65,536 credits at once");
  auto in = std::make_shared<inbox>();
  request.head = c->at.head;
  request.deliver = [&db = c->with().db, in, head = c->at.head](delivery&& one) {
    if (one.what == delivery::kind::event && head->who.level != trust::full)
      one.event = as_seen_by(db, head->who, one.event);
    in->put(std::move(one));
  };
  auto claim = value_of(c->with().shares->claim(c->with().db.read(), *c->at.head, shares::streams));
  request.ended = [in, claim](const error& why) { in->put(why); };
  return ask<subscription_ptr>(c->at, role::events, std::move(request))
      .then([at = c->at, in, credits, to](subscription_ptr&& made) mutable -> bus::Subscription::Client {
        return kj::heap<subscriber>(at, std::move(made), in, kj::mv(to), credits);
      });
}

/// The handle comes from Bus.events.
bool is_of_all_projects(const call_ptr& c) { return !c->at.names.empty(); }

// A project's stream tells of that project and of what concerns the whole server ("_").
std::vector<std::string> subjects_of(const call_ptr& c, std::vector<std::string> subjects, bool is_durable) {
  const auto& head = *c->at.head;
  bool is_tenants = is_durable && !uses_full_durable_names(head.who);
  if (is_tenants && is_of_all_projects(c))
    refuse(fault::forbidden, "Your durable subscriptions belong to a project; use Project.events");
  if (subjects.empty() && !is_tenants)
    subjects =
        is_of_all_projects(c) ? all_subjects_of(head.who, c->with().db.read()) : usual_subjects(head.who, head.project);
  for (auto& subject : subjects)
    if (!is_of_all_projects(c) && !subject.starts_with(subject_part(head.project) + ".") && !subject.starts_with("_."))
      refuse(fault::forbidden,
             "This stream carries only the subjects \"" + subject_part(head.project) + ".>\" and \"_.>\"");
  value_of(judge_event_scope(head.who, is_durable, subjects));
  value_of(check_subjects_active(head.who, c->with().db.read(), subjects));
  return subjects;
}

event_filter filter_of(const call_ptr& c, bus::EventStream::Filter::Reader filter, bool is_durable) {
  return {subjects_of(c, to_vector(filter.getSubjects()), is_durable), to_vector(filter.getTypes()),
          filter.getLeastLevel(), text(filter.getOperation()), text(filter.getPrincipal())};
}

template <class Params>
open_subscription request_of(const call_ptr& c, Params params) {
  open_subscription out;
  out.filter = filter_of(c, params.getFilter(), params.getDurable().size() > 0);
  auto start = params.getStart();
  using which = bus::EventStream::Start::Which;
  if (start.which() == which::BEGINNING) out.start = start_at::beginning;
  if (start.which() == which::CURSOR) {
    auto cursor = start.getCursor();
    out.start = start_at::cursor;
    out.from = {cursor.getEpoch(), text(cursor.getMember()), cursor.getSeq(), text(cursor.getPosition())};
  }
  out.snapshot = start.getSnapshot();
  out.portable = start.getPortable();
  out.durable = text(params.getDurable());
  return out;
}

template <class Results>
kj::Promise<void> reply_subscription(const call_ptr& c, open_subscription request, bus::EventSink::Client to,
                                     uint32_t credits) {
  request.render = watch_rows(c->with());
  return open(c, request, kj::mv(to), credits).then([c, request](bus::Subscription::Client&& made) {
    auto warnings = filter_warnings(request);
    fill(c->results<Results>().initWarnings(count(warnings)), warnings);
    c->results<Results>().setSubscription(kj::mv(made));
  });
}

// Each portion takes a turn of its own on a thread.
kj::Promise<void> continue_search(const call_ptr& c, const std::shared_ptr<history_search>& search) {
  auto portion = [&db = c->with().db, search]() -> outcome<bool> { return search->go_on(db.read()); };
  return on_blocking_thread(c->at, portion).then([c, search](bool has_more) -> kj::Promise<void> {
    if (has_more) return continue_search(c, search);
    auto list = c->results<bus::EventStream::SearchResults>().initEvents(search->found().size());
    for (unsigned i = 0; i < list.size(); ++i)
      as_seen_by(c->with().db, c->at.head->who, search->found()[i]).read([&](auto event) {
        list.setWithCaveats(i, event);
      });
    return kj::READY_NOW;
  });
}

} // namespace

kj::Promise<void> get_all_events(const call_ptr& c) {
  c->at.names = {"*"};
  return navigate(c);
}

kj::Promise<void> subscribe_to_events(const call_ptr& c) {
  auto params = c->params<bus::EventStream::SubscribeParams>();
  return reply_subscription<bus::EventStream::SubscribeResults>(c, request_of(c, params), params.getTo(),
                                                                params.getCredits());
}

kj::Promise<void> watch_resources(const call_ptr& c) {
  auto params = c->params<bus::EventStream::WatchParams>();
  open_subscription request;
  request.filter.subjects = subjects_of(c, to_vector(params.getSubjects()), false);
  request.watch = true;
  return reply_subscription<bus::EventStream::WatchResults>(c, request, params.getTo(), params.getCredits());
}

kj::Promise<void> join_workers(const call_ptr& c) {
  auto params = c->params<bus::EventStream::WorkParams>();
  auto request = request_of(c, params);
  request.worker = worker_options{params.getPrefetch(), params.getAckTimeoutMs()};
  return reply_subscription<bus::EventStream::WorkResults>(c, request, params.getTo(), 1);
}

kj::Promise<void> search_events(const call_ptr& c) {
  auto params = c->params<bus::EventStream::SearchParams>();
  if (params.getLimit() > history_max) refuse(fault::invalid, "\"limit\" must be between 1 and 10000");
  auto filter = filter_of(c, params.getFilter(), false);
  history_query query{value_of(event_matcher::parse(filter)).for_reader(c->at.head->who, c->with().db)};
  query.before = params.getBefore();
  query.count_max = params.getLimit() == 0 ? history_shown : params.getLimit();
  if (params.getAfter() >= 0) query.after = params.getAfter();
  if (params.getUntil() != 0) query.until = params.getUntil();
  auto warnings = unmatchable_subjects(filter.subjects);
  fill(c->results<bus::EventStream::SearchResults>().initWarnings(count(warnings)), warnings);
  c->ends_with_caller = true;
  return continue_search(c, std::make_shared<history_search>(std::move(query)));
}

kj::Promise<void> list_event_types(const call_ptr& c) {
  reply(c, with_items<bus::Bus::EventTypesResults>(shown_event_types()));
  return kj::READY_NOW;
}

kj::Promise<void> follow_operation(const call_ptr& c) {
  if (c->at.name().empty()) refuse(fault::not_found, "Operation not found"); // a filter without a name is for all
  return if_visible(c, [c] {
    auto params = c->params<bus::Operation::FollowParams>();
    auto& who = c->at.head->who;
    open_subscription request;
    request.filter.operation = c->at.name();
    if (who.level != trust::full) request.filter.subjects = usual_subjects(who, c->at.project());
    return open(c, std::move(request), params.getTo(), params.getCredits()).then([c](bus::Subscription::Client&& made) {
      c->results<bus::Operation::FollowResults>().setSubscription(kj::mv(made));
    });
  });
}

kj::Promise<void> list_history(const call_ptr& c) {
  using results = bus::EventStream::HistoryResults;
  auto params = c->params<bus::EventStream::HistoryParams>();
  if (view(params.getKind()).find('/') != std::string_view::npos) // it would reach into other projects' keys
    refuse(fault::invalid, "A kind must not contain a slash");
  if (!may_follow(c->at.head->who, c->at.head->project)) refuse(fault::not_found, "Project not found");
  auto limit = params.getLimit() == 0 ? history_shown : params.getLimit();
  if (limit > history_max) refuse(fault::invalid, "\"limit\" must be between 1 and 10000");
  return reply_from_blocking_thread(
      c,
      [&db = c->with().db, kind = text(params.getKind()), project = c->at.head->project, name = text(params.getName()),
       before = params.getBefore(), head = c->at.head, limit]() -> outcome<message<results>> {
        auto found = entity_history(
            db.read(), {.wanted = event_matcher::parse({})->for_reader(head->who, db),
                        .entity = kind == "id" ? history_prefix(name) : history_prefix(kind, project, name),
                        .before = before,
                        .count_max = limit});
        std::erase_if(found,
                      [&](auto& one) { return one.read([&](auto e) { return view(e.getProject()) != project; }); });
        return message<results>::make([&](results::Builder out) {
          auto list = out.initEvents(static_cast<unsigned>(found.size()));
          for (unsigned i = 0; i < found.size(); ++i)
            as_seen_by(db, head->who, found[i]).read([&](auto event) { list.setWithCaveats(i, event); });
        });
      });
}

kj::Promise<void> list_durables_(const call_ptr& c) {
  return ask<durable_list>(c->at, role::events, list_durables{c->at.head}).then([c](durable_list&& found) {
    auto items = c->results<bus::EventStream::DurablesResults>().initItems(static_cast<unsigned>(found.size()));
    for (unsigned i = 0; i < found.size(); ++i) fill_durable(items[i], found[i]);
  });
}

kj::Promise<void> delete_durable_(const call_ptr& c) {
  return ask<void>(c->at, role::events,
                   delete_durable{text(c->params<bus::EventStream::DeleteDurableParams>().getName()), c->at.head});
}

} // namespace troupe::on_bus
