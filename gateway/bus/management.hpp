#pragma once

#include "gateway/bus/ask.hpp"
#include "gateway/cluster/management.hpp"

namespace troupe::on_bus {

inline cluster_management management_for(const call_ptr& c) {
  return {role::bus_door, c->with(), c->at.head, c->at.target};
}

/// The handle was reached through `on`, for this member.
inline bool names_member(const place& at) { return !at.target.empty() && !at.target.starts_with('@'); }

/// A pool or a network is made on all members at once.
inline void refuse_target(const place& at) {
  if (!at.target.empty())
    refuse(fault::invalid,
           "Pools and networks are created on all members at once; use `prepare` to set the keys of one member");
}

} // namespace troupe::on_bus
