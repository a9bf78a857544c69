#include "backends/image/helper/confine_program.hpp"

#include "backends/image/helper/confine.hpp"
#include "messages/try.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::unpack {
namespace {

using namespace confinement;

constexpr uid_t converter_user = 4294967042; // far above any range that is ever mapped or handed out
constexpr gid_t converter_group = 0;
constexpr rlim_t memory_max = rlim_t{2} << 30;
constexpr rlim_t threads_max = 512; // of all conversions together

/// Closes the two descriptors, which would lead back into the host's tree.
outcome<void> enter_converter_root(unique_fd source, unique_fd target) {
  if (access(converter_path, X_OK) != 0)
    return fail(fault::unsupported, "Disks cannot be converted: qemu-img is not installed on this host");
  auto root = TRY(new_mount("tmpfs", {{"size", "64k"}}, MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV));
  auto mounts = TRY(copy_host_paths(root, {"/usr/lib", "/usr/lib64", "/lib", "/lib64"}));
  auto add = [&](const char* path, outcome<unique_fd> copy) {
    return std::move(copy).map([&](unique_fd mount) { mounts.push_back({path, std::move(mount)}); });
  };
  constexpr auto disk = data_attributes | MOUNT_ATTR_NOSYMFOLLOW;
  TRY(add(converter_path, copy_mount(AT_FDCWD, converter_path, system_attributes)));
  TRY(add("/dev/null", copy_mount(AT_FDCWD, "/dev/null", MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NOEXEC)));
  TRY(add(source_path, copy_mount(source.get(), "", disk | MOUNT_ATTR_RDONLY)));
  TRY(add(target_path, copy_mount(target.get(), "", disk)));
  return enter_root(root, mounts);
}

} // namespace

outcome<void> confine_converter(unique_fd source, unique_fd target, uint64_t bytes_max) {
  umask(0);
  const pid_t parent = getppid();
  TRY(enter_converter_root(std::move(source), std::move(target)));
  TRY(limit({.file_size = bytes_max, .files = 256, .memory = memory_max, .processes = threads_max}));
  TRY(drop_rights(converter_user, converter_group, {}));
  TRY(die_with(parent));
  return allow_program_calls_only();
}

} // namespace troupe::unpack
