#pragma once

#include "cli/migrate/block_source.hpp"
#include "messages/config_map.hpp"

#include <nlohmann/json.hpp>
#include <optional>

namespace troupe {

struct id_mapping {
  char kind; // 'u' or 'g'
  uint32_t inside, host, count;
};

struct source_tree {
  std::string root;
  std::map<std::string, bool> left_out = {}; // relative paths; true: an empty directory takes its place
  std::vector<id_mapping> ids = {};          // by which its owners are shifted on disk
};

struct source_disk {
  block_source_ptr blocks;
  std::string device = {}; // its name in /sys/block, if it is a disk of this host
  std::string bus = {};    // io.bus; empty: the default
};

struct source_nic {
  std::string name, hwaddr; // either may be empty
};

/// What becomes an instance: a tree becomes a container, and disks become a VM.
struct migration_source {
  std::optional<source_tree> tree;
  std::vector<source_disk> disks; // it boots from the first
  std::string architecture;
  config_map config;
  std::vector<source_nic> nics;
  nlohmann::json uefi_variables = nlohmann::json::object();
  std::vector<std::string> notes; // what is not copied, or will differ
  bool is_live = true;            // it may change during the copy
};

inline constexpr const char* uefi_variables_note =
    "The UEFI variables are not copied: boot entries, and own keys of Secure Boot";

/// The host that this program runs on, with its CPUs, memory, NICs and firmware.
outcome<migration_source> describe_host(bool as_vm); // host_source.cpp
/// A tree, without the virtual and network file systems that are mounted in it.
outcome<migration_source> describe_directory(const std::string& path); // host_source.cpp
/// `config`: the container's file. `rootfs`: where its root is mounted; empty: as that file says.
outcome<migration_source> describe_lxc(const std::string& config, const std::string& rootfs); // lxc_source.cpp
/// An OVA archive, or an OVF file with its disks beside it.
outcome<migration_source> describe_appliance(const std::string& path); // appliance.cpp

/// The .vmx file of a VMware VM, with its disks beside it.
outcome<migration_source> describe_vmx(const std::string& path); // vmx_source.cpp
/// A block device or an image file.
outcome<source_disk> open_source_disk(const std::string& path); // host_source.cpp
/// The boot.mode that the disk's partition table suggests. nullopt: it has none.
outcome<std::optional<std::string>> boot_mode_of_disk(block_source& disk); // firmware.cpp
/// The boot entries of this host that name a partition, as PUT /uefi-vars takes them.
nlohmann::json host_boot_entries(); // firmware.cpp

} // namespace troupe
