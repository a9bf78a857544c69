#include "actors/instances/auto_restart.hpp"

#include "actors/config/application.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/messaging/warnings.hpp"
#include "messages/config_key.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using namespace std::chrono_literals;

void give_up_restarting(const instance_ptr& me) {
  raise_warning(me->with, warnings::ends_again, me->project, me->url(),
                "The instance exited too often and is no longer restarted (boot.autorestart)");
}

void restart_at_once(const instance_ptr& me) {
  constexpr size_t most_in_a_minute = 10;
  auto now = std::chrono::steady_clock::now();
  std::erase_if(me->restarts, [now](auto before) { return now - before > 1min; });
  if (me->restarts.size() == most_in_a_minute) return give_up_restarting(me);
  me->restarts.push_back(now);
  post(handle_of(me->self), change_to(me->project, "start"));
}

// An application often exits until another one is ready. During the pause it counts as running for the daemon's next
// start.
void restart_after_pause(const instance_ptr& me, std::optional<unsigned> retries) {
  if (me->status.read([](auto s) { return now_ns() - s.getBootedAt(); }) > 10 * second_ns) me->quick_exits = 0;
  if (retries && me->quick_exits >= *retries) {
    me->quick_exits = 0;
    return give_up_restarting(me);
  }
  me->awaits_restart = true;
  set_gone_down(me, true);
  record_state(me, me->status.read([](auto s) { return text(s.getReason()); }));
  send_later(me->self, std::min(100ms * (1 << std::min(me->quick_exits++, 10U)), 60'000ms),
             resume{[me, life = me->life] {
               if (life == me->life && me->awaits_restart && is_true(get(expanded_config_of(*me), "boot.autorestart")))
                 post(handle_of(me->self), change_to(me->project, "start"));
             }});
}

} // namespace

void restart_if_wanted(const instance_ptr& me) {
  const auto config = expanded_config_of(*me);
  const bool was_clean = me->status.read([](schema::InstanceStatus::Reader status) {
    auto last = status.getConditions().getLastExit();
    return last.getCause() == "poweroff" || (last.getCause() == "exit" && last.getStatus() == 0);
  });
  if (!is_true(get(config, "boot.autorestart")) ||
      (was_clean && get(config, "boot.autorestart.condition") == "failure"))
    return;
  is_application(config) ? restart_after_pause(me, parse_number<unsigned>(get(config, "boot.autorestart.retries")))
                         : restart_at_once(me);
}

} // namespace troupe
