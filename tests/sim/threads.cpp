#include "persist/checkpointer.hpp"
#include "runtime/blocking_pool.hpp"
#include "runtime/fiber.hpp"
#include "runtime/loop.hpp"
#include "tests/sim/host.hpp"

#include <deque>
#include <filesystem>
#include <poll.h>
#include <utility>

namespace troupe {

// In place of the product's threads: tasks and fibers of the simulation.

// ---- runtime/blocking_pool.cpp

struct blocking_pool::data {
  size_t threads_max, threads = 0;
  sim::process* in = sim::current_process();
  std::deque<std::function<void()>> queue = {};
  std::vector<std::function<void()>> idle = {}; // each wakes a thread

  [[noreturn]] void serve() {
    for (;;) {
      while (!queue.empty()) {
        auto work = std::move(queue.front());
        queue.pop_front();
        sim::wait_for(sim::latency(std::chrono::microseconds{200}, std::chrono::milliseconds{100}));
        work();
      }
      bool is_called = false;
      idle.emplace_back([&is_called, wake = fiber::current()->waker()] {
        is_called = true;
        wake();
      });
      fiber::current()->wait_until([&] { return is_called; });
    }
  }
};

blocking_pool::blocking_pool(size_t threads_max, size_t, std::chrono::milliseconds, keyed_limits)
    : data_{new data{threads_max}} {}
blocking_pool::~blocking_pool() = default;
void blocking_pool::finish() { sim::require(false, "A simulated daemon ends only by a crash"); }
size_t blocking_pool::queued() const { return data_->queue.size(); }
size_t blocking_pool::threads() const { return data_->threads; }

bool blocking_pool::submit(std::function<void()> work) {
  data_->queue.push_back(std::move(work));
  if (!data_->idle.empty()) {
    data_->idle.back()();
    data_->idle.pop_back();
  } else if (data_->threads < data_->threads_max) {
    ++data_->threads;
    sim::start_fiber(data_->in, [this] { data_->serve(); });
  }
  return true;
}

// ---- runtime/loop.cpp

namespace {

struct loop_callback {
  sim::process* in;
  std::function<void()> run;
  int fd = -1;
};

struct callback_handle final : loop::handle {
  explicit callback_handle(loop_callback given) : callback{std::make_shared<loop_callback>(std::move(given))} {}
  std::shared_ptr<loop_callback> callback;
};

std::vector<std::weak_ptr<loop_callback>> descriptor_watches;

void call_after(const std::shared_ptr<loop_callback>& callback, sim::duration delay, bool repeats = false) {
  sim::schedule(callback->in, delay, [weak = std::weak_ptr{callback}, delay, repeats] {
    auto alive = weak.lock();
    if (alive && repeats) call_after(alive, delay, true);
    if (alive) alive->run();
  });
}

} // namespace

void sim::notify_readable() {
  std::erase_if(descriptor_watches, [](const auto& weak) {
    auto watch = weak.lock();
    if (pollfd one{watch ? watch->fd : -1, POLLIN, 0}; ::poll(&one, 1, 0) != 1) return !watch;
    call_after(watch, latency(1ms, 50ms));
    return true;
  });
}

struct loop::data {
  sim::process* in = sim::current_process();
};

loop::loop(std::string) : data_{new data} {}
loop::~loop() = default;
void loop::post(std::function<void()> work) { sim::schedule(data_->in, {}, std::move(work)); }
bool loop::on_thread() const noexcept { return fiber::current() == nullptr; }

uv_loop_s* loop::raw() noexcept { return nullptr; }

loop::handle_ptr loop::after(std::chrono::milliseconds delay, std::function<void()> then) {
  auto made = std::make_unique<callback_handle>(loop_callback{data_->in, std::move(then)});
  call_after(made->callback, delay);
  return made;
}

loop::handle_ptr loop::every(std::chrono::milliseconds period, std::function<void()> then) {
  auto made = std::make_unique<callback_handle>(loop_callback{data_->in, std::move(then)});
  call_after(made->callback, period, true);
  return made;
}

loop::handle_ptr loop::watch_readable(int fd, std::function<void()> ready, bool) {
  auto made = std::make_unique<callback_handle>(loop_callback{data_->in, std::move(ready), fd});
  // Only simulated processes end. The real kernel's device events would differ between runs.
  if (std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd)) != "anon_inode:[eventfd]") return made;
  descriptor_watches.emplace_back(made->callback);
  sim::notify_readable();
  return made;
}

// ---- persist/checkpointer.cpp

checkpointer::checkpointer(store_state& state, std::chrono::milliseconds after) : state_{state}, after_{after} {}
checkpointer::~checkpointer() = default;
void checkpointer::watch(std::function<void(const outcome<void>&)> told) { told_ = std::move(told); }

void checkpointer::notify(bool now) {
  if (std::exchange(dirty_, true) && !now) return;
  sim::schedule(sim::current_process(), now ? sim::duration{} : after_, [this] {
    // A checkpoint that fails waits for all read views, which would block the only thread.
    bool must_wait = sim::current_host().is_disk_full && sim::current_process()->storage_calls > 0;
    if (std::exchange(dirty_, false) && (must_wait || !state_.checkpoint())) notify(false);
  });
}

} // namespace troupe
