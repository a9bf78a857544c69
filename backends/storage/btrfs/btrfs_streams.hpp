#pragma once

#include "backends/storage/volume_streams.hpp"

namespace troupe {

/// Streams of `btrfs send`, one subvolume each. They are received by the confined helper `troupe-receive`.
class btrfs_streams final : public volume_streams {
public:
  explicit btrfs_streams(storage_driver& driver) : driver_{driver} {}
  std::vector<stream_part> parts_of(backup_kind) const override { return {stream_part::files}; }
  outcome<void> check(const root_mount& volume, const root_mount* base) override;
  outcome<std::string> id_of(const root_mount& volume) override; // the UUID, as btrfs-progs write it
  bool is_fixed(const root_mount& volume) override;
  std::string origin_of(const volume_id& snapshot) override;
  outcome<std::unique_ptr<outgoing_stream>> send(const stream_request& what, int into) override;
  std::unique_ptr<stream_series> receive(series_request what) override;

private:
  storage_driver& driver_;
};

} // namespace troupe
