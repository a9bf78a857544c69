#include "gateway/oidc/login_cookie.hpp"

#include "gateway/oidc/jwt.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/uuid.hpp"

#include <charconv>
#include <openssl/crypto.h>

namespace troupe {
namespace {

constexpr size_t cookie_secret_bytes = 32;

} // namespace

login_cookie::login_cookie() : key_{random_hex(cookie_secret_bytes)} {}

std::string login_cookie::derive(std::string_view value, std::string_view purpose) const {
  return to_base64url(hmac_sha256(key_, std::string{purpose} + ' ' + std::string{value}));
}

std::string login_cookie::make(int64_t now) const {
  auto value = std::to_string(now) + '.' + random_hex(cookie_secret_bytes);
  return value + '.' + derive(value, "seal");
}

bool login_cookie::is_ours(std::string_view value, int64_t now) const {
  auto last = value.rfind('.');
  int64_t made = 0;
  if (last == value.npos || !same_secret(value.substr(last + 1), derive(value.substr(0, last), "seal"))) return false;
  std::from_chars(value.data(), value.data() + last, made);
  return made <= now && now < made + seconds;
}

std::string challenge_of(const std::string& verifier) { return to_base64url(sha256_sum{}.add(verifier).digest()); }

bool same_secret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

} // namespace troupe
