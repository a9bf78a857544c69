#include "actors/config/instance_nics.hpp"
#include "actors/projects/device_conflicts.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/id_ranges.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/record_counts.hpp"
#include "actors/records/resource_tables.hpp"
#include "actors/resources/device_references.hpp"
#include "actors/store/references.hpp"
#include "net/cidr.hpp"
#include "persist/index_upkeep.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "tests/actors/fakes.hpp"
#include "tests/actors/store/random_records.hpp"

using namespace troupe;
using test::random_records;

namespace {

using key_set = std::set<std::string>;

// ---- the answers of a plain scan

template <class Schema, class Use>
void scan_records(const snapshot& records, table where, const std::string& prefix, Use use) {
  records.scan(where, prefix, [&](std::string_view key, std::string_view bytes) {
    message<Schema>::from_bytes(bytes).read([&](typename Schema::Reader record) { use(std::string{key}, record); });
    return true;
  });
}

std::string project_in(const std::string& key) { return key.substr(0, key.find('/')); }

references held_by_instance(const snapshot& records, schema::InstanceSpec::Reader spec) {
  references out;
  auto project = text(spec.getProject());
  auto effective = expand(records, spec);
  out.both(table::pools, text(spec.getPool()));
  for (auto name : spec.getProfiles())
    out.both(table::profiles, in_project(home_of(records, project, feature::profiles), view(name)));
  add_device_references(records, project, effective.devices, out);
  if (auto group = placement_group_key(project, effective.config); !group.empty())
    out.both(placement_groups_table(), group);
  return out;
}

/// The records that hold each record.
std::map<record_key, std::set<record_key>> scan_for_holders(const snapshot& records) {
  std::map<record_key, std::set<record_key>> out;
  scan_records<schema::InstanceSpec>(records, table::instances, "", [&](const auto& key, auto spec) {
    for (const auto& held : held_by_instance(records, spec).holds) out[held].emplace(table::instances, key);
  });
  expander expand{records};
  for (const auto* type : {"profile", "network", "project"})
    records.scan(table_of(*find_resource_kind(type)), "", [&](std::string_view key, std::string_view bytes) {
      const auto& kind = *find_resource_kind(type);
      for (const auto& held : hooks_of(kind).names(expand, key, bytes).holds) out[held].emplace(table_of(kind), key);
      return true;
    });
  scan_records<schema::ImageSpec>(records, table::images, "", [&](const auto& key, auto image) {
    auto home = home_of(records, project_in(key), feature::profiles);
    for (auto name : image.getProfiles())
      out[{table::profiles, in_project(home, view(name))}].emplace(table::images, key);
  });
  scan_records<schema::ImageAliasEntry>(records, table::aliases, "", [&](const auto& key, auto alias) {
    out[{table::images, in_project(project_in(key), view(alias.getTarget()))}].emplace(table::aliases, key);
  });
  scan_records<schema::SnapshotSpec>(records, table::snapshots, "", [&](const auto& key, auto taken) {
    out[{table::pools, text(taken.getPool())}].emplace(table::snapshots, key);
  });
  scan_records<schema::VolumeSpec>(records, table::custom_volumes, "", [&](const auto& key, auto volume) {
    out[{table::pools, text(volume.getPool())}].emplace(table::custom_volumes, key);
  });
  return out;
}

project_use scan_for_use(const snapshot& records, const std::string& project, const key_set& left_out) {
  project_use out;
  scan_records<schema::InstanceSpec>(records, table::instances, project + '/', [&](const auto&, auto spec) {
    if (!left_out.contains(text(spec.getName()))) out += countable_use(spec.getType(), expand(records, spec));
  });
  scan_records<schema::VolumeSpec>(records, table::custom_volumes, project + '/', [&](const auto& key, auto volume) {
    auto size = parse_size(get(to_map(volume.getConfig()), "size")).value_or(0);
    if (size > 0 && !left_out.contains('@' + key.substr(project.size() + 1)))
      out += {.disk = size, .pools = {{text(volume.getPool()), size}}};
  });
  return out;
}

// ---- the comparisons

record_key any_holdable(random_records& dice) {
  auto key = in_project(dice.any(dice.projects), dice.any(dice.names));
  if (dice.one_in(7)) return {table::pools, dice.any(dice.names)};
  if (dice.one_in(4)) return {table::custom_volumes, key + '/' + dice.any(dice.names)};
  return {*table_named(dice.any({"profiles", "networks", "network_acls", "placement_groups", "images"})), key};
}

/// Returns the number of refusals.
int compare_deletions(const store& db, random_records& dice) {
  auto holders = scan_for_holders(db.read());
  for (const auto& [held, users] : holders)
    for (const auto& [where, key] : users) {
      key_set found;
      scan_possible_users(db.read(), where, held, [&](auto user, auto) { return found.emplace(user).second; });
      INFO(key << " holds " << row_of(held.first).name << ' ' << held.second);
      REQUIRE(found.contains(key));
    }
  auto gone = any_holdable(dice);
  auto records = db.read();
  if (!records.get(gone.first, gone.second))
    records.add(std::vector{put(gone.first, gone.second, message<schema::PoolSpec>{})});
  auto verdict = check_references(records, {{}, {erase(gone.first, gone.second)}});
  holders[gone].erase(gone);
  INFO("deleting " << row_of(gone.first).name << ' ' << gone.second);
  REQUIRE((!verdict && verdict.error().code == fault::in_use) == !holders[gone].empty());
  return verdict ? 0 : 1;
}

void compare_sums(const snapshot& records, random_records& dice) {
  for (const auto& project : dice.projects) {
    key_set left_out{dice.any({"i", "j", "absent"}), "@a/" + dice.any(dice.names)};
    REQUIRE(use_of_project(records, project) == scan_for_use(records, project, {}));
    REQUIRE(use_of_project(records, project, left_out) == scan_for_use(records, project, left_out));
    record_usage stored;
    for (const auto& row : resource_tables())
      if (row.home)
        for (const auto& key : keys_of(records, row.where, project + '/'))
          stored = {stored.count + 1, stored.bytes + std::ssize(*records.get(row.where, key))};
    REQUIRE(count_records(records, project).count == stored.count);
    REQUIRE(count_records(records, project).bytes == stored.bytes);
  }
}

void compare_addresses_and_ranges(const snapshot& records, const std::string& excepted) {
  std::set<std::pair<uint32_t, uint32_t>> ranges;
  scan_records<schema::InstanceSpec>(records, table::instances, "", [&](const auto& key, auto spec) {
    if (key != excepted) ranges.emplace(spec.getIdmapBase(), spec.getIdmapSize());
    for (const auto& nic : nics_of(expand(records, spec)))
      for (const auto& address : {nic.ipv4, nic.ipv6, nic.hwaddr}) {
        key_set found;
        auto spelled = parse_ip(address) ? ip_text(*parse_ip(address)) : lower(address);
        scan_candidates(records, table::instances, identifier_mention(spelled), "",
                        [&](auto user, auto) { return found.emplace(user).second; });
        REQUIRE((address.empty() || found.contains(key)));
      }
  });
  REQUIRE(id_ranges_in_use(records, excepted) == std::vector(ranges.begin(), ranges.end()));
}

void compare_profile_homes(const snapshot& records, const std::string& home) {
  auto projects = keys_of(records, table::projects);
  std::erase_if(projects, [&](const auto& name) { return home_of(records, name, feature::profiles) != home; });
  REQUIRE(projects_with_profiles_of(records, home) == projects);
}

void commit_writes(store& db, std::vector<troupe::write> writes) {
  batch change{{}, std::move(writes)};
  REQUIRE(db.commit_later({&change, 1}).front());
}

} // namespace

TEST_CASE("the index finds the users, addresses and sums that a scan of all records finds") {
  const auto* given = std::getenv("TROUPE_SEED");
  const auto* rounds = std::getenv("TROUPE_ROUNDS");
  auto seed = given ? std::stoul(given) : std::random_device{}();
  INFO("TROUPE_SEED=" << seed);
  random_records dice{seed};
  folder disk;
  auto db = open_db(disk.path);
  int steps = rounds ? std::stoi(rounds) : 200, refusals = 0;
  for (int step = 0; step < steps; ++step) {
    commit_writes(*db, {dice.next(), dice.next(), dice.next()});
    if (dice.one_in(20)) REQUIRE(db->checkpoint());
    refusals += compare_deletions(*db, dice);
    auto records = db->read();
    records.add(std::vector{dice.next()}); // as the leader of a cluster sees changes that are not applied yet
    compare_sums(records, dice);
    compare_profile_homes(records, dice.any(dice.projects));
    compare_addresses_and_ranges(records, "default/i");
  }
  REQUIRE(index_corrections(record_index(), db->read()).empty());
  REQUIRE(refusals > 0);
  REQUIRE(refusals < steps);
}

TEST_CASE("a damaged instance may use anything, and can be deleted") {
  folder disk;
  auto db = open_db(disk.path);
  commit_writes(*db, {put(table::pools, "pool", message<schema::PoolSpec>{}),
                      {table::instances, "default/broken", std::string(64, '\x7f')}});
  batch deletion{{}, {erase(table::pools, "pool")}};
  REQUIRE_THROWS(check_references(db->read(), deletion));
  REQUIRE_THROWS(use_of_project(db->read(), "default"));
  commit_writes(*db, {erase(table::instances, "default/broken")});
  REQUIRE(check_references(db->read(), deletion));
  REQUIRE(index_corrections(record_index(), db->read()).empty());
}
