#pragma once

#include "cli/base/questions.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// Returns a server's CloudInventory, with these block devices beside its physical disks.
using inventory_source =
    std::function<outcome<nlohmann::json>(const std::string& server, const std::vector<std::string>& disks)>;

/// What further servers need, to be like those of a cloud.
struct cloud_shape {
  bool has_local_disks = false, has_ceph = false, has_interfaces = false;
};

/// Both list the disks and interfaces of the servers on `out`, ask, and return a CloudSetup without addresses.
outcome<nlohmann::json> ask_new_cloud(questions& ask, std::ostream& out, const std::vector<std::string>& servers,
                                      const inventory_source& source);
outcome<nlohmann::json> ask_further_servers(questions& ask, std::ostream& out, const std::vector<std::string>& servers,
                                            const inventory_source& source, const cloud_shape& shape);

} // namespace troupe
