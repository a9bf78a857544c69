#include "connection.hpp"
#include "messages/json_plan.hpp"

#include <kj/compat/tls.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sstream>
#include <string_view>
#include <sys/socket.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr size_t chunk_bytes = 64 << 10;

constexpr fault faults[] = {fault::invalid,        fault::not_found, fault::already_exists, fault::wrong_state,
                            fault::busy,           fault::in_use,    fault::forbidden,      fault::unsupported,
                            fault::precondition,   fault::too_large, fault::cancelled,      fault::timed_out,
                            fault::backend_failed, fault::corrupt,   fault::newer_format,   fault::internal,
                            fault::unavailable};

class text_sink final : public bus::ByteStream::Server {
public:
  explicit text_sink(std::string& into) : into_{into} {}
  kj::Promise<void> write(WriteContext context) override {
    auto bytes = context.getParams().getBytes().asChars();
    into_.append(bytes.begin(), bytes.size());
    return kj::READY_NOW;
  }
  kj::Promise<void> end(EndContext) override { return kj::READY_NOW; }

private:
  std::string& into_;
};

class fd_sink final : public bus::ByteStream::Server {
public:
  explicit fd_sink(int fd) : fd_{fd} {}
  kj::Promise<void> write(WriteContext context) override {
    auto bytes = context.getParams().getBytes();
    for (size_t at = 0; at < bytes.size();) {
      ssize_t done = 0;
      KJ_SYSCALL(done = ::write(fd_, bytes.begin() + at, bytes.size() - at)); // NOLINT(bugprone-suspicious-semicolon)
      at += static_cast<size_t>(done);
    }
    return kj::READY_NOW;
  }
  kj::Promise<void> end(EndContext) override { return kj::READY_NOW; }

private:
  int fd_;
};

struct certificate_deleter {
  void operator()(X509* one) const { X509_free(one); }
  void operator()(BIO* one) const { BIO_free(one); }
  void operator()(GENERAL_NAMES* some) const { GENERAL_NAMES_free(some); }
};
template <class T>
using openssl_ptr = std::unique_ptr<T, certificate_deleter>;

// A name that the certificate is made for. Which one does not matter: only this very certificate is taken.
std::string name_in(const std::string& pem) {
  openssl_ptr<BIO> in{BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()))};
  openssl_ptr<X509> parsed{PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)};
  KJ_REQUIRE(parsed != nullptr, "The server's certificate is not PEM");
  openssl_ptr<GENERAL_NAMES> names{
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(parsed.get(), NID_subject_alt_name, nullptr, nullptr))};
  for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    auto* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS) continue;
    auto* text = reinterpret_cast<const char*>(ASN1_STRING_get0_data(name->d.dNSName));
    return {text, static_cast<size_t>(ASN1_STRING_length(name->d.dNSName))};
  }
  KJ_FAIL_REQUIRE("The server's certificate has no DNS name");
}

kj::TlsContext context_of(const tls_daemon& daemon) {
  kj::TlsCertificate expected{kj::StringPtr{daemon.server_certificate.c_str()}};
  std::optional<kj::TlsKeypair> own;
  if (daemon.token.empty())
    own.emplace(kj::TlsKeypair{kj::TlsPrivateKey{kj::StringPtr{daemon.key.c_str()}},
                               kj::TlsCertificate{kj::StringPtr{daemon.certificate.c_str()}}});
  kj::TlsContext::Options options;
  options.useSystemTrustStore = false;
  options.trustedCertificates = kj::arrayPtr(&expected, 1);
  if (own) options.defaultKeypair = *own;
  return kj::TlsContext{kj::mv(options)};
}

kj::Promise<kj::Own<kj::AsyncIoStream>> connected(kj::Own<kj::NetworkAddress> at) {
  auto stream = at->connect();
  return stream.attach(kj::mv(at));
}

// A subscriber notices a lost network within a minute, or within 11 seconds if it has another member to go to.
kj::Own<kj::AsyncIoStream> kept_alive(kj::Own<kj::AsyncIoStream> stream, bool has_others) {
  const struct {
    int level, name, value;
  } options[] = {{SOL_SOCKET, SO_KEEPALIVE, 1},
                 {IPPROTO_TCP, TCP_KEEPIDLE, has_others ? 5 : 30},
                 {IPPROTO_TCP, TCP_KEEPINTVL, has_others ? 2 : 10},
                 {IPPROTO_TCP, TCP_KEEPCNT, 3},
                 {IPPROTO_TCP, TCP_USER_TIMEOUT, has_others ? 11'000 : 0}}; // while sent data is unacknowledged
  for (auto& each : options) stream->setsockopt(each.level, each.name, &each.value, sizeof each.value);
  return stream;
}

kj::Own<kj::AsyncIoStream> nobody_there(const std::string& where, const kj::Exception& why) {
  std::string_view text{why.getDescription().begin(), why.getDescription().size()};
  text = text.substr(0, text.find("; address = ")); // added by Cap'n Proto 1.1
  auto reason = text.rfind(": ");                   // connect(): Connection refused
  kj::throwFatalException(
      KJ_EXCEPTION(DISCONNECTED, "backend_failed: No daemon answers at " + where + ": " +
                                     std::string{text.substr(reason == text.npos ? 0 : reason + 2)}));
}

/// The addresses of a daemon, each connection beginning with the one after that of the last.
class tls_addresses {
public:
  explicit tls_addresses(const tls_daemon& daemon) : daemon_{daemon}, name_{name_in(daemon.server_certificate)} {
    std::istringstream list{daemon.address};
    for (std::string one; std::getline(list >> std::ws, one, ',');)
      if (!one.empty()) all_.push_back(one.substr(0, one.find_last_not_of(' ') + 1));
    if (all_.empty()) all_.push_back(daemon.address);
  }
  size_t size() const { return all_.size(); }

  kj::Promise<kj::Own<kj::AsyncIoStream>> connect(kj::AsyncIoProvider& io, size_t tried = 0) {
    auto& address = all_[next_++ % all_.size()];
    auto stream = connect_to(io, address);
    if (all_.size() > 1)
      stream = stream.exclusiveJoin(io.getTimer().afterDelay(member_patience).then([&address] {
        return nobody_there(address, KJ_EXCEPTION(DISCONNECTED, "Connection timed out"));
      }));
    if (tried + 1 == all_.size()) return stream;
    return stream.then(
        [](kj::Own<kj::AsyncIoStream>&& made) { return kj::Promise<kj::Own<kj::AsyncIoStream>>{kj::mv(made)}; },
        [this, &io, tried](kj::Exception&&) { return connect(io, tried + 1); });
  }

private:
  static constexpr kj::Duration member_patience = 5 * kj::SECONDS;

  kj::Promise<kj::Own<kj::AsyncIoStream>> connect_to(kj::AsyncIoProvider& io, const std::string& address) {
    return io.getNetwork()
        .parseAddress(address.c_str())
        .then([](kj::Own<kj::NetworkAddress>&& at) { return connected(kj::mv(at)); })
        .catch_([&address](kj::Exception&& why) { return nobody_there(address, why); })
        .then([this](auto&& stream) {
          return context_of(daemon_).wrapClient(kept_alive(kj::mv(stream), all_.size() > 1), name_.c_str());
        });
  }

  tls_daemon daemon_;
  std::string name_;
  std::vector<std::string> all_;
  size_t next_ = 0;
};

} // namespace

bus_client::data::session::session(kj::Own<kj::AsyncIoStream> to)
    : stream{kj::mv(to)}, rpc{*stream},
      over{rpc.onDisconnect().then([this] { lost = true; }).eagerlyEvaluate([this](kj::Exception&&) { lost = true; })} {
}

bus_client::data::data(door to) : connect{std::move(to)} {
  now = connect(*io.provider).then([](auto&& stream) { return kj::heap<session>(kj::mv(stream)); }).wait(io.waitScope);
}

kj::Promise<void> bus_client::data::connect_again() {
  return connect(*io.provider)
      .then([this](auto&& stream) {
        // Who has noticed the end of the old one may still be in the middle of it.
        retired = kj::evalLater([old = kj::mv(now)] {}).eagerlyEvaluate(nullptr);
        now = kj::heap<session>(kj::mv(stream));
        connecting = false;
      })
      .catch_([this](kj::Exception&& why) {
        connecting = false;
        kj::throwFatalException(kj::mv(why));
      });
}

bus::Bus::Client bus_client::data::root() {
  if (now->root) return *now->root;
  now->root = now->rpc.bootstrap().castAs<bus::Bus>();
  if (token.empty()) return *now->root;
  auto login = now->root->loginRequest();
  login.setToken(token);
  // Calls wait here, because the daemon takes few bytes before the login.
  return *(now->root = login.send().then([](auto&& reply) { return reply.getBus(); }));
}

// Whoever asks while a new connection is on its way waits for that one.
bus::Bus::Client bus_client::data::bus() {
  if (!now->lost) return root();
  if (!std::exchange(connecting, true)) coming.emplace(connect_again().fork());
  return coming->addBranch().then([this] { return root(); });
}

bus_client::bus_client(const std::string& socket) {
  data_ = std::make_unique<data>([socket](kj::AsyncIoProvider& io) {
    return io.getNetwork()
        .parseAddress(kj::str("unix:", socket.c_str()))
        .then([](kj::Own<kj::NetworkAddress>&& at) { return connected(kj::mv(at)); })
        .catch_([socket](kj::Exception&& why) { return nobody_there(socket, why); });
  });
  data_->was_served = true; // who may open the socket is served
}

bus_client::bus_client(const tls_daemon& daemon) {
  auto addresses = std::make_shared<tls_addresses>(daemon);
  data_ = std::make_unique<data>([addresses](kj::AsyncIoProvider& io) { return addresses->connect(io); });
  data_->address_count = addresses->size();
  data_->token = daemon.token;
  if (!daemon.token.empty()) data_->root().whenResolved().wait(scope()); // the daemon waits only seconds for it
}

bus_client::~bus_client() = default;

bus::Bus::Client bus_client::bus() { return data_->bus(); }

bus::Project::Client bus_client::project(const std::string& name) {
  auto request = bus().projectRequest();
  request.setName(name);
  return request.send().getProject();
}

kj::WaitScope& bus_client::scope() { return data_->io.waitScope; }
kj::AsyncIoContext& bus_client::io() { return data_->io; }

error error_of(const kj::Exception& why) {
  std::string_view text{why.getDescription().begin(), why.getDescription().size()};
  constexpr std::string_view remote = "remote exception: ";
  while (text.starts_with(remote)) text.remove_prefix(remote.size());
  auto colon = text.find(": ");
  if (colon != text.npos)
    for (auto code : faults)
      if (to_string(code) == text.substr(0, colon)) return {code, std::string{text.substr(colon + 2)}};
  // The second is what KJ says to whoever waited for something that went with the connection.
  if (why.getType() == kj::Exception::Type::DISCONNECTED || text.starts_with("PromiseFulfiller was destroyed"))
    return {fault::backend_failed, "The daemon has stopped, or has closed the connection"};
  return {fault::backend_failed, std::string{text}};
}

std::string name_of(capnp::EnumSchema type, uint16_t value) {
  auto known = type.getEnumerants();
  return value < known.size() ? json_detail::name_of(known[value]) : std::to_string(value);
}

bus::ByteStream::Client sink_into(std::string& text) { return kj::heap<text_sink>(text); }

bus::ByteStream::Client sink_into(int fd) { return kj::heap<fd_sink>(fd); }

kj::Promise<void> send_all(int fd, bus::ByteStream::Client to) {
  auto request = to.writeRequest();
  kj::byte buffer[chunk_bytes];
  ssize_t got = 0;
  KJ_SYSCALL(got = ::read(fd, buffer, sizeof buffer));
  if (got == 0) return to.endRequest().send().ignoreResult();
  request.setBytes(kj::arrayPtr(buffer, static_cast<size_t>(got)));
  return request.send().then([fd, to]() mutable { return send_all(fd, to); });
}

} // namespace troupe
