#include "actors/instances/lxcfs.hpp"

#include "actors/instances/inside.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/messaging/warnings.hpp"
#include "backends/instance/lxcfs_follower.hpp"

#include <caf/event_based_actor.hpp>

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

void renew_lxcfs(const instance_ptr& me) {
  auto* follower = lxcfs_follower::of(me->driver());
  auto who = live_instance_of(*me);
  if (follower == nullptr || who.leader == 0) return;
  inside_instance(
      me->self, me->with, me->key(), [follower, who] { return follower->renew_lxcfs(who); },
      [me](const outcome<void>& done) {
        if (!done && done.error().code != fault::wrong_state)
          log().error("Instance {}: {}", me->id(), done.error().message);
      });
}

} // namespace troupe
