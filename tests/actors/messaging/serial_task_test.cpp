#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/retry.hpp"
#include "actors/messaging/serial_task.hpp"
#include "actors/operations/pins.hpp"
#include "tests/actors/saga_stage.hpp"

using namespace troupe;
using namespace std::chrono_literals;

namespace {

/// An actor with a task whose runs take a second.
struct task_stage : stage {
  struct actor_parts {
    actor_parts(caf::event_based_actor* self, const std::function<void()>& body) : task{self, body}, fibers{self} {}
    serial_task task;
    actor_fibers fibers;
  };

  actor_parts* parts = nullptr;
  int started = 0, ended = 0;
  std::weak_ptr<int> on_stack;

  task_stage() {
    actors.push_back(d.system.spawn([this](caf::event_based_actor* self) -> caf::behavior {
      parts = &make_actor_state<actor_parts>(self, [this] {
        const auto local = std::make_shared<int>(++started);
        on_stack = local;
        pause_for(1s);
        ++ended;
      });
      return handlers{[](const resume& work) { work.run(); }};
    }));
    d.run();
  }

  void on_fiber(const std::function<void()>& work) {
    post(actors.back(), resume{[this, work] { parts->fibers.run(work); }});
    d.run();
  }
  void pass(std::chrono::milliseconds time) {
    d.scheduler.clock().advance_time(time);
    d.run();
  }
};

} // namespace

TEST_CASE("the requests during a run of a serial task share one further run") {
  task_stage s;
  int ended_at_return = 0;
  s.on_fiber([&] { s.parts->task.request(); });
  s.on_fiber([&] { s.parts->task.request(); });
  s.on_fiber([&] {
    s.parts->task.request();
    s.parts->task.wait_for_requested();
    ended_at_return = s.ended;
  });
  CHECK(s.started == 1);
  for (int second = 0; second < 4; ++second) s.pass(1s);
  CHECK(s.started == 2);
  CHECK(ended_at_return == 2);
}

TEST_CASE("only the earliest timer of a serial task counts") {
  task_stage s;
  s.on_fiber([&] {
    for (const auto delay : {20min, 10min, 30min}) s.parts->task.request_after(delay);
  });
  s.pass(9min);
  CHECK(s.started == 0);
  s.pass(1min);
  CHECK(s.started == 1);
  for (int step = 0; step < 4; ++step) s.pass(10min);
  CHECK(s.started == 1);
}

TEST_CASE("the state of an actor ends with it, and its fibers are unwound") {
  task_stage s;
  s.on_fiber([&] { s.parts->task.request(); });
  REQUIRE_FALSE(s.on_stack.expired());
  caf::anon_send_exit(s.actors.back(), caf::exit_reason::kill);
  s.d.run();
  CHECK(s.on_stack.expired());
  s.pass(1s);
  CHECK(s.ended == 0);
}

TEST_CASE("a request that a pin refuses is repeated when that pin is released") {
  task_stage s;
  const auto request_for = [](pin_kind kind) {
    return pin_request{.pins = {{instance_pin("c1"), kind}}, .patience = 0s};
  };
  auto held = force_pins(s.with, request_for(pin_kind::read));
  int attempts = 0;
  std::optional<outcome<void>> result;
  const auto attempt = [&] {
    ++attempts;
    return take_pins_and_wait(s.with, request_for(pin_kind::remove)).map([](const pins_ptr&) {});
  };

  SECTION("its own refusal does not wake it") {
    s.on_fiber([&] { result = retry_when_unblocked(s.with, {fault::busy}, std::nullopt, attempt); });
    for (int step = 0; step < 10; ++step) s.pass(100ms);
    CHECK(attempts == 1);
    held.reset();
    s.d.run();
    CHECK(attempts == 2);
    CHECK(result.value().has_value());
  }
  SECTION("without patience, the first refusal is the result") {
    s.on_fiber([&] { result = retry_when_unblocked(s.with, {fault::busy}, 0s, attempt); });
    CHECK(result.value().error().code == fault::busy);
  }
  SECTION("another failure is not repeated") {
    s.on_fiber([&] { result = retry_when_unblocked(s.with, {fault::unavailable}, std::nullopt, attempt); });
    CHECK(result.value().error().code == fault::busy);
  }
}
