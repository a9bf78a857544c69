#pragma once

#include "actors/messaging/warning_update.hpp"
#include "persist/store.hpp"

#include <functional>
#include <map>
#include <memory>

namespace troupe {

/// Commits the updates of each warning in the order of their arrival. Updates that arrive during a commit of the same
/// warning share the next commit. Lives in the store actor.
class warning_writer : public std::enable_shared_from_this<warning_writer> {
public:
  /// Queues a batch for the next commit. It calls `then` later, or drops it if the member leaves its cluster.
  using proposer = std::function<void(batch, std::function<void(const outcome<void>&)> then)>;
  warning_writer(store& db, proposer propose) : db_{db}, propose_{std::move(propose)} {}

  void add(const warning_update& update);

private:
  struct pending_commit;

  void add_to(const std::string& key, const warning_update& update);
  void commit_next(const std::string& key);

  store& db_;
  proposer propose_;
  std::map<std::string, std::vector<warning_update>> unstored_; // of the warnings whose commit is pending
};

} // namespace troupe
