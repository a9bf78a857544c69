#include "gateway/cluster/cluster_door.hpp"
#include "gateway/http/http_context.hpp"
#include "gateway/http/http_parser.hpp"
#include "runtime/base/encoding.hpp"
#include "tests/sim/client.hpp"
#include "tests/sim/network.hpp"

#include <openssl/ssl.h>
#include <utility>

// In place of sockets, TLS and the syntax of HTTP: requests, responses and frames travel as values.

namespace troupe {
namespace {

using sim::connection;

std::string fingerprint_of_client(const std::shared_ptr<const tls_identity>& identity) {
  static std::map<std::shared_ptr<const tls_identity>, std::string> known;
  auto [at, is_new] = known.try_emplace(identity);
  if (!is_new) return at->second;
  std::unique_ptr<SSL, decltype(&SSL_free)> session{identity->open_session(), SSL_free};
  std::array<unsigned char, 32> digest{};
  X509_digest(SSL_get_certificate(session.get()), EVP_sha256(), digest.data(), nullptr);
  return at->second = to_hex(std::string{digest.begin(), digest.end()});
}

/// What a handshake has established. It carries no bytes.
struct dialed_stream final : http_stream {
  dialed_stream(std::shared_ptr<http_context> context, sim::daemon& to, const std::string& fingerprint)
      : http_stream{std::move(context)}, server{to} {
    peer_.address = "127.0.0." + std::to_string(sim::current_host().id) + ":1";
    peer_.shown = std::make_shared<certificate>(certificate{.fingerprint = fingerprint});
  }
  void read(bool) override {}
  sent write(std::span<const std::string_view>) override { return sent::failed; }
  bool writing() const noexcept override { return false; }
  size_t unwritten() const noexcept override { return 0; }
  void finish_writing() override {}
  void set_deadline(std::chrono::milliseconds) noexcept override {}
  void clear_deadline() noexcept override {}
  bool peer_gone() const noexcept override { return false; }
  bool peer_read_all() const noexcept override { return true; }

  sim::daemon& server; // which sees the client as `peer()`
};

struct simulated_exchange final : http_exchange {
  void pause(bool) override {}
  void cancel() override {
    auto told = std::exchange(hears, nullptr);
    std::shared_ptr { wire } -> close();
    if (told) told->on_failed();
  }
  void receive(const http_response& response) {
    auto told = std::exchange(hears, nullptr);
    wire->close();
    if (!told) return;
    auto body = sim::body_text(response);
    told->on_head({response.status, response.headers, body.size()}, *this);
    told->on_body(body);
    told->on_done(nullptr, {});
  }

  std::shared_ptr<listener> hears;
  std::shared_ptr<connection> wire;
};

struct simulated_websocket final : websocket, std::enable_shared_from_this<simulated_websocket> {
  bool send_text(std::shared_ptr<const std::string>) override { return false; }
  bool send_binary(std::string data) override {
    sim::digest(data);
    if (!is_closed) tell_other([data = std::move(data)](auto& other) { other.received(data, true); });
    return !is_closed;
  }
  void close(uint16_t) override {
    tell_other([](auto& other) { other.end(); });
    sim::schedule(sim::current_process(), {}, [self = shared_from_this()] { self->end(); });
  }
  size_t queued_bytes() const override { return 0; }
  void on_message(std::function<void(std::string, bool)> call) override { received = std::move(call); }
  void on_close(std::function<void()> call) override { closed = std::move(call); }
  void on_drain(std::function<void()>) override {}
  void pause(bool) override {}

  void end() {
    if (!std::exchange(is_closed, true) && closed) closed();
  }
  template <class Use>
  void tell_other(Use use) {
    wire->send(other_side, [weak = other_end, use = std::move(use)] {
      if (auto other = weak.lock(); other && !other->is_closed && other->received) use(*other);
    });
  }

  std::shared_ptr<connection> wire;
  connection::side other_side = connection::client;
  std::weak_ptr<simulated_websocket> other_end;
  std::function<void(std::string, bool)> received;
  std::function<void()> closed;
  bool is_closed = false;
};

// As the route /internal/cluster/link.
void accept_link(const std::shared_ptr<connection>& wire, const http_peer& peer,
                 const std::function<void(std::shared_ptr<websocket>)>& opened) {
  auto door = cluster_door::of(*wire->at(connection::server).with);
  auto from = door->member_of(peer);
  if (from == 0) return wire->send(connection::client, std::bind_front(opened, nullptr));
  auto ours = std::make_shared<simulated_websocket>(), theirs = std::make_shared<simulated_websocket>();
  ours->wire = theirs->wire = wire;
  ours->other_end = theirs;
  theirs->other_end = ours;
  theirs->other_side = connection::server;
  wire->on_reset(connection::server, [ours] { ours->end(); });
  wire->send(connection::client, [wire, theirs, opened] {
    wire->on_reset(connection::client, [theirs] { theirs->end(); });
    opened(theirs);
  });
  door->accept_link(from, ours);
}

} // namespace

// ---- gateway/http/tls_dial.cpp

dial_context::dial_context(loop& on, std::string spool_dir)
    : context_{std::make_shared<http_context>(on, http_limits{}, std::move(spool_dir), nullptr, nullptr)} {
  context_->open = context_;
}
dial_context::~dial_context() = default;
void tune_dialed(const unique_fd&) {}

void dial_tls(const std::shared_ptr<http_context>& context, unique_fd, std::shared_ptr<const tls_identity> as,
              std::string fingerprint, std::chrono::seconds patience,
              std::function<void(std::unique_ptr<http_stream>)> done, std::function<void()>) {
  auto* server = as ? sim::server_with(fingerprint) : nullptr;
  bool is_cut_off = server && !sim::are_connected(sim::current_daemon(), *server);
  sim::schedule(sim::current_process(), is_cut_off ? patience : sim::network_latency(), [=] {
    bool is_open = server && !is_cut_off && !server->has_crashed;
    done(is_open ? std::make_unique<dialed_stream>(context, *server, fingerprint_of_client(as)) : nullptr);
  });
}

// ---- gateway/http/http_exchange.cpp

std::weak_ptr<http_exchange> http_exchange::start(std::unique_ptr<http_stream> stream, outgoing_request request,
                                                  std::shared_ptr<listener> hears) {
  auto& server = static_cast<dialed_stream&>(*stream).server;
  auto made = std::make_shared<simulated_exchange>();
  auto wire = made->wire = connection::open(sim::current_daemon(), server);
  made->hears = std::move(hears);
  wire->on_reset(connection::client, [made] { made->cancel(); });
  auto sent = std::make_shared<http_request>(http_request{.method = request.method,
                                                          .target = request.target,
                                                          .headers = request.headers,
                                                          .body = request.body,
                                                          .peer = stream->peer()});
  sim::require(split_target(*sent), "A member has sent the malformed target " + sent->target);
  auto reply = [wire, made](http_response response) {
    wire->send(connection::client,
               [made, held = std::make_shared<http_response>(std::move(response))] { made->receive(*held); });
  };
  wire->send(connection::server,
             [&server, sent, reply] { server.https(std::move(*sent), responder::into(server.with->io, reply)); });
  return made;
}

void open_websocket(std::unique_ptr<http_stream> stream, const std::string&, std::string, std::chrono::seconds patience,
                    std::function<void(std::shared_ptr<websocket>)> done) {
  if (!stream) return done(nullptr);
  auto once = [done, is_over = std::make_shared<bool>()](const std::shared_ptr<websocket>& socket) {
    if (!std::exchange(*is_over, true)) return done(socket);
    if (socket) socket->close();
  };
  sim::schedule(sim::current_process(), patience, std::bind_front(once, nullptr));
  auto wire = connection::open(sim::current_daemon(), static_cast<dialed_stream&>(*stream).server);
  wire->send(connection::server, [wire, peer = stream->peer(), once] { accept_link(wire, peer, once); });
}

// ---- gateway/http/http_server.cpp

struct http_server::data {
  handler handle;
};

http_server::http_server(loop&, http_limits, std::string, rule, handler handle) : data_{new data{std::move(handle)}} {}
http_server::http_server(loop&, http_limits, streams) {}
http_server::~http_server() = default;

outcome<void> http_server::listen_unix(const std::string&, int) {
  sim::current_daemon().unix_socket = data_->handle;
  return {};
}

outcome<void> http_server::listen_tls(const listen_address&) {
  sim::current_daemon().https = data_->handle;
  return {};
}

void http_server::use_identity(std::shared_ptr<const tls_identity> identity) {
  sim::current_daemon().shown_to_clients = identity->own().fingerprint;
}

void http_server::offer_starttls(identity_source) {}
void http_server::trust_proxies(std::vector<std::string>) {}
void http_server::disconnect(const std::function<bool(const http_peer&)>&) {}
void http_server::stop_listening(const std::string&) {}
void http_server::stop_listening() {}
size_t http_server::connections() const { return 0; }

} // namespace troupe
