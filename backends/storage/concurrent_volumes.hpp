#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// What a shared pool can do whose volumes several members mount at once. Only a volume's holder changes it (see
/// shared_volumes.hpp). Calls block.
class concurrent_volumes {
public:
  /// The volume of the first of `holders` that has it.
  virtual outcome<root_mount> use_from(const std::vector<std::string>& holders, const volume_id& id) = 0;
  /// Excludes all members from the next two calls while the descriptor is open. busy: another member has retired the
  /// volume.
  virtual outcome<unique_fd> lock(const root_mount& volume) = 0;
  /// This member counts as a user of the volume while the result is kept. It may be destroyed on any thread.
  virtual outcome<std::shared_ptr<const void>> claim(const root_mount& volume) = 0;
  virtual outcome<bool> is_claimed_elsewhere(const root_mount& volume) = 0;
  /// Keeps other members from the volume's present content, which is about to be replaced or moved. in_use: one of
  /// them has a claim. With `retired` false, it admits them again.
  virtual outcome<void> retire(const volume_id& id, bool retired) = 0;
  /// Ends the session of a lost member. The others would otherwise wait for its locks and caches to time out.
  virtual outcome<void> evict(const std::string& holder) = 0;

protected:
  ~concurrent_volumes() = default;
};

} // namespace troupe
