#pragma once

#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/instance/qemu/machine_layout.hpp"
#include "messages/json_text.hpp"

namespace troupe::qemu {

/// The text as a value among QEMU's comma-separated options.
std::string doubled_commas(std::string text);
/// ",name=value" for each member of the object, except `but`.
std::string option_text(const json& values, std::string_view but = {});

/// QEMU's command line while it is being built. Words and descriptors grow together.
class command_line {
public:
  command_line(const architecture& arch, const machine_host& host, hardware_layout chosen)
      : hardware{chosen}, arch_{arch}, layout_{host.layout}, first_{host.first_descriptor} {
    out.words.push_back(arch.program);
  }

  void add(std::string option) { out.words.push_back(std::move(option)); }
  void add(std::string option, std::string value) {
    add(std::move(option));
    add(std::move(value));
  }
  void add_json(std::string option, const json& value) { add(std::move(option), dump_json(value)); }
  /// Uses QEMU's older form. QEMU creates all devices of that form before the first that comes as JSON, and those of
  /// raw.qemu must come after ours.
  void add_device(const json& device);
  /// A virtio device (or another one, by its whole name) that cannot be unplugged.
  void add_fixed(std::string driver, json properties);
  /// A serial port with a name in the guest, for the character device `backend`: "null", "spicevmc,name=vdagent".
  void add_serial_port(const std::string& id, const std::string& name, const std::string& backend);

  /// The descriptor's number in QEMU.
  std::string give(unique_fd fd);
  /// A path by which QEMU opens the descriptor.
  std::string give_as_file(unique_fd fd);

  /// The PCIe port of a device that can be unplugged; empty: QEMU finds a place.
  std::string port_for(const std::string& device, port_use use = port_use::other);
  /// The same for a port of the SATA or USB controller. `unsupported`: there is no free one.
  outcome<std::string> place_on(const std::string& bus, const std::string& device);

  const machine_layout* layout() const { return layout_; }
  const architecture& arch() const { return arch_; }
  const guest_hardware& guest() const { return out.guest; }

  machine_command out;
  std::map<std::string, int> boot_indexes; // by device
  const hardware_layout hardware;
  int ports = 0; // added so far

private:
  const architecture& arch_;
  const machine_layout* layout_;
  int first_, sets_ = 0;
  std::set<std::string> places_taken_;
};

// The parts of a VM, each in its file.

/// machine_board.cpp: chipset, CPUs, memory and firmware. Chooses `out.guest` and `out.placement`.
outcome<void> add_board(command_line& to, const boot_plan& plan, const machine_host& host);
/// machine_desktop.cpp: screen, keyboard and pointer.
void add_screen(command_line& to, const machine_host& host);
/// The USB controller, sound and the SPICE channels. They come after the devices that older releases had, which thus
/// keep their PCI addresses.
void add_desktop(command_line& to, const machine_host& host);

} // namespace troupe::qemu
