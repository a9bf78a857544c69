#include "backends/image/image_receiver.hpp"

#include "backends/image/image_files.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe {
namespace {

constexpr size_t received_block = 1 << 20, hashes_ahead = 4;

} // namespace

outcome<void> image_receiver::begin() {
  TRY(hasher_.start(1, 1));
  if (!is_form()) return {};
  form_ = TRY(image_form_parser::open(content_type_));
  files_.metadata = TRY(unnamed_file(spool_dir_));
  files_.rootfs = TRY(unnamed_file(spool_dir_));
  return {};
}

void image_receiver::take(std::string_view bytes) {
  if (state_ && hasher_.size() == 0) state_ = begin();
  if (!state_) return;
  seen_ += bytes.size();
  if (!form_) return hash(bytes);
  state_ =
      form_->take(bytes, [this](bool is_rootfs, std::string_view content) { return write_part(is_rootfs, content); });
}

outcome<void> image_receiver::write_part(bool is_rootfs, std::string_view bytes) {
  hash(bytes);
  auto& file = is_rootfs ? files_.rootfs : files_.metadata;
  TRY(write_all(file.get(), bytes, "an image file"));
  writeback_.add(file.get(), bytes.size());
  return {};
}

void image_receiver::hash(std::string_view bytes) {
  hashing_.push_back(hasher_.submit([this, copy = std::move(hashed_.assign(bytes))]() mutable {
    sum_.add(copy);
    return std::move(copy);
  }));
  await_hashes(hashes_ahead);
}

void image_receiver::await_hashes(size_t left) {
  for (; hashing_.size() > left; hashing_.pop_front()) hashed_ = hashing_.front().get();
}

outcome<image_upload> image_receiver::finish(unique_fd body) {
  std::string block(received_block, '\0');
  for (size_t size = block.size(); state_ && size == block.size();) {
    size = TRY(read_at(body, seen_, block.data(), block.size()));
    take({block.data(), size});
  }
  TRY(outcome<void>{state_});
  if (form_)
    files_.filename = TRY(form_->finish());
  else
    files_.metadata = std::move(body);
  await_hashes(0);
  files_.fingerprint = sum_.hex();
  return std::move(files_);
}

} // namespace troupe
