#pragma once

#include "messages/error.hpp"

#include <string>
#include <vector>

namespace troupe {

class ceph_calls;

/// An OSD pool, and how to reach it.
struct ceph_site {
  std::string cluster, user, pool;
  bool operator==(const ceph_site&) const = default;
};

struct rbd_mapping {
  std::string node;   // the block device
  std::string client; // its address, by which Ceph blocklists it; no other mapping has the same
};

/// Makes block devices of RBD images. Mappings outlive the daemon. Stateless; calls block.
class rbd_mapper {
public:
  virtual bool is_supported() const = 0;
  /// `lock`: see program_options.
  virtual outcome<rbd_mapping> map(ceph_calls& calls, const std::string& id, int lock) const = 0;
  /// Those that this host has of the image.
  virtual std::vector<rbd_mapping> mappings(const ceph_site& site, const std::string& id) const = 0;
  /// `in_use` while the device is open.
  virtual outcome<void> unmap(const rbd_mapping& mapping) const = 0;

protected:
  ~rbd_mapper() = default;
};

/// The kernel's RBD driver.
const rbd_mapper& kernel_rbd();
/// What this program uses: the kernel's driver, unless it is a program for tests.
const rbd_mapper& host_rbd_mapper();

} // namespace troupe
