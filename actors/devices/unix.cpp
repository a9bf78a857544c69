#include "actors/devices/node_device.hpp"

#include <sys/stat.h>
#include <sys/sysmacros.h>

namespace troupe {
namespace {

constexpr device_kind_spec unix_kinds[] = {
    {"unix-block", "restricted.devices.unix-block", "A block device of the host", "", no_vm_nodes},
    {"unix-char", "restricted.devices.unix-char", "A character device of the host", "", no_vm_nodes},
};

// clang-format off
constexpr config_key unix_options[] = {
    {"gid", forms::whole, "0", "Group of the node in the instance"},
    {"major", forms::whole, "", "Device number. If unset, that of the host's node"},
    {"minor", forms::whole, "", "Device number. If unset, that of the host's node"},
    {"mode", forms::mode, "0660", "Mode of the node in the instance"},
    {"path", forms::path, "", "Path in the instance. If unset, the same as source"},
    {"required", forms::boolean, "true",
     "Whether a missing node prevents the start. If false, the device is hot-plugged with the host's node"},
    {"source", forms::path, "", "Path on the host. If unset, the same as path"},
    {"uid", forms::whole, "0", "Owner of the node in the instance"},
};
// clang-format on

std::string host_path(const config_map& device) {
  return std::string{get(device, get(device, "source").empty() ? "path" : "source")};
}

class unix_device final : public node_device {
public:
  using node_device::node_device;

  outcome<void> validate(const device_ref& it) const override {
    if (!it.has("path") && !it.has("source")) return it.bad("it needs a \"path\" or a \"source\"");
    if (it.has("major") != it.has("minor")) return it.bad("\"major\" and \"minor\" must be set together");
    for (auto option : {"major", "minor"})
      if (it.get(option).size() > 6) return it.bad("\"" + std::string{option} + "\" is not a device number");
    return {};
  }

  bool follows_host(const config_map& device) const override {
    return get(device, "major").empty() && !is_true(option_of(device, "required"));
  }

  outcome<std::vector<node_plan>> find_nodes(const device_ref& it) const override {
    bool block = it.get("type") == "unix-block";
    auto found = [&](uint32_t major_number, uint32_t minor_number) {
      return std::vector{
          node_for(it, it.get(it.has("path") ? "path" : "source"), block ? 'b' : 'c', major_number, minor_number)};
    };
    if (it.has("major")) return found(it.number("major"), it.number("minor"));
    struct stat info {};
    auto path = host_path(it.config);
    if (stat(path.c_str(), &info) == 0 && (block ? S_ISBLK(info.st_mode) : S_ISCHR(info.st_mode)))
      return found(major(info.st_rdev), minor(info.st_rdev));
    if (!it.is("required")) return {};
    return it.bad(std::string{"the host has no "} + (block ? "block" : "character") + " device " + path);
  }
};
constexpr unix_device the_unix_device{unix_kinds, unix_options};

} // namespace

const device_type& unix_type = the_unix_device;

std::vector<std::string> optional_node_paths(const device_map& devices) {
  std::vector<std::string> out;
  for (auto& [name, device] : devices)
    if (&device_type_of(device) == &unix_type && is_found(device)) out.push_back(host_path(device));
  return out;
}

} // namespace troupe
