#pragma once

#include "actors/operations/operations.hpp"

#include <map>
#include <set>

namespace troupe {

/// Starts the backups of an actor, and knows their names until they are committed. Backups run side by side, and an
/// unnamed one must not choose the name of another.
class backup_starter {
public:
  /// The names that unfinished operations use for backups of `entity`.
  std::set<std::string> names_in_use(const snapshot& records, const std::string& entity) const;
  /// Begins the saga, whose last resource must be the backup, or answers with the planner's error.
  operation_promise start(caf::event_based_actor* self, const services& with,
                          const outcome<std::shared_ptr<saga>>& plan) const;

private:
  using urls_by_entity = std::multimap<std::string, std::string>;
  std::shared_ptr<urls_by_entity> unjournaled_ = std::make_shared<urls_by_entity>();
};

/// "backupN" with the lowest N that is neither in use nor in the table, whose keys are `prefix` and a name.
std::string free_backup_name(const snapshot& records, table backups, const std::string& prefix,
                             const std::set<std::string>& in_use);

} // namespace troupe
