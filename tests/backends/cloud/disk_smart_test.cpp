#include "backends/cloud/disk_smart.hpp"
#include "tests/support/catch.hpp"

using troupe::cloud::parse_smart;
using troupe::cloud::smart_state;

TEST_CASE("a disk passes SMART only if smartctl says so", "[cloud]") {
  CHECK(parse_smart(R"({"smart_status": {"passed": true}})") == smart_state{"passed"});
  CHECK(parse_smart(R"({"smart_status": {"passed": false}, "scsi_percentage_used_endurance_indicator": 104})") ==
        smart_state{"failing", 104});
  for (const auto* other : {"", "not found", "[]", R"({"smartctl": {"exit_status": 2}})", R"({"smart_status": 1})"})
    CHECK(parse_smart(other) == smart_state{});
}
