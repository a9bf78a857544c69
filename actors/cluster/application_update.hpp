#pragma once

#include "actors/cluster/job_requests.hpp"
#include "actors/images/remote_images.hpp"
#include "messages/application.capnp.h"

// The job that switches an application container to another image, and back if the application fails with it.
namespace troupe {

inline constexpr const char* application_update_kind = "instance.update-image";

/// To the MOVES actor of the instance's member.
struct update_application {
  using reply_type = operation_record;
  std::string name;
  envelope<schema::UpdateApplication> request;
};

/// What the registry must have answered before the job can be planned. nullopt: the image is on this server.
outcome<std::optional<find_remote_image>> question_before(const snapshot& records, const update_application& update);
outcome<job_request> plan_job(const snapshot& records, const update_application& update);

/// The metadata of the job's operation.
struct update_plan {
  std::string project, name, id;
  std::string from, to; // fingerprints
  std::string snapshot;
  bool was_running = false;
  uint32_t timeout = 0;
  std::string volumes = {};     // the disks that a rollback restores
  std::string other_disks = {}; // that a rollback does not restore
  bool to_trash = false;        // whether a rollback keeps what it overwrites
  config_map origin = {};       // the keys to change, if only the image's tag or registry is new
};

std::string metadata_of(const update_plan& plan);

/// Runs it with the caller's permissions. The rollback needs none.
outcome<void> run_application_update(job_context& job, const update_plan& plan,
                                     const envelope<schema::RebuildInstance>& rebuild,
                                     const std::optional<saga_step>& fetch);
outcome<void> resume_application_update(job_context& job);

} // namespace troupe
