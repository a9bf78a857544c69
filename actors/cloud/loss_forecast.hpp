#pragma once

#include "actors/cloud/cloud_host.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe::cloud {

/// A `LossForecast` of messages/cloud.capnp for these members and those of the failure domain, by the planner of
/// failovers. The cluster need not be a cloud. Asks Ceph, and blocks.
outcome<nlohmann::json> forecast_loss(cloud_host& host, const names& members, const std::string& domain);

} // namespace troupe::cloud
