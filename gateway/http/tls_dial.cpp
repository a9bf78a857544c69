#include "gateway/http/tls_dial.hpp"

#include "gateway/http/http_context.hpp"
#include "gateway/http/tls_stream.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/loop.hpp"

#include <array>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace troupe {
namespace {

/// Lives in the context's list.
class dialing final : public http_stream::user, public std::enable_shared_from_this<dialing> {
public:
  using done_call = std::function<void(std::unique_ptr<http_stream>)>;

  dialing(std::unique_ptr<socket_stream> raw, std::shared_ptr<const tls_identity> as, std::string fingerprint,
          done_call done)
      : context_{raw->context().shared_from_this()}, raw_{std::move(raw)}, session_{std::move(as)},
        fingerprint_{std::move(fingerprint)}, done_{std::move(done)} {}

  void begin(std::chrono::seconds patience, std::function<void()> on_other_certificate) {
    on_other_certificate_ = std::move(on_other_certificate);
    context_->add(shared_from_this());
    raw_->attach(this);
    raw_->set_deadline(patience);
    raw_->read(true);
    step();
  }

private:
  void on_bytes(std::string_view bytes) override {
    session_.receive(bytes);
    step();
  }
  void on_end() override { end(nullptr); }
  void on_deadline() override { end(nullptr); }
  void abort() override { end(nullptr); }
  void on_written(bool ok) override { ok ? step() : end(nullptr); }

  void step() {
    if (!raw_ || raw_->writing()) return;
    if (!shaken_) {
      auto progress = session_.handshake();
      if (progress == tls_session::progress::failed) return end(nullptr);
      shaken_ = progress == tls_session::progress::done;
    }
    wire_.clear();
    session_.take_wire(wire_);
    if (!wire_.empty()) {
      auto sent = raw_->write(std::array<std::string_view, 1>{wire_});
      if (sent == http_stream::sent::failed) return end(nullptr);
      if (sent == http_stream::sent::later) return;
    }
    if (!shaken_) return;
    if (sha256_hex(session_.peer_der()) != fingerprint_) {
      if (on_other_certificate_) on_other_certificate_();
      return end(nullptr);
    }
    raw_->read(false);
    raw_->clear_deadline();
    raw_->attach(nullptr);
    end(std::make_unique<tls_stream>(std::move(raw_), std::move(session_), http_peer{}));
  }

  void end(std::unique_ptr<http_stream> made) {
    auto self = shared_from_this();
    raw_.reset();
    context_->remove(*this);
    if (auto done = std::exchange(done_, nullptr)) done(std::move(made));
  }

  std::shared_ptr<http_context> context_;
  std::unique_ptr<socket_stream> raw_;
  tls_session session_;
  std::string fingerprint_, wire_;
  bool shaken_ = false;
  done_call done_;
  std::function<void()> on_other_certificate_;
};

} // namespace

dial_context::dial_context(loop& on, std::string spool_dir)
    : context_{std::make_shared<http_context>(on, http_limits{}, std::move(spool_dir), nullptr, nullptr)} {
  context_->open = std::shared_ptr<void>{this, [this](void*) { all_closed_.set_value(); }};
}

dial_context::~dial_context() {
  context_->on.post([context = context_] { context->abort_all(); });
  all_closed_.get_future().wait(); // libuv has let go of every handle
  context_->door->shut();
}

void tune_dialed(const unique_fd& socket) {
  constexpr int on = 1, probe_after_seconds = 60, probe_every_seconds = 10;
  setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  setsockopt(socket.get(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  setsockopt(socket.get(), IPPROTO_TCP, TCP_KEEPIDLE, &probe_after_seconds, sizeof probe_after_seconds);
  setsockopt(socket.get(), IPPROTO_TCP, TCP_KEEPINTVL, &probe_every_seconds, sizeof probe_every_seconds);
}

void dial_tls(const std::shared_ptr<http_context>& context, unique_fd socket, std::shared_ptr<const tls_identity> as,
              std::string fingerprint, std::chrono::seconds patience,
              std::function<void(std::unique_ptr<http_stream>)> done, std::function<void()> on_other_certificate) {
  auto raw = context->open && socket && as ? socket_stream::adopt(context, std::move(socket)) : nullptr;
  if (!raw) return done(nullptr);
  std::make_shared<dialing>(std::move(raw), std::move(as), std::move(fingerprint), std::move(done))
      ->begin(patience, std::move(on_other_certificate));
}

} // namespace troupe
