#include "backends/instance/fence/pool_mounts.hpp"
#include "tests/support/catch.hpp"

#include "backends/instance/fence/watchdog.hpp"

using namespace troupe;

TEST_CASE("a pool counts as local only on a file system that is known to be") {
  constexpr std::string_view mountinfo = R"(22 1 254:0 / / rw - ext4 /dev/vda rw
30 22 0:40 /a /my\040state/pools/nfs rw shared:7 master:1 - nfs4 10.0.0.1:/ rw
31 22 254:0 /b /my\040state/pools/local rw - ext4 /dev/vda rw
32 31 0:41 / /my\040state/pools/local/containers/c1 rw - nfs 10.0.0.1:/ rw
33 22 0:42 / /my\040state/pools/covered rw - tmpfs tmpfs rw
34 33 0:43 / /my\040state/pools/covered rw - fuse.glusterfs g:/v rw
35 22 0:44 / /my\040state/pools-old/other rw - ceph 10.0.0.1:/ rw
)";
  CHECK(pool_mounts_in(mountinfo, "/my state/pools") ==
        std::map<std::string, bool>{{"covered", true}, {"local", false}, {"nfs", true}});
}

TEST_CASE("only a watchdog device is opened as one") {
  CHECK(watchdog::arm("/dev/null", 4).error().message == "/dev/null is not a watchdog device");
  CHECK(watchdog::arm("/", 4).error().message == "/ is not a watchdog device");
  CHECK(watchdog::arm("/dev/no-such-watchdog", 4).error().code == fault::not_found);
}
