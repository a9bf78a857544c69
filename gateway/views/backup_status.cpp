#include "gateway/views/backup_status.hpp"

#include "actors/jobs/job_selection.hpp"
#include "messages/rights.hpp"

namespace troupe {

backup_status_reader::backup_status_reader(const snapshot& records, const principal& who)
    : records_{records}, who_{who}, jobs_{all_jobs(records)} {
  std::erase_if(jobs_, [](const job_record& job) { return !job.is_backup(); });
}

backup_status_record backup_status_reader::of(schema::InstanceSpec::Reader instance,
                                              const config_map& expanded_config) const {
  auto project = text(instance.getProject()), name = text(instance.getName());
  auto created_at = [](auto record) { return record.getCreatedAt(); };
  return backup_status_record::make([&](schema::BackupStatus::Builder out) {
    out.setProject(project);
    out.setName(name);
    auto snapshots = snapshots_of(records_, project, name);
    out.setSnapshots(static_cast<uint32_t>(snapshots.size()));
    if (!snapshots.empty()) out.setLastSnapshotAt(snapshots.back().read(created_at));
    for (const auto& backup : backups_of(records_, project, name)) {
      out.setBackups(out.getBackups() + 1);
      out.setBackupsSize(out.getBackupsSize() + backup.read([](auto b) { return b.getSize(); }));
      out.setLastBackupAt(backup.read(created_at));
    }
    std::vector<std::string> names;
    for (const auto& job : jobs_) {
      if (!selects_instance(job.config, project, name, expanded_config)) continue;
      names.push_back(job.name);
      auto member = is_clustered(records_) ? member_at(view(instance.getLocation())) : 0;
      auto ran_at = stored_job_state(records_, job, member).read([](auto s) { return s.getRun().getSucceededAt(); });
      if (ran_at > instance.getCreatedAt()) out.setLastJobAt(std::max(out.getLastJobAt(), ran_at));
    }
    if (who_.level == trust::full) fill(out.initJobs(static_cast<unsigned>(names.size())), names);
  });
}

std::vector<backup_status_record> backup_statuses(const snapshot& records, const principal& who,
                                                  const std::string& project) {
  backup_status_reader reader{records, who};
  expander expand{records};
  std::vector<backup_status_record> out;
  records.scan(table::instances, project.empty() ? "" : project + '/', [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (who.may("can_view", {"instance", text(spec.getProject()), text(spec.getName())}))
        out.push_back(reader.of(spec, expand(spec).config));
    });
    return true;
  });
  return out;
}

} // namespace troupe
