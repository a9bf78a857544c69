#include "runtime/fiber.hpp"

#include <boost/context/fiber.hpp>
#include <boost/context/protected_fixedsize_stack.hpp>
#include <utility>

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#endif
#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#endif

namespace troupe {
namespace {

// Address space; only the pages that are touched take memory. Unoptimized frames are several times larger.
#ifdef __OPTIMIZE__
constexpr size_t fiber_stack_bytes = 1 << 20;
#else
constexpr size_t fiber_stack_bytes = 8 << 20;
#endif

thread_local fiber* running_fiber = nullptr;

/// Not a std::exception, so that the body does not catch it.
struct fiber_abandoned {};

/// What a sanitizer has to know of one side of a switch.
struct stack_side {
  const void* bottom = nullptr;
  size_t size = 0;
  void* state = nullptr;
};

void before_switch([[maybe_unused]] stack_side* from, [[maybe_unused]] const stack_side& to) {
#ifdef __SANITIZE_ADDRESS__
  __sanitizer_start_switch_fiber(from ? &from->state : nullptr, to.bottom, to.size);
#endif
}

void after_switch([[maybe_unused]] stack_side& from, [[maybe_unused]] const stack_side& to) {
#ifdef __SANITIZE_ADDRESS__
  __sanitizer_finish_switch_fiber(to.state, &from.bottom, &from.size);
#endif
}

/// The fiber frees its stack itself, when it has left it.
struct lent_stack {
  boost::context::stack_context stack;
  boost::context::stack_context allocate() const { return stack; }
  static void deallocate(boost::context::stack_context&) {}
};

} // namespace

struct fiber::data {
  executor on;
  std::function<void()> body;
  boost::context::protected_fixedsize_stack allocator{fiber_stack_bytes};
  boost::context::stack_context stack = allocator.allocate();
  boost::context::fiber inside = {}, outside = {}; // the side that runs is empty
  stack_side own{static_cast<char*>(stack.sp) - stack.size, stack.size}, caller = {};
  bool is_abandoned = false;

  boost::context::fiber run(boost::context::fiber&& from) {
    after_switch(caller, own);
    outside = std::move(from);
    try {
      if (!is_abandoned) std::exchange(body, nullptr)();
    } catch (const fiber_abandoned&) {
    }
    before_switch(nullptr, caller);
    return std::move(outside);
  }
};

fiber::fiber(executor on, std::function<void()> body) : data_{new data{std::move(on), std::move(body)}} {
  data_->inside = {std::allocator_arg, lent_stack{data_->stack}, std::bind_front(&data::run, data_.get())};
#ifdef __SANITIZE_THREAD__
  data_->own.state = __tsan_create_fiber(0);
#endif
}

fiber::~fiber() {
  data_->is_abandoned = true;
  resume();
#ifdef __SANITIZE_ADDRESS__
  __asan_unpoison_memory_region(data_->own.bottom, data_->own.size);
#endif
#ifdef __SANITIZE_THREAD__
  __tsan_destroy_fiber(data_->own.state);
#endif
  data_->allocator.deallocate(data_->stack);
}

std::shared_ptr<fiber> fiber::start(executor on, std::function<void()> body) {
  std::shared_ptr<fiber> made{new fiber{std::move(on), std::move(body)}};
  made->waker()();
  return made;
}

fiber* fiber::current() { return running_fiber; }

void fiber::resume() {
  if (!data_->inside) return;
  auto* outer = std::exchange(running_fiber, this);
#ifdef __SANITIZE_THREAD__
  data_->caller.state = __tsan_get_current_fiber();
  __tsan_switch_to_fiber(data_->own.state, 0);
#endif
  before_switch(&data_->caller, data_->own);
  data_->inside = std::move(data_->inside).resume();
  after_switch(data_->own, data_->caller);
#ifdef __SANITIZE_THREAD__
  __tsan_switch_to_fiber(data_->caller.state, 0);
#endif
  running_fiber = outer;
}

void fiber::wait_until(const std::function<bool()>& is_ready) {
  while (!is_ready()) {
    before_switch(&data_->own, data_->caller);
    data_->outside = std::move(data_->outside).resume();
    after_switch(data_->caller, data_->own);
    if (data_->is_abandoned) throw fiber_abandoned{};
  }
}

std::function<void()> fiber::waker() {
  return [on = data_->on, weak = weak_from_this()] {
    on({}, [weak] {
      if (auto alive = weak.lock()) alive->resume();
    });
  };
}

std::shared_ptr<const bool> fiber::alarm(std::chrono::nanoseconds delay) {
  auto has_rung = std::make_shared<bool>();
  data_->on(delay, [has_rung, weak = weak_from_this()] {
    *has_rung = true;
    if (auto alive = weak.lock()) alive->resume();
  });
  return has_rung;
}

} // namespace troupe
