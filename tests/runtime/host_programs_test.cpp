#include "runtime/base/host_programs.hpp"
#include "tests/support/catch.hpp"

namespace troupe {

TEST_CASE("versions are read from what programs print, and compared by their numbers") {
  CHECK(version_in("  LVM version:     2.03.11(2) (2021-01-08)") == "2.03.11");
  CHECK(version_in("mke2fs 1.46.5 (30-Dec-2021)") == "1.46.5");
  CHECK(version_in("qemu-system-x86_64: version 10.0.3 (Debian 1:10.0.3+ds-0)") == "10.0.3");
  CHECK(version_in("error 5.").empty());
  CHECK(is_older("2.03.9", "2.03.12"));
  CHECK_FALSE(is_older("10.0", "6.2"));
  CHECK_FALSE(is_older("1.47", "1.47.0"));
  CHECK_FALSE(is_older("", "1.0"));
}

} // namespace troupe
