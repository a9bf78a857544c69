#pragma once

#include "messages/error.hpp"

#include <nlohmann/json.hpp>
#include <optional>

namespace troupe {

// The text that makes the kernel map an RBD image: Documentation/ABI/testing/sysfs-bus-rbd in Linux.

struct krbd_image {
  std::string user, pool, name;
  std::string key = {};             // its description in the kernel's keyring; empty: the cluster has no authentication
  std::string default_options = {}; // Ceph's option rbd_default_map_options
};

/// `monitors`: the output of `ceph mon dump`. The mapping gets a Ceph client of its own.
outcome<std::string> krbd_request(const nlohmann::json& monitors, const krbd_image& image);

/// The key of an entity such as "client.admin", in base64.
std::optional<std::string> key_in_keyring(std::string_view keyring, std::string_view entity);

} // namespace troupe
