#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace troupe {

/// What a physical function enforces for one of its virtual functions. The instance cannot change it.
struct function_settings {
  std::string hwaddr;              // all zeros: the function chooses its own
  uint32_t vlan = 0;               // 0: none
  std::optional<bool> spoof_check; // nullopt: the driver has none
};

// `parent`: the interface of the physical function. The calls block.

outcome<function_settings> read_function_settings(const std::string& parent, uint32_t number);
outcome<void> set_function_settings(const std::string& parent, uint32_t number, const function_settings& settings);

/// The name on the host of the virtual function that a container's NIC has.
std::string function_name(const std::string& hwaddr);
/// Sets a host interface down and renames it. With `hwaddr` it also gets that MAC address.
outcome<void> rename_interface(const std::string& name, const std::string& to, const std::string& hwaddr = {});
outcome<void> raise_interface(const std::string& name);

} // namespace troupe
