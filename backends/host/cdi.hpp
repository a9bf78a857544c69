#pragma once

#include "backends/host/host_nodes.hpp"
#include "messages/config_map.hpp"
#include "messages/error.hpp"

namespace troupe {

// The Container Device Interface: a vendor's tool describes in a file what a container needs for a device.

/// Whether the text has the form "nvidia.com/gpu=0".
bool is_cdi_name(std::string_view text);

struct cdi_edits {
  struct mount {
    std::string source, path; // on the host, and in the container
    bool readonly = false;
  };
  std::vector<host_node> nodes;
  std::vector<mount> mounts;
  config_map environment;
  // No program of the host is run for a hook. These two are what NVIDIA's hooks ask for.
  config_map links; // their targets, by their paths
  std::vector<std::string> library_directories;
};

inline const std::vector<std::string> cdi_directories{"/etc/cdi", "/run/cdi"};

/// Reads the specifications. A later directory overrides an earlier one. `invalid`: none has the device, or the one
/// that may have it is malformed; `unsupported`: it needs a hook or a mount that is not known.
outcome<cdi_edits> read_cdi_device(const std::string& name,
                                   const std::vector<std::string>& directories = cdi_directories);

} // namespace troupe
