#pragma once

#include "messages/error.hpp"

#include <memory>
#include <string>
#include <string_view>

struct evp_md_ctx_st; // OpenSSL's EVP_MD_CTX

namespace troupe {

/// An incremental SHA-256. Throws if OpenSSL cannot compute one.
class sha256_sum {
public:
  sha256_sum();
  sha256_sum& add(std::string_view bytes);
  /// Adds the whole file and leaves its offset alone. `what` names it in the error.
  outcome<void> add_file(int fd, std::string_view what);
  /// The 32 bytes, or their lower-case hexadecimal form. Call one of them once, at the end.
  std::string digest();
  std::string hex();

private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

/// SHA-256 of the bytes, lower-case hexadecimal.
inline std::string sha256_hex(std::string_view bytes) { return sha256_sum{}.add(bytes).hex(); }

/// The 32 bytes of HMAC-SHA-256.
std::string hmac_sha256(std::string_view key, std::string_view bytes);

} // namespace troupe
