#include "actors/projects/project_limits.hpp"

#include "actors/projects/project_totals.hpp"
#include "actors/records/members.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_sums.hpp"
#include "backends/storage/pool_quotas.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <charconv>

namespace troupe {
namespace {

std::optional<uint64_t> number_of(std::string_view key, std::string_view value) {
  if (key == "limits.memory" || key == "limits.disk" || key == "size") {
    auto size = parse_size(value); // a share of the host's cannot be added up
    return size ? std::optional{*size} : std::nullopt;
  }
  uint64_t out = 0;
  auto [end, bad] = std::from_chars(value.data(), value.data() + value.size(), out);
  return bad == std::errc{} && end == value.data() + value.size() ? std::optional{out} : std::nullopt;
}

std::string_view value_of(const sum_row& row, const expansion& effective) {
  if (row.instance != "size") return get(effective.config, row.instance);
  auto root = root_disk(effective.devices);
  return root ? get(*root, row.instance) : std::string_view{};
}

constexpr std::string_view pool_limit = "limits.disk.pool.";

/// The limits of pools: (key, pool, value).
template <class Function>
void each_pool_limit(const config_map& project_config, Function&& tell) {
  for (auto at = project_config.lower_bound(pool_limit);
       at != project_config.end() && at->first.starts_with(pool_limit); ++at)
    if (!at->second.empty()) tell(at->first, std::string_view{at->first}.substr(pool_limit.size()), at->second);
}

std::string entries_key(std::string_view project) { return "entries/" + std::string{project}; }
std::string rules_key(std::string_view project) { return "rules/" + std::string{project}; }

} // namespace

bool is_limited(const config_map& project_config) {
  bool by_pool = false;
  each_pool_limit(project_config, [&](auto&&...) { by_pool = true; });
  return by_pool || std::any_of(std::begin(project_sums), std::end(project_sums),
                                [&](auto& row) { return !get(project_config, row.limit).empty(); });
}

project_use countable_use(schema::InstanceType type, const expansion& effective) {
  project_use out;
  out.instances = 1;
  (type == schema::InstanceType::VIRTUAL_MACHINE ? out.virtual_machines : out.containers) = 1;
  for (auto& row : project_sums)
    if (!row.instance.empty()) out.*row.sum = number_of(row.instance, value_of(row, effective)).value_or(0);
  if (auto root = root_disk(effective.devices); root && out.disk > 0)
    out.pools[std::string{get(*root, "pool")}] = out.disk;
  return out;
}

namespace {

// Limits of the disk that a size on this pool counts for need one.
outcome<void> check_sized(const project_facts& in, std::string_view pool, std::string_view size, const char* what) {
  if (number_of("size", size)) return {};
  for (auto& key : {std::string{"limits.disk"}, std::string{pool_limit} + std::string{pool}})
    if (!get(in.config, key).empty())
      return fail(fault::invalid,
                  "Project \"" + in.name + "\" has \"" + key + "\": " + what + " needs a number as \"size\" too");
  return {};
}

error reached(const project_facts& in, std::string_view key) {
  return {fault::forbidden, "Reached the limit of project \"" + in.name + "\": " + std::string{key} + " is " +
                                std::string{get(in.config, key)}};
}

} // namespace

outcome<project_use> use_of(const project_facts& in, schema::InstanceType type, const expansion& effective) {
  for (auto& row : project_sums) {
    if (row.instance.empty() || row.instance == "size" || get(in.config, row.limit).empty()) continue;
    if (!number_of(row.instance, value_of(row, effective)))
      return fail(fault::invalid, "Project \"" + in.name + "\" has \"" + std::string{row.limit} +
                                      "\": the instance needs a number as \"" + std::string{row.instance} + "\" too");
  }
  if (auto root = root_disk(effective.devices))
    if (auto good = check_sized(in, get(*root, "pool"), get(*root, "size"), "the instance"); !good)
      return tl::unexpected{good.error()};
  return countable_use(type, effective);
}

outcome<project_use> use_of_volume(const project_facts& in, std::string_view pool, const config_map& config) {
  auto size = get(config, "size");
  if (auto good = check_sized(in, pool, size, "the volume"); !good) return tl::unexpected{good.error()};
  project_use use;
  use.disk = parse_size(size).value_or(0);
  use.pools[std::string{pool}] = use.disk;
  return use;
}

outcome<void> check_limits(const project_facts& in, const project_use& sum) {
  for (auto& row : project_sums) {
    auto most = number_of(row.limit, get(in.config, row.limit));
    if (most && sum.*row.sum > *most) return tl::unexpected{reached(in, row.limit)};
  }
  outcome<void> good;
  each_pool_limit(in.config, [&](const std::string& key, std::string_view pool, const std::string& value) {
    auto at = sum.pools.find(pool);
    if (good && at != sum.pools.end() && at->second > number_of("size", value).value_or(UINT64_MAX))
      good = tl::unexpected{reached(in, key)};
  });
  return good;
}

std::vector<limit_state> limit_states(const config_map& project_config, const project_use& sum) {
  std::vector<limit_state> out;
  for (auto& row : project_sums) {
    auto most = number_of(row.limit, get(project_config, row.limit));
    out.push_back({row.limit.substr(row.limit.find('.') + 1), most ? static_cast<int64_t>(*most) : -1, sum.*row.sum});
  }
  each_pool_limit(project_config, [&](std::string_view key, std::string_view pool, const std::string& value) {
    auto at = sum.pools.find(pool);
    out.push_back({key.substr(key.find('.') + 1), static_cast<int64_t>(number_of("size", value).value_or(0)),
                   at == sum.pools.end() ? 0 : at->second});
  });
  return out;
}

std::vector<std::string> projects_with_profiles_of(const snapshot& from, std::string_view home) {
  // Only project default shares its profiles.
  auto out = home == "default" ? candidate_keys(from, table::projects, inherited_profiles_mention())
                               : std::vector<std::string>{};
  if (auto at = std::ranges::lower_bound(out, home);
      (at == out.end() || *at != home) && from.get(table::projects, home))
    out.emplace(at, home);
  std::erase_if(out, [&](const auto& name) { return home_of(from, name, feature::profiles) != home; });
  return out;
}

void enter_project(batch& commit, const snapshot& judged_on, const project_facts& project) {
  commit.conditions.push_back(unchanged(judged_on, table::counters, rules_key(project.name)));
  if (auto home = project.home_of(feature::profiles); home != project.name)
    commit.conditions.push_back(unchanged(judged_on, table::counters, rules_key(home)));
  commit.writes.push_back({table::counters, entries_key(project.name), make_uuid_v4()});
}

outcome<batch> admit_use(const snapshot& now, const project_facts& in, std::string_view name, const project_use& use,
                         const project_use& granted, const project_use& had) {
  bool limited = is_limited(in.config);
  if (limited && larger(granted, use) != granted)
    return fail(fault::busy, "The project's limits or profiles have changed meanwhile; try again");
  batch marks;
  if (limited && larger(had, use) != had) {
    // A member knows its own claims only.
    if (is_clustered(now)) marks.conditions.push_back(unchanged(now, table::counters, entries_key(in.name)));
    auto sum = use_of_project(now, in.name, {std::string{name}});
    sum += use;
    if (auto good = check_limits(in, sum); !good) return tl::unexpected{good.error()};
  }
  enter_project(marks, now, in);
  return marks;
}

void keep_project(batch& commit, const snapshot& judged_on, std::string_view project) {
  commit.conditions.push_back(unchanged(judged_on, table::projects, std::string{project}));
  commit.writes.push_back({table::counters, entries_key(project), make_uuid_v4()});
}

batch changed_rules(const snapshot& judged_on, std::string_view home) {
  batch marks;
  auto affected = projects_with_profiles_of(judged_on, home);
  if (std::find(affected.begin(), affected.end(), home) == affected.end()) affected.emplace_back(home);
  for (auto& project : affected)
    marks.conditions.push_back(unchanged(judged_on, table::counters, entries_key(project)));
  marks.writes.push_back({table::counters, rules_key(home), make_uuid_v4()});
  return marks;
}

bool limits_disks(const project_facts& in, std::string_view pool) { return !check_sized(in, pool, "", ""); }

outcome<void> check_sizes_enforced(const snapshot& records, const project_facts& in, std::string_view pool) {
  auto record = limits_disks(in, pool) ? load<schema::PoolSpec>(records, table::pools, pool) : std::nullopt;
  return record ? record->read(check_quotas) : outcome<void>{};
}

} // namespace troupe
