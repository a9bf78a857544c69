#include "actors/projects/project_totals.hpp"

#include "actors/projects/project_limits.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_sums.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using instance_record = message<schema::InstanceSpec>;

// Followed by a group's digest, and the position of a row in `project_sums`.
std::string groups_prefix(std::string_view project) { return 'g' + index_part(project); }
// Followed by the name of a pool.
std::string volumes_prefix(std::string_view project) { return 'v' + index_part(project); }

mention group_mention(std::string_view digest) { return {"group", std::string{digest}}; }

device_map first_root_disk(const device_map& devices) {
  auto at = std::ranges::find_if(devices, [](const auto& device) { return is_root(device.second); });
  return at == devices.end() ? device_map{} : device_map{*at};
}

/// The instance's own limits and root disk.
expansion own_sizes(schema::InstanceSpec::Reader spec) {
  expansion out{{}, first_root_disk(to_map(spec.getDevices()))};
  for (auto entry : spec.getConfig())
    if (auto key = view(entry.getKey());
        key.starts_with("limits.") && std::ranges::count(project_sums, key, &sum_row::instance) > 0)
      out.config.insert_or_assign(std::string{key}, text(entry.getValue()));
  return out;
}

std::string group_digest(schema::InstanceSpec::Reader spec, const expansion& own) {
  std::string all;
  for (auto profile : spec.getProfiles()) all += 'p' + index_part(view(profile));
  for (const auto& [key, value] : own.config) all += 'c' + index_part(key);
  for (const auto& [name, disk] : own.devices) all += 'd' + index_part(name) + index_part(get(disk, "pool"));
  return sha256_sum{}.add(all).digest().substr(0, 16);
}

std::vector<index_entry> entries_of_instance(std::string_view key, schema::InstanceSpec::Reader spec) {
  auto own = own_sizes(spec);
  auto digest = group_digest(spec, own);
  auto prefix = groups_prefix(key.substr(0, key.find('/'))) + digest;
  auto use = countable_use(spec.getType(), own);
  std::vector<index_entry> out{mention_entry(table::instances, key, group_mention(digest))};
  for (char position = 0; const auto& row : project_sums) out.push_back({prefix + position++, use.*row.sum});
  return out;
}

void add_disk(project_use& to, std::string_view pool, uint64_t bytes) {
  to.disk += bytes;
  if (bytes > 0) to.pools[std::string{pool}] += bytes;
}

std::string_view pool_in_key(std::string_view volume) {
  auto parts = split(volume, '/');
  return parts.size() > 2 ? parts[1] : std::string_view{};
}

uint64_t size_of_volume(std::string_view bytes) {
  return message<schema::VolumeSpec>::from_bytes(bytes).read([](schema::VolumeSpec::Reader volume) {
    return parse_size(get(to_map(volume.getConfig()), "size")).value_or(0);
  });
}

project_use use_of_record(const snapshot& records, table where, std::string_view key, std::string_view bytes) {
  if (where == table::instances)
    return instance_record::from_bytes(bytes).read(
        [&](schema::InstanceSpec::Reader spec) { return countable_use(spec.getType(), expand(records, spec)); });
  project_use out;
  add_disk(out, pool_in_key(key), size_of_volume(bytes));
  return out;
}

/// `sum`: of the own values of a group, one of whose instances has `own`. `inherited`: what its profiles set.
project_use with_inherited_sizes(project_use sum, const expansion& own, expansion inherited) {
  for (const auto& [key, value] : own.config) inherited.config.erase(key);
  bool has_own_root = !own.devices.empty() &&
                      (inherited.devices.empty() || own.devices.begin()->first <= inherited.devices.begin()->first);
  if (has_own_root) inherited.devices = own.devices;
  auto own_disk = sum.disk;
  auto each = countable_use({}, inherited);
  for (const auto& row : project_sums)
    if (!row.instance.empty()) sum.*row.sum += sum.instances * (each.*row.sum);
  sum.disk = 0;
  if (const auto* root = root_disk(inherited.devices))
    add_disk(sum, get(*root, "pool"), has_own_root ? own_disk : sum.instances * each.disk);
  return sum;
}

class project_adder {
public:
  project_adder(const snapshot& records, std::string_view project)
      : records_{records}, project_{project}, prefix_{in_project(project, "")} {}

  project_use instances() const {
    std::map<std::string, project_use> groups;
    scan_index(records_, groups_prefix(project_), [&](std::string_view rest, uint64_t sum) {
      const auto& row = project_sums[static_cast<unsigned char>(rest.back())];
      groups[std::string{rest.substr(0, rest.size() - 1)}].*row.sum = sum;
      return true;
    });
    auto out = one_by_one(table::instances, damage_mention());
    for (const auto& [digest, sum] : groups) out += group(group_mention(digest), sum);
    return out;
  }

  project_use volumes() const {
    auto out = one_by_one(table::custom_volumes, damage_mention());
    scan_index(records_, volumes_prefix(project_), [&](std::string_view pool, uint64_t bytes) {
      add_disk(out, pool, bytes);
      return true;
    });
    return out;
  }

private:
  project_use one_by_one(table where, const mention& what) const {
    project_use out;
    scan_mentions(records_, where, what, prefix_, [&](std::string_view key, std::string_view bytes) {
      out += use_of_record(records_, where, key, bytes);
      return true;
    });
    return out;
  }

  std::optional<instance_record> first_instance(const mention& what) const {
    std::optional<instance_record> out;
    scan_mentions(records_, table::instances, what, prefix_, [&](std::string_view, std::string_view bytes) {
      out = instance_record::from_bytes(bytes);
      return false;
    });
    return out;
  }

  project_use group(const mention& which, const project_use& own_sum) const {
    return first_instance(which).value().read([&](schema::InstanceSpec::Reader spec) {
      auto inherited = expand(records_, project_, to_vector(spec.getProfiles()), {}, {});
      inherited.devices = first_root_disk(inherited.devices);
      // An instance can hide the root disk of its profiles by another device of that name, which a group does not show.
      if (!inherited.devices.empty() && first_instance(other_device_mention(inherited.devices.begin()->first)))
        return one_by_one(table::instances, which);
      return with_inherited_sizes(own_sum, own_sizes(spec), std::move(inherited));
    });
  }

  const snapshot& records_;
  std::string project_, prefix_;
};

} // namespace

std::vector<index_entry> use_entries(table where, std::string_view key, std::string_view bytes) {
  if (where == table::instances)
    return instance_record::from_bytes(bytes).read([&](auto spec) { return entries_of_instance(key, spec); });
  if (where != table::custom_volumes) return {};
  return {{volumes_prefix(key.substr(0, key.find('/'))).append(pool_in_key(key)), size_of_volume(bytes)}};
}

void subtract_use(project_use& from, const project_use& part) {
  for (const auto& row : project_sums) from.*row.sum -= part.*row.sum;
  for (const auto& [pool, bytes] : part.pools)
    if ((from.pools[pool] -= bytes) == 0) from.pools.erase(pool);
}

project_use use_of_project(const snapshot& records, std::string_view project, const std::set<std::string>& left_out) {
  project_adder adder{records, project};
  auto out = adder.instances();
  out += adder.volumes();
  for (std::string_view name : left_out) {
    bool is_volume = name.starts_with('@');
    auto where = is_volume ? table::custom_volumes : table::instances;
    auto key = in_project(project, name.substr(is_volume ? 1 : 0));
    if (auto bytes = records.get(where, key)) subtract_use(out, use_of_record(records, where, key, *bytes));
  }
  return out;
}

} // namespace troupe
