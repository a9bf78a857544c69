#include "runtime/fiber.hpp"
#include "tests/sim/daemon.hpp"

#include <algorithm>
#include <random>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

// The clocks, the random sources, the process ID, locks and the database's writes, in place of those of the C and C++
// libraries.

using namespace troupe::sim;

namespace {
std::map<int, const process*> file_locks; // by descriptor
} // namespace

extern "C" int clock_gettime(clockid_t clock, timespec* into) noexcept {
  if (!has_begun()) return static_cast<int>(syscall(SYS_clock_gettime, clock, into));
  auto time = now() + (clock == CLOCK_REALTIME ? wall_clock_start : monotonic_clock_start);
  if (clock == CLOCK_REALTIME && current_process()) time += current_host().clock_skew;
  *into = {time / 1s, (time % 1s).count()};
  return 0;
}

extern "C" time_t time(time_t* into) noexcept {
  timespec exact{};
  clock_gettime(CLOCK_REALTIME, &exact);
  return into ? *into = exact.tv_sec : exact.tv_sec;
}

extern "C" ssize_t getrandom(void* into, size_t size, unsigned flags) {
  if (!has_begun()) return syscall(SYS_getrandom, into, size, flags);
  std::generate_n(static_cast<unsigned char*>(into), size, [] { return random_below(256); });
  return static_cast<ssize_t>(size);
}

unsigned std::random_device::_M_getval() { return has_begun() ? random_below(UINT32_MAX) : 0; }

// The dir driver puts it into file names. No real or simulated process has this ID.
extern "C" pid_t getpid() noexcept { return (1 << 23) - 1; }

// Blocking work may hold a mutex while simulated time passes.
extern "C" int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  int result = 0;
  while ((result = pthread_mutex_trylock(mutex)) == EBUSY) {
    require(troupe::fiber::current() != nullptr, "An actor waits for a mutex");
    wait_for(20ms);
  }
  return result;
}

extern "C" int flock(int fd, int operation) noexcept {
  int result = static_cast<int>(syscall(SYS_flock, fd, operation));
  if (result == 0 && has_begun()) file_locks[fd] = current_process();
  return result;
}

// A descriptor that has been reused since is either not locked, or listed for its new process.
void troupe::sim::release_file_locks(const process& of) {
  for (auto [fd, owner] : file_locks)
    if (owner == &of) syscall(SYS_flock, fd, LOCK_UN);
}

extern "C" int getloadavg(double* averages, int count) noexcept {
  std::fill_n(averages, count, 0.0);
  return count;
}

// The write-ahead log and LMDB's commits use this call. A sector is written completely or not at all.
extern "C" ssize_t pwrite(int fd, const void* bytes, size_t size, off_t at) {
  constexpr size_t sector = 512;
  auto* on = has_begun() && current_process() && !current_process()->has_crashed ? &current_host() : nullptr;
  if (on && on->is_disk_full) {
    errno = ENOSPC;
    return -1;
  }
  if (on && on->running && on->crashes_in_write) {
    syscall(SYS_pwrite64, fd, bytes, one_in(2) ? size : random_below(size + 1) / sector * sector, at);
    crash_daemon(*on);
  }
  return syscall(SYS_pwrite64, fd, bytes, size, at);
}
