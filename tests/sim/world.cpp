#include "tests/sim/world.hpp"

#include "runtime/fiber.hpp"
#include "tests/sim/host.hpp"

#include <cstdio>
#include <list>
#include <map>
#include <random>
#include <unistd.h>

namespace troupe::sim {
namespace {

struct queued_task {
  process* in;
  std::function<void()> run;
};

struct world_state {
  std::mt19937_64 random;
  bool traces;
  uint64_t rarity = 8 << random() % 6; // of long latencies
  duration time = {};
  std::multimap<duration, queued_task> queue = {};
  std::list<queued_task> dropped = {}; // a crash runs no destructors
  std::list<std::shared_ptr<fiber>> fibers = {};
  process* current = nullptr;
  uint64_t hash = 0, tasks = 0;
};
world_state* world = nullptr;

// The hash covers each task, note, frame and random choice with its time.
uint64_t mix(uint64_t value) {
  for (auto part : {value, static_cast<uint64_t>(now().count())}) world->hash = (world->hash ^ part) * 1099511628211;
  return value;
}

void run_next_task() {
  constexpr uint64_t tasks_max = 3'000'000;
  if (++world->tasks == tasks_max) require(false, "The run does not end: something loops");
  auto entry = world->queue.extract(world->queue.begin());
  auto& task = entry.mapped();
  world->time = entry.key();
  if (task.in && task.in->has_crashed) return world->dropped.push_back(std::move(task));
  if (task.in && task.in->paused_until > now())
    return void(world->queue.emplace(task.in->paused_until, std::move(task)));
  mix(world->tasks);
  world->current = task.in;
  task.in ? task.in->run(task.run) : task.run();
}

} // namespace

void begin_world(uint64_t seed, bool traces) { world = new world_state{std::mt19937_64{seed}, traces}; }
bool has_begun() { return world != nullptr; }
duration now() { return world->time; }
process* current_process() { return world->current; }

// The rest of the task in which a process has crashed has no effect on others.
void schedule(process* in, duration delay, std::function<void()> task) {
  schedule_past_crash(world->current && world->current->has_crashed ? world->current : in, delay, std::move(task));
}

void schedule_past_crash(process* in, duration delay, std::function<void()> task) {
  world->queue.emplace(now() + delay, queued_task{in, std::move(task)});
}

void run_world(const std::function<void()>& main) {
  bool has_ended = false;
  start_fiber(nullptr, [&] {
    main();
    has_ended = true;
  });
  while (!has_ended) run_next_task();
}

void start_fiber(process* in, std::function<void()> body) {
  auto entry = world->fibers.emplace(world->fibers.end());
  *entry = fiber::start(std::bind_front(schedule, in), [entry, body = std::move(body)] {
    body();
    world->fibers.erase(entry);
  });
}

void wait_for(duration time) {
  auto is_over = fiber::current()->alarm(time);
  fiber::current()->wait_until([&] { return *is_over; });
}

bool wait_until(const std::function<bool()>& holds, duration timeout) {
  for (auto begun = now(); !holds(); wait_for(std::min<duration>(1ms + (now() - begun) / 2, 500ms)))
    if (now() - begun >= timeout) return false;
  return true;
}

uint64_t random_below(uint64_t limit) { return mix(world->random() % limit); }
duration random_time(duration most) { return duration{random_below(most.count())}; }
duration latency(duration usual, duration rare) { return random_time(one_in(world->rarity) ? rare : usual); }

bool is_tracing() { return world->traces; }

void trace(std::string_view line) {
  if (!is_tracing()) return;
  std::printf("%11.6f %-2s %.*s\n", std::chrono::duration<double>{now()}.count(),
              world->current ? world->current->on.name.c_str() : "", static_cast<int>(line.size()), line.data());
}

void digest(std::string_view bytes) { mix(std::hash<std::string_view>{}(bytes)); }
uint64_t hash_of_run() { return world->hash; }

void note(std::string_view line) {
  digest(line);
  trace("* " + std::string{line});
}

void require(bool holds, const std::string& violation) {
  if (holds) return;
  std::printf("violation: %s\n", violation.c_str());
  _exit(1);
}

} // namespace troupe::sim
