#pragma once

#include "persist/store.hpp"
#include "runtime/base/certificate.hpp"

#include <map>
#include <string>

namespace troupe {

/// What a browser is known by that has no certificate of its own: one is made for it, whose key is forgotten and which
/// names the hash of a secret. So rights, lists, removal, expiry and clusters treat it as any other client, and no disk
/// has what would let somebody in.
struct browser_credential {
  std::string certificate; // PEM, to be trusted
  std::string cookie;      // FINGERPRINT.SECRET

  static constexpr int64_t seconds = int64_t{30} * 24 * 3600;
};

/// Makes a key: for a blocking thread.
outcome<browser_credential> make_browser_credential();

/// Finds the certificates that cookies stand for. One thread.
class browser_certificates {
public:
  /// Null: the secret is wrong, or neither the trust store nor an identity has it. Its time is not judged.
  std::shared_ptr<const certificate> proved_by(std::string_view cookie, const snapshot& records);

private:
  std::map<std::string, std::shared_ptr<const certificate>, std::less<>>
      parsed_; // by fingerprint; says nothing of trust
};

} // namespace troupe
