#include "backends/storage/ceph/ceph_disks.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/ceph/ceph_calls.hpp"
#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/ceph/cephfs_mounter.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_layout.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

constexpr std::string_view rbd_record_suffix = ".rbd";

/// One source. Its place in the directory is a mount point, or the record of a mapping.
struct disk_slot {
  std::mutex changing;
  std::weak_ptr<const void> loan;
  std::string path;
};

// Slots stay until the daemon ends. There is one for each source that an administrator has ever named.
disk_slot& slot_at(const std::string& place) {
  static std::mutex mutex;
  static std::map<std::string, disk_slot> all;
  std::lock_guard lock{mutex};
  return all[place];
}

std::string_view without_scheme(std::string_view source) { return source.substr(source.find(':') + 1); }

struct mapping_record {
  ceph_site site;
  std::string image, client; // the client is empty while the image is being mapped

  static mapping_record read(const std::string& place) {
    auto in = try_parse_json(read_whole_file(place).value_or(""));
    if (!in.is_object()) return {};
    return {{in.value("cluster", ""), in.value("user", ""), in.value("pool", "")},
            in.value("image", ""),
            in.value("client", "")};
  }
  outcome<void> write(const std::string& place) const {
    return replace_file(place, dump_json(nlohmann::json{{"cluster", site.cluster},
                                                        {"user", site.user},
                                                        {"pool", site.pool},
                                                        {"image", image},
                                                        {"client", client}}));
  }
  /// Mappings that an administrator has made have other clients.
  std::vector<rbd_mapping> mappings() const {
    auto all = image.empty() ? std::vector<rbd_mapping>{} : host_rbd_mapper().mappings(site, image);
    std::erase_if(all, [&](auto& each) { return !client.empty() && each.client != client; });
    return all;
  }
};

outcome<void> unmap_disk(const std::string& place) {
  for (auto& each : mapping_record::read(place).mappings()) TRY(host_rbd_mapper().unmap(each));
  unlink(place.c_str());
  return {};
}

outcome<std::string> map_disk(const std::string& place, const ceph_disk& disk) {
  auto before = mapping_record::read(place);
  if (auto found = before.mappings(); !before.client.empty() && !found.empty()) return found.front().node;
  if (!host_rbd_mapper().is_supported())
    return fail(fault::unsupported, "A source ceph: needs the package ceph-common, and a kernel with RBD");
  TRY(unmap_disk(place));
  auto names = without_scheme(disk.source);
  std::string image{names.substr(names.find('/') + 1)};
  mapping_record record{{disk.cluster, disk.user, std::string{names.substr(0, names.find('/'))}}, {}, {}};
  ceph_calls calls{{}, ceph_calls::config_for(record.site)};
  record.image =
      TRY(calls.ask("describe", {{"name", image}}, "Cannot open the RBD image " + std::string{names})).at("id");
  TRY(record.write(place));
  auto mapping = TRY(host_rbd_mapper().map(calls, record.image, -1));
  record.client = mapping.client;
  TRY(record.write(place));
  return mapping.node;
}

outcome<std::string> mount_disk(const std::string& place, const ceph_disk& disk) {
  if (is_mount_point(place)) return place;
  if (!host_cephfs_mounter().is_supported())
    return fail(fault::unsupported, "A source cephfs: needs the package ceph-common, and a kernel with CephFS");
  if (mkdir(place.c_str(), 0700) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + place);
  TRY(host_cephfs_mounter().mount(cephfs_site_of(disk.cluster, disk.user, without_scheme(disk.source)), place));
  return place;
}

// A container has a mount of its own. The mount point stays: its removal would take the copies of the mount that are
// in other mount namespaces, such as that of a VM's file server.
outcome<void> unmount_disk(const std::string& place) {
  return is_mount_point(place) ? detach_mount(place) : outcome<void>{};
}

} // namespace

outcome<void> check_ceph_source(std::string_view source) {
  auto names = without_scheme(source);
  if (!is_rbd_source(source)) {
    if (is_well_formed(cephfs_source, names)) return {};
    return fail(fault::invalid, "a CephFS source must be cephfs:FILE_SYSTEM/PATH, without . and ..");
  }
  auto slash = std::min(names.find('/'), names.size());
  auto image = names.substr(std::min(slash + 1, names.size()));
  if (is_well_formed(ceph_name, names.substr(0, slash)) && !image.empty() && image[0] != '-' &&
      image.find_first_of("/@ ") == image.npos && !has_control_characters(image))
    return {};
  return fail(fault::invalid, "an RBD source must be ceph:POOL/IMAGE, without a namespace or a snapshot");
}

outcome<root_mount> use_ceph_disk(const std::string& directory, const ceph_disk& disk, std::function<void()> unused) {
  bool is_rbd = is_rbd_source(disk.source);
  auto place = directory + '/' + sha256_hex(disk.cluster + '\n' + disk.user + '\n' + disk.source);
  if (is_rbd) place += rbd_record_suffix;
  auto& slot = slot_at(place);
  std::lock_guard lock{slot.changing};
  root_mount out;
  out.loan = slot.loan.lock();
  if (!out.loan) {
    TRY(open_own_folder(directory));
    out.loan = {&slot, [unused = std::move(unused)](const void*) { unused(); }}; // it cleans up after a failure too
    slot.path = TRY(is_rbd ? map_disk(place, disk) : mount_disk(place, disk));
    slot.loan = out.loan;
  }
  out.path = out.folder = slot.path;
  if (is_rbd) out.disk = slot.path;
  return out;
}

outcome<void> release_ceph_disks(const std::string& directory) {
  outcome<void> first;
  for (auto& name : read_names(directory).value_or(std::vector<std::string>{})) {
    auto place = directory + '/' + name;
    auto& slot = slot_at(place);
    std::unique_lock lock{slot.changing, std::try_to_lock};
    if (lock && !slot.loan.expired()) continue;
    auto released = !lock                               ? fail(fault::busy, "A Ceph disk is being attached")
                    : name.ends_with(rbd_record_suffix) ? unmap_disk(place)
                                                        : unmount_disk(place);
    if (first) first = released;
  }
  return first;
}

} // namespace troupe
