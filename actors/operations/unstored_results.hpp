#pragma once

#include "actors/operations/operations.hpp"

#include <map>

namespace troupe {

/// INTERNAL, operation -> operations, before operation_over: the database has refused the result.
struct result_unstored {
  operation_record record;
  std::string journal; // the operation's row in the journal; empty: none
};

/// Keeps the results that the database has refused, as on a full disk, and stores them when it accepts them. Until then
/// the database shows these operations as running. Lives in the operations actor.
class unstored_results {
public:
  unstored_results(const services& with, caf::event_based_actor* self) : with_{with}, self_{self} {}

  void keep(const result_unstored& result);
  std::optional<operation_record> find(const std::string& id) const;
  /// For an operation whose recovery begins: the recovery stores its own result.
  void drop(const std::string& id) { results_.erase(id); }
  /// Proposes all results now, instead of after the next pause.
  void store_all();

private:
  void store_later();

  const services& with_;
  caf::event_based_actor* self_;
  std::map<std::string, result_unstored> results_;
  bool pausing_ = false;
};

} // namespace troupe
