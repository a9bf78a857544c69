#pragma once

#include "backends/helper/worker_threads.hpp"
#include "backends/image/image_store.hpp"
#include "backends/image/multipart.hpp"
#include "backends/storage/writeback.hpp"
#include "runtime/base/sha256.hpp"

namespace troupe {

/// Computes the fingerprint of an uploaded image while its body arrives, and splits a form into its two files. Calls
/// block, and must not overlap.
class image_receiver {
public:
  image_receiver(std::string content_type, std::string spool_dir)
      : content_type_{std::move(content_type)}, spool_dir_{std::move(spool_dir)} {}

  bool is_form() const { return content_type_.starts_with("multipart/form-data"); }
  /// The next bytes of the body. `finish` reports an error.
  void take(std::string_view bytes);
  /// `body` has the whole body. What `take` has not seen is read from there.
  outcome<image_upload> finish(unique_fd body);

private:
  outcome<void> begin();
  outcome<void> write_part(bool is_rootfs, std::string_view bytes);
  void hash(std::string_view bytes);
  void await_hashes(size_t left);

  const std::string content_type_, spool_dir_;
  std::optional<image_form_parser> form_;
  image_upload files_;
  outcome<void> state_;
  uint64_t seen_ = 0; // bytes
  steady_writeback writeback_;
  sha256_sum sum_;
  std::deque<std::future<std::string>> hashing_;
  std::string hashed_;    // a buffer to use again, because new pages cost as much as the hash
  worker_threads hasher_; // last, because its jobs use `sum_`
};

} // namespace troupe
