#include "cli/web/client_stream.hpp"

#include "cli/base/interrupt.hpp"

#include <algorithm>
#include <array>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>

namespace troupe {

using namespace std::chrono;

namespace {

BIO* way_through(int socket, SSL_CTX* tls, client_stream::side ours) {
  auto* plain = BIO_new_socket(socket, BIO_NOCLOSE);
  if (!tls || !plain) return plain;
  auto* out = BIO_new_ssl(tls, ours == client_stream::side::client);
  return out ? BIO_push(out, plain) : (BIO_free(plain), nullptr);
}

int left_ms(client_stream::deadline until) {
  return static_cast<int>(std::max<int64_t>(duration_cast<milliseconds>(until - steady_clock::now()).count(), 0));
}

} // namespace

void client_stream::freed::operator()(BIO* way) const { BIO_free_all(way); }

client_stream::client_stream(unique_fd socket, SSL_CTX* tls, const interrupt& stop, side ours)
    : socket_{std::move(socket)}, way_{way_through(socket_.get(), tls, ours)}, stop_{stop} {
  int on = 1; // a head and the file after it are two writes
  ::setsockopt(socket_.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

template <class Step>
outcome<size_t> client_stream::repeat(Step step, deadline until) {
  ERR_clear_error();
  for (;;) {
    if (int moved = way_ ? step(way_.get()) : 0; moved > 0) return static_cast<size_t>(moved);
    if (!way_ || !BIO_should_retry(way_.get())) return size_t{0};
    auto ready = stop_.wait(socket_.get(), BIO_should_write(way_.get()) ? POLLOUT : POLLIN, left_ms(until));
    if (!ready) return tl::unexpected{ready.error()};
    if (!*ready) return fail(fault::timed_out, "The client is too slow");
  }
}

outcome<size_t> client_stream::read(void* into, size_t room, deadline until) {
  return repeat([&](BIO* way) { return BIO_read(way, into, static_cast<int>(room)); }, until);
}

outcome<void> client_stream::write(std::string_view bytes, deadline until) {
  while (!bytes.empty()) {
    auto put = repeat([&](BIO* way) { return BIO_write(way, bytes.data(), static_cast<int>(bytes.size())); }, until);
    if (!put) return tl::unexpected{put.error()};
    if (*put == 0) return fail(fault::backend_failed, "The client has disconnected");
    bytes.remove_prefix(*put);
  }
  return {};
}

void client_stream::finish(deadline until) {
  BIO_ssl_shutdown(way_.get());
  ::shutdown(socket_.get(), SHUT_WR);
  std::array<char, 4096> ignored{};
  for (auto more = stop_.wait(socket_.get(), POLLIN, left_ms(until)); more && *more;
       more = stop_.wait(socket_.get(), POLLIN, left_ms(until)))
    if (::recv(socket_.get(), ignored.data(), ignored.size(), 0) <= 0) return;
}

} // namespace troupe
