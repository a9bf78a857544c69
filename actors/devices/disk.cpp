#include "actors/config/project_keys.hpp"
#include "actors/devices/host_device.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/instance/file_systems.hpp"
#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/volume_directories.hpp"
#include "messages/disk_source.hpp"
#include "net/names.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <grp.h>
#include <pwd.h>
#include <unistd.h>

namespace troupe {
namespace {

bool is_disk_rate(std::string_view value) {
  return parse_size(value) ||
         (value.ends_with("iops") && is_well_formed(forms::whole, value.substr(0, value.size() - 4)));
}
constexpr value_form disk_rate{"string", "a rate like 10MB or 100iops", is_disk_rate};

constexpr device_kind_spec disk_kinds[] = {
    {"disk", "restricted.devices.disk", "A directory, file, file system or tmpfs, or the root disk (path /)"},
};

// clang-format off
constexpr config_key disk_options[] = {
    {"boot.priority", forms::whole, "", "VMs: the disk with the highest priority boots first"},
    {"ceph.cluster_name", ceph_name, "ceph", "The cluster of a Ceph source, whose settings are in /etc/ceph/NAME.conf"},
    {"ceph.user_name", ceph_name, "admin", "The user for a Ceph source, without \"client.\""},
    {"exclusive", forms::boolean, "false",
     "Of the instances that attach a custom volume with this option, only one runs at a time. A copy of the instance gets its own copy of the volume",
     {.when = applies::in_place}},
    {"initial.copy", forms::boolean, "false",
     "Application containers: fill an empty volume with the image's files at this path", {.when = applies::in_place}},
    {"initial.gid", forms::owner_id, "0", "Group of the directories that are created for a source VOLUME/PATH",
     {.when = applies::in_place}},
    {"initial.mode", forms::mode, initial_directory_mode,
     "Mode of the directories that are created for a source VOLUME/PATH", {.when = applies::in_place}},
    {"initial.uid", forms::owner_id, "0", "Owner of the directories that are created for a source VOLUME/PATH",
     {.when = applies::in_place}},
    {"initial.*", forms::text, "", "Root disk only: settings of the root volume, applied when it is created",
     {.when = applies::in_place}},
    {"io.bus", forms::text, "virtio-scsi",
     "VMs: the disk controller. With image.vm_devices=emulated, the default is sata for disks and usb for CDs",
     {.choices = "virtio-scsi virtio-blk nvme sata usb"}},
    {"io.cache", forms::text, "none", "VMs: the host's cache mode", {.choices = "none writeback unsafe"}},
    {"io.threads", forms::whole, "0", "VMs: additional threads that serve a shared directory"},
    {"limits.max", disk_rate, "", "Sets both limits.read and limits.write", {.when = applies::in_place}},
    {"limits.read", disk_rate, "", "Read limit per second on the underlying disk", {.when = applies::in_place}},
    {"limits.write", disk_rate, "", "Write limit per second on the underlying disk", {.when = applies::in_place}},
    {"optional", forms::boolean, "false", "Deprecated form of required=false"},
    {"path", forms::line, "",
     "Mount point in the instance; / is the root disk. Without a path, a VM gets a block device"},
    {"pool", forms::text, "", "Pool of the root disk, or of the custom volume"},
    {"propagation", forms::text, "private", "Mount propagation",
     {.choices = "private shared slave unbindable rprivate rshared rslave runbindable"}},
    {"raw.mount.options", forms::line, "", "Containers: mount options for a block device, separated by commas"},
    {"readonly", forms::boolean, "false", "Whether the disk is read-only"},
    {"recursive", forms::boolean, "false", "Whether mounts below the source are included"},
    {"required", forms::boolean, "true", "Whether a missing source prevents the start"},
    {"shift", forms::boolean, "false", "Whether the IDs on disk are mapped to the instance's"},
    {"size", forms::size, "", "Size of a tmpfs, or of the root disk, which is resized immediately"},
    {"size.state", forms::size, "", "No effect: the volume of a VM grows to hold its saved state", {.when = applies::in_place}},
    {"source", forms::text, "",
     "Absolute path on the host (a directory, a file, or a block device whose file system is mounted), tmpfs:, "
     "ceph:POOL/IMAGE, cephfs:FILE_SYSTEM/PATH, or with a pool a custom VOLUME or VOLUME/PATH; for VMs also "
     "cloud-init:config or agent:config"},
    {"source.snapshot", forms::text, "", "Snapshot to attach", {.refused = vm_option}},
    {"source.type", forms::text, "", "Kind of volume", {.refused = "custom volumes are the only kind"}},
    {"attached", forms::boolean, "", "Whether the device is attached", {.refused = incus_option}},
    {"dependent", forms::boolean, "", "Whether the volume is moved and deleted with the instance",
     {.refused = incus_option}},
};
// clang-format on

// LXD and Incus attach these two drives on request, and many profiles request them. Every VM of Troupe has both, so
// such a device adds nothing.
bool is_built_in_drive(const config_map& disk) {
  return get(disk, "pool").empty() && has_word("cloud-init:config agent:config", get(disk, "source"));
}

outcome<void> check_root_disk(const device_ref& it) {
  if (!it.has("pool")) return it.bad("the root disk needs a pool");
  if (it.has("source") || it.has("propagation"))
    return it.unsupported("the root disk has no \"source\" or \"propagation\"");
  for (auto option : {"readonly", "recursive", "shift"}) // they may be set to false
    if (it.is(option)) return it.unsupported("the root disk has no option \"" + std::string{option} + '"');
  return {};
}

// Empty unless the source is VOLUME/PATH.
std::string path_in_volume(const device_ref& it) { return it.has("pool") ? disk_source_of(it.config).path : ""; }

outcome<void> check_initial_options(const device_ref& it) {
  bool root = it.get("path") == "/";
  if (root || !it.has("pool") || !it.has("path"))
    TRY(it.forbid({"initial.copy", "exclusive"}, "is for a custom volume with a \"path\""));
  if (path_in_volume(it).empty())
    TRY(it.forbid({"initial.uid", "initial.gid", "initial.mode"}, "is for a source VOLUME/PATH"));
  for (const auto& [option, value] : it.config)
    if (!root && option.starts_with("initial.") &&
        !has_word("initial.copy initial.uid initial.gid initial.mode", option))
      TRY(it.forbid({option}, "is for the root disk only"));
  return {};
}

outcome<void> check_volume_disk(const device_ref& it) {
  auto source = disk_source_of(it.config);
  TRY(it.named(check_plain_name("Storage volume", source.volume)));
  if (!source.path.empty() && !is_well_formed(forms::path, source.path))
    return it.bad("\"source\" must be VOLUME or VOLUME/PATH, without \"..\"");
  if (!source.path.empty() && !it.has("path")) return it.bad("\"path\" is required for a source VOLUME/PATH");
  return it.forbid({"size", "shift", "recursive"}, "cannot be set for a custom volume");
}

outcome<void> check_ceph_disk(const device_ref& it) {
  TRY(it.named(check_ceph_source(it.get("source"))));
  TRY(it.forbid({"size", "recursive"}, "cannot be set for a Ceph source"));
  if (is_rbd_source(it.get("source"))) return {};
  if (!it.has("path")) return it.bad("\"path\" is required for a CephFS source");
  return it.forbid({"limits.read", "limits.write", "limits.max"}, "cannot be set for a CephFS source");
}

// The directory that a tenant's source must stay in, if the project lists any.
std::string allowed_directory(std::string_view source, const config_map& rules) {
  if (!is_true(project_value_of(rules, "restricted"))) return {};
  std::string best;
  auto list = project_value_of(rules, "restricted.devices.disk.paths");
  for (auto& directory : list.empty() ? std::vector<std::string>{} : words_of(list)) {
    while (directory.size() > 1 && directory.back() == '/') directory.pop_back();
    bool within = source == directory || (source.starts_with(directory) && source[directory.size()] == '/');
    if (within && directory.size() > best.size()) best = directory;
  }
  return best;
}

// The UID, GID and groups of the host's user whose project it is; empty for other projects. A deleted account is
// nobody.
std::vector<uint32_t> ids_of_owner(const config_map& rules) {
  constexpr uint32_t nobody = 65534;
  std::string name{get(rules, project_owner_key)};
  if (name.empty()) return {};
  std::array<char, 4096> buffer{};
  passwd entry{}, *found = nullptr;
  if (::getpwnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found) != 0 || found == nullptr)
    return {nobody, nobody};
  std::vector<uint32_t> out(1);
  for (int count = 1; ::getgrouplist(name.c_str(), entry.pw_gid, out.data(), &count) < 0;)
    out.assign(count, entry.pw_gid);
  out.insert(out.begin(), {entry.pw_uid, entry.pw_gid});
  return out;
}

// Stands for a volume that could not be mounted, so that drivers treat it as a missing source.
std::string missing_path(const device_ref& it) {
  return "/nonexistent/" + std::string{it.get("pool")} + '/' + std::string{it.get("source")};
}

std::string source_of(const host_device& it) {
  if (auto volume = it.change.places.volumes.find(it.config)) return volume->where.path;
  if (is_attached_by_daemon(it.config)) return missing_path(it);
  return std::string{it.get("source") == "tmpfs:" ? "" : it.get("source")};
}

mount_plan mount_of(const host_device& it) {
  auto& rules = it.change.places.rules;
  bool tmpfs = it.get("source") == "tmpfs:", volume = it.has("pool");
  mount_plan plan{.device = it.name, .source = source_of(it), .path = path_inside(it.config)};
  if (!volume) plan.beneath = allowed_directory(plan.source, rules);
  if (!plan.beneath.empty()) plan.user = ids_of_owner(rules);
  if (auto below = path_in_volume(it); !below.empty()) {
    plan.beneath = plan.source; // a guest can replace any part of the path with a symbolic link
    plan.source += below;
  }
  if (auto size = parse_size(it.get("size")); tmpfs && size) plan.options = std::to_string(*size);
  // The host's kernel parses a file system that it mounts, so restricted projects get none.
  if (!tmpfs && !volume && !is_true(project_value_of(rules, "restricted"))) plan.options = mounts_file_systems;
  if (it.has("raw.mount.options") && plan.options == mounts_file_systems)
    plan.options += ',' + std::string{it.get("raw.mount.options")};
  plan.propagation = option_of(it.config, "propagation");
  plan.readonly = it.is("readonly");
  plan.recursive = it.is("recursive");
  auto* mounted = it.change.places.volumes.find(it.config);
  plan.shift = volume ? !mounted || mounted->idmapped : it.is("shift");
  plan.required = is_required(it.config);
  plan.threads = it.number("io.threads");
  return plan;
}

outcome<void> create_missing_source(const host_device& it) {
  const auto* volume = it.change.places.volumes.find(it.config);
  auto below = path_in_volume(it);
  if (volume == nullptr || below.empty()) return {};
  return it.named(create_in_volume(volume->where, below, initial_owner_in(it.config)));
}

// `Plan` is a drive_plan or a disk_limit.
template <class Plan>
Plan with_rates(const device_ref& it, Plan plan) {
  auto set = [&](std::string_view option, uint64_t& bytes, uint64_t& operations) {
    auto rate = it.get(it.has(option) ? option : "limits.max");
    if (rate.ends_with("iops"))
      operations = std::strtoull(std::string{rate}.c_str(), nullptr, 10);
    else
      bytes = parse_size(rate).value_or(0);
  };
  set("limits.read", plan.read_bytes, plan.read_ops);
  set("limits.write", plan.write_bytes, plan.write_ops);
  return plan;
}

// A VM's disk without a path, or its root disk.
bool is_drive(const host_device& it) { return it.change.is_vm() && !is_folder(it.config); }

// False for a built-in drive, which the driver attaches itself, and for an optional drive without its source.
bool needs_attaching(const host_device& it) {
  return !is_built_in_drive(it.config) && (is_required(it.config) || access(drive_of(it).file.c_str(), F_OK) == 0);
}

class disk_device final : public device_type {
public:
  using device_type::device_type;

  outcome<void> validate(const device_ref& it) const override {
    auto path = it.get("path"), source = it.get("source");
    if (it.has("pool") || !(source.starts_with('/') || is_rbd_source(source)))
      TRY(it.forbid({"raw.mount.options"}, "is for a source that is a block device"));
    if (!is_ceph_disk(it.config))
      TRY(it.forbid({"ceph.cluster_name", "ceph.user_name"}, "is for a source ceph: or cephfs:"));
    TRY(check_initial_options(it));
    if (path == "/") return check_root_disk(it);
    if (!path.empty() && path.find_first_not_of("/.") == path.npos)
      return it.bad("the path of a root disk must be \"/\"");
    if (!path.empty() && !is_well_formed(forms::path, path_inside(it.config)))
      return it.bad("\"path\" must be a path in the instance, without \"..\"");
    if (it.has("pool")) return check_volume_disk(it);
    if (source.empty()) return it.bad("a disk needs a \"source\"");
    if (is_built_in_drive(it.config)) return it.forbid({"path"}, "cannot be set with source " + std::string{source});
    if (is_ceph_source(source)) return check_ceph_disk(it);
    if (source == "tmpfs:")
      return it.forbid({"shift", "recursive", "limits.read", "limits.write", "limits.max"},
                       "cannot be set for a tmpfs");
    if (!is_well_formed(forms::path, source))
      return it.bad("\"source\" must be an absolute path without \"..\", or tmpfs:");
    return it.forbid({"size"}, "is for a tmpfs or the root disk only");
  }

  outcome<void> validate_for(const device_ref& it, schema::InstanceType type, const expansion&) const override {
    bool vm = type == schema::InstanceType::VIRTUAL_MACHINE;
    if (is_root(it.config) || (vm && is_built_in_drive(it.config))) return {};
    if (is_built_in_drive(it.config))
      return it.bad("source " + std::string{it.get("source")} + " is for virtual machines only");
    if (!vm) return it.has("path") ? outcome<void>{} : it.bad("\"path\" is required");
    TRY(it.forbid({"raw.mount.options"}, "is for containers only"));
    if (is_rbd_source(it.get("source")))
      TRY(it.forbid({"path"}, "cannot be set for an RBD image, which a VM gets as a disk"));
    if (!is_attached_by_daemon(it.config) && !it.get("source").starts_with('/'))
      return it.unsupported("the source of a VM's disk must be a custom volume, in Ceph, or a directory, file or block "
                            "device of the host");
    if (!it.has("path")) return it.forbid({"io.threads", "recursive", "shift"}, "is for disks with a \"path\"");
    return it.forbid({"boot.priority", "io.bus", "io.cache", "limits.max", "limits.read", "limits.write"},
                     "is for disks without a \"path\"");
  }

  outcome<void> validate_live(const device_ref& it, const config_map& other) const override {
    if (!is_root(it.config) || compare_device(it.config, other) != device_change::replug) return {};
    return fail(fault::wrong_state, "The root disk cannot be changed while the instance is running; stop it first");
  }

  bool can_migrate(const config_map& disk) const override { return is_root(disk) || is_built_in_drive(disk); }
  // QEMU cannot save the state of virtio-fs or NVMe.
  bool can_migrate_live(const config_map& disk) const override {
    return !is_folder(disk) && get(disk, "io.bus") != "nvme" && !is_ceph_disk(disk);
  }

  outcome<void> add_to(const host_device& it, boot_plan& plan) const override {
    TRY(create_missing_source(it));
    if (is_folder(it.config)) plan.mounts.push_back(mount_of(it));
    if (is_drive(it) && needs_attaching(it)) plan.drives.push_back(drive_of(it));
    if (auto limit = io_limit(it); limit && !it.change.is_vm()) plan.disk_limits.push_back(std::move(*limit));
    return {};
  }

  outcome<void> plug(const host_device& it) const override {
    if (is_root(it.config)) return {};
    TRY(create_missing_source(it));
    if (!is_drive(it)) return it.driver().plug(it.change.who, mount_of(it));
    return needs_attaching(it) ? it.driver().plug(it.change.who, drive_of(it)) : outcome<void>{};
  }

  outcome<void> unplug(const host_device& it) const override {
    if (is_root(it.config)) return {};
    return is_drive(it) ? it.driver().unplug(it.change.who, drive_of(it))
                        : it.driver().unplug(it.change.who, mount_of(it));
  }

  std::optional<disk_limit> io_limit(const host_device& it) const override {
    if (is_drive(it)) return with_rates(it, disk_limit{.path = drive_of(it).file, .device = it.name});
    if (it.change.is_vm() || it.get("source") == "tmpfs:") return std::nullopt;
    return with_rates(it, disk_limit{is_root(it.config) ? it.change.places.volumes.root.written() : source_of(it)});
  }

  // A VM's guest may have lost its shared directories.
  outcome<void> refresh(const host_device& it) const override {
    return it.change.is_vm() && is_folder(it.config) ? plug(it) : outcome<void>{};
  }
};
constexpr disk_device the_disk_device{disk_kinds, disk_options};

} // namespace

const device_type& disk_type = the_disk_device;

drive_plan drive_of(const host_device& it) {
  auto& places = it.change.places;
  drive_plan plan{.device = it.name};
  if (is_root(it.config)) {
    plan.file = places.volumes.root.disk;
  } else if (is_attached_by_daemon(it.config)) {
    auto volume = places.volumes.find(it.config);
    plan.file = volume ? volume->where.disk : missing_path(it);
    if (volume && volume->content == "iso") plan.kind = drive_kind::cdrom;
    plan.shared = volume && volume->shared;
  } else {
    plan.file = it.get("source");
    plan.beneath = allowed_directory(plan.file, places.rules);
    if (!plan.beneath.empty()) plan.user = ids_of_owner(places.rules);
    if (lower(plan.file).ends_with(".iso")) plan.kind = drive_kind::cdrom;
  }
  plan.readonly = it.is("readonly") || plan.kind == drive_kind::cdrom;
  plan.bus = it.get("io.bus");
  plan.cache = option_of(it.config, "io.cache");
  plan.boot_priority = static_cast<int>(it.number("boot.priority"));
  return with_rates(it, std::move(plan));
}

disk_places disk_places_of(const snapshot& records, std::string_view project) {
  return {project_config(records, project), home_of(records, project, feature::volumes)};
}

} // namespace troupe
