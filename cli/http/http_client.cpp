#include "cli/http/http_client.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/http/token_source.hpp"
#include "messages/http_feeder.hpp"
#include "messages/json_text.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <array>
#include <boost/beast/core/buffers_range.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <cerrno>
#include <nlohmann/json.hpp>
#include <poll.h>

namespace troupe {
namespace {

namespace http = boost::beast::http;

constexpr size_t chunk_bytes = 256 << 10;
constexpr uint64_t reply_bytes_max = 1ull << 30;

/// Beast's idea of a body: this one is kept as a text, or handed on to a taker.
struct reply_body {
  struct value_type {
    std::string text = {}, content_type = {};
    const body_taker* taker = nullptr; // null: there is none
    outcome<void> taken = {};

    bool take(std::string_view bytes) {
      if (taker) return (taken = (*taker)(content_type, bytes)).has_value();
      text += bytes;
      return text.size() <= reply_bytes_max;
    }
  };

  class reader {
  public:
    template <bool request, class Fields>
    reader(http::header<request, Fields>&, value_type& body) : body_{body} {}

    void init(const boost::optional<uint64_t>&, boost::beast::error_code& problem) { problem = {}; }

    template <class Buffers>
    size_t put(const Buffers& pieces, boost::beast::error_code& problem) {
      problem = {};
      size_t size = 0;
      for (boost::asio::const_buffer piece : boost::beast::buffers_range_ref(pieces)) {
        if (!body_.take({static_cast<const char*>(piece.data()), piece.size()})) problem = http::error::body_limit;
        size += piece.size();
      }
      return size;
    }

    void finish(boost::beast::error_code& problem) { problem = {}; }

  private:
    value_type& body_;
  };
};
using reply_parser = http::response_parser<reply_body>;

uint64_t size_of(const body_piece& piece) {
  if (auto* bytes = std::get_if<std::string>(&piece)) return bytes->size();
  return std::get<body_file>(piece).size;
}

/// One call on one connection: writes, listens meanwhile for an early refusal, reads the reply.
class exchange {
public:
  exchange(connection& with, const http_client& of, const http_call& call)
      : with_{with}, host_{of.where().socket.empty() ? of.where().text().substr(8) : "unix.socket"}, stop_{of.stop()},
        call_{call} {
    for (auto& piece : call.body) total_ += size_of(piece);
    parser_.body_limit(UINT64_MAX); // reply_body has one
    if (call.method == "HEAD") parser_.skip(true);
  }

  outcome<void> write_request(const std::string& authorization) {
    std::string head = call_.method + " " + call_.target + " HTTP/1.1\r\nHost: " + host_ + "\r\nUser-Agent: troupe " +
                       release_version() + "\r\n" + authorization;
    for (auto& [name, value] : call_.headers) head.append(name).append(": ").append(value).append("\r\n");
    if (total_ > 0 || call_.method == "POST" || call_.method == "PUT" || call_.method == "PATCH")
      head += "Content-Length: " + std::to_string(total_) + "\r\n";
    head += "\r\n";
    TRY(write(head));
    for (auto& piece : call_.body) {
      if (answered_) break;
      auto done = std::holds_alternative<std::string>(piece) ? write_counted(std::get<std::string>(piece))
                                                             : write_file(std::get<body_file>(piece));
      if (!done) return done;
    }
    return {};
  }

  /// Up to the end of the head, or of the whole reply.
  outcome<void> read_reply(bool head_only) {
    while (head_only ? !parser_.is_header_done() : !parser_.is_done()) {
      auto ready = TRY(wait_for(with_, POLLIN, call_.timeout_ms, stop_));
      if (!ready) return fail(fault::timed_out, "The server did not answer in time");
      auto space = input_.prepare(chunk_bytes);
      ssize_t got = with_.receive(space.data(), space.size());
      if (got < 0 && (errno == EAGAIN || errno == EINTR)) continue;
      if (got < 0) return fail_errno(errno, "Cannot read from the server");
      boost::beast::error_code problem;
      if (got == 0) {
        if (parser_.got_some()) parser_.put_eof(problem);
        if (problem || !parser_.got_some() || !parser_.is_done())
          return fail(fault::backend_failed, "The server closed the connection without a response");
        break;
      }
      input_.commit(static_cast<size_t>(got));
      TRY(parse());
    }
    return {};
  }

  int status() const { return status_; }
  bool has_heard() const { return parser_.got_some(); }
  /// Whether another call may follow on the connection.
  bool can_go_on() const { return !answered_ && parser_.is_done() && parser_.get().keep_alive() && input_.size() == 0; }

  http_reply take() {
    auto message = parser_.release();
    auto reply = head_of(message);
    reply.body = std::move(message.body().text);
    return reply;
  }

  std::string rest() const { return {static_cast<const char*>(input_.data().data()), input_.size()}; }

private:
  template <class Message>
  static http_reply head_of(const Message& message) {
    http_reply out{static_cast<int>(message.result_int()), {}, {}};
    for (auto& field : message.base()) {
      std::string name{field.name_string()};
      name = lower(name);
      out.headers.insert_or_assign(std::move(name), std::string{field.value()});
    }
    return out;
  }

  outcome<void> parse() {
    while (input_.size() > 0 && !parser_.is_done()) {
      boost::beast::error_code problem;
      size_t used = feeder_.put(parser_, input_.data(), problem); // the head, then the body
      input_.consume(used);
      if (parser_.is_header_done()) status_ = static_cast<int>(parser_.get().result_int());
      if (call_.taker && parser_.is_header_done()) TRY(offer_body());
      if (problem == http::error::need_more) return {};
      if (auto& taken = parser_.get().body().taken; !taken) return taken;
      if (problem) return fail(fault::backend_failed, "The server's response is not HTTP: " + problem.message());
      if (used == 0) return {};
    }
    return {};
  }

  outcome<void> offer_body() {
    auto& reply = parser_.get();
    if (reply.body().taker || reply.result() != http::status::ok) return {};
    reply.body().taker = &call_.taker;
    reply.body().content_type = std::string{reply[http::field::content_type]};
    return call_.on_head ? call_.on_head(head_of(reply)) : outcome<void>{};
  }

  /// Returns early, without an error, when the server has begun to answer: it does not want the rest.
  outcome<void> write(std::string_view bytes) {
    while (!bytes.empty()) {
      TRY(wait_for(with_, POLLOUT | POLLIN, -1, stop_));
      if (with_.look() == connection::arrived::bytes) {
        answered_ = true;
        return {};
      }
      ssize_t put = with_.send(bytes.data(), bytes.size());
      if (put < 0 && (errno == EAGAIN || errno == EINTR)) continue;
      if (put < 0 && (errno == EPIPE || errno == ECONNRESET)) {
        answered_ = true; // what it said before it hung up can still be read
        return {};
      }
      if (put < 0) return fail_errno(errno, "Cannot write to the server");
      bytes.remove_prefix(static_cast<size_t>(put));
    }
    return {};
  }

  outcome<void> write_counted(std::string_view bytes) {
    TRY(write(bytes));
    sent_ += bytes.size();
    if (call_.progress) call_.progress(sent_, total_);
    return {};
  }

  outcome<void> write_file(const body_file& file) {
    std::string buffer(chunk_bytes, '\0');
    for (uint64_t at = 0; at < file.size && !answered_;) {
      ssize_t got =
          ::pread(file.fd, buffer.data(), std::min<uint64_t>(buffer.size(), file.size - at), static_cast<off_t>(at));
      if (got < 0) return fail_errno(errno, "Cannot read the file to send");
      if (got == 0) return fail(fault::backend_failed, "The file to send became shorter while it was sent");
      TRY(write_counted({buffer.data(), static_cast<size_t>(got)}));
      at += static_cast<uint64_t>(got);
    }
    return {};
  }

  connection& with_;
  std::string host_;
  const interrupt* stop_;
  const http_call& call_;
  uint64_t total_ = 0, sent_ = 0;
  bool answered_ = false;
  int status_ = 0;
  reply_parser parser_;
  http_feeder feeder_;
  boost::beast::flat_buffer input_;
};

} // namespace

outcome<http_reply> http_client::send(const http_call& call) const {
  auto reply = TRY(send_once(call));
  if (reply.status != 401 || !where_.tokens) return reply;
  bool renewed = TRY(where_.tokens->renew(reply, stop_));
  return renewed ? send_once(call) : std::move(reply);
}

outcome<http_reply> http_client::send_once(const http_call& call) const {
  auto kept = std::move(*idle_);
  bool unheard = false;
  if (kept && kept->look() == connection::arrived::nothing) {
    auto reply = send_by(std::move(kept), call, unheard);
    bool repeatable = call.method == "GET" || call.method == "HEAD";
    if (reply || !unheard || !repeatable) return reply; // else the server has hung up just now
  }
  auto opened = TRY(connect());
  return send_by(std::move(opened), call, unheard);
}

outcome<http_reply> http_client::send_by(std::unique_ptr<connection> stream, const http_call& call,
                                         bool& unheard) const {
  exchange talk{*stream, *this, call};
  auto authorization = TRY(authorization_line(where_, stop_));
  auto done = talk.write_request(authorization).and_then([&] { return talk.read_reply(false); });
  if (!done) {
    unheard = !talk.has_heard() && done.error().code != fault::cancelled;
    return tl::unexpected{done.error()};
  }
  if (where_.socket.empty() && talk.can_go_on()) *idle_ = std::move(stream);
  return talk.take();
}

outcome<http_client::upgraded> http_client::upgrade(const std::string& target, const std::string& protocol) const {
  http_call call{.target = target};
  call.headers = {{"Upgrade", protocol}, {"Connection", "Upgrade"}};
  if (protocol == "websocket")
    call.headers.insert(call.headers.end(),
                        {{"Sec-WebSocket-Version", "13"}, {"Sec-WebSocket-Key", to_base64(random_bytes(16))}});
  if (where_.tokens) TRY(send({.target = "/1.0"})); // renews the token
  auto authorization = TRY(authorization_line(where_, stop_));
  auto opened = TRY(connect());
  exchange talk{*opened, *this, call};
  TRY(talk.write_request(authorization));
  TRY(talk.read_reply(true));
  if (talk.status() != 101) {
    TRY(talk.read_reply(false));
    auto envelope = try_parse_json(talk.take().body);
    auto why = envelope.is_object() ? envelope.value("error", "") : "";
    return fail(fault::backend_failed, !why.empty() ? why
                                                    : "The server refused a " + protocol + " on " + target +
                                                          " with status " + std::to_string(talk.status()));
  }
  auto first_bytes = talk.rest();
  return upgraded{std::move(opened), std::move(first_bytes)};
}

} // namespace troupe
