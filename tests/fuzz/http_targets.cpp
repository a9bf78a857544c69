#include "gateway/http/http_parser.hpp"
#include "gateway/http/proxy_header.hpp"
#include "gateway/http/websocket_frames.hpp"
#include "tests/fuzz/target.hpp"

namespace troupe::fuzz {
namespace {

struct parsed_request final : http_parser::sink {
  http_request request;
  std::string body;
  size_t used = 0;
  bool complete = false;

  // Feeds the input in pieces as a connection does: what the parser leaves comes again with the next piece.
  parsed_request(std::string_view input, size_t piece) {
    http_parser parser{request, 64 << 10};
    for (size_t arrived = std::min(piece, input.size());;) {
      auto [taken, reached] = parser.feed(input.substr(used, arrived - used), *this);
      require(taken <= arrived - used, "the parser uses no more than it got");
      used += taken;
      complete = reached == http_parser::step::complete;
      if (complete || reached == http_parser::step::failed) return;
      if (reached == http_parser::step::head) continue;
      if (arrived == input.size()) return;
      arrived = std::min(arrived + piece, input.size());
    }
  }
  void on_body(std::string_view bytes) override { body += bytes; }
};

// Two readings of the same bytes that disagree about a request's end would allow request smuggling.
bool http(std::string_view input) {
  parsed_request whole{input, input.size()}, split{input, input.size() < 128 ? 1 : 1 + input.size() % 13};
  if (whole.complete && split.complete)
    require(whole.used == split.used && whole.body == split.body && whole.request.target == split.request.target &&
                whole.request.headers == split.request.headers,
            "a request does not depend on how it is split");
  return whole.complete && split.complete;
}

bool websocket_messages(std::string_view input) {
  constexpr size_t message_max = 1024;
  struct receiver final : websocket_frames::user {
    bool received = false;
    void on_message(std::string data, bool) override {
      require(data.size() <= message_max, "a message stays within the limit");
      received = true;
    }
    void on_pong() override {}
    void on_control(std::string) override {}
  } user;
  for (auto side : {websocket_frames::side::server, websocket_frames::side::client}) {
    websocket_frames frames{user, message_max, side};
    if (frames.feed(input.substr(0, input.size() / 2)) != websocket_frames::state::ended)
      frames.feed(input.substr(input.size() / 2));
  }
  return user.received;
}

bool proxy(std::string_view input) {
  auto header = parse_proxy_header(input);
  require(header.state != proxy_header::complete || header.size <= input.size(), "the header is within the input");
  return header.state == proxy_header::complete && header.size > 0;
}

const registration http_targets[] = {{"http", http}, {"websocket", websocket_messages}, {"proxy", proxy}};

} // namespace
} // namespace troupe::fuzz
