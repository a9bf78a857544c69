#include "messages/traceparent.hpp"
#include "tests/support/catch.hpp"

namespace troupe {

TEST_CASE("a malformed traceparent is ignored, and a later version is read as far as it is known") {
  std::string trace(32, 'a'), span(16, '1'), rest = '-' + trace + '-' + span + "-01";
  for (const auto& good : {"00" + rest, "cc" + rest + "-more"}) CHECK(valid_traceparent(good) == "00" + rest);
  for (const auto& bad : {std::string{}, "ff" + rest, "00" + rest + "-more", "cc" + rest + 'x', "0A" + rest,
                          "00-" + std::string(32, '0') + '-' + span + "-01", "00-" + trace + "-0000000000000000-01"})
    CHECK(valid_traceparent(bad).empty());
}

} // namespace troupe
