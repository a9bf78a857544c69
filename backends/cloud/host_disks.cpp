#include "backends/cloud/host_disks.hpp"

#include "backends/cloud/disk_encryption.hpp"
#include "backends/cloud/service_files.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>
#include <sys/ioctl.h>
#include <sys/mount.h>

namespace troupe::cloud {
namespace {

namespace fs = std::filesystem;

// Partition tables, RAID superblocks and the labels of ZFS and BlueStore are within this distance of an end.
constexpr uint64_t disk_end_bytes = 1 << 20;
constexpr uint64_t least_disk_bytes = 1 << 30;
const std::string block_class = "/sys/class/block/";

std::string attribute_of(const std::string& device, const char* name) {
  return std::string{trimmed(read_whole_file(block_class + device + '/' + name).value_or(""))};
}

/// "sdb"; empty if the path is no block device.
std::string kernel_name(const std::string& path) {
  std::error_code none;
  return fs::is_block_file(path, none) ? fs::canonical(path, none).filename().string() : "";
}

// Loop, RBD and other virtual devices have no `device`. They may hold the data of guests, and may hang.
names physical_disks() {
  std::set<std::string> out;
  std::error_code none;
  for (auto& entry : fs::directory_iterator{block_class, none})
    if (auto name = entry.path().filename().string();
        path_exists(entry.path() / "device") && path_exists("/dev/" + name) && !name.starts_with("rbd"))
      out.insert(name);
  return {out.begin(), out.end()};
}

names partitions_on(const std::string& disk) {
  names out;
  std::error_code none;
  for (auto& entry : fs::directory_iterator{block_class + disk, none})
    if (path_exists(entry.path() / "partition")) out.push_back(entry.path().filename());
  return out;
}

names links_to(const std::string& device) {
  names out;
  for (auto* directory : {"/dev/disk/by-id", "/dev/disk/by-path"}) {
    std::set<std::string> found;
    std::error_code none;
    for (auto& entry : fs::directory_iterator{directory, none})
      if (kernel_name(entry.path()) == device) found.insert(entry.path());
    out.insert(out.end(), found.begin(), found.end());
  }
  return out;
}

// Without a serial number, a disk can be recognised only until the next boot.
std::string identity_of(const std::string& device) {
  auto part = attribute_of(device, "partition");
  auto disk = part.empty() ? device : device + "/..";
  auto suffix = ' ' + attribute_of(device, "size") + (part.empty() ? "" : " at " + attribute_of(device, "start"));
  for (auto* name : {"wwid", "device/wwid", "serial", "dm/uuid"})
    if (auto serial = attribute_of(disk, name); !serial.empty()) return serial + suffix;
  return std::string{trimmed(read_whole_file("/proc/sys/kernel/random/boot_id").value_or(""))} + ' ' +
         attribute_of(device, "dev") + ' ' + attribute_of(disk, "diskseq") + suffix;
}

uint64_t size_of(const std::string& device) {
  return parse_number<uint64_t>(attribute_of(device, "size")).value_or(0) * 512;
}

std::vector<uint64_t> end_offsets(uint64_t size) { return {0, size > disk_end_bytes ? size - disk_end_bytes : 0}; }

// A disk without a known signature may still hold data, for example with plain dm-crypt.
outcome<std::string> contents_of(const std::string& device) {
  auto path = "/dev/" + device;
  auto listed = TRY(run_program({"wipefs", "--noheadings", "--output", "TYPE", "--", path}));
  std::set<std::string_view> types;
  for (auto line : split_nonempty(listed, '\n')) types.insert(trimmed(line));
  if (!types.empty()) return joined(types, ", ");
  auto file = TRY(open_path(path, O_RDONLY));
  for (auto offset : end_offsets(size_of(device))) {
    std::string bytes(disk_end_bytes, '\0');
    if (::pread(file.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)) < 0)
      return fail_errno(errno, "Cannot read " + path);
    if (bytes.find_first_not_of('\0') != bytes.npos) return "unknown data";
  }
  return "";
}

/// Of the device and those on it.
std::set<std::string> mount_points_of(const nlohmann::json& device) {
  std::set<std::string> out;
  for (auto& point : device.value("mountpoints", nlohmann::json::array()))
    if (point.is_string()) out.insert(point.get<std::string>());
  for (auto& child : device.value("children", nlohmann::json::array())) out.merge(mount_points_of(child));
  return out;
}

std::string problem_of(const host_disk& disk, const nlohmann::json& listed) {
  if (auto points = mount_points_of(listed); !points.empty())
    return *points.begin() == "[SWAP]" ? "is used for swap" : "is mounted at " + *points.begin();
  if (disk.properties.at("read_only") == "true") return "is read-only";
  if (disk.size < least_disk_bytes) return "is smaller than 1 GiB";
  return open_path(disk.path, O_RDONLY | O_EXCL) ? "" : "is in use";
}

std::string osd_label_in(const unique_fd& device) {
  constexpr std::string_view magic = "bluestore block device\n";
  constexpr size_t uuid_length = 36;
  constexpr size_t luks_label_at = 24, luks_uuid_at = 168;
  std::string found(luks_uuid_at + uuid_length, '\0');
  ::posix_fadvise(device.get(), 0, disk_end_bytes, POSIX_FADV_DONTNEED); // BlueStore writes past the page cache
  if (::pread(device.get(), found.data(), found.size(), 0) <= 0) return {};
  bool is_encrypted =
      found.starts_with("LUKS\xba\xbe") && std::string_view{&found[luks_label_at]} == encrypted_osd_label;
  if (!is_encrypted && !found.starts_with(magic)) return {};
  auto uuid = found.substr(is_encrypted ? luks_uuid_at : magic.size(), uuid_length);
  return uuid.find_first_not_of("0123456789abcdef-") == uuid.npos ? uuid : "";
}

/// The UUID of the OSD on that device; empty if it has none, or cannot be read.
std::string osd_label_at(const std::string& path) {
  return kernel_name(path).empty() ? "" : open_path(path, O_RDONLY).map(osd_label_in).value_or("");
}

// Where LXD, and so MicroCloud, reports other values than lsblk. For example, it calls a SAS disk "scsi".
void add_lxd_properties(config_map& out, const std::string& device) {
  config_map udev;
  auto database = read_whole_file("/run/udev/data/b" + attribute_of(device, "dev")).value_or("");
  for (auto line : split(database, '\n'))
    if (auto equals = line.find('='); line.starts_with("E:") && equals != line.npos)
      udev.emplace(line.substr(2, equals - 2), line.substr(equals + 1));
  std::error_code none;
  auto subsystem = fs::canonical(block_class + device + "/device/subsystem", none).filename().string();
  out["lxd_type"] = get(udev, "ID_USB_DRIVER") == "usb-storage" ? "usb"
                    : get(udev, "ID_ATA_SATA") == "1"           ? "sata"
                                                                : subsystem;
  if (auto rpm = get(udev, "ID_ATA_ROTATION_RATE_RPM", "0"); rpm != "0") out["rpm"] = rpm;
  if (auto version = attribute_of(device, "device/firmware_rev"); !version.empty()) out["firmware_version"] = version;
}

// With the names of the fields of GET /1.0/resources, which MicroCloud's filters use.
config_map properties_of(const std::string& device, const nlohmann::json& listed, const names& links) {
  auto field = [&](const char* name) {
    auto value = listed.value(name, nlohmann::json{});
    return value.is_null() ? "" : value.is_string() ? std::string{trimmed(value.get<std::string>())} : dump_json(value);
  };
  auto link_in = [&](std::string_view directory) {
    auto at = std::ranges::find_if(links, [&](auto& link) { return link.starts_with(directory); });
    return at == links.end() ? "" : at->substr(directory.size());
  };
  auto bus = field("tran").empty() ? device.starts_with("vd") ? "virtio" : "scsi" : field("tran");
  return {{"id", device},
          {"device", field("maj:min")},
          {"type", field("type") == "disk"  ? bus
                   : field("type") == "rom" ? "cdrom"
                                            : field("type")},
          {"model", field("model")},
          {"serial", field("serial")},
          {"wwn", field("wwn")},
          {"firmware_version", field("rev")},
          {"size", field("size")},
          {"block_size", field("phy-sec")},
          {"rpm", field("rota") == "true" ? "1" : "0"},
          {"read_only", field("ro")},
          {"removable", field("rm")},
          {"partitions", std::to_string(partitions_on(device).size())},
          {"osd_uuid", osd_label_at("/dev/" + device)},
          {"device_id", link_in("/dev/disk/by-id/")},
          {"device_path", link_in("/dev/disk/by-path/")}};
}

outcome<host_disk> describe_disk(const std::string& device) {
  host_disk out{"/dev/" + device, links_to(device), identity_of(device), size_of(device)};
  auto* columns = "NAME,MAJ:MIN,TYPE,TRAN,MODEL,SERIAL,WWN,REV,SIZE,PHY-SEC,ROTA,RO,RM,MOUNTPOINTS";
  auto printed = TRY(run_program({"lsblk", "--json", "--bytes", "--all", "--output", columns, out.path}));
  auto all = try_parse_json(printed);
  if (!all.is_object()) return fail(fault::backend_failed, "lsblk has printed no JSON");
  auto listed = all.value("/blockdevices/0"_json_pointer, nlohmann::json::object());
  out.properties = properties_of(device, listed, out.aliases);
  add_lxd_properties(out.properties, device);
  out.problem = problem_of(out, listed);
  if (out.problem.empty() || out.problem == "is in use") out.contents = TRY(contents_of(device));
  return out;
}

outcome<disk_labels> labels_of(const std::string& device, const unique_fd& file) {
  auto osd = osd_label_in(file);
  auto contents = TRY(contents_of(device));
  disk_labels out{identity_of(device), contents, osd, {}};
  names command{"wipefs", "--noheadings", "--output", "TYPE,LABEL", "--", "/dev/" + device};
  for (auto& partition : partitions_on(device)) command.push_back("/dev/" + partition);
  auto listed = TRY(run_program(command));
  for (auto line : split_nonempty(listed, '\n')) {
    auto type = line.substr(0, line.find(' '));
    out.signatures.push_back({std::string{type}, std::string{trimmed(line.substr(type.size()))}});
  }
  return out;
}

} // namespace

outcome<std::vector<host_disk>> list_disks(const names& named) {
  std::vector<host_disk> out;
  auto add = [&](const std::string& device) -> host_disk& {
    auto path = "/dev/" + device;
    if (auto known = std::ranges::find(out, path, &host_disk::path); known != out.end()) return *known;
    auto disk = describe_disk(device);
    return out.emplace_back(disk ? *disk : host_disk{.path = path, .problem = "fails: " + disk.error().message});
  };
  for (auto& device : physical_disks()) add(device);
  for (auto& path : named) {
    auto device = kernel_name(path);
    if (device.empty())
      out.push_back({.path = path, .problem = path_exists(path) ? "is not a block device" : "does not exist"});
    else if (auto& disk = add(device); disk.path != path && std::ranges::count(disk.aliases, path) == 0)
      disk.aliases.push_back(path);
  }
  return out;
}

std::string find_osd_device(const std::string& uuid, const names& hints) {
  for (auto& path : hints)
    if (osd_label_at(path) == uuid) return "/dev/" + kernel_name(path);
  for (auto& disk : physical_disks()) {
    auto devices = partitions_on(disk);
    devices.push_back(disk);
    for (auto& device : devices)
      if (osd_label_at("/dev/" + device) == uuid) return "/dev/" + device;
  }
  return {};
}

std::string serial_of(const std::string& path) {
  return std::string{
      trimmed(run_program({"lsblk", "--nodeps", "--noheadings", "--output", "SERIAL", path}).value_or(""))};
}

// The start comes last: an interrupted run leaves the label by which the next one finds the disk.
outcome<void> erase_disk(const std::string& path, const std::function<outcome<void>(const disk_labels&)>& check) {
  auto device = kernel_name(path);
  if (device.empty()) return fail(fault::precondition, "The disk " + path + " does not exist");
  auto file = open_path("/dev/" + device, O_RDWR | O_EXCL);
  if (!file) { // a disk that is not to be erased may well be in use
    auto shared = TRY(open_path("/dev/" + device, O_RDONLY));
    TRY(labels_of(device, shared).and_then(check));
    return fail(fault::in_use, file.error().message);
  }
  TRY(labels_of(device, *file).and_then(check));
  auto offsets = end_offsets(size_of(device));
  for (auto offset : {offsets.back(), offsets.front()}) {
    TRY(write_all(file->get(), std::string(disk_end_bytes, '\0'), path, offset));
    if (::fsync(file->get()) != 0) return fail_errno(errno, "Cannot sync " + path);
  }
  if (!partitions_on(device).empty()) ::ioctl(file->get(), BLKRRPART); // fails only if one is in use
  file->reset();
  return wipe_disk("/dev/" + device);
}

// ZFS partitions a whole disk, and leaves its labels when a pool is destroyed.
outcome<void> erase_pool_disk(const assigned_disk& disk, const std::string& pool) {
  return erase_disk(disk.path, [&](const disk_labels& found) -> outcome<void> {
    auto is_of_pool = [&](auto& it) { return has_word("btrfs zfs_member", it.type) && it.label == pool; };
    auto is_expected = [&](auto& it) {
      return is_of_pool(it) || (has_word("gpt PMBR", it.type) && std::ranges::any_of(found.signatures, is_of_pool));
    };
    if (found.identity == disk.identity && std::ranges::all_of(found.signatures, is_expected)) return {};
    return fail(fault::precondition, "The disk " + disk.path + " no longer belongs to the pool " + pool);
  });
}

} // namespace troupe::cloud
