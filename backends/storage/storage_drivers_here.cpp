#include "backends/storage/ceph/cephfs_mounter.hpp"
#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/storage_drivers.hpp"

namespace troupe {

// Alone in their file: a program that has others does not take these from the library.
std::span<const storage_driver_row> storage_drivers() { return product_storage_drivers(); }
const rbd_mapper& host_rbd_mapper() { return kernel_rbd(); }
const cephfs_mounter& host_cephfs_mounter() { return kernel_cephfs(); }

} // namespace troupe
