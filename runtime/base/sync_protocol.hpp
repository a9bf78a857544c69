#pragma once

// The SFTP extension by which troupe-migrate updates a tree or a disk. docs/internals/troupe-migrate.md describes the
// requests. Both ends use this header, and the helpers that serve it link no library.

#include "runtime/base/sftp_packet.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <climits>
#include <cstring>
#include <map>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace troupe::files::sync {

inline constexpr std::string_view extension = "sync@troupe";
inline constexpr size_t block_bytes = 256 << 10, digest_bytes = 16;
inline constexpr uint64_t digest_range_max = 256 * block_bytes;

enum class request : uint8_t { list = 1, entry, write, digests, remove, link, flush };

/// A directory entry with all of its metadata that is copied.
struct entry {
  uint32_t mode = 0, uid = 0, gid = 0, nanoseconds = 0;
  uint64_t seconds = 0, size = 0; // the size of a regular file, else 0
  std::string target = {};        // of a symbolic link
  std::map<std::string, std::string> attributes = {};
  bool operator==(const entry&) const = default;
};

/// Other extended attributes belong to the host, such as SELinux labels and those of overlayfs.
inline bool is_copied_attribute(std::string_view name) {
  return name.starts_with("user.") || name.starts_with("system.posix_acl_") || name == "security.capability";
}

inline void put_entry(sftp::writer& out, const entry& it) {
  out.u32(it.mode).u32(it.uid).u32(it.gid).u32(it.nanoseconds).u64(it.seconds).u64(it.size).text(it.target);
  out.u32(it.attributes.size());
  for (auto& [name, value] : it.attributes) out.text(name).text(value);
}

inline entry get_entry(sftp::reader& in) {
  entry out{in.u32(), in.u32(), in.u32(), in.u32(), in.u64(), in.u64(), std::string{in.text()}};
  for (auto count = in.u32(); count > 0 && in.good(); --count) {
    std::string name{in.text()};
    out.attributes[name] = in.text();
  }
  return out;
}

/// Reads the entry of that name in the working directory, and follows no link. Returns an errno.
inline int read_entry(const char* name, struct stat& facts, entry& out) {
  static thread_local char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
  if (::lstat(name, &facts) != 0) return errno;
  out = {facts.st_mode,
         facts.st_uid,
         facts.st_gid,
         static_cast<uint32_t>(facts.st_mtim.tv_nsec),
         static_cast<uint64_t>(facts.st_mtim.tv_sec),
         S_ISREG(facts.st_mode) ? static_cast<uint64_t>(facts.st_size) : 0};
  if (S_ISLNK(facts.st_mode)) {
    auto size = ::readlink(name, value, PATH_MAX);
    if (size < 0) return errno;
    out.target.assign(value, static_cast<size_t>(size));
    return 0;
  }
  auto listed = ::llistxattr(name, names, sizeof names);
  if (listed < 0) return errno == ENOTSUP ? 0 : errno;
  for (auto each : split_nonempty({names, static_cast<size_t>(listed)}, '\0')) {
    if (!is_copied_attribute(each)) continue;
    std::string attribute{each};
    auto size = ::lgetxattr(name, attribute.c_str(), value, sizeof value);
    if (size < 0 && errno != ENODATA) return errno;
    if (size >= 0) out.attributes[attribute].assign(value, static_cast<size_t>(size));
  }
  return 0;
}

inline bool is_zeros(std::string_view data) {
  return data.empty() || (data[0] == 0 && std::memcmp(data.data(), data.data() + 1, data.size() - 1) == 0);
}

/// The client chooses a random seed, so that nobody can prepare two blocks with one digest. Zeros have a digest of
/// zeros.
inline std::string digest_of(std::string_view block, uint64_t seed) {
  XXH128_canonical_t out{};
  if (!is_zeros(block)) XXH128_canonicalFromHash(&out, XXH3_128bits_withSeed(block.data(), block.size(), seed));
  return {reinterpret_cast<const char*>(out.digest), digest_bytes};
}

/// Fills the buffer; what lies beyond the end of the file reads as zeros. Returns an errno.
inline int read_padded(int file, uint64_t offset, char* into, size_t size) {
  for (size_t done = 0; done < size;) {
    auto got = ::pread(file, into + done, size - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno != EINTR) return errno;
    if (got == 0) return std::memset(into + done, 0, size - done), 0;
    done += static_cast<size_t>(std::max<ssize_t>(got, 0));
  }
  return 0;
}

/// Whether the range is known to hold no data. Block devices do not tell.
inline bool is_hole(int file, uint64_t offset, uint64_t size) {
  auto data = ::lseek(file, static_cast<off_t>(offset), SEEK_DATA);
  return data < 0 ? errno == ENXIO : static_cast<uint64_t>(data) >= offset + size;
}

/// The arguments of `request::digests` follow in `in`. Returns an errno.
inline int answer_digests(int file, sftp::reader& in, std::string& out) {
  auto seed = in.u64(), offset = in.u64(), size = in.u64();
  if (!in.good() || size > digest_range_max || offset > LLONG_MAX - size) return EINVAL;
  std::string block;
  for (auto end = offset + size; offset < end; offset += block_bytes) {
    auto part = std::min<uint64_t>(block_bytes, end - offset);
    block.resize(is_hole(file, offset, part) ? 0 : part);
    if (int number = read_padded(file, offset, block.data(), block.size())) return number;
    out += digest_of(block, seed);
  }
  return 0;
}

/// The same for `request::write`. Nothing is written beyond `limit`.
inline int answer_write(int file, sftp::reader& in, uint64_t limit = LLONG_MAX) {
  auto offset = in.u64();
  auto data = in.text();
  if (!in.good()) return EINVAL;
  if (offset > limit || data.size() > limit - offset) return ENOSPC;
  while (!data.empty()) {
    auto put = ::pwrite(file, data.data(), data.size(), static_cast<off_t>(offset));
    if (put < 0 && errno == EINTR) continue;
    if (put <= 0) return put == 0 ? EIO : errno;
    data.remove_prefix(static_cast<size_t>(put));
    offset += static_cast<uint64_t>(put);
  }
  return 0;
}

inline sftp::writer reply(uint32_t id, int number, std::string_view result) {
  sftp::writer out{sftp::kind::extended_reply};
  out.u32(id).u32(static_cast<uint32_t>(number)).text(result);
  return out;
}

} // namespace troupe::files::sync
