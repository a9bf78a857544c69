#include "backends/instance/fence/pool_mounts.hpp"

#include "backends/instance/lxc/lxcfs_mounts.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace troupe {
namespace {

constexpr std::string_view local_file_systems[] = {"bcachefs", "btrfs", "ext2",  "ext3", "ext4", "f2fs",
                                                   "overlay",  "ramfs", "tmpfs", "xfs",  "zfs"};

} // namespace

std::map<std::string, bool> pool_mounts_in(std::string_view mountinfo, const std::string& pools) {
  std::map<std::string, bool> out;
  auto prefix = pools + '/';
  for (auto& row : lxc::read_mounts(mountinfo)) // the last one is on top
    if (row.path.starts_with(prefix) && row.path.find('/', prefix.size()) == row.path.npos)
      out[row.path.substr(prefix.size())] = std::ranges::count(local_file_systems, row.type) == 0;
  return out;
}

std::optional<std::map<std::string, bool>> pool_mounts(const std::string& pools) {
  std::ostringstream mountinfo;
  mountinfo << std::ifstream{"/proc/self/mountinfo"}.rdbuf();
  if (!mountinfo) return std::nullopt;
  std::error_code missing;
  return pool_mounts_in(mountinfo.str(), std::filesystem::weakly_canonical(pools, missing));
}

} // namespace troupe
