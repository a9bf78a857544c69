#include "runtime/fiber.hpp"

#include <boost/context/fiber.hpp>
#include <boost/context/protected_fixedsize_stack.hpp>
#include <exception>
#include <mutex>
#include <utility>
#include <vector>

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

/// Keeps a few stacks for the next fibers, because mapping one costs more than most fibers' work. Thread-safe.
class stack_cache {
public:
  boost::context::stack_context take() {
    std::unique_lock held{lock_};
    if (unused_.empty()) return allocator_.allocate();
    auto stack = unused_.back();
    unused_.pop_back();
    return stack;
  }

  void give_back(boost::context::stack_context stack) {
    std::unique_lock held{lock_};
    unused_.size() < unused_max ? unused_.push_back(stack) : allocator_.deallocate(stack);
  }

private:
  static constexpr size_t unused_max = 16;

  std::mutex lock_;
  boost::context::protected_fixedsize_stack allocator_{fiber_stack_bytes};
  std::vector<boost::context::stack_context> unused_;
};

// It is never destroyed, because a thread may release a fiber while the process exits.
stack_cache& stacks() {
  static auto* const cache = new stack_cache;
  return *cache;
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
  boost::context::stack_context stack = stacks().take();
  boost::context::fiber inside = {}, outside = {}; // the side that runs is empty
  stack_side own{static_cast<char*>(stack.sp) - stack.size, stack.size}, caller = {};
  bool is_abandoned = false, is_unwound = false;
  std::exception_ptr failure = {}; // of the body

  boost::context::fiber run(boost::context::fiber&& from) {
    after_switch(caller, own);
    outside = std::move(from);
    try {
      if (!is_unwound) std::exchange(body, nullptr)();
    } catch (const fiber_abandoned&) { // NOLINT(bugprone-empty-catch): it has only unwound the stack
    } catch (...) {
      failure = std::current_exception();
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
  data_->is_unwound = true;
  switch_to();
#ifdef __SANITIZE_ADDRESS__
  __asan_unpoison_memory_region(data_->own.bottom, data_->own.size);
#endif
#ifdef __SANITIZE_THREAD__
  __tsan_destroy_fiber(data_->own.state);
#endif
  stacks().give_back(data_->stack);
}

std::shared_ptr<fiber> fiber::create(executor on, std::function<void()> body) {
  return std::shared_ptr<fiber>{new fiber{std::move(on), std::move(body)}};
}

std::shared_ptr<fiber> fiber::start(executor on, std::function<void()> body) {
  auto made = create(std::move(on), std::move(body));
  made->waker()();
  return made;
}

fiber* fiber::current() { return running_fiber; }

void fiber::resume() {
  if (data_->is_abandoned) return;
  switch_to();
  if (auto failure = std::exchange(data_->failure, nullptr)) std::rethrow_exception(failure);
}

void fiber::abandon() { data_->is_abandoned = true; }
bool fiber::is_abandoned() const { return data_->is_abandoned; }

void fiber::switch_to() {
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
    if (data_->is_unwound) throw fiber_abandoned{};
  }
}

std::function<void()> fiber::waker() {
  return [on = data_->on, weak = weak_from_this()] {
    on({}, [weak] {
      if (auto alive = weak.lock()) alive->resume();
    });
  };
}

std::function<void()> fiber::owning_waker() {
  return [on = data_->on, owned = std::make_shared<std::shared_ptr<fiber>>(shared_from_this())] {
    on({}, [alive = std::move(*owned)] { alive->resume(); });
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
