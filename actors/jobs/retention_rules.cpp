#include "actors/jobs/retention_rules.hpp"

#include "actors/config/server_keys.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"

#include <ctime>

namespace troupe {
namespace {

/// The keys keep.*, and the format of the period of which each keeps the last backup.
constexpr std::pair<const char*, const char*> backup_tiers[] = {
    {"last", ""}, {"hourly", "%F %H"}, {"daily", "%F"}, {"weekly", "%G %V"}, {"monthly", "%Y %m"}, {"yearly", "%Y"}};
constexpr int64_t clock_tolerance = 3600 * second_ns;

size_t tier_count(const config_map& job, const std::string& tier) {
  return parse_number<size_t>(get(job, "keep." + tier)).value_or(0);
}

std::string period_of_backup(const stored_backup& backup, const char* format) {
  time_t seconds = backup.created_at / second_ns;
  tm parts{};
  char period[32];
  return *format == 0 ? backup.id
                      : std::string{period, strftime(period, sizeof period, format, localtime_r(&seconds, &parts))};
}

// A backup of unknown origin is a history of its own, and so stays.
std::string history_of_backup(const stored_backup& backup) {
  if (backup.of.type == "server") return backup.of.type;
  if (!backup.of.id.empty()) return backup.of.id;
  return backup.of.origin.empty() ? backup.id : backup.of.origin;
}

/// Is given the backups of one instance or volume, newest first.
class backup_history {
public:
  std::vector<std::string> rules_of_next(const stored_backup& backup, const config_map& job) {
    std::vector<std::string> out;
    auto seconds = backup.created_at / second_ns;
    newest_ = std::max(newest_, seconds);
    for (auto [tier, format] : backup_tiers)
      if (auto& seen = periods_[tier];
          seen.size() < tier_count(job, tier) && seen.insert(period_of_backup(backup, format)).second)
        out.emplace_back(tier);
    if (auto end = later_by(seconds, get(job, "keep.within")).value_or(INT64_MAX); end > seconds && end >= newest_)
      out.emplace_back("within");
    return out;
  }

private:
  int64_t newest_ = 0;
  std::map<std::string, std::set<std::string>> periods_; // by tier
};

} // namespace

bool backup_owner::owns(const stored_backup& backup) const {
  return has_names_of(backup) &&
         (claims || (backup.of.server.empty() ? backup.created_at > created_at : backup.of.server == server));
}

void link_histories(std::vector<stored_backup>& all) {
  config_map ids;
  for (const auto& one : all)
    if (!one.of.id.empty() && !one.of.origin.empty()) ids.emplace(one.of.origin, one.of.id);
  for (auto& one : all)
    if (one.of.id.empty()) one.of.id = get(ids, one.of.origin);
}

bool has_retention(const config_map& job) {
  return later_by(0, get(job, "keep.within")).value_or(0) > 0 ||
         std::ranges::any_of(backup_tiers, [&](auto tier) { return tier_count(job, tier.first) > 0; });
}

config_map rules_that_keep(std::vector<stored_backup> all, const backup_owner& owner, const config_map& job,
                           int64_t now) {
  std::erase_if(all, [&](const auto& one) { return !owner.owns(one); });
  link_histories(all);
  std::ranges::reverse(all);
  std::map<std::string, backup_history> histories;
  std::set<std::string> kept_sets;
  config_map out;
  bool keeps_all = !has_retention(job);
  for (const auto& one : all) {
    // The backups of a wrong clock must not take the places of the real ones.
    auto rules = one.created_at > now + clock_tolerance ? std::vector<std::string>{"future"}
                                                        : histories[history_of_backup(one)].rules_of_next(one, job);
    if (one.is_pinned) rules.emplace_back("pinned");
    if (keeps_all) rules.emplace_back("all");
    if (!rules.empty() && one.of.type != "custom" && !one.of.set.empty()) kept_sets.insert(one.of.set);
    out[one.id] = joined(rules, ", ");
  }
  for (const auto& one : all)
    if (out[one.id].empty() && kept_sets.contains(one.of.set)) out[one.id] = "with its instance";
  return out;
}

} // namespace troupe
