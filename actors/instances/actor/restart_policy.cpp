#include "actors/instances/actor/restart_policy.hpp"

#include "actors/config/application.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/messaging/warnings.hpp"
#include "messages/config_key.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using namespace std::chrono_literals;

constexpr size_t restarts_per_minute_max = 10;
constexpr unsigned failed_starts_max = 10;
constexpr std::chrono::nanoseconds quick_exit_time = 10s;

bool was_clean(schema::InstanceConditions::Exit::Reader exit) {
  return exit.getCause() == "poweroff" || (exit.getCause() == "exit" && exit.getStatus() == 0);
}

} // namespace

void restart_policy::restart_if_configured() {
  check_invariant(me_.state.is(instance_state::STOPPED) && !is_pending_, "an exit is followed by one restart");
  if (const auto spec = me_.spec(); !spec || spec->view()->getEphemeral()) return;
  const auto config = me_.expanded_config();
  if (!is_true(get(config, "boot.autorestart"))) return;
  const bool only_after_failure = get(config, "boot.autorestart.condition") == "failure";
  if (only_after_failure && was_clean(me_.status.view()->getConditions().getLastExit())) return;

  if (is_application(config))
    restart_application(parse_number<unsigned>(get(config, "boot.autorestart.retries")));
  else
    restart_system();
}

void restart_policy::restart_system() {
  const auto now = std::chrono::steady_clock::now();
  std::erase_if(recent_restarts_, [now](auto restart) { return now - restart > 1min; });
  if (recent_restarts_.size() == restarts_per_minute_max) return warn_of_giving_up();
  recent_restarts_.push_back(now);
  restart_.start([this] { start_again(); });
}

// An application often exits until another one is ready. During the pause, the daemon's next start counts it as
// running.
void restart_policy::restart_application(std::optional<unsigned> retries_max) {
  if (now_ns() - me_.status.view()->getBootedAt() > quick_exit_time.count()) quick_exits_ = 0;
  if (retries_max && quick_exits_ >= *retries_max) {
    quick_exits_ = 0;
    return warn_of_giving_up();
  }
  start_again_after(std::min(100ms * (1 << std::min(quick_exits_++, 10U)), 60'000ms));
}

void restart_policy::start_again_after(std::chrono::nanoseconds pause) {
  is_pending_ = true;
  me_.status.set_gone_down(true);
  restart_.start_after(pause, [this] {
    if (is_true(get(me_.expanded_config(), "boot.autorestart"))) return start_again();
    give_up();
    me_.status.commit_after_operations();
  });
}

// A start that begins ends this fiber, and reports its failure to `note_failed_start`. So this sees only refusals.
void restart_policy::start_again() {
  me_.services.ready->wait_until([this] { return me_.services.find(role::operations) != nullptr; });
  failed_starts_ = failed_starts_.value_or(0);
  const auto started = me_.change_state(change_to(me_.project, "start"));
  if (started) return;
  log().warn("Instance {} is not restarted: {}", me_.id(), started.error().message);
  const bool may_pass = started.error().code == fault::busy || started.error().code == fault::unavailable;
  if (!me_.state.is(instance_state::STOPPED)) return failed_starts_.reset();
  may_pass ? note_failed_start() : give_up();
  me_.status.commit_after_operations();
}

// What the start lacks may be back soon, such as the source of a disk.
void restart_policy::note_failed_start() {
  if (!failed_starts_) return;
  if (const auto failures = ++*failed_starts_; failures < failed_starts_max)
    return start_again_after(std::min(1s * (1 << (failures - 1)), 60s));
  give_up();
  me_.raise_warning(warnings::ends_again,
                    "The instance has failed to start too often and is no longer restarted (boot.autorestart)");
}

void restart_policy::give_up() {
  failed_starts_.reset();
  is_pending_ = false;
  me_.status.set_gone_down(false);
}

void restart_policy::warn_of_giving_up() const {
  me_.raise_warning(warnings::ends_again,
                    "The instance exited too often and is no longer restarted (boot.autorestart)");
}

void restart_policy::note_start() {
  is_pending_ = false;
  restart_.abandon();
}

void restart_policy::cancel() {
  quick_exits_ = 0;
  failed_starts_.reset();
  restart_.abandon();
  if (std::exchange(is_pending_, false)) me_.status.set_gone_down(false);
}

std::chrono::seconds restart_policy::health_restart_delay() const {
  return health_restarts_ == 0 ? 0s : std::min(5s * (1 << std::min(health_restarts_, 6U)), 300s);
}

} // namespace troupe
