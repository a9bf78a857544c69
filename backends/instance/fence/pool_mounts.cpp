#include "backends/instance/fence/pool_mounts.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace troupe {
namespace {

constexpr std::string_view local_file_systems[] = {"bcachefs", "btrfs", "ext2",  "ext3", "ext4", "f2fs",
                                                   "overlay",  "ramfs", "tmpfs", "xfs",  "zfs"};

// As mountinfo writes a path.
std::string mountinfo_path(const std::string& path) {
  std::string out;
  for (char c : path)
    out += c == ' ' ? "\\040" : c == '\t' ? "\\011" : c == '\n' ? "\\012" : c == '\\' ? "\\134" : std::string{c};
  return out;
}

} // namespace

std::map<std::string, bool> pool_mounts_in(std::string_view mountinfo, const std::string& pools) {
  std::map<std::string, bool> out;
  auto prefix = mountinfo_path(pools) + '/';
  std::istringstream lines{std::string{mountinfo}};
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words{line};
    std::string word, at, type;
    words >> word >> word >> word >> word >> at;
    if (!at.starts_with(prefix) || at.find('/', prefix.size()) != at.npos) continue;
    while (words >> word && word != "-") {
    }
    words >> type;
    out[at.substr(prefix.size())] = std::ranges::count(local_file_systems, type) == 0; // the last one is on top
  }
  return out;
}

std::map<std::string, bool> pool_mounts(const std::string& pools) {
  std::ostringstream mountinfo;
  mountinfo << std::ifstream{"/proc/self/mountinfo"}.rdbuf();
  std::error_code missing;
  return pool_mounts_in(mountinfo.str(), std::filesystem::weakly_canonical(pools, missing));
}

} // namespace troupe
