#include "backends/storage/ids/id_marker.hpp"

#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

namespace troupe {
namespace {

// A marker is one line of JSON. During a shift a line with the stage follows, and one with the journal's name.
constexpr const char *marker_attribute = "trusted.troupe.idmap", *marker_file = "idmap", *new_marker_file = "idmap.new";
constexpr std::string_view stage_words[] = {"", "scan", "first", "second", "done"};
constexpr std::string_view instance_journal = "idmap.journal", custom_journal_prefix = ".troupe-shift-";
constexpr const char* sync_suffix = ".sync";
constexpr size_t journal_random_bytes = 16;
constexpr long zfs_type = 0x2fc12fc1;

tl::unexpected<error> damaged_marker(const std::string& why) {
  return fail(fault::corrupt, "The volume's record of its ID map is damaged: " + why);
}

outcome<void> check_marker_call(bool succeeded) {
  return succeeded ? outcome<void>{} : fail_errno(errno, "Cannot record the volume's ID map");
}

bool is_journal_name(std::string_view name, bool is_custom) {
  if (!is_custom) return name == instance_journal;
  auto digits = custom_journal_prefix.size();
  return name.starts_with(custom_journal_prefix) && name.size() == digits + 2 * journal_random_bytes &&
         name.find_first_not_of("0123456789abcdef", digits) == name.npos;
}

} // namespace

outcome<marked_volume> marked_volume::open(const std::string& directory, bool is_custom) {
  auto opened = TRY(open_path(directory, O_RDONLY | O_DIRECTORY));
  return marked_volume{std::move(opened), is_custom};
}

outcome<id_marker> marked_volume::read() const {
  auto text = read_text();
  if (!text && text.error().code == fault::not_found) return id_marker{};
  if (!text) return tl::unexpected{text.error()};
  auto lines = split(*text, '\n');
  if (lines.size() != 1 && lines.size() != 3) return damaged_marker("its format is unknown");
  auto maps = parse_idmap_json(lines[0]);
  if (!maps) return damaged_marker(maps.error().message);
  if (lines.size() == 1) return id_marker{*maps};
  auto stage = std::find(std::begin(stage_words) + 1, std::end(stage_words), lines[1]);
  if (stage == std::end(stage_words) || !is_journal_name(lines[2], is_custom_))
    return damaged_marker("it names an unknown stage or journal");
  return id_marker{*maps, static_cast<shift_stage>(stage - stage_words), std::string{lines[2]}};
}

outcome<void> marked_volume::write(const id_marker& marker) const {
  auto stage = stage_words[static_cast<size_t>(marker.stage)];
  TRY(write_text(idmap_json(marker.maps) + '\n' + std::string{stage} + '\n' + marker.journal));
  return is_custom_ ? commit_zfs_attributes(marker.journal) : outcome<void>{};
}

outcome<void> marked_volume::finish(const id_maps& maps, const std::string& journal) const {
  TRY(write({maps, shift_stage::done, journal}));
  TRY(remove_journal(journal));
  return write_text(maps.uids.empty() ? "" : idmap_json(maps));
}

std::string marked_volume::new_journal_name() const {
  if (!is_custom_) return std::string{instance_journal};
  return std::string{custom_journal_prefix} + random_hex(journal_random_bytes);
}

outcome<void> marked_volume::write_journal(const std::string& name, const shift_journal& journal) const {
  TRY(create_file(name, encode_journal(journal)));
  return check_marker_call(fsync(directory_.get()) == 0);
}

outcome<shift_journal> marked_volume::read_journal(const std::string& name) const {
  auto bytes = read_file(name, shift_journal::bytes_max);
  return bytes ? decode_journal(*bytes) : fail(fault::corrupt, bytes.error().message);
}

outcome<void> marked_volume::remove_journal(const std::string& name) const {
  TRY(remove(name + sync_suffix));
  return remove(name);
}

outcome<shifted_tree> marked_volume::guest_tree(const std::string& journal) const {
  unique_fd top{open_below(directory_.get(), is_custom_ ? "." : "rootfs", O_RDONLY)};
  if (!top) return fail_errno(errno, "Cannot open the volume's root directory");
  return shifted_tree{std::move(top), is_custom_ ? journal : ""};
}

outcome<void> marked_volume::sync_tree(const std::string& journal) const {
  TRY(commit_zfs_attributes(journal));
  return syncfs(directory_.get()) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot sync the volume");
}

outcome<std::string> marked_volume::read_text() const {
  if (!is_custom_) return read_file(marker_file, XATTR_SIZE_MAX);
  std::string text(XATTR_SIZE_MAX, 0);
  auto size = fgetxattr(directory_.get(), marker_attribute, text.data(), text.size());
  if (size < 0) return fail_errno(errno == ENODATA || errno == ENOTSUP ? ENOENT : errno, "Cannot read the ID map");
  text.resize(static_cast<size_t>(size));
  return text;
}

// An empty text removes the marker.
outcome<void> marked_volume::write_text(const std::string& text) const {
  int directory = directory_.get();
  if (is_custom_) {
    int result = text.empty() ? fremovexattr(directory, marker_attribute)
                              : fsetxattr(directory, marker_attribute, text.data(), text.size(), 0);
    if (result != 0 && errno == ENOTSUP)
      return fail(fault::unsupported, "The volume cannot have shifted IDs, because its file system has no trusted "
                                      "extended attributes to record them in; use a pool on another file system");
    TRY(check_marker_call(result == 0));
  } else if (text.empty()) {
    TRY(remove(marker_file));
  } else {
    TRY(create_file(new_marker_file, text));
    auto replace = [&] { return renameat(directory, new_marker_file, directory, marker_file) == 0; };
    TRY(check_marker_call(replace() || (errno == EISDIR && remove(marker_file) && replace())));
  }
  return check_marker_call(fsync(directory) == 0);
}

outcome<std::string> marked_volume::read_file(const std::string& name, size_t bytes_max) const {
  struct stat facts {};
  auto failed = [&] { return fail_errno(errno, "Cannot read the volume's file " + name); };
  if (fstatat(directory_.get(), name.c_str(), &facts, AT_SYMLINK_NOFOLLOW) != 0) return failed();
  // A second link could be in the guest's reach.
  if (!S_ISREG(facts.st_mode) || facts.st_nlink > 1 || static_cast<size_t>(facts.st_size) > bytes_max)
    return damaged_marker(name + " is not a small regular file with one link");
  unique_fd file{openat(directory_.get(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
  return file ? read_all(file.get(), name) : failed();
}

outcome<void> marked_volume::create_file(const std::string& name, std::string_view content) const {
  TRY(remove(name));
  unique_fd file{openat(directory_.get(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  TRY(check_marker_call(static_cast<bool>(file)));
  TRY(write_all(file.get(), content, "the record of the volume's ID map"));
  return check_marker_call(fsync(file.get()) == 0);
}

// Looks first, because a read-only file system refuses to unlink even a missing name.
outcome<void> marked_volume::remove(const std::string& name) const {
  if (struct stat facts; fstatat(directory_.get(), name.c_str(), &facts, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT)
    return {};
  return remove_tree(directory_.get(), name);
}

// With xattr=sa, ZFS before 2.2 leaves extended attributes out of its intent log, and fsync and syncfs write only that
// log. Linking an O_TMPFILE file waits for the transaction group, which has everything.
outcome<void> marked_volume::commit_zfs_attributes(const std::string& journal) const {
  struct statfs facts {};
  TRY(check_marker_call(fstatfs(directory_.get(), &facts) == 0));
  if (facts.f_type != zfs_type) return {};
  auto name = journal + sync_suffix;
  TRY(remove(name));
  unique_fd file{openat(directory_.get(), ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600)};
  TRY(check_marker_call(file && linkat(file.get(), "", directory_.get(), name.c_str(), AT_EMPTY_PATH) == 0));
  return remove(name);
}

} // namespace troupe
