#include "backends/storage/pool_quotas.hpp"

#include "backends/storage/storage_driver.hpp"

namespace troupe {

outcome<void> check_quotas(schema::PoolSpec::Reader pool) {
  auto driver = make_storage_driver(view(pool.getDriver()), {text(pool.getName()), {}, {}}, to_map(pool.getConfig()));
  if (driver && driver->has_quotas()) return {};
  return fail(
      fault::unsupported,
      "The storage pool \"" + text(pool.getName()) +
          "\" cannot limit the size of a volume: btrfs, ceph, cephfs, lvm and zfs can, and dir where ext4 or XFS is "
          "mounted with the option prjquota");
}

} // namespace troupe
