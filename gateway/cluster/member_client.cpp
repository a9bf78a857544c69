#include "gateway/cluster/member_client.hpp"

#include "actors/cluster/membership.hpp"
#include "gateway/http/http_context.hpp"
#include "runtime/listen_address.hpp"

namespace troupe {
namespace {

constexpr std::chrono::seconds connect_patience{4}, idle_time{15}, reach_patience{3}, strangers_patience{30};
constexpr size_t idle_max = 16; // to one member

unique_fd begin_connecting(const std::string& address) {
  auto parsed = parse_listen_addresses(address, default_https_port);
  if (!parsed || parsed->size() != 1) return {};
  auto& place = parsed->front().socket;
  unique_fd socket{::socket(place.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!socket ||
      (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&place), sizeof place) != 0 && errno != EINPROGRESS))
    return {};
  tune_dialed(socket);
  return socket;
}

} // namespace

/// Ends with whatever happens on it. Lives in the context's list.
class member_client::idle_connection final : public http_stream::user,
                                             public std::enable_shared_from_this<idle_connection> {
public:
  explicit idle_connection(std::unique_ptr<http_stream> stream) : stream_{std::move(stream)} {}

  void rest() {
    stream_->context().add(shared_from_this());
    stream_->attach(this);
    stream_->set_deadline(idle_time);
    stream_->read(true);
  }
  std::unique_ptr<http_stream> take() {
    auto self = shared_from_this();
    if (!stream_) return nullptr;
    stream_->clear_deadline();
    stream_->attach(nullptr);
    stream_->context().remove(*this);
    return std::move(stream_);
  }

private:
  void on_bytes(std::string_view) override { take(); }
  void on_end() override { take(); }
  void on_written(bool) override {}
  void on_deadline() override { take(); }
  void abort() override { take(); }

  std::unique_ptr<http_stream> stream_;
};

class member_client::call final : public http_exchange::listener, public std::enable_shared_from_this<call> {
public:
  call(member_client& of, member_id to, member_way way, outgoing_request request, std::shared_ptr<member_answer> answer)
      : whom{to}, of_{of}, way_{std::move(way)}, request_{std::move(request)}, answer_{std::move(answer)} {}

  void send_on(std::unique_ptr<http_stream> stream) {
    if (!stream || !answer_) return on_failed();
    may_have_changed_ = request_.method != "GET" && request_.method != "HEAD";
    exchange_ = http_exchange::start(std::move(stream), std::move(request_), shared_from_this());
  }
  void cancel() {
    auto running = exchange_.lock();
    running ? running->cancel() : on_failed();
  }
  bool is_awaited() const { return answer_ && answer_->is_awaited(); }

  const member_id whom;
  clock::time_point moved_at = clock::now();

private:
  void on_head(answer_head head, http_exchange& from) override {
    upgrades_ = head.status == 101;
    std::shared_ptr { answer_ } -> on_head(std::move(head), from);
  }
  void on_body(std::string_view bytes) override {
    moved_at = clock::now();
    std::shared_ptr { answer_ } -> on_body(bytes);
  }
  void on_done(std::unique_ptr<http_stream> stream, std::string early) override {
    if (upgrades_ && !stream) return on_failed();
    if (upgrades_) {
      of_.streams_.emplace_back(whom, std::exchange(answer_, nullptr)->on_upgrade(std::move(stream), early));
      return dial_spare();
    }
    if (stream && whom != 0 && way_.as == of_.identity_) keep(std::move(stream));
    std::exchange(answer_, nullptr)->on_done();
  }
  void on_failed() override {
    auto who = whom == 0 ? "The cluster" : "Cluster member \"" + way_.name + '"';
    auto what = may_have_changed_ ? " has stopped answering; it may have carried out the request"
                                  : " cannot be reached at " + way_.address;
    if (auto answer = std::exchange(answer_, nullptr)) answer->on_failed({fault::unavailable, who + what});
  }

  // A stream keeps its connection. The next command needs four at once, and each handshake takes longer than it does.
  void dial_spare() {
    of_.connect(way_, [self = shared_from_this()](std::unique_ptr<http_stream> stream) {
      if (stream && self->way_.as == self->of_.identity_) self->keep(std::move(stream));
    });
  }

  void keep(std::unique_ptr<http_stream> stream) {
    auto& idle = of_.idle_[way_.fingerprint];
    std::erase_if(idle, [](auto& one) { return one.expired(); });
    if (idle.size() >= idle_max) return;
    auto kept = std::make_shared<idle_connection>(std::move(stream));
    kept->rest();
    idle.push_back(kept);
  }

  member_client& of_;
  const member_way way_;
  outgoing_request request_;
  std::shared_ptr<member_answer> answer_; // null once it has heard the end
  std::weak_ptr<http_exchange> exchange_;
  bool upgrades_ = false, may_have_changed_ = false;
};

void member_client::refresh() {
  if (auto pair = unchanged(with_.db.read(), table::meta, own_pair_key).value.value_or(""); pair != identity_record_) {
    auto make = [](schema::KeyPair::Reader own) {
      return tls_identity::make_client(view(own.getCertificate()), view(own.getKey()), member_server_name);
    };
    identity_ = pair.empty() ? nullptr : pair_record::from_bytes(pair).read(make);
    identity_record_ = std::move(pair);
    idle_.clear();
  }
  self_ = own_member(with_.db.read());
  ways_.clear();
  known_peers(with_).read([&](schema::Peers::Reader peers) {
    for (auto one : peers.getMembers())
      ways_[one.getId()] = {text(one.getName()), text(one.getAddress()), text(one.getFingerprint()), identity_};
  });
}

const member_way* member_client::way_to(member_id whom) const {
  auto at = ways_.find(whom);
  return at == ways_.end() ? nullptr : &at->second;
}

member_id member_client::member_with(const std::string& fingerprint) const {
  auto at = std::find_if(ways_.begin(), ways_.end(), [&](auto& one) { return one.second.fingerprint == fingerprint; });
  return at == ways_.end() ? 0 : at->first;
}

void member_client::connect(const member_way& way, std::function<void(std::unique_ptr<http_stream>)> done) {
  dial_tls(context(), stopped_ ? unique_fd{} : begin_connecting(way.address), way.as ? way.as : identity_,
           way.fingerprint, connect_patience, std::move(done), way.on_other_certificate);
}

void member_client::ask(member_id whom, const member_way& way, outgoing_request request,
                        std::shared_ptr<member_answer> answer) {
  auto made = std::make_shared<call>(*this, whom, way, std::move(request), std::move(answer));
  calls_.push_back(made);
  for (auto& idle = idle_[way.fingerprint]; !idle.empty();) {
    auto last = idle.back().lock();
    idle.pop_back();
    if (auto stream = last ? last->take() : nullptr) return made->send_on(std::move(stream));
  }
  connect(way, [made](std::unique_ptr<http_stream> stream) { made->send_on(std::move(stream)); });
}

void member_client::after_reaching(member_id line, uint64_t number, std::function<void()> then) {
  if (stopped_ || with_.cluster->reached(line) >= number || with_.cluster->now().leader == 0 ||
      (line != cluster_view::log_line && line == self_))
    return then();
  with_.cluster->when_reached(line, number, at_the_latest(reach_patience, std::move(then)));
}

void member_client::after_reaching(member_id whom, uint64_t applied, uint64_t events, std::function<void()> then) {
  after_reaching(cluster_view::log_line, applied,
                 [this, whom, events, then = std::move(then)] { after_reaching(whom, events, then); });
}

std::function<void()> member_client::at_the_latest(std::chrono::milliseconds patience, std::function<void()> then) {
  auto end = [this, id = ++last_wait_] { end_wait(id); };
  waits_[last_wait_] = {std::move(then), with_.io.after(patience, end)};
  return [weak = std::weak_ptr{context()}, door = context()->door, end] {
    door->post([weak, end] {
      if (auto context = weak.lock(); context && context->open) end();
    });
  };
}

void member_client::end_wait(uint64_t id) {
  if (auto over = waits_.extract(id)) over.mapped().then();
}

bool member_client::is_lost(const call& one, const snapshot& records) const {
  auto silence = clock::now() - one.moved_at;
  if (one.whom == 0) return silence > strangers_patience;
  if (one.whom == own_member(records) || silence < connect_patience) return false;
  auto member = find_member(records, one.whom);
  return !member || !member->online || clock::now() - had_leader_at_ > leader_patience;
}

bool member_client::sweep() {
  if (with_.cluster->now().leader != 0) had_leader_at_ = clock::now();
  calls_.remove_if([](auto& one) { return one.expired(); });
  for (auto& weak : std::vector(calls_.begin(), calls_.end()))
    if (auto one = weak.lock(); one && (stopped_ || !one->is_awaited() || is_lost(*one, with_.db.read())))
      one->cancel();
  // TCP would take a quarter of an hour to find out that a host has lost its power.
  streams_.remove_if([this](auto& one) {
    auto user = one.second.lock();
    auto member = user ? find_member(with_.db.read(), one.first) : std::nullopt;
    if (member && !member->online) user->abort();
    return !member || !member->online;
  });
  return !calls_.empty();
}

void member_client::stop() {
  stopped_ = true;
  idle_.clear();
  sweep();
  while (!waits_.empty()) end_wait(waits_.begin()->first);
}

} // namespace troupe
