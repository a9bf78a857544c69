#include "gateway/http/http_handshake.hpp"

#include "gateway/http/http_parser.hpp"
#include "runtime/base/encoding.hpp"

#include <array>
#include <openssl/evp.h>

namespace troupe {
namespace {

constexpr std::string_view protocol_id = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"; // RFC 6455, 1.3

/// Base64 of 16 bytes.
bool is_key(std::string_view key) { return from_base64(key).value_or("").size() == 16; }

} // namespace

std::string websocket_accept_key(const http_request& request) {
  if (!has_token(request.header("Upgrade"), "websocket") || !has_token(request.header("Connection"), "upgrade"))
    return {};
  auto key = request.header("Sec-WebSocket-Key");
  if (request.header("Sec-WebSocket-Version") != "13" || !is_key(key)) return {};
  auto text = std::string{key};
  text += protocol_id;
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest;
  unsigned size = 0;
  if (EVP_Digest(text.data(), text.size(), digest.data(), &size, EVP_sha1(), nullptr) != 1) return {};
  return to_base64({reinterpret_cast<char*>(digest.data()), size});
}

std::string websocket_accept_head(const std::string& accept_key) {
  return "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: " +
         accept_key + "\r\n\r\n";
}

} // namespace troupe
