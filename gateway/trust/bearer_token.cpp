#include "gateway/trust/bearer_token.hpp"

#include "gateway/http/http_parser.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr const char* bearer_issuer = "troupe";

/// The ID of the identity that the token claims to be.
std::optional<std::string> claimed_identity(std::string_view token) {
  auto parts = split(token, '.');
  auto claims = parse_json_text(parts.size() == 3 ? from_base64url(parts[1]).value_or("") : "");
  if (!claims || !claims->is_object() || (*claims)["iss"] != bearer_issuer || !(*claims)["sub"].is_string())
    return std::nullopt;
  return (*claims)["sub"].get<std::string>();
}

} // namespace

std::string make_bearer_token(const std::string& identity, const std::string& server_fingerprint, int64_t expires_at) {
  nlohmann::json claims{{"iss", bearer_issuer},
                        {"sub", identity},
                        {"iat", now_seconds()},
                        {"exp", expires_at},
                        {"server_cert_fingerprint", server_fingerprint}};
  return to_base64url(R"({"alg":"HS256","typ":"JWT"})") + '.' + to_base64url(dump_json(claims)) + '.' +
         to_base64url(random_bytes(32));
}

std::optional<std::string> bearer_token_in(const http_request& request) {
  constexpr std::string_view scheme = "Bearer";
  auto given = request.header("Authorization");
  if (!same_text(given.substr(0, scheme.size()), scheme)) return std::nullopt;
  given.remove_prefix(scheme.size());
  if (!given.empty() && given.front() != ' ') return std::nullopt;
  return std::string{trimmed(given)};
}

std::optional<caller> caller_by_bearer_token(const http_request& request, const snapshot& records) {
  auto token = request.peer.address.empty() ? std::nullopt : bearer_token_in(request);
  return token ? caller_by_bearer_token(token.value(), request.peer.address, records) : std::nullopt;
}

std::optional<caller> caller_by_bearer_token(const std::string& token, const std::string& address,
                                             const snapshot& records) {
  auto id = claimed_identity(token);
  if (!id) return std::nullopt;
  auto identity = is_uuid(*id) ? identity_at(records, "bearer", *id) : std::nullopt;
  auto [hash, expires_at] = identity.value_or(identity_record{}).read([](schema::Identity::Reader i) {
    return std::pair{text(i.getTokenHash()), i.getTokenExpiresAt()};
  });
  caller out{{"", "tls", address, ~0U, trust::none}, {}};
  if (!identity || hash != sha256_hex(token) || expires_at <= now_seconds()) {
    out.doubt = hash == sha256_hex(token) ? "The token has expired" : "The token is unknown, or was revoked";
    out.refused = error{fault::forbidden, out.doubt};
    return out;
  }
  out.who.username = *id;
  out.who.protocol = "bearer";
  out.until = expires_at;
  give_groups(out.who, records, *identity);
  return out;
}

} // namespace troupe
