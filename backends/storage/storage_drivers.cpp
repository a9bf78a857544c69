#include "backends/storage/storage_drivers.hpp"

#include "backends/storage/btrfs/btrfs_config.hpp"
#include "backends/storage/btrfs/btrfs_driver.hpp"
#include "backends/storage/btrfs/btrfs_format.hpp"
#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/cephobject/cephobject_driver.hpp"
#include "backends/storage/dir/dir_driver.hpp"
#include "backends/storage/lvm/lvm_driver.hpp"
#include "backends/storage/zfs/zfs_driver.hpp"

namespace troupe {
namespace {

constexpr storage_driver_row rows[] = {
    {dir_traits, dir_keys, make_driver_of<dir_driver>, dir_version},
    {btrfs_traits, btrfs_keys, make_driver_of<btrfs_driver>, btrfs_version},
    {lvm_traits, lvm_keys, make_lvm_driver, lvm_version, lvm_volume_keys},
    {zfs_traits, zfs_keys, make_zfs_driver, zfs_version, zfs_volume_keys},
    {ceph_traits, ceph_keys, make_ceph_driver, ceph_version, ceph_volume_keys},
    {cephfs_traits, cephfs_keys, make_driver_of<cephfs_driver>, cephfs_version},
    {cephobject_traits, cephobject_keys, make_driver_of<cephobject_driver>, cephobject_version},
};

} // namespace

std::span<const storage_driver_row> product_storage_drivers() { return rows; }

} // namespace troupe
