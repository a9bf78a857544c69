#include "backends/image/helper/gzip_compressor.hpp"

#include "backends/image/helper/codec_threads.hpp"
#include "backends/image/helper/deflate_blocks.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <libdeflate.h>
#include <zlib.h>

namespace troupe::unpack {
namespace {

// About 2 % larger than gzip's own default.
constexpr int default_deflate_level = 3;
constexpr size_t blocks_queued_max = 24; // small files are slow to read, and large ones slow to compress

// libdeflate cannot leave a stream open. This clears the mark of its last block, and reaches a byte boundary with an
// empty stored block: three zero bits, padding, and its length.
void leave_open(std::string& deflated, deflate_block last) {
  auto keep_bits = [&](size_t position, unsigned mask) {
    deflated[position / 8] = static_cast<char>(static_cast<unsigned char>(deflated[position / 8]) & mask);
  };
  keep_bits(last.begin, ~(1U << last.begin % 8));
  deflated.resize((last.end + 3 + 7) / 8, '\0');
  keep_bits(last.end, (1U << last.end % 8) - 1);
  deflated.append("\0\0\xff\xff", 4);
}

struct deflated_piece {
  std::string bytes;
  uint32_t plain_crc = 0;
  size_t plain_size = 0;
};

outcome<deflated_piece> deflate_piece(const std::string& plain, int level) {
  // A process has one level.
  thread_local const std::unique_ptr<libdeflate_compressor, decltype(&libdeflate_free_compressor)> deflater{
      libdeflate_alloc_compressor(level), libdeflate_free_compressor};
  if (!deflater) throw std::bad_alloc{};
  std::string bytes(libdeflate_deflate_compress_bound(deflater.get(), plain.size()), '\0');
  bytes.resize(libdeflate_deflate_compress(deflater.get(), plain.data(), plain.size(), bytes.data(), bytes.size()));
  auto last = find_final_block(bytes);
  if (!last) return fail(fault::internal, "The compressor has written a stream without an end");
  leave_open(bytes, *last);
  return deflated_piece{std::move(bytes), libdeflate_crc32(0, plain.data(), plain.size()), plain.size()};
}

class gzip_compressor final : public compressor {
public:
  gzip_compressor(int fd, int level) : fd_{fd}, level_{level == 0 ? default_deflate_level : level} {}

  outcome<void> write(std::string block) override {
    auto& threads = codecs().parallel;
    pending_.push_back(
        threads.submit([plain = std::move(block), level = level_] { return deflate_piece(plain, level); }));
    return write_until(blocks_queued_max);
  }

  outcome<void> finish() override {
    TRY(write_until(0));
    std::string trailer{"\x03\0", 2}; // an empty final block
    for (uint64_t number : {uint64_t{crc_}, size_})
      for (int shift = 0; shift < 32; shift += 8) trailer += static_cast<char>(number >> shift);
    return write_all(fd_, trailer, "the archive");
  }

private:
  outcome<void> write_until(size_t left) {
    while (pending_.size() > left) {
      auto oldest = std::move(pending_.front());
      pending_.pop_front();
      auto block = TRY(oldest.get());
      crc_ = crc32_combine(crc_, block.plain_crc, static_cast<z_off_t>(block.plain_size));
      size_ += block.plain_size;
      TRY(write_all(fd_, block.bytes, "the archive"));
    }
    return {};
  }

  const int fd_, level_;
  std::deque<std::future<outcome<deflated_piece>>> pending_;
  uLong crc_ = 0;
  uint64_t size_ = 0;
};

} // namespace

outcome<std::unique_ptr<compressor>> open_gzip_compressor(int fd, int level) {
  constexpr std::string_view header{"\x1f\x8b\x08\0\0\0\0\0\0\x03", 10}; // no name and no time
  TRY(write_all(fd, header, "the archive"));
  return std::make_unique<gzip_compressor>(fd, level);
}

} // namespace troupe::unpack
