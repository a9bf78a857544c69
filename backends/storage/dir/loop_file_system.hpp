#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// What the superblock of an ext4 says.
struct ext4_facts {
  std::string uuid; // empty: the file is missing, or holds no ext4
  bool has_quotas = false;
};
ext4_facts ext4_in(const std::string& file);

/// The ext4 in the loop file of a dir pool, which is mounted on the pool's directory.
class loop_file_system {
public:
  loop_file_system(const pool_place& place, std::string uuid) : place_{place}, uuid_{std::move(uuid)} {}

  /// Creates and mounts it, with project quotas if the kernel supports them.
  outcome<void> create(const config_map& config) const;
  /// not_found: the file is missing, or holds another file system.
  outcome<void> check_file() const;
  outcome<void> mount() const;
  bool is_mounted() const;
  outcome<void> grow(uint64_t bytes) const;
  /// Unmounts it and deletes the file, unless that holds another ext4.
  outcome<void> destroy() const;

private:
  outcome<void> format(const config_map& config, bool with_quotas) const;
  outcome<int> try_mount() const;

  const pool_place& place_;
  const std::string uuid_;
};

} // namespace troupe
