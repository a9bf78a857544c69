#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace troupe {

/// The pools that are mounted in the directory `pools`, by name, and whether each is on a network file system. Such a
/// file system can still write a killed process's data when the network returns. Unknown types count as such. This does
/// not touch the file systems, so it never hangs. nullopt: the mount table cannot be read.
std::optional<std::map<std::string, bool>> pool_mounts(const std::string& pools);
std::map<std::string, bool> pool_mounts_in(std::string_view mountinfo, const std::string& pools);

} // namespace troupe
