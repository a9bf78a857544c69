#include "backends/image/helper/tar_writer.hpp"

#include "backends/image/helper/pax_attributes.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <archive.h>
#include <archive_entry.h>
#include <cerrno>
#include <sys/sysmacros.h>
#include <unistd.h>
#include <utility>

namespace troupe::unpack {
namespace {

constexpr size_t write_block_size = 256 << 10;
constexpr off_t hole_min = 64 << 10; // bytes

la_ssize_t write_block(archive* to, void* written, const void* data, size_t size) {
  try {
    static_cast<std::string*>(written)->append(static_cast<const char*>(data), size);
    return static_cast<la_ssize_t>(size);
  } catch (const std::bad_alloc&) { // it must not pass through the library
    archive_set_error(to, ENOMEM, "The archive exceeds the memory limit");
    return -1;
  }
}

using extent = tar_writer::extent;

// Where a file has data. Holes that are hardly worth telling of count as such: a disk may have a great many.
std::vector<extent> extents_of(int fd, off_t size) {
  std::vector<extent> out;
  for (off_t at = 0; at < size;) {
    auto data = lseek(fd, at, SEEK_DATA);
    if (data < 0 && errno != ENXIO) return {{0, size}}; // holes cannot be asked for here
    if (data < 0 || data >= size) break;
    auto end = lseek(fd, data, SEEK_HOLE);
    if (end < 0) return {{0, size}};
    if (size - end < hole_min) end = size;
    if (data - at < hole_min) data = at;
    if (!out.empty() && out.back().end == data)
      out.back().end = end;
    else
      out.push_back({data, end});
    at = end;
  }
  return out;
}

// A file without any is told of by one that is empty: else its hole would be written out.
void add_extents(archive_entry* e, const std::vector<extent>& extents, off_t size) {
  if (size == 0 || (extents.size() == 1 && extents[0].begin == 0 && extents[0].end == size)) return;
  for (auto& [begin, end] : extents) archive_entry_sparse_add_entry(e, begin, end - begin);
  if (extents.empty()) archive_entry_sparse_add_entry(e, 0, 0);
}

// As Java writes characters beyond 16 bits.
bool has_surrogate(std::string_view name) {
  auto is_surrogate = [](unsigned char first, unsigned char second) { return first == 0xed && second >= 0xa0; };
  return std::ranges::adjacent_find(name, is_surrogate) != name.end();
}

void describe(archive_entry* e, const packed_entry& entry, int content) {
  auto& facts = entry.facts;
  archive_entry_copy_pathname(e, entry.path.c_str());
  archive_entry_set_mode(e, facts.st_mode);
  archive_entry_set_uid(e, facts.st_uid);
  archive_entry_set_gid(e, facts.st_gid);
  archive_entry_set_mtime(e, facts.st_mtim.tv_sec, facts.st_mtim.tv_nsec);
  archive_entry_set_size(e, content >= 0 ? facts.st_size : 0);
  if (S_ISCHR(facts.st_mode) || S_ISBLK(facts.st_mode)) {
    archive_entry_set_rdevmajor(e, major(facts.st_rdev));
    archive_entry_set_rdevminor(e, minor(facts.st_rdev));
  }
  if (!entry.link.empty()) archive_entry_copy_symlink(e, entry.link.c_str());
  if (!entry.hardlink.empty()) archive_entry_copy_hardlink(e, entry.hardlink.c_str());
  // libarchive would rewrite such a name as proper UTF-8. One invalid text makes it keep the bytes of all.
  if (has_surrogate(entry.path) || has_surrogate(entry.link) || has_surrogate(entry.hardlink))
    archive_entry_copy_gname(e, "\xff");
  for (auto& [name, value] : entry.xattrs) archive_entry_xattr_add_entry(e, name.c_str(), value.data(), value.size());
}

} // namespace

void tar_writer::closer::operator()(archive* to) const {
  archive_write_fail(to); // or an unfinished archive would get its end
  archive_write_free(to);
}

tl::unexpected<error> tar_writer::failed(const std::string& path) const {
  const char* why = archive_error_string(to_.get());
  return fail(fault::backend_failed,
              "Cannot pack \"" + path.substr(0, 200) + "\": " + std::string{why ? why : "unknown reason"});
}

outcome<tar_writer> tar_writer::open(int fd, const std::string& format, int level) {
  tar_writer out;
  out.output_ = TRY(open_compressor(fd, format, level));
  out.written_ = std::make_unique<std::string>();
  out.to_.reset(archive_write_new());
  out.block_.resize(write_block_size);
  auto* to = out.to_.get();
  bool good = to && archive_write_set_format_pax_restricted(to) == ARCHIVE_OK &&
              archive_write_set_format_option(to, "pax", "xattrheader", "SCHILY") == ARCHIVE_OK;
  if (good) good = archive_write_set_bytes_per_block(to, 0) == ARCHIVE_OK;
  if (good) good = archive_write_open(to, out.written_.get(), nullptr, write_block, nullptr) == ARCHIVE_OK;
  if (!good) return out.failed("the archive");
  return out;
}

outcome<void> tar_writer::add(const packed_entry& entry, int content) {
  std::unique_ptr<archive_entry, decltype(&archive_entry_free)> e{archive_entry_new(), archive_entry_free};
  if (!e) return fail(fault::too_large, "Not enough memory to pack");
  describe(e.get(), entry, content);
  const off_t size = content >= 0 ? entry.facts.st_size : 0;
  auto extents = size < hole_min ? std::vector<extent>{{0, size}} : extents_of(content, size);
  add_extents(e.get(), extents, size);
  TRY(write_header(e.get(), entry));
  off_t at = 0;
  for (auto& part : extents) {
    auto done =
        write_zeros({at, part.begin}, entry.path).and_then([&] { return write_content(content, part, entry.path); });
    if (!done) return done;
    at = part.end;
  }
  TRY(write_zeros({at, size}, entry.path));
  return archive_write_finish_entry(to_.get()) == ARCHIVE_OK ? pass_on_full_block() : failed(entry.path);
}

outcome<void> tar_writer::write_header(archive_entry* header, const packed_entry& entry) {
  const size_t begin = written_->size();
  auto r = archive_write_header(to_.get(), header);
  if (r != ARCHIVE_OK && r != ARCHIVE_WARN) return failed(entry.path); // a warning: the name is no UTF-8
  if (!entry.xattrs.empty() || archive_entry_sparse_count(header) > 0)
    written_->replace(begin, std::string::npos,
                      corrected_pax_header(std::string_view{*written_}.substr(begin), entry.path));
  return {};
}

outcome<void> tar_writer::write_data(const char* data, size_t size, const std::string& path) {
  return archive_write_data(to_.get(), data, size) < 0 ? failed(path) : pass_on_full_block();
}

outcome<void> tar_writer::pass_on_full_block() {
  if (written_->size() < compressor::block_size) return {};
  TRY(output_->write(std::exchange(*written_, {})));
  written_->reserve(compressor::block_size + 2 * write_block_size);
  return {};
}

outcome<void> tar_writer::write_content(int from, extent part, const std::string& path) {
  while (part.begin < part.end) {
    auto want = std::min(static_cast<size_t>(part.end - part.begin), block_.size());
    auto got = pread(from, block_.data(), want, part.begin);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return fail_errno(errno, "Cannot read \"" + path.substr(0, 200) + "\"");
    if (got == 0) return write_zeros(part, path); // it became shorter: the archive has promised so much
    TRY(write_data(block_.data(), static_cast<size_t>(got), path));
    part.begin += got;
  }
  return {};
}

// Of a hole the library only counts them.
outcome<void> tar_writer::write_zeros(extent part, const std::string& path) {
  static constexpr char zeros[write_block_size] = {};
  while (part.begin < part.end) {
    auto size = std::min(static_cast<size_t>(part.end - part.begin), sizeof zeros);
    TRY(write_data(zeros, size, path));
    part.begin += static_cast<off_t>(size);
  }
  return {};
}

outcome<void> tar_writer::finish() {
  if (archive_write_close(to_.get()) != ARCHIVE_OK) return failed("the archive");
  TRY(output_->write(std::move(*written_)));
  return output_->finish();
}

} // namespace troupe::unpack
