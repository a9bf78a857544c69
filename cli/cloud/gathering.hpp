#pragma once

#include "cli/base/command.hpp"
#include "cli/cluster/form/search.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// The servers that `cloud init` or `cloud add` works on: this one, members of its cluster, and servers that wait.
class server_gathering {
public:
  /// `own_name`: of this server, also before it is in a cluster. `replaced`: a member that counts as removed.
  server_gathering(server daemon, std::string own_name, std::string key, std::string replaced = {})
      : daemon_{std::move(daemon)}, own_name_{std::move(own_name)}, key_{std::move(key)}, replaced_{
                                                                                              std::move(replaced)} {}

  /// The members that have completed their join.
  outcome<std::vector<std::string>> members() const;
  /// Lets the user choose among the waiting servers, as --server and --expect say. Returns their names.
  outcome<std::vector<std::string>> choose(const invocation& call, bool allows_none);
  /// Waits for those of these CloudServers that are neither this one nor members.
  outcome<void> find(const nlohmann::json& servers, candidate_search::deadline end);

  /// `disks`: block devices to describe beside the physical disks.
  outcome<nlohmann::json> inventory(const std::string& name, const std::vector<std::string>& disks);
  /// Adds the addresses and the inventories of the waiting servers to a CloudPost.
  outcome<void> complete(nlohmann::json& request);
  /// `join`: of a CloudPlan.
  outcome<void> admit(const nlohmann::json& join, const interrupt& stop) const;

private:
  outcome<void> check_disk_unchanged(const candidate& server, const std::string& path, const interrupt& stop) const;

  server daemon_;
  std::string own_name_, key_, replaced_;
  std::map<std::string, candidate> waiting_;
  std::map<std::string, std::string> addresses_;      // that they would have as members
  std::map<std::string, nlohmann::json> inventories_; // that the plan was made from
};

} // namespace troupe
