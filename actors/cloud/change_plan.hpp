#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/cloud/setup_validation.hpp"
#include "actors/operations/consequences.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe::cloud {

struct planned_change {
  job_record job;
  cloud_spec spec;                             // as it is when the job begins
  std::optional<std::string> former_spec = {}; // the record that the plan was made from
  std::string description = {};                // of the operation
  findings found = {};
  std::string founder_name = {}, founder_address = {}; // set if this server must first create a cluster
  consequences destroyed = {};
};

/// Validates a request against the records and the servers' inventories. Changes nothing. An error means that the
/// request makes no sense; what is wrong with the servers is in `found`. Blocks.
outcome<planned_change> plan_change(cloud_host& host, change_request request);

/// The member of the request, which becomes that of the job.
outcome<assignment> named_member(const snapshot& records, planned_change& plan);
outcome<assignment> online_member(const snapshot& records, planned_change& plan);
void add_erased_disk(planned_change& plan, const std::string& server, const std::string& path, const std::string& id);

/// A CloudPlan, without its consequences.
nlohmann::json shown_plan(const snapshot& records, const planned_change& plan);

/// Whether the job does what the request asks for.
bool is_same_request(const job_record& job, change_request request);

} // namespace troupe::cloud
