#include "backends/image/helper/archive_stream.hpp"

#include "backends/image/helper/codec_threads.hpp"
#include "backends/image/helper/decoders.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <unistd.h>

namespace troupe::unpack {
namespace {

constexpr size_t stream_block_size = 512 << 10;
constexpr size_t blocks_ahead = 32; // small files are slow to create, and large ones slow to decompress
constexpr uint64_t padding_max = 64 << 20;

} // namespace

/// Only the serial thread uses it.
class archive_stream::reader {
public:
  explicit reader(const archive_file& file) : file_{file} {}

  block read() {
    if (ended_) return {{}, offset_, false};
    std::string bytes(stream_block_size, '\0');
    std::span<char> out{bytes};
    auto more = fill(out);
    ended_ = !more.value_or(false);
    bytes.resize(bytes.size() - out.size());
    return {std::move(bytes), offset_ - input_.size(), std::move(more)};
  }

private:
  /// False at the end.
  outcome<bool> fill(std::span<char>& out) {
    if (offset_ == 0) {
      TRY(read_input());
      decoder_ = decoder_for(format_of(input_), codecs().parallel.size());
    }
    while (!out.empty())
      if (!TRY(decoder_ ? decode(out) : copy(out))) return false;
    return true;
  }

  outcome<bool> copy(std::span<char>& out) {
    if (input_.empty()) TRY(read_input());
    size_t size = input_.copy(out.data(), out.size());
    input_.remove_prefix(size);
    out = out.subspan(size);
    return size > 0;
  }

  outcome<bool> decode(std::span<char>& out) {
    if (!in_stream_ && !TRY(begin_stream())) return false;
    if (input_.empty()) TRY(read_input());
    const size_t room = out.size();
    const bool is_exhausted = input_.empty();
    in_stream_ = !TRY(decoder_->step(input_, out));
    if (in_stream_ && is_exhausted && out.size() == room) return fail(fault::invalid, "it is truncated");
    return true;
  }

  /// Skips the zeros that may pad a stream. False: no further stream follows.
  outcome<bool> begin_stream() {
    do {
      input_.remove_prefix(std::min(input_.find_first_not_of('\0'), input_.size()));
      if (input_.size() < stream_block_size / 4) TRY(read_input()); // ISA-L misreads a header that comes in pieces
    } while (input_.starts_with('\0'));
    if (!decoder_->recognizes(input_)) return false;
    TRY(decoder_->begin());
    return true;
  }

  /// Refills the buffer from the first unused byte on.
  outcome<void> read_input() {
    if (at_end_of_file_) return {};
    offset_ -= input_.size();
    size_t size = 0;
    while (size < buffer_.size() && !at_end_of_file_) {
      auto wanted = std::min<uint64_t>(buffer_.size(), file_.size - offset_) - size;
      auto got = pread(file_.fd, buffer_.data() + size, wanted, static_cast<off_t>(file_.offset + offset_ + size));
      if (got < 0 && errno != EINTR) return fail_errno(errno, "it cannot be read");
      at_end_of_file_ = got == 0;
      if (got > 0) size += static_cast<size_t>(got);
    }
    input_ = {buffer_.data(), size};
    offset_ += size;
    return {};
  }

  const archive_file file_;
  std::string buffer_ = std::string(stream_block_size, '\0');
  std::string_view input_; // the unused part of the buffer
  uint64_t offset_ = 0;    // of its end, in the file
  std::unique_ptr<decoder> decoder_;
  bool at_end_of_file_ = false, in_stream_ = false, ended_ = false;
};

archive_stream::archive_stream(const archive_file& file, report& to)
    : reader_{std::make_shared<reader>(file)}, base_{file.base}, report_{to} {}

outcome<std::string_view> archive_stream::next() {
  while (TRY(outcome<bool>{current_.more})) {
    while (ahead_.size() < blocks_ahead)
      ahead_.push_back(codecs().serial.submit([from = reader_] { return from->read(); }));
    current_ = ahead_.front().get();
    ahead_.pop_front();
    report_.read_up_to(current_.file_offset, base_);
    if (!current_.bytes.empty()) return current_.bytes;
  }
  return std::string_view{};
}

outcome<void> archive_stream::verify_end() {
  for (uint64_t padding = 0; padding < padding_max; padding += stream_block_size)
    if (TRY(next()).empty()) break;
  return {};
}

} // namespace troupe::unpack
