#include "backends/cancel_token.hpp"
#include "backends/sink/module/curl_options.hpp"
#include "backends/sink/module/entry.hpp"
#include "backends/sink/module/log_entry.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <curl/curl.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>

namespace troupe {
namespace {

constexpr size_t datagram_bytes_max = 8192; // the default limit of rsyslog
constexpr std::chrono::seconds refusal_time{1};

int priority_of(std::string_view facility, std::string_view level) {
  int number = facility.starts_with("local") ? 16 + (facility.back() - '0')
               : facility == "user"          ? 1
               : facility == "daemon"        ? 3
               : facility == "auth"          ? 4
                                             : 10;
  return number * 8 + (level == "debug" ? 7 : level == "info" ? 6 : level == "warning" ? 4 : 3);
}

/// RFC 5424 allows six digits of a fraction.
std::string syslog_time(std::string time) {
  if (auto dot = time.find('.'); dot != std::string::npos && time.size() - dot > 8)
    time.erase(dot + 7, time.size() - dot - 8);
  return time;
}

class syslog_sink final : public sink_writer {
public:
  explicit syslog_sink(const config_map& config)
      : facility_{sink_setting("syslog", config, "facility")}, level_{sink_setting("syslog", config, "level")},
        config_{config}, timeout_{sink_timeout("syslog", config)} {
    auto url = get(config, "url");
    if (url.empty()) return;
    scheme_ = lower(url.substr(0, url.find(':')));
    host_ = trimmed(url.substr(url.find("://") + 3), "/");
    auto colon = host_.rfind(':');
    bool has_port = colon != std::string::npos && !host_.ends_with(']');
    port_ = has_port ? host_.substr(colon + 1) : scheme_ == "tls" ? "6514" : "514";
    if (has_port) host_.resize(colon);
  }

  sink_progress write(std::span<const sink_record> records) override {
    if (!is_stream_open()) stream_.reset();
    bool is_new = !stream_;
    outcome<void> sent;
    size_t count = 0;
    for (; count < records.size(); ++count) {
      log_entry entry{records[count]};
      if (!entry.reaches(level_)) continue;
      sent = stopped_.cancelled() ? fail(fault::cancelled, "The sink was stopped")
                                  : send_entry(entry, records[count].time);
      if (!sent) break;
    }
    if (sent && stream_) sent = await_acceptance(is_new);
    if (sent) return {count};
    bool was_stream = static_cast<bool>(stream_);
    stream_.reset();
    datagrams_.reset();
    return {was_stream ? 0 : count, sent.error()};
  }

  void stop() override { stopped_.cancel(); }

private:
  outcome<void> send_entry(const log_entry& entry, const std::string& time) {
    auto priority = '<' + std::to_string(priority_of(facility_, entry.level)) + '>';
    // journald, which usually owns /dev/log, does not parse the header of RFC 5424.
    if (scheme_.empty()) return send_datagram(priority + "troupe: " + entry.line(true));
    auto message = priority + "1 " + syslog_time(time) + ' ' + (entry.location.empty() ? "-" : entry.location) +
                   " troupe - " + entry.type + " - " + entry.line(true);
    return scheme_ == "udp" ? send_datagram(message) : send_on_stream(std::to_string(message.size()) + ' ' + message);
  }

  outcome<void> await_room(int socket) const {
    pollfd watched[] = {{socket, POLLOUT, 0}, {stopped_.fd(), POLLIN, 0}};
    if (::poll(watched, 2, static_cast<int>(timeout_.count())) > 0 && watched[1].revents == 0) return {};
    return fail(fault::timed_out, "The syslog server does not take the messages");
  }

  outcome<void> connect_datagrams(const sockaddr* address, socklen_t size) {
    datagrams_.reset(::socket(address->sa_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (datagrams_ && ::connect(datagrams_.get(), address, size) == 0) return {};
    return fail_errno(errno, "Cannot connect to " + (scheme_.empty() ? "/dev/log" : host_));
  }

  outcome<void> open_datagrams() {
    sockaddr_un local{AF_UNIX, "/dev/log"};
    if (scheme_.empty()) return connect_datagrams(reinterpret_cast<sockaddr*>(&local), sizeof local);
    addrinfo hints{.ai_socktype = SOCK_DGRAM}, *found = nullptr;
    if (int problem = ::getaddrinfo(std::string{trimmed(host_, "[]")}.c_str(), port_.c_str(), &hints, &found))
      return fail(fault::backend_failed, "Cannot resolve " + host_ + ": " + gai_strerror(problem));
    auto done = connect_datagrams(found->ai_addr, found->ai_addrlen);
    ::freeaddrinfo(found);
    return done;
  }

  outcome<void> send_datagram(const std::string& message) {
    if (!datagrams_) TRY(open_datagrams());
    TRY(await_room(datagrams_.get()));
    if (::send(datagrams_.get(), message.data(), std::min(message.size(), datagram_bytes_max), 0) >= 0) return {};
    return fail_errno(errno, "Cannot send to the syslog server");
  }

  // libcurl connects and verifies the certificate. No HTTP is spoken.
  outcome<void> open_stream() {
    stream_ = make_curl((scheme_ == "tls" ? "https://" : "http://") + host_ + ':' + port_, config_, nullptr);
    auto* curl = stream_.get();
    if (curl == nullptr) return fail(fault::backend_failed, "Cannot create the syslog client");
    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L);
    curl_easy_setopt(curl, CURLOPT_SSL_ENABLE_ALPN, 0L);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(timeout_.count()));
    auto code = curl_easy_perform(curl);
    if (code == CURLE_OK) return {};
    return fail(fault::backend_failed, "Cannot connect to the syslog server: " + std::string{curl_easy_strerror(code)});
  }

  // A write to a connection that the server has closed would succeed once, and lose its message.
  bool is_stream_open() const {
    char byte = 0;
    size_t got = 0;
    return stream_ && curl_easy_recv(stream_.get(), &byte, 1, &got) == CURLE_AGAIN;
  }

  curl_socket_t stream_socket() const {
    curl_socket_t socket = CURL_SOCKET_BAD;
    curl_easy_getinfo(stream_.get(), CURLINFO_ACTIVESOCKET, &socket);
    return socket;
  }

  tl::unexpected<error> closed_by_server() const {
    const auto* hint = scheme_ != "tls"                  ? ""
                       : config_.contains("client.cert") ? "; it may have refused the client certificate"
                                                         : "; it may require a client certificate";
    return fail(fault::backend_failed, "The syslog server has closed the connection" + std::string{hint});
  }

  // Syslog has no replies. A server refuses a client by closing the connection, with TLS 1.3 only after the handshake.
  // The kernel has no notification for the last acknowledged byte.
  outcome<void> await_acceptance(bool is_new) const {
    auto begun = std::chrono::steady_clock::now();
    auto socket = stream_socket();
    for (int pause_ms = 1;; pause_ms = std::min(2 * pause_ms, 100)) {
      int unacknowledged = 0;
      if (::ioctl(socket, SIOCOUTQ, &unacknowledged) != 0 || !is_stream_open()) return closed_by_server();
      auto waited = std::chrono::steady_clock::now() - begun;
      if (unacknowledged == 0 && (!is_new || waited >= refusal_time)) return {};
      if (waited > timeout_ + refusal_time || stopped_.cancelled())
        return fail(fault::timed_out, "The syslog server does not take the messages");
      pollfd closed{socket, POLLIN, 0};
      ::poll(&closed, 1, pause_ms);
    }
  }

  outcome<void> send_on_stream(std::string_view frame) {
    if (!stream_) TRY(open_stream());
    auto socket = stream_socket();
    while (!frame.empty()) {
      TRY(await_room(socket));
      size_t sent = 0;
      if (auto code = curl_easy_send(stream_.get(), frame.data(), frame.size(), &sent);
          code != CURLE_OK && code != CURLE_AGAIN)
        return closed_by_server();
      frame.remove_prefix(sent);
    }
    return {};
  }

  std::string facility_, level_, scheme_, host_, port_;
  const config_map config_;
  const std::chrono::milliseconds timeout_;
  unique_fd datagrams_;
  curl_ptr stream_{nullptr, curl_easy_cleanup};
  cancel_token stopped_;
};

} // namespace
} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_syslog_sink(const troupe::config_map& config) {
  return new troupe::syslog_sink{config};
}
