#include "actors/devices/hardware.hpp"
#include "actors/devices/node_device.hpp"
#include "backends/host/host_nodes.hpp"
#include "net/names.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr device_kind_spec hotplug_kinds[] = {
    {"unix-hotplug", "restricted.devices.unix-hotplug",
     "The device nodes that drivers create for USB devices, with hot-plug", "", no_vm_nodes},
    {"usb", "restricted.devices.usb", "USB devices of the host, with hot-plug"},
};

// clang-format off
constexpr config_key hotplug_options[] = {
    {"gid", forms::whole, "0", "Containers: group of the node"},
    {"mode", forms::mode, "0660", "Containers: mode of the node"},
    {"productid", forms::text, "", "Product ID, as four hexadecimal digits"},
    {"uid", forms::whole, "0", "Containers: owner of the node"},
    {"vendorid", forms::text, "", "Vendor ID, as four hexadecimal digits"},
    {"required", forms::boolean, "false", "Whether the start fails if no device matches",
     {.kinds = "unix-hotplug usb"}},
    {"busnum", forms::whole, "", "Number of the USB bus", {.kinds = "usb"}},
    {"devnum", forms::whole, "", "Number of the device on its bus", {.kinds = "usb"}},
    {"serial", forms::line, "", "Serial number", {.kinds = "usb"}},
    {"ownership.inherit", forms::boolean, "", "Owner as on the host",
     {.kinds = "unix-hotplug", .refused = "the host's IDs have no meaning in the instance"}},
    {"subsystem", forms::line, "", "Kernel subsystem: tty, block, hidraw", {.kinds = "unix-hotplug"}},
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
         same("subsystem", node.subsystem) && equal("busnum", node.bus) && equal("devnum", node.number);
}

bool is_hub(const node_plan& usb) {
  auto path = "/sys/dev/char/" + std::to_string(usb.major) + ':' + std::to_string(usb.minor) + "/bDeviceClass";
  return read_whole_file(path).value_or("").starts_with("09");
}

// Host devices that are selected by their properties.
class hotplug_device final : public node_device {
public:
  using node_device::node_device;

  outcome<void> validate(const device_ref& it) const override {
    TRY(check_hexadecimal_ids(it));
    if (it.get("type") == "unix-hotplug" && !it.has("vendorid") && !it.has("productid") && !it.has("subsystem"))
      return it.bad("it needs a \"vendorid\", a \"productid\" or a \"subsystem\"");
    return {};
  }

  bool follows_host(const config_map&) const override { return true; }

  outcome<std::vector<node_plan>> find_nodes(const device_ref& it) const override {
    std::string type{it.get("type")};
    std::vector<node_plan> out;
    for (auto& node : type == "usb" ? usb_nodes() : usb_children())
      if (matches_node(it, node)) out.push_back(node_for(it, node.path, node.type, node.major, node.minor));
    if (out.empty() && it.is("required")) return it.bad("the host has no such " + type + " device");
    return out;
  }

  bool is_passthrough(const config_map&) const override { return true; }

  outcome<void> take_hardware(const host_device& it, boot_plan& plan) const override {
    for (auto& node : plan.nodes)
      if (it.change.is_vm() && node.device == it.name) TRY(it.named(claim_usb(it, node)));
    return {};
  }

protected:
  // Containers share a USB device. A VM has it for itself, and so gets only those that no other VM has.
  outcome<std::vector<node_plan>> nodes_for(const host_device& it, bool at_once) const override {
    auto all = TRY(find_nodes(it));
    if (!it.change.is_vm()) return all;
    std::vector<node_plan> out;
    for (auto& node : all) {
      auto is_taken = is_hub(node) ? true : is_usb_taken(node, it.table);
      if (!is_taken && at_once) return it.failed(is_taken.error());
      if (!is_taken)
        log().warn("Instance {} does not get a USB device: {}", it.change.who.key, is_taken.error().message);
      if (!is_taken.value_or(true)) out.push_back(node);
    }
    if (out.empty() && it.is("required"))
      return it.failed({fault::in_use, "each USB device that matches is a hub, or another VM has it"});
    return out;
  }

  outcome<void> plug_node(const host_device& it, const node_plan& node) const override {
    if (!it.change.is_vm()) return node_device::plug_node(it, node);
    return it.named(claim_usb(it, node).and_then([&] { return node_device::plug_node(it, node); }));
  }

  outcome<void> unplug_node(const host_device& it, const node_plan& node) const override {
    return node_device::unplug_node(it, node).and_then([&] { return release_hardware(it, node.minor); });
  }
};
constexpr hotplug_device the_hotplug_device{hotplug_kinds, hotplug_options};

} // namespace

const device_type& hotplug_type = the_hotplug_device;

} // namespace troupe
