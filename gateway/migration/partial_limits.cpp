#include "gateway/migration/partial_limits.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/trash_room.hpp"

namespace troupe {
namespace {

// With its disk limits only.
std::optional<project_facts> project_with_id(const snapshot& records, const std::string& id) {
  auto record = record_with_id(records, id);
  if (!record) return std::nullopt;
  auto project = find_project(records, record->second);
  std::erase_if(project.config, [](auto& entry) { return !entry.first.starts_with("limits.disk"); });
  return project;
}

project_use disk_use(const std::string& pool, uint64_t bytes) { return {.disk = bytes, .pools = {{pool, bytes}}}; }

/// What a project's instances, volumes and trash leave for partial volumes.
class partial_share {
public:
  partial_share(const snapshot& records, const std::string& id) : project_{project_with_id(records, id)} {
    if (!project_ || project_->config.empty()) return;
    used_ = use_of_project(records, project_->name);
    for (auto& entry : all_trash(records))
      entry.read([&](schema::TrashEntry::Reader e) {
        if (view(e.getProjectId()) == id) used_ += disk_use(text(e.getPool()), e.getQuota());
      });
  }

  /// True: the volume fits, and counts from now on.
  bool take(const kept_volume& volume) {
    if (!project_ || (transfers_.size() == partial_transfers_max && !transfers_.contains(volume.name.transfer)))
      return false;
    auto sum = used_;
    sum += disk_use(volume.pool, volume.bytes.value_or(0));
    if (!check_limits(*project_, sum)) return false;
    used_ = std::move(sum);
    transfers_.insert(volume.name.transfer);
    return true;
  }

private:
  const std::optional<project_facts> project_;
  project_use used_;
  std::set<std::string> transfers_;
};

} // namespace

int64_t partial_expiry(const snapshot& records, int64_t kept_at) {
  return later_by(kept_at, server_text(records, "migration.resume_expiry")).value_or(kept_at);
}

bool is_too_full_for_partials(const pool_space& space) {
  auto trash_reserve = missing_reserve({.used = space.total, .total = space.total});
  return missing_reserve({.used = space.used + trash_reserve, .total = space.total}) > 0;
}

bool needs_size(const snapshot& records, const kept_volume& volume) {
  auto project = project_with_id(records, volume.name.project);
  return project && limits_disks(*project, volume.pool);
}

std::vector<kept_volume> partials_over_limits(const snapshot& records, std::vector<kept_volume> all) {
  std::ranges::stable_sort(all, std::greater{}, [](auto& volume) { return volume.name.kept_at; });
  std::map<std::string, partial_share> shares;
  std::vector<kept_volume> out;
  for (auto& volume : all) {
    auto& share = shares.try_emplace(volume.name.project, records, volume.name.project).first->second;
    bool has_expired = partial_expiry(records, volume.name.kept_at) <= now_seconds();
    if (has_expired || !share.take(volume)) out.push_back(std::move(volume));
  }
  return out;
}

} // namespace troupe
