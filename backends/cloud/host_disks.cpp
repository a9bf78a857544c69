#include "backends/cloud/host_disks.hpp"

#include "backends/cloud/service_files.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/run_program.hpp"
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

// With the names of the fields of GET /1.0/resources, which MicroCloud's filters use.
config_map properties_of(const std::string& device, const nlohmann::json& listed, const names& links) {
  auto field = [&](const char* name) {
    auto value = listed.value(name, nlohmann::json{});
    return value.is_null() ? "" : value.is_string() ? std::string{trimmed(value.get<std::string>())} : value.dump();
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
          {"device_id", link_in("/dev/disk/by-id/")},
          {"device_path", link_in("/dev/disk/by-path/")}};
}

outcome<host_disk> describe_disk(const std::string& device) {
  host_disk out{"/dev/" + device, links_to(device), identity_of(device), size_of(device)};
  auto* columns = "NAME,MAJ:MIN,TYPE,TRAN,MODEL,SERIAL,WWN,REV,SIZE,PHY-SEC,ROTA,RO,RM,MOUNTPOINTS";
  auto printed = TRY(run_program({"lsblk", "--json", "--bytes", "--all", "--output", columns, out.path}));
  auto all = nlohmann::json::parse(printed, nullptr, false);
  if (!all.is_object()) return fail(fault::backend_failed, "lsblk has printed no JSON");
  auto listed = all.value("/blockdevices/0"_json_pointer, nlohmann::json::object());
  out.properties = properties_of(device, listed, out.aliases);
  out.problem = problem_of(out, listed);
  if (out.problem.empty() || out.problem == "is in use") out.contents = TRY(contents_of(device));
  return out;
}

bool has_osd_label(const std::string& path, const std::string& uuid) {
  auto label = "bluestore block device\n" + uuid + '\n';
  std::string found(label.size(), '\0');
  auto file = kernel_name(path).empty() ? fail(fault::not_found, "") : open_path(path, O_RDONLY);
  // BlueStore writes past the page cache.
  if (file) ::posix_fadvise(file->get(), 0, disk_end_bytes, POSIX_FADV_DONTNEED);
  return file && ::pread(file->get(), found.data(), found.size(), 0) > 0 && found == label;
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
    if (has_osd_label(path, uuid)) return "/dev/" + kernel_name(path);
  for (auto& disk : physical_disks()) {
    auto devices = partitions_on(disk);
    devices.push_back(disk);
    for (auto& device : devices)
      if (has_osd_label("/dev/" + device, uuid)) return "/dev/" + device;
  }
  return {};
}

bool is_same_disk(const assigned_disk& disk) {
  auto device = kernel_name(disk.path);
  return !device.empty() && identity_of(device) == disk.identity;
}

outcome<void> claim_disk(const assigned_disk& disk) {
  if (!is_same_disk(disk))
    return fail(fault::invalid, "The path " + disk.path + " no longer leads to the disk that was chosen");
  auto contents = TRY(contents_of(kernel_name(disk.path)));
  if (contents.empty()) return {};
  if (disk.wipe) return erase_disk(disk.path);
  return fail(fault::invalid, "The disk " + disk.path + " holds data (" + contents + "), and is not named for wiping");
}

// The start comes last: an interrupted run leaves the label by which the next one finds the disk.
outcome<void> erase_disk(const std::string& path) {
  auto device = kernel_name(path);
  auto file = open_path(path, O_WRONLY | O_EXCL);
  if (!file) return fail(fault::in_use, file.error().message);
  auto offsets = end_offsets(size_of(device));
  for (auto offset : {offsets.back(), offsets.front()}) {
    TRY(write_all(file->get(), std::string(disk_end_bytes, '\0'), path, offset));
    if (::fsync(file->get()) != 0) return fail_errno(errno, "Cannot sync " + path);
  }
  if (!partitions_on(device).empty()) ::ioctl(file->get(), BLKRRPART); // fails only if one is in use
  file->reset();
  return wipe_disk(path);
}

} // namespace troupe::cloud
