#pragma once

#include "actors/instances/host/instance_volumes.hpp"
#include "actors/records/instance_records.hpp"
#include "backends/instance/instance_driver.hpp"

namespace troupe {

struct planned_boot {
  boot_plan plan;
  expansion effective; // that the plan was made from
  instance_volumes volumes;
};

/// Collects all that the driver needs for a start: renders the templates, and attaches the volumes. Blocks.
outcome<planned_boot> make_boot_plan(services& with, const spec_record& spec, root_mount root);

} // namespace troupe
