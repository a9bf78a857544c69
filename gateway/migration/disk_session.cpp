#include "gateway/migration/disk_session.hpp"

#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/byte_order.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cerrno>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

namespace troupe {
namespace {

using files::sync::digest_bytes, files::sync::digest_of, files::sync::is_zeros;

constexpr size_t piece_bytes = 128 << 10, number_bytes = 8;
constexpr uint64_t window_pieces = 512, window_bytes = window_pieces * piece_bytes;
constexpr uint64_t windows_ahead = 4; // so that neither side waits for a round trip

std::string text_of_number(uint64_t number) {
  std::string out(number_bytes, '\0');
  for (auto& byte : out) {
    byte = static_cast<char>(number);
    number >>= 8;
  }
  return out;
}

outcome<void> end_disk_part(message_channel& over) {
  if (over.end_part()) return {};
  return fail(fault::backend_failed, "The other server has closed the connection");
}

outcome<void> send_disk_part(message_channel& over, std::string data) {
  TRY(over.push(std::move(data)));
  return end_disk_part(over);
}

// The block at that offset, cut off at `end`. Empty if it has only zeros, or is beyond the end of the disk.
outcome<std::string> read_block(const unique_fd& disk, uint64_t at, uint64_t end) {
  auto size = std::min<uint64_t>(piece_bytes, end - at);
  std::string block(files::sync::is_hole(disk.get(), at, size) ? 0 : size, '\0');
  if (int number = files::sync::read_padded(disk.get(), at, block.data(), block.size()))
    return fail_errno(number, "Cannot read the disk");
  return is_zeros(block) ? std::string{} : std::move(block);
}

outcome<void> send_window(message_channel& over, const unique_fd& disk, uint64_t at, uint64_t end, uint64_t seed,
                          const disk_progress& moved) {
  auto digests = TRY(over.receive_part(silence_max, window_pieces * digest_bytes));
  digests.resize(window_pieces * digest_bytes); // zeros at the end are not sent
  for (std::string_view theirs{digests}; at < end; at += piece_bytes, theirs.remove_prefix(digest_bytes)) {
    auto block = TRY(read_block(disk, at, end));
    if (theirs.starts_with(digest_of(block, seed))) continue;
    moved(block.size());
    TRY(over.push(text_of_number(at) + block));
  }
  return end_disk_part(over);
}

// Returns where the range ends that the receiver fills from its base.
outcome<uint64_t> send_changes(message_channel& over, const unique_fd& disk, const disk_progress& moved) {
  auto said = TRY(over.receive_part(silence_max, 2 * number_bytes));
  auto shared = little_endian(said, 0, number_bytes), seed = little_endian(said, number_bytes, number_bytes);
  for (uint64_t at = 0; at < shared; at += window_bytes)
    TRY(send_window(over, disk, at, std::min(shared, at + window_bytes), seed, moved));
  return shared;
}

outcome<void> zero_range(const unique_fd& disk, uint64_t at, uint64_t size) {
  int mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  if (::fallocate(disk.get(), mode, static_cast<off_t>(at), static_cast<off_t>(size)) == 0) return {};
  return write_all(disk.get(), std::string(size, '\0'), "the disk", at);
}

} // namespace

outcome<void> send_disk(message_channel& over, const unique_fd& disk, const rsync_features& features,
                        const disk_progress& moved) {
  auto size = TRY(disk_size(disk));
  bool sparse = features.sparse_disk;
  for (uint64_t at = features.disk_changes ? TRY(send_changes(over, disk, moved)) : 0; at < size;) {
    if (sparse) {
      auto data = ::lseek(disk.get(), static_cast<off_t>(at), SEEK_DATA);
      if (data < 0 && errno == ENXIO) break; // a hole up to the end
      if (data > 0) at = static_cast<uint64_t>(data);
    }
    std::string piece(std::min<uint64_t>(piece_bytes, size - at), '\0');
    auto got = ::pread(disk.get(), piece.data(), piece.size(), static_cast<off_t>(at));
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return fail_errno(got < 0 ? errno : EIO, "Cannot read the disk");
    piece.resize(static_cast<size_t>(got));
    auto place = at;
    at += piece.size();
    if (sparse && is_zeros(piece)) continue;
    moved(piece.size());
    TRY(over.push(sparse ? text_of_number(place) + piece : std::move(piece)));
  }
  return end_disk_part(over);
}

// Copies the next window of the base, and returns the digests of the very bytes that the disk then has there.
outcome<std::string> disk_receiver::copy_window() {
  auto end = std::min(shared_, copied_ + window_bytes);
  file_clone_range range{base_.get(), copied_, end - copied_, copied_};
  bool is_cloned = ::ioctl(disk_.get(), FICLONERANGE, &range) == 0;
  std::string digests;
  for (auto at = copied_; at < end; at += piece_bytes) {
    auto block = TRY(read_block(is_cloned ? disk_ : base_, at, end));
    if (!is_cloned) TRY(write_nonzero(disk_.get(), block, at));
    digests += digest_of(block, seed_);
  }
  copied_ = end;
  digests.resize(digests.find_last_not_of('\0') + 1);
  return digests;
}

outcome<void> disk_receiver::receive_blocks(message_channel& over, bool has_offsets, const disk_progress& moved) {
  for (uint64_t at = 0;;) {
    auto piece = TRY(over.receive(silence_max));
    if (piece.ends_part()) return {};
    std::string_view data{piece.data};
    if (has_offsets) {
      at = little_endian(data, 0, number_bytes);
      if (data.size() < number_bytes + (at < copied_ ? 0 : 1))
        return fail(fault::invalid, "The other server sent a disk block without data");
      data.remove_prefix(number_bytes);
    }
    if (at > size_ || data.size() > size_ - at)
      return fail(fault::too_large, "The other server sent more disk data than it offered");
    if (data.empty())
      TRY(zero_range(disk_, at, std::min<uint64_t>(piece_bytes, copied_ - at)));
    else if (at < copied_ || !is_zeros(data))
      TRY(write_all(disk_.get(), data, "the disk", at));
    at += data.size();
    moved(data.size());
  }
}

outcome<void> disk_receiver::receive_changes(message_channel& over, const disk_progress& moved) {
  if (base_) shared_ = std::min(size_, TRY(disk_size(base_)));
  seed_ = little_endian(random_bytes(number_bytes), 0, number_bytes);
  TRY(send_disk_part(over, text_of_number(shared_) + text_of_number(seed_)));
  for (uint64_t at = 0; at < shared_; at += window_bytes) {
    while (copied_ < std::min(shared_, at + windows_ahead * window_bytes))
      TRY(copy_window().and_then([&](std::string&& digests) { return send_disk_part(over, std::move(digests)); }));
    TRY(receive_blocks(over, true, moved));
  }
  return {};
}

outcome<void> disk_receiver::receive(message_channel& over, const rsync_features& features,
                                     const disk_progress& moved) {
  size_ = TRY(disk_size(disk_));
  if (features.disk_changes) TRY(receive_changes(over, moved));
  return receive_blocks(over, features.sparse_disk, moved);
}

outcome<void> disk_receiver::copy_rest() {
  while (copied_ < shared_) TRY(copy_window());
  return {};
}

} // namespace troupe
