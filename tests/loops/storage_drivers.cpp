#include "backends/storage/storage_drivers.hpp"
#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/pool_disks.hpp"
#include "tests/loops/loop_store.hpp"

namespace troupe {

std::span<const storage_driver_row> storage_drivers() {
  static constexpr config_key pool_keys[] = {pool_uuid_key},
                              volume_keys[] = {block_filesystem_key, block_mount_options_key};
  static const auto all = [] {
    auto product = product_storage_drivers();
    std::vector<storage_driver_row> rows{product.begin(), product.end()};
    rows.push_back({loop_traits, pool_keys, make_loop_driver, [] { return std::string{"1"}; }, volume_keys});
    return rows;
  }();
  return all;
}

} // namespace troupe
