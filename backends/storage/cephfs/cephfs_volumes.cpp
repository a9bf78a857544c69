#include "backends/host/replace_file.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/cephfs/write_barrier.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/volume_labels.hpp"
#include "backends/storage/volume_tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <climits>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <sys/xattr.h>

namespace troupe {
namespace {

using volume_content = cephfs_driver::content;

// From any directory of a member's layout.
constexpr std::string_view up_to_the_mount = "../../../";

class new_cephfs_volume final : public new_volume {
public:
  new_cephfs_volume(staged_volume link, std::string directory, write_barrier written,
                    std::function<outcome<void>(staged_volume)> publish)
      : link_{std::move(link)}, directory_{std::move(directory)}, written_{std::move(written)}, publish_{std::move(
                                                                                                    publish)} {}

  const std::string& directory() const override { return directory_; }
  outcome<unique_fd> create_disk(uint64_t) override { return fail(fault::unsupported, "A cephfs pool holds no disks"); }
  outcome<void> publish() override {
    return written_.sync().and_then([&] { return publish_(std::move(link_)); });
  }

private:
  staged_volume link_;
  const std::string directory_;
  const write_barrier written_;
  const std::function<outcome<void>(staged_volume)> publish_;
};

// A volume's own directory stays for as long as it has its files or a snapshot.
outcome<void> free_content(const std::string& root, const volume_content& what) {
  auto path = root + '/' + what.own_directory();
  auto own = open_directory(path);
  if (!own) return own.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{own.error()};
  if (what.snapshot.empty())
    TRY(remove_tree(own->get(), "files"));
  else if (rmdir((path + "/.snap/" + what.snapshot).c_str()) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot remove a snapshot of " + path);
  if (faccessat(own->get(), "files", F_OK, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT) return {};
  for (auto names = TRY(read_names(path)); auto& name : names) TRY(remove_tree(own->get(), name));
  if (rmdir(path.c_str()) == 0 || errno == ENOENT || errno == ENOTEMPTY) return {};
  return fail_errno(errno, "Cannot remove " + path);
}

} // namespace

outcome<void> set_ceph_attribute(const std::string& path, const char* name, const std::string& value) {
  if (setxattr(path.c_str(), name, value.data(), value.size(), 0) == 0) return {};
  return fail_errno(errno, std::string{"Cannot set "} + name + " in the CephFS");
}

outcome<volume_content> volume_content::read(const std::string& link) {
  char text[PATH_MAX];
  auto size = readlink(link.c_str(), text, sizeof text);
  if (size < 0) return fail_errno(errno, "Cannot find the storage volume " + link);
  std::string_view target{text, static_cast<size_t>(size)};
  auto parts = split(target, '/');
  parts.resize(7);
  content out{std::string{parts[4]}, std::string{parts[6]}};
  if (is_uuid(out.key) && (out.snapshot.empty() || is_uuid(out.snapshot)) &&
      target == std::string{up_to_the_mount} + out.files())
    return out;
  return fail(fault::corrupt, "The link " + link + " does not lead to a storage volume");
}

outcome<void> cephfs_driver::check_kind(const volume_id& id) {
  return id.kind == "custom" ? check_volume_id(id)
                             : fail(fault::unsupported, "A cephfs pool holds only custom file system volumes");
}

outcome<volume_content> cephfs_driver::content_of(const volume_id& id) const {
  TRY(require_up());
  if (!TRY(layout().exists(id))) return fail(fault::not_found, "The storage volume " + id.name + " does not exist");
  return content::read(layout().path(id));
}

root_mount cephfs_driver::mounted(const content& what) const {
  return volume_at({"custom", ""}, root_ + '/' + what.files());
}

// The link is on disk before what it leads to, so a crash leaks nothing.
outcome<staged_volume> cephfs_driver::stage(const content& what) const {
  auto staged = TRY(layout().stage());
  if (symlink((std::string{up_to_the_mount} + what.files()).c_str(), staged.path.c_str()) != 0)
    return fail_errno(errno, "Cannot create " + staged.path);
  TRY(sync_folder(layout().incomplete()));
  return staged;
}

outcome<std::pair<staged_volume, volume_content>> cephfs_driver::stage_snapshot(const content& of) const {
  content taken{of.key, make_uuid_v4()};
  auto staged = TRY(stage(taken));
  TRY(TRY(write_barrier::begin(mounted(of).path)).sync());
  if (mkdir((root_ + '/' + of.own_directory() + "/.snap/" + taken.snapshot).c_str(), 0700) == 0)
    return std::pair{std::move(staged), std::move(taken)};
  if (errno == EMLINK)
    return fail(fault::too_large, "The volume has as many snapshots as Ceph's mds_max_snaps_per_dir allows");
  return fail_errno(errno, "Cannot take a CephFS snapshot");
}

outcome<void> cephfs_driver::publish(staged_volume staged, const volume_id& id) const {
  TRY(layout().publish(std::move(staged), id));
  name_as_lxd(id, TRY(content_of(id)), true);
  return layout().sync(id);
}

// Another member may have a volume of that name for a moment, so only our own link is removed.
void cephfs_driver::name_as_lxd(const volume_id& id, const content& what, bool is_there) const {
  if (is_snapshot_volume(id)) return;
  std::filesystem::path link = root_ + "/custom/" + id.name, target = "../" + what.files();
  std::error_code ignored;
  if (is_there || std::filesystem::read_symlink(link, ignored) == target) unlink(link.c_str());
  if (is_there) std::filesystem::create_symlink(target, link, ignored);
}

outcome<std::vector<volume_id>> cephfs_driver::list() {
  return require_up().and_then([&] { return layout().list(); });
}

// Ceph allows no snapshot inside a subvolume. One that a guest had taken would keep the volume from being deleted.
outcome<new_volume_ptr> cephfs_driver::begin_volume(const volume_id& id, const volume_request& request) {
  TRY(check_kind(id));
  TRY(require_up());
  if (TRY(layout().is_made(id))) return nullptr;
  content made{make_uuid_v4()};
  auto staged = TRY(stage(made));
  auto own = root_ + '/' + made.own_directory(), files = mounted(made).path;
  for (auto& directory : {own, files})
    if (mkdir(directory.c_str(), 0700) != 0) return fail_errno(errno, "Cannot create " + directory);
  TRY(set_ceph_attribute(own, "ceph.dir.subvolume", "1"));
  auto written = TRY(write_barrier::begin(files));
  if (request.base) TRY(copy_files(TRY(use(*request.base)), files, nested_subvolumes::flatten));
  return std::make_unique<new_cephfs_volume>(std::move(staged), files, std::move(written),
                                             [this, id](staged_volume link) { return publish(std::move(link), id); });
}

outcome<void> cephfs_driver::create_volume(const volume_id& id, const volume_request& request) {
  return fill_volume(
      id, [&](new_volume& into) { return make_root(into.directory(), id); }, request);
}

// CephFS has no clones, so only the snapshot of a live volume shares data.
outcome<void> cephfs_driver::clone_volume(const volume_id& source, const volume_id& target, const volume_request&) {
  TRY(check_kind(target));
  TRY(require_up());
  if (TRY(layout().is_made(target))) return {};
  if (is_snapshot_volume(target) && !is_snapshot_volume(source))
    return publish(std::move(TRY(stage_snapshot(TRY(content_of(source)))).first), target);
  auto from = TRY(use_copy(source));
  return fill_volume(target,
                     [&](new_volume& into) { return copy_files(from, into.directory(), nested_subvolumes::flatten); });
}

outcome<void> cephfs_driver::rename_volume(const volume_id& from, const volume_id& to) {
  TRY(require_up());
  TRY(layout().rename(from, to));
  if (auto renamed = content_of(to)) {
    name_as_lxd(from, *renamed, false);
    name_as_lxd(to, *renamed, true);
  }
  return layout().sync(to);
}

outcome<void> cephfs_driver::destroy_volume(const volume_id& id) {
  TRY(require_up());
  auto link = TRY(layout().discard(id));
  if (link.empty()) return {};
  if (auto gone = content::read(link)) name_as_lxd(id, *gone, false);
  return layout().sync(id);
}

outcome<void> cephfs_driver::empty_trash() {
  TRY(require_up());
  TRY(layout().require_made());
  for (auto names = TRY(layout().leftovers()); auto& name : names)
    static_cast<void>(staged_volume{layout().incomplete() + '/' + name, layout().trash() + '/' + name});
  outcome<void> first;
  for (auto names = TRY(layout().trash_entries()); auto& name : names) {
    auto link = layout().trash() + '/' + name;
    auto freed = content::read(link).and_then([&](const content& what) { return free_content(root_, what); });
    if (freed) unlink(link.c_str());
    if (first && !freed && freed.error().code != fault::not_found) first = freed;
  }
  return first;
}

std::string cephfs_driver::maker_of(const volume_id& id) const {
  return is_up_ ? layout().maker_of(id) : std::string{anybody};
}

// A guest sees a snapshot under another path. After it has used that one, the kernel fails the next lookup of ours.
outcome<root_mount> cephfs_driver::use(const volume_id& id) {
  auto out = mounted(TRY(content_of(id)));
  if (is_snapshot_volume(id)) static_cast<void>(open_directory(out.path));
  return out;
}

outcome<root_mount> cephfs_driver::use_copy(const volume_id& id) {
  if (is_snapshot_volume(id)) return use(id);
  auto [link, taken] = TRY(stage_snapshot(TRY(content_of(id))));
  auto out = mounted(taken);
  out.loan = {this, [held = std::make_shared<staged_volume>(std::move(link)), place = place_,
                     has_trash = has_trash_](const void*) mutable {
                auto drop = [last = std::move(held), has_trash]() mutable {
                  static_cast<void>(staged_volume{std::move(*last)});
                  *has_trash = true;
                };
                place.aside ? place.aside(drop) : drop();
              }};
  return out;
}

outcome<void> cephfs_driver::limit_volume(const volume_id& id, uint64_t bytes) {
  auto what = TRY(content_of(id));
  if (is_snapshot_volume(id)) return {};
  auto own = root_ + '/' + what.own_directory();
  TRY(set_ceph_attribute(own, "ceph.quota.max_bytes", std::to_string(bytes)));
  return sync_folder(own);
}

outcome<uint64_t> cephfs_driver::usage(const volume_id& id) {
  auto files = TRY(use(id)).path;
  char text[32];
  auto size = getxattr(files.c_str(), "ceph.dir.rbytes", text, sizeof text);
  if (size < 0) return fail_errno(errno, "Cannot get the usage of " + files);
  return parse_number<uint64_t>({text, static_cast<size_t>(size)}).value_or(0);
}

volume_labels cephfs_driver::labels() const { return volume_labels{layout().labels()}; }

} // namespace troupe
