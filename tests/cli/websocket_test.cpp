#include "cli/http/websocket.hpp"

#include "runtime/base/io.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/scratch.hpp"

#include <future>
#include <random>
#include <sys/socket.h>
#include <sys/un.h>

namespace troupe {
namespace {

enum : uint8_t { continuation = 0, text_frame = 1, binary_frame = 2, ping_frame = 9, last_frame = 0x80 };

std::string server_frame(int first_byte, std::string_view payload) {
  auto size = payload.size();
  int length_bytes = size < 126 ? 0 : size < 65536 ? 2 : 8;
  std::string out{static_cast<char>(first_byte), static_cast<char>(length_bytes == 0 ? size : 126 + length_bytes / 8)};
  while (length_bytes > 0) out += static_cast<char>(size >> 8 * --length_bytes);
  return out.append(payload);
}

// Returns the server's end. `early` is sent together with the handshake.
unique_fd accept_websocket(int listener, std::string_view early) {
  unique_fd peer{accept4(listener, nullptr, nullptr, SOCK_CLOEXEC)};
  std::string request;
  for (char byte = 0; !request.ends_with("\r\n\r\n") && read(peer.get(), &byte, 1) == 1;) request += byte;
  return write_all(peer.get(), std::string{"HTTP/1.1 101 X\r\n\r\n"}.append(early), "") ? std::move(peer) : unique_fd{};
}

} // namespace

TEST_CASE("websocket messages arrive whole and in order, however their frames are cut", "[cli]") {
  auto seed = GENERATE(range(0u, 20u));
  CAPTURE(seed);
  std::mt19937 chance{seed};
  constexpr size_t sizes[] = {0, 1, 125, 126, 127, 4096, 65535, 65536, 70000};
  std::string wire, sent, received; // the last two show a text in brackets
  for (int count = 0; count < 20; ++count) {
    std::string payload(sizes[chance() % std::size(sizes)], 0);
    for (auto& byte : payload) byte = static_cast<char>('a' + chance() % 26);
    int kind = chance() % 3 == 0 ? text_frame : binary_frame;
    sent += kind == text_frame ? '[' + payload + ']' : payload;
    auto cut = chance() % (payload.size() + 1);
    wire += chance() % 3 > 0
                ? server_frame(last_frame | kind, payload)
                : server_frame(kind, payload.substr(0, cut)) + server_frame(last_frame | ping_frame, "\x82\x01") +
                      server_frame(last_frame | continuation, payload.substr(cut));
  }

  test::scratch directory;
  sockaddr_un address{.sun_family = AF_UNIX};
  (directory / "socket").copy(address.sun_path, sizeof address.sun_path - 1);
  unique_fd listener{socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  REQUIRE(bind(listener.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0);
  REQUIRE(listen(listener.get(), 1) == 0);
  size_t at = chance() % 12;
  auto accepted = std::async(std::launch::async, accept_websocket, listener.get(), wire.substr(0, at));
  auto client = websocket::open(http_client{endpoint{directory / "socket"}}, "/", [&](auto kind, auto bytes) {
    received += kind == websocket::frame::text ? '[' + std::string{bytes} + ']' : std::string{bytes};
  });
  auto peer = accepted.get();
  REQUIRE(client);
  while (at < wire.size()) {
    auto head = std::min(wire.find_first_not_of("abcdefghijklmnopqrstuvwxyz", at), wire.size());
    auto piece = wire.substr(at, 1 + chance() % std::min<size_t>(head - at + 6, 60000)); // often ends within a head
    at += piece.size();
    REQUIRE(write_all(peer.get(), piece, ""));
    REQUIRE((*client)->work());
  }
  CHECK((received == sent));
}

} // namespace troupe
