#pragma once

#include "actors/messaging/services.hpp"
#include "runtime/awaited.hpp"
#include "runtime/fiber.hpp"
#include "runtime/invariant.hpp"
#include "runtime/keyed_work.hpp"

#include <atomic>
#include <exception>
#include <list>
#include <tuple>

namespace troupe {

/// A group of fibers of one actor, which must handle `resume`. They run only while the actor handles a message, so they
/// share its state without locks. That state can change during each of their waits. An exception fails the actor.
///
/// The fibers end with the group: each is unwound at its current wait. An object that owns a group can therefore use
/// `this` in its fibers and timers.
class actor_fibers {
public:
  /// While `is_paused` is set, the fibers stay at their waits.
  explicit actor_fibers(caf::event_based_actor* owner, std::shared_ptr<std::atomic<bool>> is_paused = nullptr);
  ~actor_fibers() { abandon(); }
  actor_fibers(const actor_fibers&) = delete;
  actor_fibers& operator=(const actor_fibers&) = delete;

  /// Runs the body now, until its first wait.
  void run(std::function<void()> body);
  /// Runs the body after the messages that the actor has already received.
  void start(std::function<void()> body);
  /// Runs the body after that time. It needs no stack until then.
  void start_after(std::chrono::nanoseconds delay, std::function<void()> body);
  /// For a handler: runs the body now, and answers the current request with the outcome that it returns.
  template <class Body, class Reply = typename std::invoke_result_t<Body&>::value_type>
  reply_promise<Reply> reply_with(Body body) {
    reply_promise<Reply> promise = promise_of(self);
    run([promise, body = std::move(body)] { answer(promise, body()); });
    return promise;
  }
  /// The same for a step of an operation, which waits until the former step of that operation has ended.
  template <class Step, class Body>
  auto reply_in_turn(services& services, const Step& step, Body body) {
    return in_turn(self, services, step, [this, body = std::move(body)](const auto& promise) {
      run([promise, body] { answer(promise, body()); });
    });
  }
  /// Returns a function for any thread. Each of its calls starts the body, unless the group has ended.
  template <class... Arguments>
  std::function<void(Arguments...)> callback(std::type_identity_t<std::function<void(Arguments...)>> body) {
    return [start = starter(), body = std::move(body)](Arguments... values) {
      start({}, std::bind_front(body, values...));
    };
  }

  /// Each fiber checks again what it waits for.
  void wake_all();
  /// Counts the calls of `wake_all`.
  uint64_t wakes() const { return wakes_; }
  /// Ends all fibers, timers and callbacks. A fiber that waits for blocking work is unwound when that has ended.
  void abandon();

  caf::event_based_actor* const self;

private:
  std::shared_ptr<fiber> add(std::function<void()> body);
  fiber::executor starter() const;

  fiber::executor executor_;
  std::list<std::shared_ptr<fiber>> all_;
  std::shared_ptr<actor_fibers*> token_ = std::make_shared<actor_fibers*>(this); // timers and callbacks need it
  uint64_t wakes_ = 0;
};

/// For a fiber of that actor: runs `body` on another fiber, and waits for it. False: the time is over, and the body was
/// abandoned at its current wait. The body's blocking work must therefore not refer to the caller's stack.
bool finishes_within(caf::event_based_actor* self, std::optional<std::chrono::nanoseconds> timeout,
                     const std::function<void()>& body);

/// In the fiber's actor: resumes it now, and asserts that it holds no read view at its next wait.
void resume_now(fiber& waiting);

/// For a fiber: passes a task that runs `work` to `submit`, and waits for its result. The work may refer to the fiber's
/// stack, but to nothing else of the actor. Its captures are destroyed on its thread. nullopt: `submit` has refused.
template <class Submit, class Work>
std::optional<std::invoke_result_t<Work&>> await_task(const Submit& submit, Work work) {
  std::optional<std::invoke_result_t<Work&>> result;
  std::exception_ptr failure;
  std::atomic<bool> has_ended = false;
  const bool is_accepted = submit([&, wake = fiber::current()->owning_waker()] {
    try {
      result.emplace(Work{std::move(work)}());
    } catch (const std::exception&) {
      failure = std::current_exception();
    }
    has_ended = true;
    wake();
  });
  if (is_accepted) fiber::current()->wait_until([&] { return has_ended.load(); });
  if (failure) std::rethrow_exception(failure);
  return result;
}

/// A `submit` for `await_task`. Work that hangs holds up only other work with the same key (keyed_work.hpp).
inline auto keyed_submitter(blocking_pool& threads, std::string key) {
  return [&threads, key = std::move(key)](std::function<void()> task) {
    return threads.submit(keyed_work{key, std::move(task)});
  };
}

/// Outside programs and servers may answer with JSON of another form, whose reader then throws.
template <class Work>
std::invoke_result_t<Work> without_exceptions(Work&& work) try {
  return work();
} catch (const invariant_violation&) {
  throw;
} catch (const std::exception& problem) {
  return fail(fault::backend_failed, std::string{"An answer could not be read: "} + problem.what());
}

/// For a fiber: runs the work, which returns an outcome, on one of those threads, as `await_task` does.
template <class Work>
std::invoke_result_t<Work> run_blocking(blocking_pool& threads, Work&& work) {
  const auto submit = [&](std::function<void()> task) { return threads.submit(std::move(task)); };
  auto result = await_task(submit, [own = std::tuple<Work>{std::forward<Work>(work)}]() mutable {
    return without_exceptions(std::get<0>(own));
  });
  if (!result) return fail(fault::busy, "The server is overloaded; try again");
  return std::move(*result);
}

/// For a fiber.
inline void pause_for(std::chrono::nanoseconds time) { completion{}.wait(time); }

} // namespace troupe
