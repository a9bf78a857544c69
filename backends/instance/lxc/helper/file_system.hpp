#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>

namespace troupe::lxc {

/// The file system of a block device, mounted and attached nowhere yet. Nodes on it are none, and an error on it never
/// stops the host, whatever it says itself. A disk that cannot be written to is read only.
/// `options`: as for mount(8), separated by commas.
outcome<unique_fd> mount_disk(const std::string& device, bool readonly, std::string_view options);

} // namespace troupe::lxc
