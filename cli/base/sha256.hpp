#pragma once

#include "messages/error.hpp"

#include <memory>
#include <span>
#include <string>
#include <string_view>

struct evp_md_ctx_st; // OpenSSL's

namespace troupe {

/// Lower-case hex SHA-256 of bytes that come one after the other.
class sha256_sum {
public:
  sha256_sum();
  void add(std::string_view bytes);
  /// Ends the sum: nothing may follow.
  outcome<std::string> finish();

private:
  struct freed {
    void operator()(evp_md_ctx_st* state) const;
  };
  std::unique_ptr<evp_md_ctx_st, freed> state_;
  bool good_;
};

/// Lower-case hex SHA-256 over the whole content of the files, one after the other: LXD's image fingerprint.
outcome<std::string> sha256_of_files(std::span<const int> fds);

} // namespace troupe
