#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// Implemented by the drivers whose containers may be overlays on their image. Overlayfs cannot be the upper layer of
/// another overlay, so Docker and Podman need a plain root file system. The calls block.
class overlay_volumes {
public:
  /// nullptr: the driver has no such volumes.
  static overlay_volumes* of(storage_driver& driver) { return dynamic_cast<overlay_volumes*>(&driver); }

  /// Converts the volume of a stopped container into a plain copy of what it shows, and returns the converted volume.
  /// The caller holds one result of `use`; fault::busy if other users do not release theirs in time. After a failure
  /// or a crash the volume is whole in one of the two forms. A plain volume stays as it is.
  virtual outcome<root_mount> flatten(const volume_id& id) = 0;
  /// Whether the pool's file system can hold the layers of an overlay that a container mounts.
  virtual bool supports_nested_overlays() = 0;

protected:
  ~overlay_volumes() = default;
};

} // namespace troupe
