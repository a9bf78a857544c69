#include "backends/image/helper/archive_stream.hpp"
#include "backends/image/helper/pax_attributes.hpp"
#include "backends/image/helper/sources.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <cerrno>
#include <memory>
#include <sys/stat.h>

namespace troupe::unpack {
namespace {

struct tar_input {
  archive_stream stream;
  bool pads = false;
  uint64_t size = 0;                   // so far
  std::exception_ptr thrown = nullptr; // it must not pass through the library
  omissions partial_acls = {};
};

la_ssize_t read_block(archive* from, void* state, const void** out) {
  auto& in = *static_cast<tar_input*>(state);
  try {
    auto bytes = in.stream.next();
    if (bytes) {
      static constexpr char zeros[512] = {};
      if (bytes->empty() && in.pads) bytes = std::string_view{zeros, -in.size % sizeof zeros};
      in.size += bytes->size();
      *out = bytes->data();
      return static_cast<la_ssize_t>(bytes->size());
    }
    archive_set_error(from, EIO, "%s", bytes.error().message.c_str());
  } catch (const std::bad_alloc&) {
    in.thrown = std::current_exception();
  }
  return -1;
}

using reader = std::unique_ptr<archive, decltype(&archive_read_free)>;

tl::unexpected<error> broken(const std::string& why) { return fail(fault::invalid, "The archive is broken: " + why); }

tl::unexpected<error> broken(archive* from) {
  const char* why = archive_error_string(from);
  return broken(why ? why : "unknown format");
}

outcome<void> open_reader(archive* from, tar_input& in) {
  // ARCHIVE_WARN would mean that an external program does the work; all these are built in.
  for (auto* support :
       {archive_read_support_filter_gzip, archive_read_support_filter_xz, archive_read_support_filter_lzma,
        archive_read_support_filter_zstd, archive_read_support_filter_bzip2, archive_read_support_filter_lz4,
        archive_read_support_filter_lzip, archive_read_support_format_tar})
    if (support(from) != ARCHIVE_OK) return fail(fault::unsupported, "This libarchive lacks a built-in decompressor");
  if (archive_read_open2(from, &in, nullptr, read_block, nullptr, nullptr) != ARCHIVE_OK) return broken(from);
  return {};
}

entry_kind kind_of(archive_entry* e) {
  if (archive_entry_hardlink(e)) return entry_kind::hardlink;
  switch (archive_entry_filetype(e)) {
    case AE_IFREG:
      return entry_kind::file;
    case AE_IFDIR:
      return entry_kind::directory;
    case AE_IFLNK:
      return entry_kind::symlink;
    case AE_IFIFO:
      return entry_kind::fifo;
    case AE_IFCHR:
      return archive_entry_rdev(e) == 0 ? entry_kind::whiteout : entry_kind::device;
    case AE_IFBLK:
      return entry_kind::device;
    default:
      return entry_kind::skipped;
  }
}

// The process must stay in the locale "C". libarchive then fails to convert a name that is not ASCII, warns, and
// returns its bytes. With UTF-8 it would compose accents, and two different names could become one.
std::string_view bytes_of(const char* name) { return name ? name : ""; }

archive_entry_facts facts_of(archive_entry* e) {
  archive_entry_facts out;
  out.kind = kind_of(e);
  out.path = bytes_of(archive_entry_pathname(e));
  if (out.kind == entry_kind::hardlink) out.link = bytes_of(archive_entry_hardlink(e));
  if (out.kind == entry_kind::symlink) out.link = bytes_of(archive_entry_symlink(e));
  auto size = archive_entry_size(e);
  out.size = size > 0 ? static_cast<uint64_t>(size) : 0;
  return out;
}

outcome<attributes> attributes_of(archive_entry* e) {
  attributes out;
  auto uid = archive_entry_uid(e), gid = archive_entry_gid(e);
  if (uid < 0 || gid < 0 || uid >= UINT32_MAX || gid >= UINT32_MAX)
    return fail(fault::invalid, "The archive has a file whose owner is out of range, \"" +
                                    std::string{bytes_of(archive_entry_pathname(e)).substr(0, 200)} + '"');
  out.uid = static_cast<uint32_t>(uid);
  out.gid = static_cast<uint32_t>(gid);
  out.mode = archive_entry_perm(e) & 07777;
  out.type = archive_entry_filetype(e);
  out.device = archive_entry_rdev(e);
  out.modified = {archive_entry_mtime(e), archive_entry_mtime_nsec(e)};
  return out;
}

outcome<void> copy_data(archive* from, tree_sink& sink) {
  const void* data;
  size_t size;
  la_int64_t offset;
  for (;;) {
    auto r = archive_read_data_block(from, &data, &size, &offset);
    if (r == ARCHIVE_EOF) return {};
    if (r != ARCHIVE_OK) return broken(from);
    if (offset < 0) return fail(fault::invalid, "The archive is broken: a negative offset");
    if (auto ok = sink.write(static_cast<uint64_t>(offset), static_cast<const char*>(data), size); !ok) return ok;
  }
}

outcome<void> take(archive* from, archive_entry* e, entry_judge& judge, omissions& partial_acls) {
  auto facts = facts_of(e);
  auto verdict = judge.judge(facts);
  if (!verdict) return tl::unexpected{verdict.error()};
  if (!*verdict) return {};
  auto& [at, to, keeps_owner] = **verdict;
  auto attrs = attributes_of(e);
  if (!attrs) return tl::unexpected{attrs.error()};
  if (!read_pax_attributes(e, *attrs)) partial_acls.add(at.path);
  if (!keeps_owner) own_by_daemon(at.path, *attrs);
  if (auto ok = emit(*to, facts.kind, at, *attrs, facts.size); !ok || facts.kind != entry_kind::file) return ok;
  if (to->wants_data(at.path))
    if (auto ok = copy_data(from, *to); !ok) return ok;
  return to->end_file(*attrs);
}

outcome<void> walk_entries(tar_input& in, entry_judge& judge, tar_end end) {
  reader from{archive_read_new(), archive_read_free};
  if (!from) return fail(fault::too_large, "Not enough memory to read the image");
  if (auto ok = open_reader(from.get(), in); !ok) return ok;
  for (archive_entry* e = nullptr; !judge.satisfied();) {
    auto r = archive_read_next_header(from.get(), &e);
    if (r == ARCHIVE_EOF) {
      bool has_mark = archive_filter_bytes(from.get(), 0) > archive_read_header_position(from.get());
      if (!has_mark && end == tar_end::marked) return broken("it is truncated");
      auto verified = in.stream.verify_end();
      return verified ? verified : broken(verified.error().message);
    }
    if (r != ARCHIVE_OK && r != ARCHIVE_WARN) return broken(from.get());
    if (auto ok = take(from.get(), e, judge, in.partial_acls); !ok) return ok;
  }
  return {};
}

} // namespace

outcome<std::optional<entry_judge::verdict>> image_judge::judge(const archive_entry_facts& entry) {
  auto where = rules_.admit(form_, entry);
  if (!where) return tl::unexpected{where.error()};
  if (!*where) return std::nullopt;
  return verdict{std::move(**where), &sink_};
}

outcome<void> walk_tar(const archive_file& file, entry_judge& judge, report& to, tar_end end) {
  tar_input in{{file, to}, end == tar_end::unpadded};
  auto walked = walk_entries(in, judge, end);
  if (in.thrown) std::rethrow_exception(in.thrown);
  to.skipped("grants in ACLs that have a name but no ID; create the archive with tar --xattrs", in.partial_acls);
  return walked;
}

} // namespace troupe::unpack
