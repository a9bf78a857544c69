#include "backends/storage/managed/file_systems.hpp"

#include "backends/host/program_versions.hpp"
#include "backends/storage/btrfs/btrfs_format.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <sys/ioctl.h>
#include <sys/statfs.h>

namespace troupe {
namespace {

constexpr auto ext4_resize = _IOW('f', 16, uint64_t); // EXT4_IOC_RESIZE_FS, which Debian 12's headers lack

// Tenants may set the options. These would reach other devices of the host, stop the host, or break the volume.
bool are_block_options(std::string_view value) {
  constexpr std::string_view refused =
      "ro remount bind rbind move loop device subvol subvolid logdev rtdev journal_dev "
      "journal_path fatal_errors sb noload norecovery";
  return !has_control_characters(value) && std::ranges::none_of(split(value, ','), [&](std::string_view word) {
    return word.empty() || word == "errors=panic" || has_word(refused, word.substr(0, word.find('=')));
  });
}

} // namespace

constexpr value_form block_mount_options{
    "string", "comma-separated mount options that name no other device or subvolume, without ro and errors=panic",
    are_block_options};

std::string ext4_options_for_zeroed() {
  return is_older(version_of_program("mkfs.ext4"), "1.47") ? "nodiscard,lazy_itable_init=1,lazy_journal_init=1"
                                                           : "nodiscard,assume_storage_prezeroed=1";
}

outcome<void> create_file_system(const std::string& type, const std::string& device, bool is_zeroed, int lock) {
  std::vector<std::string> words{"mkfs." + type, "-q"};
  if (type == "ext4")
    words.insert(words.end(),
                 {"-F", "-m", "0", "-b", "4096", "-E", is_zeroed ? ext4_options_for_zeroed() : "nodiscard"});
  else
    words.insert(words.end(), {"-f", "-K"});
  words.push_back(device);
  return run_program(std::move(words), {lock}).map([](auto&&) {});
}

std::string mount_options_for(const std::string& type, const config_map& options, bool read_only) {
  std::string out{type.empty() ? "" : get(options, block_mount_options_key.key, block_mount_options_key.fallback)};
  if (type == "xfs") out += ",nouuid"; // clones have the UUID of their origin
  if (type == "btrfs") out += ",user_subvol_rm_allowed";
  return read_only ? out + ",ro" : out;
}

outcome<void> grow_file_system(const std::string& type, const std::string& mount_point, uint64_t bytes, int lock) {
  if (type == "btrfs") return fill_device(mount_point);
  if (type == "xfs") return run_program({"xfs_growfs", "-d", mount_point}, {lock}).map([](auto&&) {});
  auto root = TRY(open_directory(mount_point));
  struct statfs facts {};
  uint64_t blocks = fstatfs(root.get(), &facts) == 0 ? bytes / static_cast<uint64_t>(facts.f_bsize) : 0;
  if (blocks > 0 && ioctl(root.get(), ext4_resize, &blocks) == 0) return {};
  return fail_errno(errno, "Cannot enlarge the file system on " + mount_point);
}

// A snapshot that was taken during an fsync has a log, which btrfstune refuses. The snapshot was synced before it.
outcome<void> renew_btrfs_uuid(const std::string& device, int lock) {
  if (run_program({"btrfstune", "-f", "-m", device}, {lock})) return {};
  TRY(run_program({"btrfs", "rescue", "zero-log", device}, {lock}));
  return run_program({"btrfstune", "-f", "-m", device}, {lock}).map([](auto&&) {});
}

uint64_t least_size_of(const std::string& type) { return (type == "xfs" ? 300u : type == "btrfs" ? 128u : 8u) << 20; }

} // namespace troupe
