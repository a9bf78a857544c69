#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

class interrupt;

/// An instance, a custom volume or a snapshot that is copied to another server.
struct server_copy {
  std::string name;             // as the user knows it
  std::string path, collection; // where it is on the source, and where it is created on the target
  nlohmann::json wanted;        // what the target is asked to create, without its source
  nlohmann::json options;       // fields of the request to the source, and of the target's `source`
};

/// Mode "pull": the target fetches it; "push": the source sends it; "": whichever way there is.
outcome<void> copy_between(const remote& from, const remote& to, const interrupt& stop, server_copy what,
                           const std::string& mode);
/// The same for an instance, or for INSTANCE/SNAPSHOT. `options` are those of `server_copy`.
outcome<void> copy_between(const remote& from, const std::string& name, const remote& to, const interrupt& stop,
                           const nlohmann::json& wanted, const std::string& mode, const nlohmann::json& options);

/// A move to another server is a copy, after which the source is deleted. Refuses if `config` forbids the deletion.
outcome<void> check_movable(const std::string& name, const nlohmann::json& config);
/// The result of that deletion. Its error says that both servers have the data now.
outcome<void> as_end_of_move(outcome<void> deleted);

} // namespace troupe
