#pragma once

#include "actors/messaging/mail.hpp"
#include "persist/store.hpp"

namespace troupe {

/// To the store: answered with unit when all that was proposed before it is committed, or refused.
struct settle_store {};

/// To the store: answered with the reason why it would refuse this batch now, apart from its conditions.
struct validate_change {
  std::shared_ptr<const batch> what;
};

} // namespace troupe
