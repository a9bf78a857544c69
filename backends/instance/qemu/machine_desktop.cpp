#include "backends/instance/qemu/command_line.hpp"

namespace troupe::qemu {
namespace {

constexpr int keyboard_port = 1, pointer_port = 2, first_redirection_port = 3;

void add_usb_device(command_line& to, json device, int port) {
  device["bus"] = usb_bus;
  device["port"] = std::to_string(port);
  to.add_device(device);
}

} // namespace

// Only sockets that QMP is given (add_client) reach it. SPICE insists on an address, which is inside the sandbox.
void add_screen(command_line& to, const machine_host& host) {
  to.add("-display", "none");
  to.add_fixed(to.arch().display, {{"id", "screen"}});
  if (!to.guest().emulated) {
    to.add_fixed("virtio-keyboard-", {{"id", "keyboard"}});
    to.add_fixed("virtio-tablet-", {{"id", "tablet"}});
  }
  to.add("-vnc", "none");
  if (to.arch().is_pci() && host.spice) to.add("-spice", "unix=on,addr=/run/spice,disable-ticketing=on");
}

// Without SPICE the devices exist all the same, so that a saved state fits on every host.
void add_desktop(command_line& to, const machine_host& host) {
  if (to.guest().usb) to.add_fixed("qemu-xhci", {{"id", usb_controller}, {"p2", usb_ports}, {"p3", usb_ports}});
  if (!to.guest().desktop) return;
  if (to.guest().emulated) {
    add_usb_device(to, {{"driver", "usb-kbd"}, {"id", "keyboard"}}, keyboard_port);
    add_usb_device(to, {{"driver", "usb-tablet"}, {"id", "tablet"}}, pointer_port);
  }
  auto channel = [&](const char* name) { return host.spice ? std::string{"spicevmc,name="} + name : "null"; };
  to.add_serial_port("spice-agent", "com.redhat.spice.0", channel("vdagent"));
  for (int port = first_redirection_port; port < first_free_usb_port; ++port) {
    auto id = "redirection" + std::to_string(port);
    to.add("-chardev", channel("usbredir") + ",id=" + id);
    add_usb_device(to, {{"driver", "usb-redir"}, {"id", id}, {"chardev", id}}, port);
  }
  to.add("-audiodev", std::string{host.spice ? "spice" : "none"} + ",id=audio");
  to.add_fixed("ich9-intel-hda", {{"id", "sound"}});
  to.add_device(json{{"driver", "hda-duplex"}, {"id", "sound-codec"}, {"bus", "sound.0"}, {"audiodev", "audio"}});
}

} // namespace troupe::qemu
