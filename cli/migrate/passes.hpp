#pragma once

#include "cli/migrate/block_copy.hpp"
#include "cli/migrate/target_instance.hpp"

namespace troupe {

/// The copy of a source into its instance. A pass that loses its connection waits for the server, and goes on.
class migration_passes {
public:
  migration_passes(migration_source& from, const target_instance& to, int retry_seconds);

  /// Copies while the source runs, until little is left.
  outcome<void> precopy();
  /// Copies the rest. The file systems on the source's disks are frozen meanwhile.
  outcome<void> finish();
  /// Fails unless the server has what the final pass has seen. The next run then copies what differs.
  outcome<void> compare();

private:
  struct disk_state {
    std::vector<bool> pending; // blocks that may differ on the server
    bool is_blank;             // the server has none of them yet
    std::string digests = std::string(pending.size() * syncing::digest_bytes, 0); // of what was read last
  };
  using pass = std::function<outcome<void>(copy_count&)>;

  outcome<uint64_t> run_pass(const std::string& title, const pass& copy);
  outcome<void> await_server(const error& lost);
  outcome<void> copy_files(copy_count& counted);
  outcome<void> copy_disk(size_t index, copy_count& counted);
  outcome<void> copy_disks(copy_count& counted);
  outcome<void> copy_frozen_disks(copy_count& counted);
  outcome<void> compare_disk(size_t index, copy_count& counted);
  outcome<void> compare_files(copy_count& counted);
  uint64_t collect_changes();

  migration_source& from_;
  const target_instance& to_;
  const int retry_seconds_;
  progress shown_;
  std::vector<disk_state> disks_;
  bool are_changes_known_ = true;
  time_t suspect_since_;
  timespec last_pass_at_{};
  std::vector<std::string> unstable_;
};

} // namespace troupe
