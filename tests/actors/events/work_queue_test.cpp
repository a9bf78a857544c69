#include "actors/events/work_queue.hpp"
#include "tests/support/catch.hpp"

#include <random>

namespace troupe {
namespace {

using namespace std::chrono_literals;

struct queue_stage {
  work_queue queue;
  work_queue::time now;
  std::map<uint64_t, std::vector<uint64_t>> got; // by worker
  uint64_t last = 0;

  void join(uint64_t id, uint32_t prefetch) {
    got[id];
    queue.join(id, {prefetch, 1000}, [this, id](const delivery& one) { got[id].push_back(one.at.seq); });
  }
  void add(int count) {
    for (int i = 0; i < count; ++i)
      queue.add(
          {delivery::kind::event, message<schema::Event>::make([&](auto e) { e.setSeq(++last); }), {1, "m", last}});
  }
  void pass(std::chrono::milliseconds time) { queue.dispatch(now += time); }
};
using seq_list = std::vector<uint64_t>;

} // namespace

TEST_CASE("a hung worker loses its events, and gets no others") {
  queue_stage on;
  on.join(1, 2);
  on.add(3);
  on.pass(0ms);
  CHECK_FALSE(on.queue.complete(1, 3));
  on.join(2, 10);
  on.pass(999ms);
  CHECK(on.got[2] == seq_list{3});
  on.add(2);
  on.pass(1ms);
  CHECK(on.got[1] == seq_list{1, 2});
  CHECK(on.got[2] == seq_list{3, 1, 2, 4, 5});
  CHECK(on.queue.complete(1, 1));
  CHECK(on.queue.completed_up_to() == 1);
}

TEST_CASE("the only worker gets an event again after its time, and after a retry") {
  queue_stage on;
  on.join(1, 1);
  on.add(2);
  on.pass(0ms);
  on.pass(1s);
  on.queue.retry(1, 1, on.now + 500ms);
  on.pass(499ms);
  CHECK(on.queue.complete(1, 2));
  CHECK_FALSE(on.queue.completed_up_to());
  on.pass(1ms);
  CHECK(on.got[1] == seq_list{1, 1, 2, 1});
}

TEST_CASE("the cursor of workers passes only completed events, and reaches the end") {
  std::mt19937 random(GENERATE(range(0, 50)));
  queue_stage on;
  std::set<uint64_t> done;
  uint64_t last_worker = 0, first_open = 1;
  for (int step = 0; step < 1000 || first_open <= on.last; ++step) {
    REQUIRE(step < 20'000);
    if (on.got.size() < 3) on.join(++last_worker, 1 + random() % 5);
    if (step < 1000) on.add(static_cast<int>(random() % 2));
    on.pass(std::chrono::milliseconds{random() % 200});
    auto& [id, open] = *std::next(on.got.begin(), static_cast<long>(random() % on.got.size()));
    if (random() % 20 == 0) {
      on.queue.leave(id);
      on.got.erase(uint64_t{id});
    } else {
      for (auto seq : std::exchange(open, {}))
        if (random() % 4 == 0)
          on.queue.retry(id, seq, on.now + 300ms);
        else if (on.queue.complete(id, seq))
          done.insert(seq);
    }
    while (done.contains(first_open)) ++first_open;
    REQUIRE(on.queue.completed_up_to().value_or(0) == first_open - 1);
  }
}

} // namespace troupe
