#include "backends/host/subordinate_ids.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

namespace {

const std::string whole_range = "         0          0 4294967295\n";

std::pair<uint32_t, uint32_t> ids(const id_facts& host) {
  auto found = subordinate_ids(host);
  return {found.host, found.size};
}
using pair = std::pair<uint32_t, uint32_t>;

} // namespace

TEST_CASE("Instances may have the ids that the host gives to root") {
  CHECK(ids({"", "", whole_range, whole_range}) == pair{1'000'000, 1'000'000'000}); // LXD's default
  CHECK(ids({"ann:100000:65536\n", "", whole_range, whole_range}) == pair{1'000'000, 1'000'000'000});
  CHECK(ids({"root:1000:10\nroot:200000:100000\n", "", whole_range, whole_range}) == pair{200'000, 100'000});
  CHECK(ids({"root:200000:4294967295\n", "", whole_range, whole_range}) == pair{200'000, UINT32_MAX - 200'000});
}

TEST_CASE("Ids that root has not as a group, or the daemon has not itself, are left out") {
  CHECK(ids({"root:200000:900000\n", "root:200000:100000\n", whole_range, whole_range}) == pair{200'000, 100'000});
  CHECK(ids({"root:200000:900000\n", "root:300000:900000\n", whole_range, whole_range}) ==
        pair{200'000, 65536}); // as it always was
  std::string container = "0 1000000 65536\n65536 3000000 9934464\n";
  CHECK(ids({"", "", container, container}) == pair{1'000'000, 9'000'000});
  CHECK(ids({"", "", container, whole_range}) == pair{1'000'000, 9'000'000});
}
