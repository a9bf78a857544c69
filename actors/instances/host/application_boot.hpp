#pragma once

#include "actors/instances/host/instance_boot.hpp"
#include "backends/instance/application/launch_socket.hpp"

namespace troupe {

/// What the start of an application container has beyond that of others.
struct application_boot {
  launch_socket socket;
  message<schema::ApplicationLaunch> request;
  config_map found_defaults; // "image.oci.*" of a container from Incus, for its record
};

/// Completes the plan. nullopt: the instance is no application container. Blocks.
outcome<std::optional<application_boot>> prepare_application(const services& with, planned_boot& boot);

} // namespace troupe
