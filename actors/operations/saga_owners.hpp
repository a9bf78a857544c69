#pragma once

#include <caf/actor.hpp>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace troupe {

/// The owners that have not heard of the end of their saga, by operation ID. An owner holds other changes back until
/// then, so this table outlives the actor of the operation and the `operations` actor. Thread-safe.
class saga_owners {
public:
  void add(const std::string& operation, caf::actor owner);
  /// Removes the entry. nullptr: there is none.
  caf::actor take(const std::string& operation);
  std::vector<std::string> operations() const;

private:
  mutable std::mutex mutex_;
  std::map<std::string, caf::actor> owners_;
};

} // namespace troupe
