#include "gateway/bus/delivery_pacer.hpp"
#include "tests/support/catch.hpp"

#include <vector>

TEST_CASE("only the steady streams of many subscribers are delayed") {
  using namespace std::chrono_literals;
  using troupe::on_bus::delivery_pacer;
  delivery_pacer::load load;
  std::vector<delivery_pacer> all(1000);
  auto delay_of_last = [&](size_t busy, auto now, auto idle) {
    for (size_t i = 1; i < busy; ++i) all[i].delay(load, now, idle);
    return all[0].delay(load, now, idle).count();
  };
  for (int call = 0; call < 3; ++call) CHECK(delay_of_last(1000, 0s, 0ms) == 0);
  CHECK(delay_of_last(1000, 0s, 0ms) == 250);
  CHECK(delay_of_last(116, 2s, 0ms) == 50);
  CHECK(delay_of_last(16, 4s, 0ms) == 0);
  CHECK(delay_of_last(1000, 6s, 1s) == 0);
}
