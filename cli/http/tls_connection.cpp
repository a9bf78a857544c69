#include "cli/http/tls_connection.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/http/tunnel.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"

#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

template <auto release>
struct tls_releaser {
  template <class T>
  void operator()(T* what) const {
    release(what);
  }
};
using ssl_ptr = std::unique_ptr<SSL, tls_releaser<SSL_free>>;
using ssl_ctx_ptr = std::unique_ptr<SSL_CTX, tls_releaser<SSL_CTX_free>>;
using certificate_ptr = std::unique_ptr<X509, tls_releaser<X509_free>>;
using text_ptr = std::unique_ptr<BIO, tls_releaser<BIO_free_all>>;

constexpr int connect_ms_max = 10'000, handshake_ms_max = 20'000;

/// A request is written in few pieces. Who only listens notices within a minute that the network is gone.
constexpr struct {
  int level, name, value;
} stream_options[] = {
    {IPPROTO_TCP, TCP_NODELAY, 1},    {SOL_SOCKET, SO_KEEPALIVE, 1}, {IPPROTO_TCP, TCP_KEEPIDLE, 30},
    {IPPROTO_TCP, TCP_KEEPINTVL, 10}, {IPPROTO_TCP, TCP_KEEPCNT, 3},
};

std::string subject(const endpoint& where) {
  return where.remote.empty() ? where.text() : "the remote \"" + where.remote + "\" at " + where.text();
}

std::string reason() {
  auto code = ERR_get_error();
  ERR_clear_error();
  auto* text = ERR_reason_error_string(code);
  return text ? text : "the connection was lost";
}

std::string fingerprint(const X509* certificate) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  if (!certificate || X509_digest(certificate, EVP_sha256(), digest.data(), &size) != 1) return {};
  return to_hex({reinterpret_cast<const char*>(digest.data()), size});
}

class tls_connection final : public connection {
public:
  tls_connection(unique_fd socket, ssl_ptr tls) : socket_{std::move(socket)}, tls_{std::move(tls)} {}
  ~tls_connection() override { SSL_shutdown(tls_.get()); }

  int fd() const noexcept override { return socket_.get(); }
  bool holds_input() override { return SSL_pending(tls_.get()) > 0; }
  arrived look() override {
    char peek;
    ERR_clear_error();
    int got = SSL_peek(tls_.get(), &peek, 1);
    if (got > 0) return arrived::bytes;
    return SSL_get_error(tls_.get(), got) == SSL_ERROR_WANT_READ ? arrived::nothing : arrived::end;
  }
  ssize_t receive(void* into, size_t size) override {
    ERR_clear_error();
    size_t got = 0;
    int done = SSL_read_ex(tls_.get(), into, size, &got);
    return done == 1 ? static_cast<ssize_t>(got) : no_bytes(done);
  }
  ssize_t send(const void* from, size_t size) override {
    ERR_clear_error();
    size_t put = 0;
    int done = SSL_write_ex(tls_.get(), from, size, &put);
    return done == 1 ? static_cast<ssize_t>(put) : no_bytes(done);
  }

  SSL* tls() const { return tls_.get(); }

private:
  ssize_t no_bytes(int done) {
    int number = errno;
    switch (SSL_get_error(tls_.get(), done)) {
      case SSL_ERROR_ZERO_RETURN:
        return 0;
      case SSL_ERROR_WANT_READ:
      case SSL_ERROR_WANT_WRITE:
        errno = EAGAIN;
        return -1;
      case SSL_ERROR_SYSCALL:
        errno = number ? number : ECONNRESET;
        return -1;
      default: // also an end without a farewell
        errno = ECONNRESET;
        return -1;
    }
  }

  unique_fd socket_;
  ssl_ptr tls_;
};

outcome<unique_fd> connect_address(const addrinfo& at, const interrupt* stop) {
  unique_fd socket{::socket(at.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!socket) return fail_errno(errno, "Cannot create a socket");
  if (::connect(socket.get(), at.ai_addr, at.ai_addrlen) != 0) {
    if (errno != EINPROGRESS) return fail_errno(errno, "Cannot connect");
    auto ready = TRY(wait_for(socket.get(), POLLOUT, connect_ms_max, stop));
    int problem = ETIMEDOUT;
    socklen_t size = sizeof problem;
    if (ready) getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &problem, &size);
    if (problem != 0) return fail_errno(problem, "Cannot connect");
  }
  for (auto& each : stream_options) setsockopt(socket.get(), each.level, each.name, &each.value, sizeof each.value);
  return socket;
}

bool is_address(const std::string& host) {
  std::array<unsigned char, 16> bytes{};
  return inet_pton(AF_INET, host.c_str(), bytes.data()) == 1 || inet_pton(AF_INET6, host.c_str(), bytes.data()) == 1;
}

outcome<ssl_ctx_ptr> make_context(const endpoint& where) {
  ssl_ctx_ptr context{SSL_CTX_new(TLS_client_method())};
  if (!context) return fail(fault::internal, "Cannot set up TLS: " + reason());
  SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  SSL_CTX_set_mode(context.get(), SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  if (where.server_certificate.empty()) SSL_CTX_set_default_verify_paths(context.get());
  if (where.client_certificate.empty()) return context;
  if (SSL_CTX_use_certificate_chain_file(context.get(), where.client_certificate.c_str()) != 1)
    return fail(fault::invalid, "Cannot use the client certificate " + where.client_certificate + ": " + reason());
  if (SSL_CTX_use_PrivateKey_file(context.get(), where.client_key.c_str(), SSL_FILETYPE_PEM) != 1)
    return fail(fault::invalid, "Cannot use the client key " + where.client_key + ": " + reason());
  return context;
}

outcome<void> shake_hands(SSL* tls, int fd, const endpoint& where, const interrupt* stop) {
  for (;;) {
    ERR_clear_error();
    int done = SSL_connect(tls);
    if (done == 1) return {};
    int wanted = SSL_get_error(tls, done);
    if (wanted != SSL_ERROR_WANT_READ && wanted != SSL_ERROR_WANT_WRITE)
      return fail(fault::backend_failed, "TLS handshake failed with " + subject(where) + ": " + reason());
    auto ready = wait_for(fd, wanted == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT, handshake_ms_max, stop);
    if (!ready) return tl::unexpected{ready.error()};
    if (!*ready) return fail(fault::timed_out, "Cannot reach " + subject(where) + ": it does not answer");
  }
}

outcome<void> judge(SSL* tls, const endpoint& where) {
  if (where.any_certificate) return {};
  auto name = where.remote.empty() ? "NAME" : where.remote;
  auto again = "troupe remote remove " + name + ", then troupe remote add " + name + " " + where.text();
  certificate_ptr shown{SSL_get1_peer_certificate(tls)};
  if (!where.server_certificate.empty()) {
    auto known = fingerprint_of_file(where.server_certificate);
    if (known.empty()) return fail(fault::invalid, where.server_certificate + " contains no certificate");
    auto now = fingerprint(shown.get());
    if (now == known) return {};
    return fail(fault::forbidden, "A certificate other than the accepted one was presented by " + subject(where) +
                                      ": " + now.substr(0, 12) + " instead of " + known.substr(0, 12) +
                                      ". If the server has a new one: " + again);
  }
  auto verdict = SSL_get_verify_result(tls);
  if (verdict == X509_V_OK) return {};
  return fail(fault::forbidden, "No trusted CA signed the certificate of " + subject(where) + " (" +
                                    X509_verify_cert_error_string(verdict) + "). To accept its certificate: " + again);
}

/// Resolves the host and tries its addresses in turn. An error's message is only the reason.
outcome<unique_fd> connect_host(const std::string& host, const std::string& port, const interrupt* stop) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (int problem = getaddrinfo(host.c_str(), port.c_str(), &hints, &found))
    return fail(fault::not_found, gai_strerror(problem));
  std::unique_ptr<addrinfo, tls_releaser<freeaddrinfo>> all{found};
  error last{fault::not_found, "no address"};
  for (auto* at = found; at; at = at->ai_next) {
    auto socket = connect_address(*at, stop);
    if (socket) return socket;
    last = socket.error();
    if (last.code == fault::cancelled) return tl::unexpected{last};
  }
  auto colon = last.message.rfind(": ");
  return fail(fault::wrong_state, last.message.substr(colon == std::string::npos ? 0 : colon + 2));
}

error unreachable(const std::string& what, error why) {
  if (why.code != fault::cancelled) why.message = "Cannot reach " + what + ": " + why.message;
  return why;
}

/// Connects directly, or through the proxy that the environment names.
outcome<unique_fd> connect_as_configured(const endpoint& where, const interrupt* stop) {
  auto proxy = TRY(proxy_for(where));
  if (!proxy) return connect_tcp(where, stop);
  auto& via = *proxy;
  auto socket = connect_host(via.host, via.port, stop);
  auto done = socket ? open_tunnel(socket->get(), via, where, stop) : tl::unexpected{socket.error()};
  if (done) return socket;
  return tl::unexpected{unreachable(
      subject(where) + " through the proxy " + via.text() + " (HTTPS_PROXY; NO_PROXY lists exceptions)", done.error())};
}

outcome<std::unique_ptr<tls_connection>> open(const endpoint& where, const interrupt* stop) {
  auto context = TRY(make_context(where));
  auto socket = TRY(connect_as_configured(where, stop));
  ssl_ptr tls{SSL_new(context.get())};
  if (!tls || SSL_set_fd(tls.get(), socket.get()) != 1) return fail(fault::internal, "Cannot set up TLS: " + reason());
  if (is_address(where.host)) {
    X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls.get()), where.host.c_str());
  } else {
    SSL_set_tlsext_host_name(tls.get(), where.host.c_str());
    SSL_set1_host(tls.get(), where.host.c_str());
  }
  TRY(shake_hands(tls.get(), socket.get(), where, stop));
  TRY(judge(tls.get(), where));
  return std::make_unique<tls_connection>(std::move(socket), std::move(tls));
}

} // namespace

outcome<unique_fd> connect_tcp(const endpoint& where, const interrupt* stop) {
  return connect_host(where.host, where.port, stop).map_error([&](error why) {
    return unreachable(subject(where), std::move(why));
  });
}

outcome<std::unique_ptr<connection>> connect_by_tls(const endpoint& where, const interrupt* stop) {
  return TRY(open(where, stop));
}

outcome<shown_certificate> look_at_certificate(endpoint where, const interrupt* stop) {
  where.any_certificate = true;
  where.server_certificate.clear();
  auto opened = TRY(open(where, stop));
  certificate_ptr shown{SSL_get1_peer_certificate(opened->tls())};
  text_ptr text{BIO_new(BIO_s_mem())};
  if (!shown || PEM_write_bio_X509(text.get(), shown.get()) != 1)
    return fail(fault::backend_failed, "No certificate was presented by " + subject(where));
  char* data = nullptr;
  auto size = BIO_get_mem_data(text.get(), &data);
  return shown_certificate{
      {data, static_cast<size_t>(size)}, fingerprint(shown.get()), SSL_get_verify_result(opened->tls()) == X509_V_OK};
}

std::string fingerprint_of_file(const std::string& path) {
  text_ptr file{BIO_new_file(path.c_str(), "r")};
  if (!file) return {};
  certificate_ptr certificate{PEM_read_bio_X509(file.get(), nullptr, nullptr, nullptr)};
  ERR_clear_error();
  return fingerprint(certificate.get());
}

} // namespace troupe
