#include "cli/base/sha256.hpp"

#include <cerrno>
#include <openssl/evp.h>
#include <unistd.h>
#include <vector>

namespace troupe {

void sha256_sum::freed::operator()(evp_md_ctx_st* state) const { EVP_MD_CTX_free(state); }

sha256_sum::sha256_sum()
    : state_{EVP_MD_CTX_new()}, good_{state_ && EVP_DigestInit_ex(state_.get(), EVP_sha256(), nullptr) == 1} {}

void sha256_sum::add(std::string_view bytes) {
  good_ = good_ && EVP_DigestUpdate(state_.get(), bytes.data(), bytes.size()) == 1;
}

outcome<std::string> sha256_sum::finish() {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned length = 0;
  if (!good_ || EVP_DigestFinal_ex(state_.get(), digest, &length) != 1)
    return fail(fault::internal, "SHA-256 is not available");
  std::string out;
  for (unsigned i = 0; i < length; ++i) {
    static constexpr char hex[] = "0123456789abcdef";
    out += hex[digest[i] >> 4];
    out += hex[digest[i] & 15];
  }
  return out;
}

outcome<std::string> sha256_of_files(std::span<const int> fds) {
  sha256_sum sum;
  std::vector<char> buffer(256 << 10);
  for (int fd : fds) {
    ssize_t got;
    for (off_t at = 0; (got = ::pread(fd, buffer.data(), buffer.size(), at)) != 0; at += got) {
      if (got < 0) return fail_errno(errno, "Cannot read the image");
      sum.add({buffer.data(), static_cast<size_t>(got)});
    }
  }
  return sum.finish();
}

} // namespace troupe
