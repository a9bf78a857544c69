#pragma once

#include "actors/messaging/services.hpp"
#include "messages/envelope.hpp"
#include "messages/storage.capnp.h"

namespace troupe {

// Instances and custom volumes that lie in pools and have no records come back. All that the server itself finds is
// looked at without being named: its pools, and what lies in its state folder as a pool.

using wanted_pools = std::vector<message<schema::PoolsPost>>; // those with a record need only their name

struct recovery_plan {
  struct thing {
    std::string name, type, project, pool; // type: "container", "virtual-machine", "volume"
    size_t snapshots = 0;
  };
  wanted_pools pools;                // that get a record
  std::vector<thing> things;         // that do
  std::vector<std::string> missing;  // what has to be made first: "Network \"br0\" in project \"default\""
  std::vector<std::string> restored; // projects, networks and profiles that come back with them
  std::vector<std::string> left;     // what stays as it is, and why
};

/// Changes no record. It blocks for long.
outcome<recovery_plan> plan_recovery(const services& with, const wanted_pools& pools);
/// Each thing comes back by an operation of its own. wrong_state: something is missing, or some could not come back;
/// the message names them, and all others are there. For a fiber.
outcome<void> recover_all(const services& with, const wanted_pools& pools, const std::shared_ptr<const header>& head);

struct lost_thing;
/// Creates its records by one operation, with the validation of an import. Blocks.
outcome<void> recover_thing(const services& with, const std::shared_ptr<const header>& head, const lost_thing& it);
/// The header of one of the operations that a request for many begins.
std::shared_ptr<const header> in_project_of(const std::shared_ptr<const header>& head, const std::string& project);

} // namespace troupe
