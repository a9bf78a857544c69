#include "backends/image/helper/decoders.hpp"

#include <isa-l/igzip_lib.h>
#include <lzma.h>
#include <zstd.h>
#include <zstd_errors.h>

namespace troupe::unpack {
namespace {

tl::unexpected<error> undecodable(const std::string& why) { return fail(fault::invalid, why); }

void advance(std::string_view& in, size_t in_left, std::span<char>& out, size_t out_left) {
  in.remove_prefix(in.size() - in_left);
  out = out.last(out_left);
}

class gzip_decoder final : public decoder {
public:
  bool recognizes(std::string_view head) const override { return head.starts_with("\x1f\x8b\x08"); }

  outcome<void> begin() override {
    isal_inflate_init(&state_);
    state_.crc_flag = ISAL_GZIP;
    return {};
  }

  outcome<bool> step(std::string_view& in, std::span<char>& out) override {
    state_.next_in = reinterpret_cast<uint8_t*>(const_cast<char*>(in.data()));
    state_.avail_in = static_cast<uint32_t>(in.size());
    state_.next_out = reinterpret_cast<uint8_t*>(out.data());
    state_.avail_out = static_cast<uint32_t>(out.size());
    int result = isal_inflate(&state_);
    advance(in, state_.avail_in, out, state_.avail_out);
    if (result == ISAL_INCORRECT_CHECKSUM) return undecodable("its gzip checksum is wrong");
    if (result < 0) return undecodable("its gzip data is damaged");
    return state_.block_state == ISAL_BLOCK_FINISH;
  }

private:
  inflate_state state_{};
};

class xz_decoder final : public decoder {
public:
  explicit xz_decoder(size_t threads) : threads_{static_cast<uint32_t>(threads)} {}
  xz_decoder(const xz_decoder&) = delete;
  ~xz_decoder() override { lzma_end(&stream_); }

  bool recognizes(std::string_view head) const override { return format_of(head) == image_format::xz; }

  outcome<void> begin() override {
    lzma_mt options{};
    options.threads = threads_;
    options.memlimit_threading = 384 << 20; // the list of entries needs the helper's memory too
    options.memlimit_stop = UINT64_MAX;
    return check(lzma_stream_decoder_mt(&stream_, &options)).map([](bool) {});
  }

  outcome<bool> step(std::string_view& in, std::span<char>& out) override {
    stream_.next_in = reinterpret_cast<const uint8_t*>(in.data());
    stream_.avail_in = in.size();
    stream_.next_out = reinterpret_cast<uint8_t*>(out.data());
    stream_.avail_out = out.size();
    auto result = lzma_code(&stream_, in.empty() ? LZMA_FINISH : LZMA_RUN);
    advance(in, stream_.avail_in, out, stream_.avail_out);
    return check(result);
  }

private:
  static outcome<bool> check(lzma_ret result) {
    if (result == LZMA_MEM_ERROR) throw std::bad_alloc{};
    if (result == LZMA_OK || result == LZMA_STREAM_END) return result == LZMA_STREAM_END;
    return undecodable("its xz data is damaged");
  }

  const uint32_t threads_;
  lzma_stream stream_{};
};

class zstd_decoder final : public decoder {
public:
  bool recognizes(std::string_view head) const override {
    bool is_skippable = head.size() >= 4 && (head[0] & 0xf0) == 0x50 && head.substr(1, 3) == "\x2a\x4d\x18";
    return is_skippable || format_of(head) == image_format::zstd;
  }

  outcome<void> begin() override {
    if (!stream_) throw std::bad_alloc{};
    return {};
  }

  outcome<bool> step(std::string_view& in, std::span<char>& out) override {
    ZSTD_inBuffer from{in.data(), in.size(), 0};
    ZSTD_outBuffer to{out.data(), out.size(), 0};
    auto result = ZSTD_decompressStream(stream_.get(), &to, &from);
    advance(in, from.size - from.pos, out, to.size - to.pos);
    if (ZSTD_getErrorCode(result) == ZSTD_error_memory_allocation) throw std::bad_alloc{};
    if (ZSTD_isError(result))
      return undecodable(std::string{"its zstd data cannot be read: "} + ZSTD_getErrorName(result));
    return result == 0;
  }

private:
  std::unique_ptr<ZSTD_DStream, decltype(&ZSTD_freeDStream)> stream_{ZSTD_createDStream(), ZSTD_freeDStream};
};

} // namespace

std::unique_ptr<decoder> decoder_for(image_format format, size_t threads) {
  if (format == image_format::gzip) return std::make_unique<gzip_decoder>();
  if (format == image_format::xz) return std::make_unique<xz_decoder>(threads);
  if (format == image_format::zstd) return std::make_unique<zstd_decoder>();
  return nullptr;
}

} // namespace troupe::unpack
