#include "gateway/http/http_exchange.hpp"

#include "gateway/http/http_context.hpp"
#include "gateway/http/http_handshake.hpp"
#include "gateway/http/http_parser.hpp"
#include "gateway/http/http_sender.hpp"
#include "gateway/http/websocket_connection.hpp"
#include "messages/http_feeder.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/uuid.hpp"

#include <array>
#include <boost/beast/http/buffer_body.hpp>
#include <boost/beast/http/parser.hpp>

namespace troupe {
namespace {

constexpr uint32_t answer_head_bytes = 64 << 10;

std::string request_head(const outgoing_request& request) {
  auto out = request.method + ' ' + request.target + " HTTP/1.1\r\n";
  for (auto& [name, value] : request.headers) out.append(name).append(": ").append(value).append("\r\n");
  if (auto size = request.body.size() + request.file.size; size > 0)
    out += "Content-Length: " + std::to_string(size) + "\r\n";
  return out + "\r\n";
}

class running_exchange final : public http_exchange,
                               public http_stream::user,
                               public std::enable_shared_from_this<running_exchange> {
public:
  running_exchange(std::unique_ptr<http_stream> stream, std::shared_ptr<listener> hears)
      : context_{stream->context().shared_from_this()}, stream_{std::move(stream)}, hears_{std::move(hears)} {
    parser_.header_limit(answer_head_bytes);
    parser_.body_limit(UINT64_MAX);
  }

  void begin(outgoing_request request) {
    context_->add(shared_from_this());
    stream_->attach(this);
    parser_.skip(request.method == "HEAD");
    auto head = request_head(request);
    std::vector<body_part> body;
    body.emplace_back(std::move(request.body));
    if (request.file.size > 0) body.emplace_back(std::move(request.file));
    stream_->read(true);
    sender_ = std::make_shared<http_sender>(*stream_, [this](bool ok) { ok ? void(sent_ = true) : cancel(); });
    sender_->start(std::move(head), std::move(body));
  }

  void pause(bool reading_paused) override {
    if (stream_) stream_->read(!reading_paused);
  }

  void cancel() override {
    auto self = shared_from_this();
    if (let_go() != nullptr) std::exchange(hears_, nullptr)->on_failed();
  }

private:
  void on_bytes(std::string_view bytes) override {
    auto self = shared_from_this();
    auto hears = hears_; // it may cancel
    unread_ += bytes;
    size_t used = 0;
    for (size_t step = 1; stream_ && step > 0 && used < unread_.size() && !parser_.is_done(); used += step)
      step = parse(std::string_view{unread_}.substr(used));
    unread_.erase(0, used);
    if (!stream_ || !parser_.is_done()) return;
    bool goes_on = sent_ && (parser_.get().result_int() == 101 || (parser_.keep_alive() && unread_.empty()));
    auto stream = let_go();
    std::exchange(hears_, nullptr)->on_done(goes_on ? std::move(stream) : nullptr, std::move(unread_));
  }
  void on_end() override { cancel(); }
  void on_deadline() override { cancel(); }
  void abort() override { cancel(); }
  void on_written(bool ok) override {
    auto self = shared_from_this();
    sender_->on_written(ok);
  }

  /// Returns how much it has taken.
  size_t parse(std::string_view bytes) {
    std::array<char, 32 << 10> piece;
    auto& body = parser_.get().body();
    body.data = piece.data();
    body.size = piece.size();
    bool had_head = parser_.is_header_done();
    boost::system::error_code why;
    auto used = feeder_.put(parser_, boost::asio::buffer(bytes.data(), bytes.size()), why);
    if (why && why != boost::beast::http::error::need_more && why != boost::beast::http::error::need_buffer)
      cancel();
    else if (!had_head && parser_.is_header_done())
      hears_->on_head(read_head(), *this);
    else if (body.size < piece.size())
      hears_->on_body({piece.data(), piece.size() - body.size});
    return used;
  }

  answer_head read_head() const {
    answer_head out{static_cast<int>(parser_.get().result_int())};
    for (auto& field : parser_.get())
      out.headers.emplace_back(std::string{field.name_string()}, std::string{field.value()});
    if (parser_.is_done())
      out.length = 0;
    else if (auto length = parser_.content_length())
      out.length = *length;
    return out;
  }

  std::unique_ptr<http_stream> let_go() {
    if (!stream_) return nullptr;
    sender_->abandon();
    stream_->read(false);
    stream_->clear_deadline();
    stream_->attach(nullptr);
    context_->remove(*this);
    return std::move(stream_);
  }

  std::shared_ptr<http_context> context_;
  std::unique_ptr<http_stream> stream_; // null once it has ended
  std::shared_ptr<listener> hears_;
  std::shared_ptr<http_sender> sender_;
  boost::beast::http::response_parser<boost::beast::http::buffer_body> parser_;
  http_feeder feeder_;
  std::string unread_;
  bool sent_ = false;
};

std::string make_websocket_key() { return to_base64(random_bytes(16)); }

struct websocket_opening final : http_exchange::listener {
  std::string accept_key;
  std::function<void(std::shared_ptr<websocket>)> done;

  void on_head(answer_head head, http_exchange& from) override {
    auto value = [&](std::string_view name) { return find_header(head.headers, name); };
    bool is_upgrade = head.status == 101 && has_token(value("Upgrade"), "websocket") &&
                      has_token(value("Connection"), "upgrade") && value("Sec-WebSocket-Accept") == accept_key;
    if (!is_upgrade) from.cancel();
  }
  void on_body(std::string_view) override {}
  void on_done(std::unique_ptr<http_stream> stream, std::string early) override {
    stream ? websocket_connection::join(std::move(stream), early, done) : done(nullptr);
  }
  void on_failed() override { done(nullptr); }
};

} // namespace

std::weak_ptr<http_exchange> http_exchange::start(std::unique_ptr<http_stream> stream, outgoing_request request,
                                                  std::shared_ptr<listener> hears) {
  auto made = std::make_shared<running_exchange>(std::move(stream), std::move(hears));
  made->begin(std::move(request));
  return made;
}

void open_websocket(std::unique_ptr<http_stream> stream, const std::string& host, std::string target,
                    std::chrono::seconds patience, std::function<void(std::shared_ptr<websocket>)> done) {
  if (!stream) return done(nullptr);
  http_request asked{.method = "GET"};
  asked.headers = {{"Host", host},
                   {"User-Agent", "Troupe"},
                   {"Upgrade", "websocket"},
                   {"Connection", "Upgrade"},
                   {"Sec-WebSocket-Key", make_websocket_key()},
                   {"Sec-WebSocket-Version", "13"}};
  auto hears = std::make_shared<websocket_opening>();
  hears->accept_key = websocket_accept_key(asked);
  hears->done = std::move(done);
  stream->set_deadline(patience);
  http_exchange::start(std::move(stream), {"GET", std::move(target), std::move(asked.headers)}, std::move(hears));
}

} // namespace troupe
