#pragma once

#include "actors/cluster/placement.hpp"
#include "actors/cluster/placement_records.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/store/database.hpp"
#include "actors/store/member_references.hpp"
#include "actors/store/placement_upkeep.hpp"
#include "messages/try.hpp"

namespace troupe::test {

/// The database of a cluster's leader, with members m1, m2 and so on, a pool, a network and a default profile.
struct placement_stage {
  placement_stage(const std::string& directory, member_id members, int64_t memory)
      : db{std::move(*open_database(directory, "host"))} {
    auto pool = put(table::pools, "local", message<schema::PoolSpec>{});
    auto network = put(table::networks, "default/br0", message<schema::NetworkSpec>{});
    batch all{{},
              {{table::meta, own_member_key, "1"},
               {table::member_groups, "default", ""},
               pool,
               network,
               {table::own_pools, pool.key, pool.value},
               {table::own_networks, network.key, network.value},
               profile({})}};
    for (member_id id = 1; id <= members; ++id) {
      auto location = location_of_member(id);
      all.writes.insert(all.writes.end(),
                        {member(id, "m" + std::to_string(id)),
                         put(table::reports, load_report_key(location), load(memory)),
                         {table::reports, report_key(location, table::own_pools, pool.key), pool.value},
                         {table::reports, report_key(location, table::own_networks, network.key), network.value}});
    }
    db->commit_later({&all, 1}).front().value();
  }

  std::unique_ptr<store> db;

  /// With the leader's checks.
  outcome<void> commit(std::vector<write> writes) {
    batch what{{}, std::move(writes)};
    count_instances(what, db->read());
    TRY(keep_placement(what, db->read()));
    return db->commit_later({&what, 1}).front().map([](auto&&) {});
  }

  static load_record load(int64_t memory) {
    return load_record::make([&](schema::MemberLoad::Builder out) {
      out.initMemory().setTotal(memory);
      out.initCpu().setTotal(64'000);
      out.setCpuFeatures(std::string(1000, 'x')); // about as long as those of a server
      out.initPools(1)[0].setName("local");
      out.getPools()[0].initSpace().setTotal(10 * memory);
    });
  }

  static write member(member_id id, const std::string& name, const std::string& group = "default",
                      member_state state = member_state::ACTIVE, uint32_t format = placement_format) {
    return put(table::members, location_of_member(id), member_record::make([&](schema::MemberSpec::Builder m) {
                 m.setId(id);
                 m.setName(name);
                 m.setArchitecture("x86_64");
                 m.setState(state);
                 m.setFormat(format);
                 m.initGroups(1).set(0, group);
               }));
  }

  static write profile(const config_map& config) {
    device_map devices{{"root", {{"type", "disk"}, {"path", "/"}, {"pool", "local"}}},
                       {"eth0", {{"type", "nic"}, {"network", "br0"}}}};
    return put(table::profiles, "default/default", message<schema::ProfileSpec>::make([&](auto p) {
                 fill(p.initConfig(static_cast<unsigned>(config.size())), config);
                 fill(p.initDevices(2), devices);
               }));
  }

  static write group(const std::string& name, const std::string& policy, const std::string& rigor,
                     const std::string& scope = "host") {
    return put(placement_groups_table(), "default/" + name, message<schema::PlacementGroup>::make([&](auto g) {
                 g.setName(name);
                 fill(g.initConfig(3), config_map{{"policy", policy}, {"rigor", rigor}, {"scope", scope}});
               }));
  }

  static write instance(const std::string& name, member_id on, const config_map& config, uint64_t id = 0) {
    return put(table::instances, "default/" + name, spec_record::make([&](schema::InstanceSpec::Builder s) {
                 s.setId(id != 0 ? id : std::hash<std::string>{}(name));
                 s.setProject("default");
                 s.setName(name);
                 s.setArchitecture("x86_64");
                 s.setPool("local");
                 s.setLocation(location_of_member(on));
                 s.initProfiles(1).set(0, "default");
                 fill(s.initConfig(static_cast<unsigned>(config.size())), config);
               }));
  }

  /// The status of an instance that runs on that member.
  static write running(const std::string& name, member_id on) {
    auto status = status_record::make([](auto s) { s.setState(schema::InstanceStatus::State::RUNNING); });
    if (on == first_member) return put(table::statuses, "default/" + name, status);
    return put(table::reports, report_key(location_of_member(on), table::statuses, "default/" + name), status);
  }

  /// What a member measures of these instances, each of which uses `each` bytes.
  static load_record load_with(int64_t memory, const std::vector<std::string>& names, int64_t each) {
    return changed(load(memory), [&](schema::MemberLoad::Builder out) {
      out.getMemory().setUsed(each * static_cast<int64_t>(names.size()));
      auto list = out.initInstances(static_cast<unsigned>(names.size()));
      for (unsigned i = 0; i < list.size(); ++i) {
        list[i].setKey("default/" + names[i]);
        list[i].setMemory(each);
      }
    });
  }
};

} // namespace troupe::test
