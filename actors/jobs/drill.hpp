#pragma once

#include "actors/jobs/job_run.hpp"
#include "actors/jobs/job_selection.hpp"

namespace troupe {

/// The settings of a test copy: no network, no host device and no custom volume.
expansion isolated_settings(expansion settings, const std::string& job);
/// A VM has booted when its agent answers, and a container when it still runs after some seconds.
outcome<void> boot_test_copy(job_run& run, const std::string& project, const std::string& name, bool is_vm);
/// Deletes the job's test instances whose keys begin so.
outcome<void> delete_test_copies(job_run& run, const std::string& beginning);
/// A test must not fill a pool.
outcome<void> check_space_for_test(const job_run& run, const record_key& original);

/// Where a drill gets its copies from.
struct drill_source {
  struct instance {
    expansion settings;
    bool is_vm = false;
    std::map<std::string, std::string> volumes; // by device: the keys of the originals
    std::function<outcome<void>(const std::string& name, const expansion& settings)> create;
  };
  std::vector<record_key> originals;
  std::function<outcome<instance>(const std::string& key)> find_instance;
  std::function<outcome<void>(const std::string& key, const volume_place& copy, const config_map& config)>
      create_volume;
  std::function<outcome<void>(const record_key& original)> record_success;
};

/// The name of the project, network and ACL of the job's drill on this member.
std::string drill_name(const job_run& run);
/// Starts copies that reach only each other, and deletes them again unless the request keeps them.
outcome<void> run_drill(job_run& run, const drill_source& source);
outcome<void> end_drill(job_run& run);

} // namespace troupe
