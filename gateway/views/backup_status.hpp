#pragma once

#include "actors/records/expander.hpp"
#include "actors/records/job_records.hpp"
#include "messages/overview.capnp.h"

namespace troupe {

using backup_status_record = message<schema::BackupStatus>;

/// Finds the snapshots, backups and backup jobs of instances. The read view must outlive it.
class backup_status_reader {
public:
  backup_status_reader(const snapshot& records, const principal& who);
  backup_status_record of(schema::InstanceSpec::Reader instance, const config_map& expanded_config) const;

private:
  const snapshot& records_;
  const principal& who_;
  std::vector<job_record> jobs_;
};

/// Of the instances that the caller may view, in one project or with an empty name in all. Blocks.
std::vector<backup_status_record> backup_statuses(const snapshot& records, const principal& who,
                                                  const std::string& project);

} // namespace troupe
