#include "backends/image/helper/compressor.hpp"

#include "backends/image/helper/codec_threads.hpp"
#include "backends/image/helper/gzip_compressor.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <archive.h>
#include <archive_entry.h>
#include <lzma.h>
#include <zstd.h>

namespace troupe::unpack {
namespace {

constexpr uint64_t compressor_memory_max = 768 << 20; // of the helper's 1 GiB

class no_compressor final : public compressor {
public:
  explicit no_compressor(int fd) : fd_{fd} {}
  outcome<void> write(std::string block) override { return write_all(fd_, block, "the archive"); }
  outcome<void> finish() override { return {}; }

private:
  int fd_;
};

size_t xz_threads(int level, size_t most) {
  lzma_mt options{};
  options.preset = level == 0 ? LZMA_PRESET_DEFAULT : static_cast<uint32_t>(level);
  options.check = LZMA_CHECK_CRC64;
  options.threads = static_cast<uint32_t>(most);
  while (options.threads > 1 && lzma_stream_encoder_mt_memusage(&options) > compressor_memory_max) --options.threads;
  return options.threads;
}

// libzstd has no estimate for several threads. Its tables and buffers grow with the level.
size_t zstd_threads(int level, size_t most) { return std::min<size_t>(most, level > 15 ? 2 : level > 9 ? 4 : 8); }

struct filter_row {
  std::string_view name;
  int (*add)(archive*);
  size_t (*threads)(int level, size_t most) = nullptr;
};
constexpr filter_row filters[] = {
    {"bzip2", archive_write_add_filter_bzip2},
    {"lzma", archive_write_add_filter_lzma},
    {"xz", archive_write_add_filter_xz, xz_threads},
};

/// One of libarchive's filters. Only the serial thread uses it.
class filter_stream {
public:
  outcome<void> open(int fd, const filter_row& filter, int level) {
    fd_ = fd;
    auto* to = to_.get();
    auto set = [&](const char* option, size_t value) {
      return archive_write_set_filter_option(to, nullptr, option, std::to_string(value).c_str()) == ARCHIVE_OK;
    };
    // A warning would mean that an external program does the work; all these are built in.
    bool good = to && archive_write_set_format_raw(to) == ARCHIVE_OK && filter.add(to) == ARCHIVE_OK;
    if (good && level != 0) good = set("compression-level", static_cast<size_t>(level));
    if (good && filter.threads) good = set("threads", filter.threads(level, codecs().parallel.size()));
    if (good) good = archive_write_set_bytes_per_block(to, 256 << 10) == ARCHIVE_OK;
    if (good) good = archive_write_set_bytes_in_last_block(to, 1) == ARCHIVE_OK;
    if (good) good = archive_write_open(to, &fd_, nullptr, write_output, nullptr) == ARCHIVE_OK;
    return check(good && begin_entry());
  }
  outcome<void> write(const std::string& block) {
    return check(archive_write_data(to_.get(), block.data(), block.size()) >= 0);
  }
  outcome<void> close() { return check(archive_write_close(to_.get()) == ARCHIVE_OK); }

private:
  static la_ssize_t write_output(archive* to, void* fd, const void* data, size_t size) {
    auto written = write_all(*static_cast<int*>(fd), {static_cast<const char*>(data), size}, "the archive");
    if (!written) archive_set_error(to, EIO, "%s", written.error().message.c_str());
    return written ? static_cast<la_ssize_t>(size) : -1;
  }
  // Without `archive_write_fail`, freeing would end the stream as if it were complete.
  static void abandon(archive* to) {
    archive_write_fail(to);
    archive_write_free(to);
  }

  bool begin_entry() {
    std::unique_ptr<archive_entry, decltype(&archive_entry_free)> entry{archive_entry_new(), archive_entry_free};
    if (entry) archive_entry_set_filetype(entry.get(), AE_IFREG);
    return entry && archive_write_header(to_.get(), entry.get()) == ARCHIVE_OK;
  }
  outcome<void> check(bool good) const {
    if (good) return {};
    const char* why = to_ ? archive_error_string(to_.get()) : nullptr;
    return fail(fault::backend_failed, why ? why : "The compression has failed");
  }

  int fd_ = -1;
  std::unique_ptr<archive, decltype(&abandon)> to_{archive_write_new(), abandon};
};

/// libarchive's filter for zstd writes no checksum. Only the serial thread uses it.
class zstd_stream {
public:
  outcome<void> open(int fd, int level) {
    if (!context_) return fail(fault::too_large, "Not enough memory to compress");
    fd_ = fd;
    const auto threads = static_cast<int>(zstd_threads(level, codecs().parallel.size()));
    for (auto [key, value] :
         {std::pair{ZSTD_c_compressionLevel, level}, {ZSTD_c_checksumFlag, 1}, {ZSTD_c_nbWorkers, threads}})
      TRY(checked(ZSTD_CCtx_setParameter(context_.get(), key, value)));
    return {};
  }
  outcome<void> write(const std::string& block) { return compress(block, ZSTD_e_continue); }
  outcome<void> close() { return compress("", ZSTD_e_end); }

private:
  static outcome<size_t> checked(size_t result) {
    if (!ZSTD_isError(result)) return result;
    return fail(fault::backend_failed, std::string{"zstd: "} + ZSTD_getErrorName(result));
  }

  outcome<void> compress(std::string_view plain, ZSTD_EndDirective how) {
    ZSTD_inBuffer in{plain.data(), plain.size(), 0};
    for (;;) {
      ZSTD_outBuffer out{packed_.data(), packed_.size(), 0};
      const size_t unwritten = TRY(checked(ZSTD_compressStream2(context_.get(), &out, &in, how)));
      TRY(write_all(fd_, {packed_.data(), out.pos}, "the archive"));
      if (how == ZSTD_e_end ? unwritten == 0 : in.pos == in.size) return {};
    }
  }

  int fd_ = -1;
  std::string packed_ = std::string(compressor::block_size, '\0');
  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context_{ZSTD_createCCtx(), ZSTD_freeCCtx};
};

/// Runs a `Stream` on the serial thread.
template <class Stream>
class serial_compressor final : public compressor {
public:
  template <class... Arguments>
  static outcome<std::unique_ptr<compressor>> open(Arguments... arguments) {
    auto out = std::make_unique<serial_compressor>();
    TRY(out->run([=](Stream& stream) { return stream.open(arguments...); }, 0));
    return out;
  }
  outcome<void> write(std::string block) override {
    return run([bytes = std::move(block)](Stream& stream) { return stream.write(bytes); }, 4);
  }
  outcome<void> finish() override {
    return run([](Stream& stream) { return stream.close(); }, 0);
  }

private:
  /// Submits the job, and waits until at most `ahead` are left.
  template <class Job>
  outcome<void> run(Job job, size_t ahead) {
    pending_.push_back(codecs().serial.submit([stream = stream_, job = std::move(job)] { return job(*stream); }));
    while (pending_.size() > ahead) {
      auto oldest = std::move(pending_.front());
      pending_.pop_front();
      TRY(oldest.get());
    }
    return {};
  }

  std::shared_ptr<Stream> stream_ = std::make_shared<Stream>();
  std::deque<std::future<outcome<void>>> pending_;
};

} // namespace

outcome<std::unique_ptr<compressor>> open_compressor(int fd, const std::string& format, int level) {
  if (format == "none") return std::make_unique<no_compressor>(fd);
  if (format == "gzip") return open_gzip_compressor(fd, level);
  if (format == "zstd") return serial_compressor<zstd_stream>::open(fd, level);
  const auto* filter = std::ranges::find(filters, format, &filter_row::name);
  if (filter == std::end(filters)) return fail(fault::invalid, "Unknown compression: " + format);
  return serial_compressor<filter_stream>::open(fd, *filter, level);
}

} // namespace troupe::unpack
