#include "backends/instance/lxc/lxc_limits.hpp"
#include "tests/support/catch.hpp"

#include <map>

using namespace troupe;
using namespace troupe::lxc;

namespace {

/// The files of cgroup v2 that a configuration is about, with what goes into them.
std::map<std::string, std::string> files_of(const config_map& config) {
  host_facts host;
  host.unified_cgroups = true;
  host.memory = 8ULL << 30;
  host.cpus = {0, 1};
  host.disk_weight = "io.weight";
  auto limits = limits_of(config, host);
  REQUIRE(limits);
  std::map<std::string, std::string> out;
  for (auto& each : *limits) out[each.file] = each.value;
  return out;
}

} // namespace

TEST_CASE("a soft limit protects memory, and slows nobody down", "[limits]") {
  auto soft = files_of({{"limits.memory", "1GiB"}, {"limits.memory.enforce", "soft"}});
  CHECK(soft["memory.low"] == std::to_string(1 << 30));
  CHECK(soft["memory.max"].empty());
  CHECK(soft["memory.high"].empty());
  auto hard = files_of({{"limits.memory", "1GiB"}});
  CHECK(hard["memory.max"] == std::to_string(1 << 30));
  CHECK(hard["memory.low"].empty());
}

TEST_CASE("lines of a system call policy may end as those of other systems", "[limits]") {
  CHECK(plan_policy({{"raw.seccomp", "2\r\ndenylist\r\n[all]\r\nmount\r\n"}}) == "2\ndenylist\n[all]\nmount\n\n");
}

TEST_CASE("a weight of disk I/O says so where nobody weighs", "[limits]") {
  host_facts host;
  host.unified_cgroups = true;
  host.disk_weight = "io.weight";
  auto limits = limits_of({{"limits.disk.priority", "7"}}, host);
  REQUIRE(limits);
  auto who = find_disk_weighers();
  for (auto& each : *limits) {
    if (each.file == "io.weight") CHECK(each.value == "700");
    if (each.file == "io.weight") CHECK(each.unheeded.empty() == (who.cost || who.bfq));
    if (each.file == "io.bfq.weight") CHECK(each.value == (who.bfq ? "700" : ""));
  }
}

TEST_CASE("a memory limit takes a percentage or any unit of other sizes", "[limits]") {
  CHECK(files_of({{"limits.memory", "1PB"}})["memory.max"] == "1000000000000000");
  CHECK(files_of({{"limits.memory", "1048576 bytes"}})["memory.max"] == "1048576");
  CHECK(lxc::parse_size("50%", 1000) == 500);
  CHECK_FALSE(lxc::parse_size("101%", 1000));
}
