#pragma once

#include "actors/messaging/services.hpp"

#include <map>
#include <mutex>

namespace troupe {

/// Creates the restricted project of a user of the host, with its network and its default profile, in one apply.
/// Thread-safe.
class user_projects {
public:
  using then_type = std::function<void(const outcome<void>&)>;

  explicit user_projects(services& with) : with_{with} {}

  /// Whether the user's project is complete. It may belong to another user with that UID.
  bool is_ready(uint32_t uid, const snapshot& records);
  /// `then` runs on any thread. The requests of one user share one apply.
  void create(uint32_t uid, then_type then);

private:
  void begin_apply(uint32_t uid);
  void finish(uint32_t uid, const outcome<void>& done);

  services& with_;
  std::mutex lock_;
  std::map<uint32_t, std::vector<then_type>> waiting_;
};

} // namespace troupe
