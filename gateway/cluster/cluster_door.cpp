#include "gateway/cluster/cluster_door.hpp"

#include "actors/messaging/member_requests.hpp"
#include "gateway/cluster/member_answers.hpp"
#include "gateway/cluster/member_headers.hpp"
#include "gateway/cluster/rest_equivalents.hpp"
#include "gateway/http/error_response.hpp"
#include "gateway/http/http_parser.hpp"
#include "messages/message_copy.hpp"
#include "persist/replication/log.hpp"

namespace troupe {
namespace {

constexpr std::chrono::seconds sweep_period{1}, catch_up_patience{1};
const error door_closed{fault::unavailable, "The server is stopping"};

// Of the client's own connection, or judged here already.
bool stays_here(std::string_view header) {
  constexpr std::string_view names[] = {
      "Host",   "Content-Length", "Transfer-Encoding", "Expect",      "Connection",  "Authorization",
      "Cookie", "Origin",         "Sec-Fetch-Site",    caller_header, parent_header, applied_header};
  return std::any_of(std::begin(names), std::end(names), [&](auto name) { return same_text(name, header); });
}

outgoing_request passed_on(http_request& request) {
  outgoing_request out{request.method,
                       request.target,
                       request.headers,
                       std::move(request.body),
                       {std::move(request.spool), 0, request.spool_size}};
  std::erase_if(out.headers, [](auto& one) { return stays_here(one.first); });
  if (has_token(request.header("Connection"), "upgrade")) out.headers.emplace_back("Connection", "Upgrade");
  return out;
}

} // namespace

struct cluster_door::parts {
  parts(const services& with, member_links::ways_out out) : client{with}, links{with, client, std::move(out)} {}

  member_client client;
  member_links links;
  loop::handle_ptr sweeper;
  std::vector<std::function<void()>> want_leader;
};

std::shared_ptr<cluster_door> cluster_door::open(services& with, std::function<measured_states()> measure) {
  auto made = std::make_shared<cluster_door>(with);
  auto by_the_leader = [&with](member_id to, std::string bytes) {
    auto now = with.cluster->now();
    if (auto door = of(with))
      door->on_loop([via = now.leads() ? to : now.leader,
                     what = link_message{now.self, to, link_channel::measures, std::move(bytes)}](parts* all) {
        if (all) all->links.send(via, what);
      });
  };
  made->measures_ =
      std::make_shared<member_measures>(with, member_measures::ways_out{by_the_leader, std::move(measure)});
  with.cluster->use(made);
  return made;
}

std::shared_ptr<cluster_door> cluster_door::of(const services& with) {
  return std::static_pointer_cast<cluster_door>(with.cluster->network());
}

void cluster_door::close() {
  std::shared_ptr<parts> last; // ends on this thread, where it can wait for the loop
  std::promise<void> stopped;
  with_.io.post([&] {
    closed_ = true;
    serve_bus = nullptr;
    to_bus_ = nullptr;
    early_calls_.clear();
    last = std::move(parts_);
    if (last) {
      last->sweeper.reset();
      last->links.stop();
      last->client.stop();
    }
    stopped.set_value();
  });
  stopped.get_future().wait();
  measures_->await_rest();
}

cluster_door::parts* cluster_door::running() {
  if (parts_ || closed_) return parts_.get();
  auto opened = [this](member_id to) { post(with_.find(role::news), link_opened{to}); };
  parts_ = std::make_shared<parts>(
      with_, member_links::ways_out{[this](link_message what) { deliver(std::move(what)); }, opened});
  parts_->client.refresh();
  keep_sweeping();
  return parts_.get();
}

void cluster_door::keep_sweeping() {
  if (parts_->sweeper) return;
  parts_->sweeper = with_.io.every(sweep_period, [all = parts_.get()] {
    all->links.sweep();
    if (!all->client.sweep() && all->client.self() == 0) all->sweeper.reset();
  });
}

void cluster_door::on_loop(std::function<void(parts*)> work) {
  with_.io.post([self = shared_from_this(), work = std::move(work)] { work(self->running()); });
}

// A channel of a later release is passed over.
void cluster_door::deliver(link_message what) {
  if (what.channel == link_channel::measures) return measures_->receive(what.from, what.bytes);
  if (what.channel > link_channel::measures) return;
  post(with_.find(what.channel == link_channel::news ? role::news : role::store),
       from_member{what.from, std::move(what.bytes)});
}

void cluster_door::send(member_id to, link_channel channel, std::string bytes) {
  on_loop([what = link_message{0, to, channel, std::move(bytes)}](parts* all) mutable {
    if (!all) return;
    what.from = all->client.self();
    all->links.send(what.to, what);
  });
}

void cluster_door::members_changed() {
  on_loop([this](parts* all) {
    if (!all) return;
    all->client.refresh();
    all->links.sweep();
    keep_sweeping();
    if (with_.cluster->now().leader != 0)
      for (auto& then : std::exchange(all->want_leader, {})) then();
  });
}

void cluster_door::ask(member_id whom, const std::shared_ptr<const header>& head, outgoing_request request,
                       make_answer answer, std::function<void(const error&)> refused) {
  for (auto headers = request_headers(with_.db.read(), head ? *head : header{}); auto& one : headers)
    request.headers.push_back(std::move(one));
  on_loop([whom, held = std::make_shared<outgoing_request>(std::move(request)), answer = std::move(answer),
           refused = std::move(refused)](parts* all) {
    if (all && !all->client.way_to(whom)) all->client.refresh();
    auto* way = all ? all->client.way_to(whom) : nullptr;
    if (!way)
      return refused(all ? error{fault::unavailable, "That server is no longer a member of the cluster"} : door_closed);
    auto hears = answer(all->client, *held);
    all->client.ask(whom, *way, std::move(*held), std::move(hears));
  });
}

void cluster_door::use_bus(std::function<void(bus_call_ptr)> send) {
  with_.io.post([self = shared_from_this(), send = std::move(send)] {
    if (self->closed_) return;
    self->to_bus_ = send;
    for (auto& call : std::exchange(self->early_calls_, {})) send(std::move(call));
  });
}

void cluster_door::call(member_id whom, member_request what, member_then then) {
  auto ended = [self = shared_from_this(), whom, what, then = std::move(then)](const outcome<bus_call::result>& got) {
    self->with_.io.post([=] { self->end_call(whom, what, got, then); });
  };
  auto made = std::make_shared<bus_call>(whom, call_of(with_.db.read(), what), std::move(ended));
  on_loop([this, made = std::move(made)](parts* all) {
    if (all) to_bus_ ? to_bus_(made) : early_calls_.push_back(made);
  });
}

void cluster_door::end_call(member_id whom, const member_request& what, const outcome<bus_call::result>& got,
                            const member_then& then) {
  // An operation that the shutdown has ended must not count as failed: its job is resumed after the start.
  if (!running()) return then(tl::unexpected{door_closed});
  if (got ? is_unknown_to_member(what, got->read(reply_in)) : got.error().code == fault::unsupported) {
    auto rest = as_rest_request(what);
    if (!rest) return then(tl::unexpected{rest.error()});
    return call_by_rest(whom, std::move(*rest), [what, then](const outcome<std::string>& metadata) {
      then(metadata.and_then([&](const std::string& json) { return reply_from_rest(what, json); }));
    });
  }
  if (!got) return then(tl::unexpected{got.error()});
  auto [applied, events] = got->read([](auto result) { return std::pair{result.getApplied(), result.getEvents()}; });
  parts_->client.after_reaching(whom, applied, events, [then, reply = got->read(reply_in)] { then(reply); });
}

void cluster_door::call_by_rest(member_id whom, member_rest_request what,
                                std::function<void(outcome<std::string>)> then) {
  ask(
      whom, what.head, {std::move(what.method), std::move(what.target), {}, std::move(what.body)},
      [whom, then](auto& client, auto& request) { return into_metadata(wait_for(client, whom, request), then); },
      [then](const error& why) { then(tl::unexpected{why}); });
}

void cluster_door::call_by_rest(member_way way, member_rest_request what,
                                std::function<void(outcome<std::string>)> then) {
  on_loop([this, way = std::move(way), what = std::move(what), then = std::move(then)](parts* all) {
    if (!all) return then(tl::unexpected{door_closed});
    keep_sweeping();
    all->client.ask(0, way, {what.method, what.target, {{"Host", member_server_name}}, what.body},
                    into_metadata({all->client}, then));
  });
}

void cluster_door::bid_farewell(const member_facts& gone, std::function<void()> then) {
  call_by_rest(member_way{gone.name, gone.address, gone.fingerprint}, {"POST", "/internal/cluster/farewell"},
               [then = std::move(then)](const outcome<std::string>&) { then(); });
}

void cluster_door::download(member_id whom, std::string target, std::function<void(outcome<unique_fd>)> then) {
  ask(
      whom, nullptr, {"GET", std::move(target)}, [then](auto& client, auto&) { return into_file(client, then); },
      [then](const error& why) { then(tl::unexpected{why}); });
}

void cluster_door::count_events(member_id whom, const std::function<void(outcome<uint64_t>)>& then) {
  ask(
      whom, nullptr, {"GET", "/"}, [then](auto&, auto&) { return into_event_count(then); },
      [then](const error& why) { then(tl::unexpected{why}); });
}

void cluster_door::forward(member_id whom, http_request& request, const std::shared_ptr<const header>& head,
                           const responder& answer) {
  ask(
      whom, head, passed_on(request),
      [whom, answer](auto& client, auto& sent) { return into_responder(wait_for(client, whom, sent), answer); },
      [answer](const error& why) { answer.send(error_response(why)); });
}

void cluster_door::join_bus(member_id whom, const std::shared_ptr<const header>& head, unique_fd socket) {
  ask(
      whom, head, {"GET", "/internal/cluster/bus", {{"Upgrade", "capnp"}, {"Connection", "Upgrade"}}},
      [answer = into_socket(std::move(socket))](auto&, auto&) { return answer; }, [](const error&) {});
}

void cluster_door::after_applying(uint64_t index, std::function<void()> then) {
  auto wait = [index, then = std::move(then)](parts* all) {
    if (all) all->client.after_reaching(cluster_view::log_line, index, then);
  };
  with_.io.on_thread() ? wait(running()) : on_loop(wait);
}

void cluster_door::after_catching_up(std::function<void()> then) {
  on_loop([this, then = std::move(then)](parts* all) {
    if (!all) return;
    auto now = with_.cluster->now();
    if (now.leader == 0 || now.leads()) return then();
    auto end = all->client.at_the_latest(catch_up_patience, then);
    call_by_rest(now.leader, {"GET", "/"}, [end](const outcome<std::string>&) { end(); });
  });
}

void cluster_door::after_election(std::function<void()> then) {
  if (!running() || with_.cluster->now().leader != 0) return then();
  parts_->want_leader.push_back(parts_->client.at_the_latest(leader_patience, std::move(then)));
}

member_id cluster_door::member_of(const http_peer& peer) {
  return peer.shown && running() ? parts_->client.member_with(peer.shown->fingerprint) : 0;
}

void cluster_door::accept_link(member_id from, std::shared_ptr<websocket> socket) {
  running() ? parts_->links.accept(from, std::move(socket)) : socket->close();
}

} // namespace troupe
