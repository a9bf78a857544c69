#include "runtime/base/sha256.hpp"

#include "runtime/base/encoding.hpp"

#include <cerrno>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdexcept>
#include <unistd.h>

namespace troupe {
namespace {

void require_digest(bool succeeded) {
  if (!succeeded) throw std::runtime_error{"SHA-256 is not available"};
}

} // namespace

sha256_sum::sha256_sum() : context_{EVP_MD_CTX_new(), EVP_MD_CTX_free} {
  require_digest(context_ && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1);
}

sha256_sum& sha256_sum::add(std::string_view bytes) {
  require_digest(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
  return *this;
}

outcome<void> sha256_sum::add_file(int fd, std::string_view what) {
  std::string block(256 << 10, '\0');
  for (off_t at = 0; auto got = ::pread(fd, block.data(), block.size(), at); at += got) {
    if (int number = errno; got < 0) return fail_errno(number, "Cannot read " + std::string{what});
    add({block.data(), static_cast<size_t>(got)});
  }
  return {};
}

std::string sha256_sum::digest() {
  std::string out(32, '\0');
  require_digest(EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(out.data()), nullptr) == 1);
  return out;
}

std::string sha256_sum::hex() { return to_hex(digest()); }

std::string hmac_sha256(std::string_view key, std::string_view bytes) {
  std::string out(32, '\0');
  require_digest(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                      reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(),
                      reinterpret_cast<unsigned char*>(out.data()), nullptr) != nullptr);
  return out;
}

} // namespace troupe
