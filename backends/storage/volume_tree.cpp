#include "backends/storage/volume_tree.hpp"

#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/mount.h>

namespace troupe {
namespace {

std::string through(const unique_fd& fd) { return "/proc/self/fd/" + std::to_string(fd.get()); }

// By descriptors: paths of volumes may hold ',' or ':'.
outcome<unique_fd> mount_overlay(const root_mount& root) {
  auto upper = open_directory(root.upper), lower = open_directory(root.lower);
  if (!upper) return tl::unexpected{upper.error()};
  if (!lower) return tl::unexpected{lower.error()};
  unique_fd context{fsopen("overlay", FSOPEN_CLOEXEC)};
  auto layers = through(*upper) + ':' + through(*lower);
  if (!context || fsconfig(context.get(), FSCONFIG_SET_STRING, "lowerdir", layers.c_str(), 0) != 0 ||
      fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0)
    return fail_errno(errno, "Cannot mount the overlay of " + root.path);
  unique_fd mount{fsmount(context.get(), FSMOUNT_CLOEXEC, MOUNT_ATTR_RDONLY | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOSUID)};
  if (!mount) return fail_errno(errno, "Cannot mount the overlay of " + root.path);
  return mount;
}

outcome<unique_fd> open_overlay(const root_mount& root) {
  auto mount = mount_overlay(root);
  if (!mount) return mount;
  unique_fd top{openat(mount->get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!top) return fail_errno(errno, "Cannot open the overlay of " + root.path);
  return top;
}

} // namespace

outcome<unique_fd> open_volume_tree(const root_mount& root) {
  return root.lower.empty() ? open_directory(root.path) : open_overlay(root);
}

outcome<unique_fd> open_volume_mount(const root_mount& root) {
  if (!root.disk.empty()) return fail(fault::unsupported, "Virtual machines cannot be sent by rsync yet");
  return root.lower.empty() ? open_directory(root.path) : mount_overlay(root);
}

outcome<void> copy_files(const root_mount& from, const std::string& directory, nested_subvolumes subvolumes,
                         const cancel_token* stop) {
  auto tree = TRY(open_volume_tree(from));
  return copy_tree(through(tree) + "/.", directory, subvolumes, {from.disk.empty() ? "" : root_disk_name, stop});
}

outcome<void> copy_contents(const root_mount& from, new_volume& into, const cancel_token* stop) {
  if (!from.path.empty() && !into.directory().empty())
    TRY(copy_files(from, into.directory(), nested_subvolumes::keep, stop));
  if (from.disk.empty()) return {};
  auto source = TRY(open_disk_at_rest(from.disk, false));
  auto target = TRY(into.create_disk(TRY(disk_size(source))));
  return copy_disk(source, target, stop);
}

outcome<void> pass_on_idmap(const root_mount& from, const new_volume& into, const volume_id& target) {
  if (!from.idmap || !from.disk.empty()) return {};
  return write_disk_idmap(into.directory(), target.kind == "custom", *from.idmap);
}

outcome<void> copy_between(storage_driver& from, const volume_id& source, storage_driver& to, const volume_id& target,
                           volume_request request, const cancel_token* stop) {
  TRY(from.check_exportable(source));
  auto root = TRY(from.use(source));
  request.is_vm = !root.disk.empty();
  if (request.size == 0 && !request.is_vm && to.traits().mounts) request.content = TRY(from.usage(source));
  auto fill = [&](new_volume& into) {
    return copy_contents(root, into, stop).and_then([&] { return pass_on_idmap(root, into, target); });
  };
  return to.fill_volume(target, fill, request);
}

outcome<void> copy_with_empty_disk(storage_driver& from, const volume_id& source, storage_driver& to,
                                   const volume_id& target, volume_request request) {
  auto root = TRY(from.use(source));
  request.is_vm = true;
  auto fill = [&](new_volume& into) -> outcome<void> {
    TRY(copy_files(root, into.directory(), nested_subvolumes::flatten));
    return into.create_disk(TRY(root_disk_size(root.disk))).map([](auto&&) {});
  };
  return to.fill_volume(target, fill, request);
}

} // namespace troupe
