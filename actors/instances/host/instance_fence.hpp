#pragma once

#include "backends/instance/fence/fence.hpp"
#include "runtime/state_dir.hpp"

#include <filesystem>

namespace troupe {

inline fence fence_of(const state_dir& dir) { return fence{dir.path + "/fence"}; }

inline std::string cgroup_prefix_of(const state_dir& dir) { return "troupe-" + dir.id; }

/// The process that guards it.
inline std::vector<std::string> guard_command(const state_dir& dir) {
  auto programs = std::filesystem::read_symlink("/proc/self/exe").parent_path().string();
  return {programs + "/troupe-fence", fence_of(dir).folder(), cgroup_prefix_of(dir)};
}

} // namespace troupe
