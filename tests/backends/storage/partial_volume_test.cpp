#include "backends/storage/partial_volume.hpp"
#include "backends/storage/takeover/foreign_pool.hpp"
#include "tests/backends/storage/pool_fixture.hpp"

using namespace troupe;

namespace {

const partial_name cut_transfer{"11111111-2222-3333-4444-555555555555", "abc", "def", 1234};

} // namespace

TEST_CASE("only the full name of a partial volume counts as one", "[storage]") {
  auto id = partial_volume_id({"custom", "default_data"}, cut_transfer);
  CHECK(parse_partial_name(id).value().kept_at == 1234);
  CHECK(!is_snapshot_volume(id));
  CHECK(is_snapshot_volume(partial_volume_id({"custom", "snapshot-1"}, cut_transfer)));
  for (auto& name : {std::string{"partial"}, "default_" + id.name, id.name + "_data", id.name + ".1"})
    CHECK(!is_partial_volume({"custom", name}));
}

TEST_CASE("a pool goes back to LXD without its partial volumes", "[storage]") {
  pool_fixture pool{"dir"};
  must(pool.driver->create());
  for (auto& id : {c1, partial_volume_id(c1, cut_transfer)}) must(pool.driver->create_volume(id));
  must(prepare_return(*pool.driver, {}));
  CHECK(must(pool.driver->list()) == std::vector{c1});
}
