#include "runtime/awaited.hpp"
#include "runtime/fiber.hpp"
#include "runtime/fiber_mutex.hpp"
#include "tests/support/catch.hpp"

#include <map>
#include <thread>

using namespace troupe;
using namespace std::chrono_literals;

namespace {

struct manual_executor {
  std::multimap<std::chrono::nanoseconds, std::function<void()>> queue;

  std::shared_ptr<fiber> start(std::function<void()> body) {
    return fiber::start([this](auto delay, auto work) { queue.emplace(delay, std::move(work)); }, std::move(body));
  }
  void run(std::chrono::nanoseconds until = {}) {
    while (!queue.empty() && queue.begin()->first <= until) queue.extract(queue.begin()).mapped()();
  }
};

} // namespace

TEST_CASE("a fiber waits for a result without blocking its thread") {
  manual_executor on;
  std::function<void(int)> deliver;
  int got = 0;
  auto waiter = on.start([&] {
    awaited<int> result;
    deliver = result;
    got = result.get();
  });
  on.run();
  waiter->waker()();
  on.run();
  CHECK(got == 0);
  CHECK(fiber::current() == nullptr);
  std::thread{deliver, 7}.join();
  on.run();
  CHECK(got == 7);
}

TEST_CASE("a wait on a fiber ends after its timeout") {
  manual_executor on;
  std::optional<bool> completed;
  auto waiter = on.start([&] { completed = completion{}.wait(5s); });
  on.run(4s);
  CHECK(!completed.has_value());
  on.run(5s);
  CHECK(completed == false);
}

TEST_CASE("a destroyed fiber runs only its destructors") {
  manual_executor on;
  auto resource = std::make_shared<int>();
  std::function<void(int)> deliver = [](int) {};
  bool went_on = false;
  auto waiter = on.start([&] {
    std::shared_ptr<void> held = resource;
    try {
      awaited<int> result;
      deliver = result;
      result.get();
    } catch (const std::exception&) {
      went_on = true;
    }
    went_on = true;
  });
  if (GENERATE(true, false)) on.run();
  waiter.reset();
  deliver(1);
  on.run();
  CHECK(resource.use_count() == 1);
  CHECK(!went_on);
}

TEST_CASE("a thread waits for a result by blocking") {
  awaited<int> result;
  std::jthread other{result, 7};
  CHECK(result.get() == 7);
  CHECK(!completion{}.wait(1ms));
}

TEST_CASE("an exception of a fiber leaves the call that has resumed it") {
  manual_executor on;
  const auto thrower = on.start([] { throw std::runtime_error{"broken"}; });
  CHECK_THROWS_WITH(on.run(), "broken");
  CHECK(fiber::current() == nullptr);
}

TEST_CASE("an abandoned fiber keeps its stack until its blocking work has ended") {
  manual_executor on;
  const auto resource = std::make_shared<int>();
  std::function<void()> end_work;
  bool went_on = false;
  auto waiter = on.start([&] {
    const std::shared_ptr<void> held = resource;
    end_work = fiber::current()->owning_waker();
    fiber::current()->wait_until([&, looks = 0]() mutable { return ++looks > 1; });
    went_on = true;
  });
  on.run();
  waiter->abandon();
  std::exchange(waiter, nullptr)->waker()();
  on.run();
  CHECK(resource.use_count() == 2);
  end_work();
  on.run();
  CHECK(resource.use_count() == 1);
  CHECK_FALSE(went_on);
}

TEST_CASE("fibers get a mutex in the order of their calls, also if some give up or end") {
  manual_executor on;
  fiber_mutex mutex;
  std::string order;
  const auto take = [&](char name) {
    return on.start([&, name] {
      const auto locked = mutex.lock();
      order += name;
      completion{}.wait(10s);
    });
  };
  const auto first = take('a');
  auto destroyed = take('b');
  const auto impatient = on.start([&] { order += mutex.try_lock_for(1s) ? 'c' : '-'; });
  const auto last = take('d');
  on.run(1s);
  CHECK(order == "a-");
  destroyed.reset();
  on.run(10s);
  CHECK(order == "a-d");
  CHECK_FALSE(mutex.is_locked());
}
