#include "gateway/trust/browser_credential.hpp"

#include "actors/access/identities.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr size_t cookie_secret_bytes = 32, parsed_max = 1024;

/// The secret's hash as a DNS name, whose labels have 63 letters at most. Stored certificates have it: never change it.
std::string name_for(std::string_view secret) { return sha256_hex(secret).insert(32, ".") + ".browser.troupe.invalid"; }

} // namespace

outcome<browser_credential> make_browser_credential() {
  auto secret = random_hex(cookie_secret_bytes);
  auto pem = make_browser_certificate(name_for(secret), browser_credential::seconds);
  auto parsed = pem.and_then(parse_certificate);
  if (!parsed) return tl::unexpected{parsed.error()};
  return browser_credential{std::move(*pem), parsed->fingerprint + '.' + secret};
}

std::shared_ptr<const certificate> browser_certificates::proved_by(std::string_view cookie, const snapshot& records) {
  constexpr size_t fingerprint_letters = 64;
  if (cookie.find('.') != fingerprint_letters) return nullptr;
  auto fingerprint = cookie.substr(0, fingerprint_letters);
  auto identity = identity_at(records, "tls", fingerprint);
  if (!identity) return nullptr;
  auto known = parsed_.find(fingerprint);
  if (known == parsed_.end()) { // to parse one takes longer than most requests
    auto parsed = parse_certificate(identity->read([](auto i) { return text(i.getTlsCertificate()); }));
    if (!parsed) return nullptr;
    if (parsed_.size() >= parsed_max) parsed_.clear();
    known = parsed_.emplace(fingerprint, std::make_shared<const certificate>(std::move(*parsed))).first;
  }
  bool fits = std::ranges::count(known->second->dns_names, name_for(cookie.substr(fingerprint_letters + 1))) > 0;
  return fits ? known->second : nullptr;
}

} // namespace troupe
