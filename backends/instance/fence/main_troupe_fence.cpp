// troupe-fence: kills the instances on shared storage when their member's lease is over (fence.hpp). It is a process of
// its own because the daemon may be what has died or hangs. It ends when the fence is lifted. Told to end before that,
// it kills the instances first: nobody would do it afterwards. It also keeps the watchdog (watchdog_keeper.hpp).
//
//   troupe-fence FOLDER CGROUP_PREFIX

#include "backends/instance/fence/watchdog_keeper.hpp"
#include "messages/unique_fd.hpp"

#include <array>
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

namespace {

using namespace troupe;

// A start that was on its way when the lease ended has no process yet, and nothing tells when it gets one.
constexpr fence::time look_again{100};

// A host that is short of memory is where leases run out.
void stay_in_memory() {
  unique_fd score{::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC)};
  if (score) static_cast<void>(!::write(score.get(), "-1000", 5));
  ::mlockall(MCL_CURRENT | MCL_FUTURE);
}

void set_alarm(const unique_fd& timer, fence::time at) { // 0: none
  itimerspec when{{}, {at.count() / 1000, at.count() % 1000 * 1'000'000}};
  ::timerfd_settime(timer.get(), TFD_TIMER_ABSTIME, &when, nullptr);
}

unique_fd hear_of_ends() {
  sigset_t signals;
  sigemptyset(&signals);
  for (int number : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, number);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  return unique_fd{::signalfd(-1, &signals, SFD_CLOEXEC)};
}

} // namespace

int main(int argc, char** argv) {
  if (argc != 3) return 64;
  const fence at{argv[1]};
  const lxc::cgroup_tree groups{argv[2]};
  unique_fd ends = hear_of_ends(), timer{::timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC)},
            changes{::inotify_init1(IN_CLOEXEC | IN_NONBLOCK)};
  if (!ends || !timer) return 1;
  // A host with many containers runs out of inotify instances. Then this has to look by itself.
  bool is_told = changes && ::inotify_add_watch(changes.get(), argv[1], IN_MOVED_TO | IN_DELETE) >= 0 &&
                 ::inotify_add_watch(changes.get(), at.inside_folder().c_str(), IN_CREATE) >= 0;
  stay_in_memory();
  watchdog_keeper keeper{at};
  bool is_ending = false;
  while (auto until = at.deadline()) {
    auto alarm = *until;
    if (*until > fence::now() && !is_ending) {
      keeper.follow_setting();
      keeper.feed_within_lease();
    } else {
      auto found = at.kill_inside(groups);
      if (keeper.feed_after_lease(found) && is_ending) break;
      alarm = found == fence::occupancy::empty ? fence::time::max() : fence::now() + look_again;
    }
    if (auto period = keeper.feeding_period()) alarm = std::min(alarm, fence::now() + *period);
    set_alarm(timer, alarm == fence::time::max() ? fence::time{} : alarm);
    std::array<pollfd, 3> all{
        {{is_ending ? -1 : ends.get(), POLLIN, 0}, {timer.get(), POLLIN, 0}, {changes.get(), POLLIN, 0}}};
    ::poll(all.data(), all.size(), is_told ? -1 : static_cast<int>(look_again.count()));
    is_ending |= all[0].revents != 0;
    std::array<char, 4096> told{};
    while (::read(changes.get(), told.data(), told.size()) > 0) {
    }
  }
  keeper.disarm();
  return 0;
}
