#include "actors/devices/node_device.hpp"
#include "backends/host/host_nodes.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr device_kind_spec hotplug_kinds[] = {
    {"unix-hotplug", "restricted.devices.unix-hotplug",
     "The device nodes that drivers create for USB devices, with hot-plug", "", no_vm_nodes},
    {"usb", "restricted.devices.usb", "USB devices of the host, with hot-plug", "",
     "QEMU's sandbox has no access to the host's USB bus"},
    {"gpu", "restricted.devices.gpu", "The device nodes of GPUs; all GPUs, if none is selected", "", no_vfio},
};

constexpr std::string_view whole_gpus = "only whole GPUs can be passed through";

// clang-format off
constexpr config_key hotplug_options[] = {
    {"gid", forms::whole, "0", "Group of the node in the instance"},
    {"mode", forms::mode, "0660", "Mode of the node in the instance"},
    {"productid", forms::text, "", "Product ID, as four hexadecimal digits"},
    {"uid", forms::whole, "0", "Owner of the node in the instance"},
    {"vendorid", forms::text, "", "Vendor ID, as four hexadecimal digits"},
    {"required", forms::boolean, "false", "Whether the start fails if no device matches",
     {.kinds = "unix-hotplug usb"}},
    {"busnum", forms::whole, "", "Number of the USB bus", {.kinds = "usb"}},
    {"devnum", forms::whole, "", "Number of the device on its bus", {.kinds = "usb"}},
    {"serial", forms::line, "", "Serial number", {.kinds = "usb"}},
    {"ownership.inherit", forms::boolean, "", "Owner as on the host",
     {.kinds = "unix-hotplug", .refused = "the host's IDs have no meaning in the instance"}},
    {"subsystem", forms::line, "", "Kernel subsystem: tty, block, hidraw", {.kinds = "unix-hotplug"}},
    {"gputype", forms::text, "physical", "Type of passthrough", {.kinds = "gpu", .choices = "physical"}},
    {"id", forms::whole, "", "DRM number of the GPU", {.kinds = "gpu"}},
    {"mdev", forms::text, "", "Mediated device profile", {.kinds = "gpu", .refused = whole_gpus}},
    {"mig.*", forms::text, "", "MIG partition", {.kinds = "gpu", .refused = whole_gpus}},
    {"pci", forms::line, "", "Address on the PCI bus", {.kinds = "gpu"}},
};
// clang-format on

// An option that is not set matches everything.
bool matches_node(const device_ref& it, const host_node& node) {
  auto same = [&](std::string_view option, const std::string& value) {
    return !it.has(option) || lower(it.get(option)) == lower(value);
  };
  auto equal = [&](std::string_view option, uint32_t value) {
    return !it.has(option) || std::strtoul(std::string{it.get(option)}.c_str(), nullptr, 10) == value;
  };
  return same("vendorid", node.vendor) && same("productid", node.product) && same("serial", node.serial) &&
         same("subsystem", node.subsystem) && same("pci", node.pci) && equal("busnum", node.bus) &&
         equal("devnum", node.number) && equal("id", node.card);
}

// Host devices that are selected by their properties.
class hotplug_device final : public node_device {
public:
  using node_device::node_device;

  outcome<void> validate(const device_ref& it) const override {
    for (auto option : {"vendorid", "productid"})
      if (auto id = it.get(option);
          !id.empty() && (id.size() != 4 || id.find_first_not_of("0123456789abcdefABCDEF") != id.npos))
        return it.bad("\"" + std::string{option} + "\" must be four hexadecimal digits");
    if (it.get("type") == "unix-hotplug" && !it.has("vendorid") && !it.has("productid") && !it.has("subsystem"))
      return it.bad("it needs a \"vendorid\", a \"productid\" or a \"subsystem\"");
    return it.has("pci") ? it.forbid({"id", "vendorid", "productid"}, "cannot be combined with \"pci\"")
                         : outcome<void>{};
  }

  bool follows_host(const config_map&) const override { return true; }

  outcome<std::vector<node_plan>> find_nodes(const device_ref& it) const override {
    std::string type{it.get("type")};
    std::vector<node_plan> out;
    for (auto& node : type == "usb" ? usb_nodes() : type == "gpu" ? gpu_nodes() : usb_children())
      if (matches_node(it, node)) out.push_back(node_for(it, node.path, node.type, node.major, node.minor));
    if (out.empty() && (type == "gpu" || it.is("required"))) return it.bad("the host has no such " + type + " device");
    return out;
  }
};
constexpr hotplug_device the_hotplug_device{hotplug_kinds, hotplug_options};

} // namespace

const device_type& hotplug_type = the_hotplug_device;

} // namespace troupe
