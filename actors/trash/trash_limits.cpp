#include "actors/trash/trash_limits.hpp"

#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"

namespace troupe {
namespace {

class project_share {
public:
  project_share(const snapshot& records, const std::string& project) {
    if (!project.empty()) project_ = find_project(records, project);
    std::erase_if(project_.config, [](auto& entry) { return !entry.first.starts_with("limits.disk"); });
    if (!project_.config.empty()) used_ = use_of_project(records, project);
  }

  /// Null: the entry fits, and counts from now on.
  const char* take(schema::TrashEntry::Reader entry) {
    auto pool = text(entry.getPool());
    project_use sum{.disk = used_.disk + entry.getQuota(), .pools = {{pool, used_.pools[pool] + entry.getQuota()}}};
    if (!check_limits(project_, sum)) return "quota";
    if (++entries_ > trash_entries_max) return "count";
    used_.disk = sum.disk;
    used_.pools[pool] = sum.pools[pool];
    return nullptr;
  }

private:
  project_facts project_;
  project_use used_;
  size_t entries_ = 0;
};

} // namespace

config_map entries_over_limits(const snapshot& records, const std::vector<trash_record>& entries) {
  config_map out;
  std::map<std::string, project_share> shares;
  for (auto entry = entries.rbegin(); entry != entries.rend(); ++entry)
    entry->read([&](schema::TrashEntry::Reader e) {
      auto& share = shares.try_emplace(text(e.getProjectId()), records, project_of_entry(records, e)).first->second;
      if (const char* reason = e.getExpiresAt() <= now_ns() ? "expired" : share.take(e)) out[text(e.getId())] = reason;
    });
  return out;
}

} // namespace troupe
