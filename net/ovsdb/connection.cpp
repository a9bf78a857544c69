#include "net/ovsdb/connection.hpp"

#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "net/netlink.hpp"

#include <cstring>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/un.h>

namespace troupe {
namespace {

using ovsdb_clock = ovsdb_connection::clock;
template <class T, auto Free>
using owned = std::unique_ptr<T, netlink::freed_by<Free>>;

tl::unexpected<error> unreachable(std::string why) { return fail(fault::unavailable, std::move(why)); }
tl::unexpected<error> unreachable_by(int number) { return unreachable(std::generic_category().message(number)); }

// False: the deadline has passed, or `interrupt` is readable.
bool await_socket(int socket, short events, ovsdb_clock::time_point deadline, int interrupt) {
  pollfd both[] = {{socket, events, 0}, {interrupt, POLLIN, 0}};
  int ready = 0;
  do {
    auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - ovsdb_clock::now()).count();
    ready = ::poll(both, 2, static_cast<int>(std::max<int64_t>(left, 0)));
  } while (ready < 0 && errno == EINTR);
  return ready > 0 && both[1].revents == 0;
}

outcome<unique_fd> connect_socket(const sockaddr* to, socklen_t size, ovsdb_clock::time_point deadline, int interrupt) {
  unique_fd out{::socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
  if (!out || (::connect(out.get(), to, size) != 0 && errno != EINPROGRESS)) return unreachable_by(errno);
  if (!await_socket(out.get(), POLLOUT, deadline, interrupt)) return unreachable_by(ETIMEDOUT);
  int problem = 0, on = 1;
  socklen_t length = sizeof problem;
  ::getsockopt(out.get(), SOL_SOCKET, SO_ERROR, &problem, &length);
  if (problem != 0) return unreachable_by(problem);
  if (to->sa_family != AF_UNIX) ::setsockopt(out.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return out;
}

outcome<unique_fd> connect_server(const ovsdb_address& server, ovsdb_clock::time_point deadline, int interrupt) {
  if (server.method == ovsdb_address::unix_socket) {
    sockaddr_un path{.sun_family = AF_UNIX};
    server.host.copy(path.sun_path, sizeof path.sun_path - 1);
    return connect_socket(reinterpret_cast<sockaddr*>(&path), sizeof path, deadline, interrupt);
  }
  addrinfo hints{.ai_flags = AI_NUMERICSERV, .ai_socktype = SOCK_STREAM}, *found = nullptr;
  if (int rc = ::getaddrinfo(server.host.c_str(), std::to_string(server.port).c_str(), &hints, &found); rc != 0)
    return unreachable(::gai_strerror(rc));
  owned<addrinfo, ::freeaddrinfo> all{found};
  auto out = connect_socket(found->ai_addr, found->ai_addrlen, deadline, interrupt);
  while (!out && (found = found->ai_next)) out = connect_socket(found->ai_addr, found->ai_addrlen, deadline, interrupt);
  return out;
}

std::vector<owned<X509, X509_free>> certificates_in(const std::string& pem) {
  owned<BIO, BIO_free> text{BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()))};
  std::vector<owned<X509, X509_free>> out;
  while (auto* one = PEM_read_bio_X509(text.get(), nullptr, nullptr, nullptr)) out.emplace_back(one);
  return out;
}

// As in Open vSwitch, the CA vouches for the server. The certificates of ovs-pki name no host.
outcome<owned<SSL_CTX, SSL_CTX_free>> ovsdb_tls_context(const ovsdb_endpoint& of) {
  owned<SSL_CTX, SSL_CTX_free> out{SSL_CTX_new(TLS_client_method())};
  auto authorities = certificates_in(of.ca_certificate), chain = certificates_in(of.certificate);
  owned<BIO, BIO_free> text{BIO_new_mem_buf(of.key.data(), static_cast<int>(of.key.size()))};
  owned<EVP_PKEY, EVP_PKEY_free> key{PEM_read_bio_PrivateKey(
      text.get(), nullptr, [](char*, int, int, void*) { return -1; }, nullptr)};
  if (authorities.empty()) return unreachable("network.ovn.ca_cert has no certificate");
  if (chain.empty()) return unreachable("network.ovn.client_cert has no certificate");
  if (!key) return unreachable("network.ovn.client_key has no unencrypted private key");
  if (!out || SSL_CTX_use_certificate(out.get(), chain.front().get()) != 1 ||
      SSL_CTX_use_PrivateKey(out.get(), key.get()) != 1 || SSL_CTX_check_private_key(out.get()) != 1)
    return unreachable("network.ovn.client_key does not fit network.ovn.client_cert, or is too weak");
  for (auto& one : authorities) X509_STORE_add_cert(SSL_CTX_get_cert_store(out.get()), one.get());
  for (size_t i = 1; i < chain.size(); ++i) SSL_CTX_add1_chain_cert(out.get(), chain[i].get());
  SSL_CTX_set_min_proto_version(out.get(), TLS1_2_VERSION);
  SSL_CTX_set_verify(out.get(), SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_mode(out.get(), SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  return out;
}

// The poll events that the call waits for.
outcome<short> tls_events(SSL* tls, int result) {
  int why = SSL_get_error(tls, result);
  if (why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE) return why == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
  if (auto verdict = SSL_get_verify_result(tls); verdict != X509_V_OK)
    return unreachable(std::string{"Its certificate is not trusted: "} + X509_verify_cert_error_string(verdict));
  auto* reason = ERR_reason_error_string(ERR_peek_error());
  return unreachable(reason ? std::string{"TLS failed: "} + reason : "It has closed the connection");
}

} // namespace

outcome<ovsdb_connection> ovsdb_connection::open(const ovsdb_endpoint& endpoint, const ovsdb_address& server,
                                                 clock::time_point deadline, int interrupt) {
  ovsdb_connection out;
  out.socket_ = TRY(connect_server(server, deadline, interrupt));
  if (server.method == ovsdb_address::tls) TRY(out.start_tls(endpoint, deadline, interrupt));
  return out;
}

outcome<void> ovsdb_connection::start_tls(const ovsdb_endpoint& endpoint, clock::time_point deadline, int interrupt) {
  tls_.reset(SSL_new(TRY(ovsdb_tls_context(endpoint)).get()), SSL_free);
  if (!tls_ || SSL_set_fd(tls_.get(), socket_.get()) != 1) return unreachable_by(ENOMEM);
  for (;;) {
    ERR_clear_error();
    int result = SSL_connect(tls_.get());
    if (result == 1) return {};
    if (!await_socket(socket_.get(), TRY(tls_events(tls_.get(), result)), deadline, interrupt))
      return unreachable("The TLS handshake has timed out");
  }
}

uint64_t ovsdb_connection::request(std::string_view method, std::string_view params) {
  output_.append(R"({"id":)" + std::to_string(++requests_) + R"(,"method":")").append(method);
  output_.append(R"(","params":)").append(params).append("}");
  return requests_;
}

outcome<size_t> ovsdb_connection::transfer(bool writes, char* bytes, size_t size) {
  if (tls_) {
    ERR_clear_error();
    size_t done = 0;
    int result = writes ? SSL_write_ex(tls_.get(), bytes, size, &done) : SSL_read_ex(tls_.get(), bytes, size, &done);
    if (result != 1) awaited_ = static_cast<short>(awaited_ | TRY(tls_events(tls_.get(), result)));
    return done;
  }
  auto done = writes ? ::send(socket_.get(), bytes, size, MSG_NOSIGNAL) : ::recv(socket_.get(), bytes, size, 0);
  if (done > 0) return done;
  if (done == 0) return unreachable("It has closed the connection");
  if (errno != EAGAIN && errno != EINTR) return unreachable_by(errno);
  awaited_ = static_cast<short>(awaited_ | (writes ? POLLOUT : POLLIN));
  return 0;
}

// False: neither direction can go on now.
outcome<bool> ovsdb_connection::exchange_bytes() {
  awaited_ = 0;
  size_t written = output_.empty() ? 0 : TRY(transfer(true, output_.data() + sent_, output_.size() - sent_));
  if ((sent_ += written) == output_.size()) {
    output_ = {};
    sent_ = 0;
  }
  char bytes[32 << 10];
  auto got = TRY(transfer(false, bytes, sizeof bytes));
  if (got == 0) return written > 0;
  input_.add({bytes, got});
  last_heard_ = clock::now();
  return true;
}

outcome<nlohmann::json> ovsdb_connection::next_message() {
  while (auto text = input_.next()) {
    auto message = try_parse_json(*text);
    if (!message.is_object()) return unreachable("It has sent invalid JSON");
    if (message["method"] != "echo") return message;
    output_ += dump_json(nlohmann::json{{"id", message["id"]}, {"result", message["params"]}, {"error", nullptr}});
  }
  if (input_.is_broken()) return unreachable("It does not speak OVSDB");
  return nullptr;
}

outcome<nlohmann::json> ovsdb_connection::receive(clock::time_point deadline, int interrupt) {
  for (;;) {
    if (auto message = TRY(next_message()); !message.is_null()) return message;
    if (!TRY(exchange_bytes()) && !await_socket(socket_.get(), awaited_, deadline, interrupt)) return nullptr;
  }
}

outcome<void> check_ovsdb_tls(const ovsdb_endpoint& endpoint) {
  return ovsdb_tls_context(endpoint).map([](auto&&) {});
}

outcome<nlohmann::json> ovsdb_result(nlohmann::json reply) {
  auto refusal = [](nlohmann::json& why) {
    auto words = [](nlohmann::json& part) { return part.is_string() ? part.get<std::string>() : dump_json(part); };
    auto text = !why.is_object() ? words(why)
                                 : words(why["error"]) + (why.contains("details") ? ": " + words(why["details"]) : "");
    return fail(fault::backend_failed, text.substr(0, 500));
  };
  if (!reply["error"].is_null()) return refusal(reply["error"]);
  auto& result = reply["result"];
  if (result.is_array())
    for (auto& one : result)
      if (one.is_object() && one.contains("error")) return refusal(one);
  return std::move(result);
}

} // namespace troupe
