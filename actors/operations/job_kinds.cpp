#include "actors/operations/job_kinds.hpp"

namespace troupe {

std::span<const job_kind> job_kinds() {
  constexpr auto undoes = schema::CancelEffect::WILL_UNDO;
  static constexpr job_kind rows[] = {
      {"instance.relocate", role::moves, undoes},
      {"instance.copy", role::moves, undoes},
      {"instance.update-image", role::moves, undoes},
      {"volume.copy", role::moves, undoes},
      {"cluster.evacuate", role::moves},
      {"cluster.restore", role::moves},
      {"cluster.heal", role::moves},
      {"cluster.rebalance", role::moves},
      {"cluster.restore-backup", role::moves, schema::CancelEffect::NO},
      {"cluster.found", role::moves, schema::CancelEffect::NO},
      {"cluster.join", role::moves, schema::CancelEffect::NO},
      {"backup_job.run", role::backups},
      {"backup_job.verify", role::backups},
      {"backup_job.restore", role::backups},
      {"backup_job.forget", role::backups},
      {"backup_job.prune", role::backups},
      {"backup_job.pin", role::backups},
      {"backup_job.change-password", role::backups},
      {"backup_job.drill", role::backups},
      {"backup_job.end-drill", role::backups},
      {"backup_job.plan", role::backups},
      {"replication_job.drill", role::backups},
      {"replication_job.end-drill", role::backups},
      {"replication_job.plan", role::backups},
      {"replication_job.run", role::backups},
      {"replication_job.failover", role::backups},
      {"cloud.*", role::cloud},
  };
  return rows;
}

const job_kind* find_job_kind(std::string_view kind) {
  for (auto& row : job_kinds())
    if (row.kind.ends_with('*') ? kind.starts_with(row.kind.substr(0, row.kind.size() - 1)) : kind == row.kind)
      return &row;
  return nullptr;
}

const job_kind* find_job_kind(const operation_record& record) {
  return record.read([](schema::Operation::Reader op) { return find_job_kind(view(op.getKind())); });
}

} // namespace troupe
