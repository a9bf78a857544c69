#include "backends/image/helper/squashfs_blocks.hpp"

#include "backends/image/helper/codec_threads.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <libdeflate.h>
#include <sqfs/block.h>
#include <sqfs/error.h>
#include <sqfs/super.h>
#include <unistd.h>

namespace troupe::unpack {
namespace {

constexpr size_t fragment_bytes_kept = 16 << 20;

// About three times as fast as the zlib that libsquashfs uses.
outcome<size_t> inflate_block(const std::string& packed, std::string& plain) {
  thread_local const std::unique_ptr<libdeflate_decompressor, decltype(&libdeflate_free_decompressor)> inflater{
      libdeflate_alloc_decompressor(), libdeflate_free_decompressor};
  if (!inflater) return broken_squashfs(SQFS_ERROR_ALLOC);
  size_t size = 0;
  auto result =
      libdeflate_zlib_decompress(inflater.get(), packed.data(), packed.size(), plain.data(), plain.size(), &size);
  return result == LIBDEFLATE_SUCCESS ? outcome<size_t>{size} : broken_squashfs(SQFS_ERROR_COMPRESSOR);
}

outcome<size_t> decompress_block(const sqfs_compressor_config_t& config, const std::string& packed,
                                 std::string& plain) {
  if (config.id == SQFS_COMP_GZIP) return inflate_block(packed, plain);
  thread_local sqfs_compressor_t* library = nullptr; // a process reads one squashfs, and its threads never end
  if (int code = library ? 0 : sqfs_compressor_create(&config, &library); code != 0) return broken_squashfs(code);
  auto size =
      library->do_block(library, reinterpret_cast<const sqfs_u8*>(packed.data()), static_cast<sqfs_u32>(packed.size()),
                        reinterpret_cast<sqfs_u8*>(plain.data()), static_cast<sqfs_u32>(plain.size()));
  if (size <= 0) return broken_squashfs(size < 0 ? size : SQFS_ERROR_OVERFLOW);
  return static_cast<size_t>(size);
}

outcome<std::string> read_data_block(const archive_file& file, const sqfs_compressor_config_t& config, uint64_t start,
                                     uint32_t size_word) {
  const size_t size = SQFS_ON_DISK_BLOCK_SIZE(size_word);
  if (size > config.block_size) return broken_squashfs(SQFS_ERROR_OVERFLOW);
  std::string packed(size, '\0');
  if (int code = read_squashfs(file, start, packed.data(), size); code != 0) return broken_squashfs(code);
  if (!SQFS_IS_BLOCK_COMPRESSED(size_word)) return packed;
  std::string plain(config.block_size, '\0');
  plain.resize(TRY(decompress_block(config, packed, plain)));
  return plain;
}

} // namespace

squashfs_blocks::block squashfs_blocks::read(uint64_t start, uint32_t size_word) const {
  return codecs().parallel.submit(
      [file = file_, config = config_, start, size_word] { return read_data_block(file, config, start, size_word); });
}

squashfs_blocks::block squashfs_blocks::read_fragment(uint64_t start, uint32_t size_word) {
  auto known = std::ranges::find(fragments_, start, &std::pair<uint64_t, block>::first);
  if (known != fragments_.end()) {
    std::rotate(fragments_.begin(), known, known + 1);
  } else {
    fragments_.emplace_front(start, read(start, size_word));
    if (fragments_.size() * config_.block_size > fragment_bytes_kept) fragments_.pop_back();
  }
  return fragments_.front().second;
}

bool squashfs_blocks::has_fragment(uint64_t start) const {
  return std::ranges::contains(fragments_, start, &std::pair<uint64_t, block>::first);
}

int read_squashfs(const archive_file& file, uint64_t offset, char* out, size_t size) {
  if (offset > file.size || size > file.size - offset) return SQFS_ERROR_OUT_OF_BOUNDS;
  for (size_t done = 0; done < size;) {
    auto got = pread(file.fd, out + done, size - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return SQFS_ERROR_IO;
    done += static_cast<size_t>(got);
  }
  return 0;
}

tl::unexpected<error> broken_squashfs(int code) {
  if (code == SQFS_ERROR_ALLOC) return fail(fault::too_large, "The squashfs of the image needs too much memory");
  if (code == SQFS_ERROR_UNSUPPORTED)
    return fail(fault::unsupported, "The squashfs of the image uses a compression that is not built in");
  return fail(fault::invalid, "The squashfs of the image is broken (libsquashfs error " + std::to_string(-code) + ")");
}

} // namespace troupe::unpack
