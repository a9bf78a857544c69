#include "gateway/migration/disk_session.hpp"

#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <cerrno>
#include <unistd.h>

namespace troupe {
namespace {

constexpr size_t piece_bytes = 128 << 10, place_bytes = 8;

bool is_empty(std::string_view piece) {
  return std::all_of(piece.begin(), piece.end(), [](char c) { return c == 0; });
}

std::string text_of_place(uint64_t place) {
  std::string out(place_bytes, '\0');
  for (auto& byte : out) {
    byte = static_cast<char>(place);
    place >>= 8;
  }
  return out;
}

uint64_t place_of(std::string_view text) {
  uint64_t out = 0;
  for (size_t i = place_bytes; i > 0; --i) out = out << 8 | static_cast<unsigned char>(text[i - 1]);
  return out;
}

} // namespace

outcome<void> send_disk(message_channel& over, const unique_fd& disk, bool sparse, const disk_progress& moved) {
  auto size = TRY(disk_size(disk));
  for (uint64_t at = 0; at < size;) {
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
    if (sparse && is_empty(piece)) continue;
    moved(piece.size());
    TRY(over.push(sparse ? text_of_place(place) + piece : std::move(piece)));
  }
  if (over.end_part()) return {};
  return fail(fault::backend_failed, "The other server has closed the connection");
}

outcome<void> receive_disk(message_channel& over, const unique_fd& disk, bool sparse, const disk_progress& moved) {
  auto size = TRY(disk_size(disk));
  for (uint64_t at = 0;;) {
    auto piece = TRY(over.receive(silence_max));
    if (piece.ends_part()) return {};
    std::string_view data{piece.data};
    if (sparse) {
      if (data.size() <= place_bytes) return fail(fault::invalid, "The other server sent a disk block without data");
      at = place_of(data);
      data.remove_prefix(place_bytes);
    }
    if (at > size || data.size() > size - at)
      return fail(fault::too_large, "The other server sent more disk data than it offered");
    if (!is_empty(data)) TRY(write_all(disk.get(), data, "the disk", at));
    at += data.size();
    moved(data.size());
  }
}

} // namespace troupe
