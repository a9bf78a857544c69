#include "backends/backup/disk_digests.hpp"

#include "backends/backup/disk_pieces.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <cstring>
#include <xxhash.h>

namespace troupe {
namespace {

constexpr uint64_t progress_step = 256 << 20; // bytes

outcome<uint64_t> digest_of_piece(const unique_fd& disk, uint64_t offset, std::string& buffer, uint64_t seed) {
  for (size_t done = 0; done < buffer.size();) {
    auto got = pread(disk.get(), &buffer[done], buffer.size() - done, static_cast<off_t>(offset + done));
    if (got <= 0) return fail_errno(got < 0 ? errno : EIO, "Cannot read the disk");
    done += static_cast<size_t>(got);
  }
  if (buffer[0] == 0 && std::memcmp(buffer.data(), buffer.data() + 1, buffer.size() - 1) == 0) return 0;
  return std::max<uint64_t>(XXH3_64bits_withSeed(buffer.data(), buffer.size(), seed), 1);
}

bool is_hole(const unique_fd& disk, uint64_t offset, uint64_t size) {
  auto data = lseek(disk.get(), static_cast<off_t>(offset), SEEK_DATA); // block devices do not answer this
  return data < 0 ? errno == ENXIO : static_cast<uint64_t>(data) >= offset + size;
}

} // namespace

// The file has the line "SEED SIZE BITMAP", and then the digests in the host's byte order.
disk_digests load_digests(const std::string& path) {
  auto bytes = read_whole_file(path).value_or("");
  auto end = bytes.find('\n');
  auto words = split(std::string_view{bytes}.substr(0, end), ' ');
  disk_digests out;
  if (end == bytes.npos || words.size() != 3 || !parse_into(words[0], out.seed) ||
      !parse_into(words[1], out.disk_bytes) || bytes.size() - end - 1 != pieces_in(out.disk_bytes) * sizeof(uint64_t))
    return {uint64_t{random_number()} << 32 | random_number()};
  out.bitmap = words[2];
  out.pieces.resize(pieces_in(out.disk_bytes));
  std::memcpy(out.pieces.data(), &bytes[end + 1], bytes.size() - end - 1);
  return out;
}

outcome<void> save_digests(const std::string& path, const disk_digests& digests) {
  auto bytes = std::to_string(digests.seed) + ' ' + std::to_string(digests.disk_bytes) + ' ' + digests.bitmap + '\n';
  bytes.append(reinterpret_cast<const char*>(digests.pieces.data()), digests.pieces.size() * sizeof(uint64_t));
  return replace_file(path, bytes);
}

outcome<uint64_t> update_digests(disk_digests& digests, const unique_fd& disk, const std::vector<disk_range>* changed,
                                 const progress_sink& progress, const cancel_token& stop) {
  auto size = TRY(disk_size(disk));
  bool reads_all = !changed || size != digests.disk_bytes;
  std::vector<bool> is_due(pieces_in(size), reads_all);
  if (!reads_all)
    for (auto [offset, length] : *changed)
      for (auto piece = offset / piece_bytes; piece < std::min<uint64_t>(pieces_in(offset + length), is_due.size());)
        is_due[piece++] = true;
  digests.disk_bytes = size;
  digests.pieces.resize(is_due.size());
  std::string buffer;
  uint64_t bytes_read = 0;
  for (size_t piece = 0; piece < is_due.size(); ++piece) {
    if (!is_due[piece]) continue;
    if (stop.cancelled()) return fail(fault::cancelled, "The operation was cancelled");
    auto offset = piece * piece_bytes;
    buffer.resize(std::min(piece_bytes, size - offset));
    digests.pieces[piece] = 0;
    if (is_hole(disk, offset, buffer.size())) continue;
    digests.pieces[piece] = TRY(digest_of_piece(disk, offset, buffer, digests.seed));
    if ((bytes_read += buffer.size()) % progress_step == 0 && progress) progress(offset, size);
  }
  return bytes_read;
}

} // namespace troupe
