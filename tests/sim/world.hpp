#pragma once

#include "messages/error.hpp"

#include <chrono>
#include <functional>
#include <string>
#include <vector>

namespace troupe::sim {

// Simulated time and chance. Everything that happens is a task in one queue, so a seed determines the whole run.

using namespace std::chrono_literals;
using duration = std::chrono::nanoseconds;
struct host;

/// What the hosts' monotonic and wall clocks show when `now` is 0, without skew.
inline constexpr auto monotonic_clock_start = 1000s, wall_clock_start = 1'800'001'000s;

/// A process whose tasks can be paused, and are dropped when it has crashed.
struct process {
  host& on;
  bool has_crashed = false;
  duration paused_until = {};
  std::function<void(const std::function<void()>& task)> run = {};
  int storage_calls = 0; // that are under way; their callers may hold a read view
};

void begin_world(uint64_t seed, bool traces);
bool has_begun();
duration now();
/// Whose task runs; nullptr for the clients, the faults and the hosts themselves.
process* current_process();
void schedule(process* in, duration delay, std::function<void()> task);
/// The same, even if the current process has crashed.
void schedule_past_crash(process* in, duration delay, std::function<void()> task);
/// Runs tasks until `main` has returned, which runs on a fiber.
void run_world(const std::function<void()>& main);

void start_fiber(process* in, std::function<void()> body);
/// These need a fiber. `wait_until` returns false at the timeout.
void wait_for(duration time);
bool wait_until(const std::function<bool()>& holds, duration timeout);

uint64_t random_below(uint64_t limit);
inline bool one_in(uint64_t cases) { return random_below(cases) == 0; }
duration random_time(duration most);
/// Mostly up to `usual`, and now and then up to `rare`.
duration latency(duration usual, duration rare);
template <class T>
T any_of(const std::vector<T>& all) {
  return all[random_below(all.size())];
}

bool is_tracing();
/// Prints a line of the trace.
void trace(std::string_view line);
/// Adds to the hash, which two runs of a seed must agree on.
void digest(std::string_view bytes);
uint64_t hash_of_run();
/// Both.
void note(std::string_view line);
/// Ends the run as failed, unless the invariant holds.
void require(bool holds, const std::string& violation);
inline void require(const outcome<void>& done) { require(done.has_value(), done ? "" : done.error().message); }

} // namespace troupe::sim
