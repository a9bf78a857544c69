#include "actors/instances/lxcfs.hpp"

#include "actors/messaging/warnings.hpp"

namespace troupe {

std::function<void(const std::string&)> tell_of_lxcfs(services& with) {
  return [&with](const std::string& problem) {
    if (problem.empty()) {
      log().info("Containers see their own memory, CPUs and uptime");
      resolve_warning(with, warnings::no_lxcfs, "", "/1.0");
    } else {
      auto what = "Containers see the host's memory, CPUs and uptime instead of their own: " + problem;
      log().warn("{}", what);
      raise_warning(with, warnings::no_lxcfs, "", "/1.0", what);
    }
    post(with.find(role::instances), lxcfs_changed{});
  };
}

} // namespace troupe
