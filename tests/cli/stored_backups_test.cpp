#include "cli/jobs/stored_backups.hpp"

#include "messages/time.hpp"
#include "tests/support/catch.hpp"

namespace troupe {

TEST_CASE("a typed time means the end of its day, minute or second", "[cli]") {
  auto [typed, next] = GENERATE(table<std::string, std::string>({
      {"2026-01-31 UTC", "2026-02-01T00:00:00Z"},
      {"2026-01-31 14:00 UTC", "2026-01-31T14:01:00Z"},
      {" 2026/01/31 14:00:05 UTC\r\n", "2026-01-31T14:00:06Z"},
      {"2026-01-31T14:00:05+01:00", "2026-01-31T13:00:06Z"},
  }));
  CHECK(parse_typed_time(typed).value_or(0) == from_rfc3339(next).value() - 1);
}

TEST_CASE("an impossible or ambiguous time is refused", "[cli]") {
  auto typed = GENERATE("", "2026-02-30", "01/02/2026", "26-01-02", "2026-01-31 25:00", "2026-01-31 2:00 pm");
  INFO(typed);
  CHECK(!parse_typed_time(typed));
}

} // namespace troupe
