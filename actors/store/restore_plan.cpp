#include "actors/store/restore_plan.hpp"

#include "actors/records/instance_records.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/store/references.hpp"
#include "messages/cloud.capnp.h"
#include "messages/resource_kinds.hpp"
#include "persist/tables.hpp"
#include "runtime/base/text.hpp"

#include <list>

namespace troupe {
namespace {

struct restored_table {
  table where;
  std::string_view noun;
  bool deletes = true; // what the backup does not have
};

const std::vector<restored_table>& restored_tables() {
  static const auto all = [] {
    std::vector<restored_table> out{{table::config, "server key"},          {table::pools, "storage pool", false},
                                    {table::aliases, "image alias", false}, {table::certificates, "certificate"},
                                    {table::identities, "identity"},        {table::member_groups, "cluster group"}};
    for (auto& kind : resource_kinds()) // what a pool stores would stay without its record
      out.push_back({table_of(kind), kind.type, kind.lineage().front()->type != "storage_pool"});
    return out;
  }();
  return all;
}

struct wanted_write {
  write what;
  std::string title;
  std::vector<write> with = {}; // is written together with it
};

class restore_planner {
public:
  restore_planner(snapshot records, const cluster_backup& backup) : records_{std::move(records)}, backup_{backup} {}

  restore_plan plan() && {
    match_members();
    for (auto& row : restored_tables()) add_table(row);
    add_cluster_certificate();
    add_ovn_records();
    add_cloud_records();
    while (take_valid_writes()) {
    }
    for (auto& one : wanted_)
      out_.left.push_back(one.title + ": " + check_references(records_, {{}, {one.what}}).error().message);
    return std::move(out_);
  }

private:
  void match_members() {
    for (auto& [location, bytes] : backup_.records_of(table::members))
      member_record::from_bytes(bytes).read([&](schema::MemberSpec::Reader was) {
        auto member = member_named(records_, view(was.getName()));
        if (!member) return out_.left.push_back("member " + text(was.getName()) + ": it is not in the cluster");
        members_.emplace(was.getId(), member->id);
        auto settings = [](schema::MemberSpec::Reader m) {
          return std::tuple{text(m.getDescription()), text(m.getFailureDomain()), to_vector(m.getGroups()),
                            to_map(m.getConfig())};
        };
        if (settings(was) == member->record.read(settings)) return;
        auto restored = changed(member->record, [&](schema::MemberSpec::Builder m) {
          m.setDescription(was.getDescription());
          m.setFailureDomain(was.getFailureDomain());
          m.setGroups(was.getGroups());
          m.setConfig(was.getConfig());
        });
        wanted_.push_back({put(table::members, member->location(), restored), "member " + member->name});
      });
  }

  // A member deletes its pool or network if the cluster's record has another time of creation.
  template <class Schema>
  outcome<std::string> same_as_now(const std::string& was, std::string_view now, auto type_of) const {
    auto before = message<Schema>::from_bytes(was), current = message<Schema>::from_bytes(now);
    if (before.read(type_of) != current.read(type_of)) return fail(fault::invalid, "it has another type now");
    auto created_at = [](auto record) { return record.getCreatedAt(); };
    if (before.read(created_at) == current.read(created_at)) return was;
    auto restored = changed(before, [&](auto record) { record.setCreatedAt(current.read(created_at)); });
    return std::string{restored.bytes()};
  }

  template <class Schema>
  outcome<std::string> on_same_member(const std::string& was) const {
    auto record = message<Schema>::from_bytes(was);
    auto before = record.read([](auto r) { return r.getMember(); });
    if (before == 0) return was; // of an OVN network
    if (!members_.contains(before)) return fail(fault::not_found, "its member is not in the cluster");
    if (members_.at(before) == before) return was;
    return std::string{changed(record, [&](auto r) { r.setMember(members_.at(before)); }).bytes()};
  }

  // They decide which project has the profiles, images and volumes of its instances.
  static bool has_same_features(const std::string& was, std::string_view now) {
    auto features = [](std::string_view bytes) {
      auto config = config_in(message<schema::ProjectSpec>::from_bytes(bytes));
      std::erase_if(config, [](auto& entry) { return !entry.first.starts_with("features."); });
      return config;
    };
    return features(was) == features(now);
  }

  outcome<std::string> adapted(table where, const std::string& was, std::optional<std::string_view> now) const {
    if (where == network_tables().forwards) return on_same_member<schema::NetworkForward>(was);
    if (where == network_tables().load_balancers) return on_same_member<schema::NetworkLoadBalancer>(was);
    if (is_job_table(where) &&
        (!now || is_true(get(config_in(message<schema::JobSpec>::from_bytes(*now)), "paused")))) {
      auto job = message<schema::JobSpec>::from_bytes(was);
      auto config = config_in(job);
      config["paused"] = "true"; // the cluster of the backup may still run it
      return std::string{with_config(job, config).bytes()};
    }
    if (!now) return was;
    if (where == table::pools)
      return same_as_now<schema::PoolSpec>(was, *now, [](auto p) { return text(p.getDriver()); });
    if (where == table::networks)
      return same_as_now<schema::NetworkSpec>(was, *now, [](auto n) { return text(n.getType()); });
    if (where == table::projects && !has_same_features(was, *now))
      return fail(fault::invalid, "it has other features now");
    return was;
  }

  /// Each member's own keys, as it had reported them.
  std::vector<write> member_parts(const record_key& thing) const {
    std::vector<write> out;
    auto& reports = backup_.records_of(table::reports);
    for (auto [before, now] : members_) {
      auto own = reports.find(report_key(location_of_member(before), own_table(thing.first), thing.second));
      if (own == reports.end()) continue;
      auto config = thing.first == table::pools ? config_in(message<schema::PoolSpec>::from_bytes(own->second))
                                                : config_in(message<schema::NetworkSpec>::from_bytes(own->second));
      out.push_back(put_part(location_of_member(now), thing, {}, member_keys(thing.first, config), true));
    }
    return out;
  }

  void add_table(const restored_table& row) {
    auto title = [&](const std::string& key) { return std::string{row.noun} + ' ' + key; };
    bool has_parts = row.where == table::pools || row.where == table::networks;
    auto& saved = backup_.records_of(row.where);
    for (auto& [key, was] : saved) {
      auto now = records_.get(row.where, key);
      auto value = adapted(row.where, was, now);
      if (value && is_job_table(row.where) && *value != was)
        out_.left.push_back(title(key) + ": it is paused; set paused=false if no other cluster runs it");
      if (!value)
        out_.left.push_back(title(key) + ": " + value.error().message);
      else if (now != *value)
        wanted_.push_back({{row.where, key, *value},
                           title(key),
                           has_parts && !now ? member_parts({row.where, key}) : std::vector<write>{}});
    }
    for (auto& key : keys_of(records_, row.where)) {
      if (saved.contains(key) || !row.deletes) continue;
      batch parts;
      if (has_parts) erase_parts(parts, records_, {row.where, key});
      wanted_.push_back({erase(row.where, key), title(key), std::move(parts.writes)});
    }
  }

  void add_cluster_certificate() {
    auto& facts = backup_.records_of(table::cluster_facts);
    if (auto pair = facts.find(cluster_pair_key);
        pair != facts.end() && records_.get(table::cluster_facts, cluster_pair_key) != pair->second)
      wanted_.push_back({{table::cluster_facts, cluster_pair_key, pair->second}, "cluster certificate"});
  }

  // With the former owner, the networks take over their rows instead of doubling them. A stopped NIC keeps its
  // addresses.
  void add_ovn_records() {
    auto& saved = backup_.records_of(table::ovn);
    if (!saved.contains(ovn_owner_key) || !ovn_owner(records_).empty()) return;
    wanted_.push_back({{table::ovn, ovn_owner_key, saved.at(ovn_owner_key)}, "OVN's rows"});
    for (auto& [key, bytes] : saved) {
      if (!key.starts_with(ovn_port_prefix)) continue;
      auto port = ovn_port::from_bytes(bytes);
      wanted_.back().with.push_back({table::ovn, key, ovn_port{port.hwaddr, port.addresses, port.options}.bytes()});
    }
  }

  // The members find the data of Ceph and OVN in their state directories and on their disks. A member that is missing
  // gets an id that no member has, so that its services are replaced.
  void add_cloud_records() {
    constexpr member_id beyond_all_members = 1 << 30;
    auto& saved = backup_.records_of(table::cloud);
    if (!saved.contains("spec") || records_.get(table::cloud, "spec")) return;
    auto spec = changed(message<schema::CloudSpec>::from_bytes(saved.at("spec")), [](auto it) { it.initPlanned(0); });
    wanted_.push_back({put(table::cloud, "spec", spec), "cloud"});
    for (auto& [key, bytes] : saved) {
      auto kind = key.substr(0, key.find('/') + 1);
      if (key == "secrets") wanted_.back().with.push_back({table::cloud, key, bytes});
      if (kind.empty()) continue;
      auto before = parse_number<member_id>(key.substr(kind.size())).value_or(0);
      auto id = members_.contains(before) ? members_.at(before) : before | beyond_all_members;
      auto with_id = [&](std::string_view record) {
        return changed(message<schema::CloudMember>::from_bytes(record), [&](auto it) { it.setId(id); });
      };
      wanted_.back().with.push_back(
          {table::cloud, kind + std::to_string(id), kind == "member/" ? std::string{with_id(bytes).bytes()} : bytes});
    }
  }

  /// Takes those that leave no broken reference, on top of the ones before. False: there were none.
  bool take_valid_writes() {
    return std::erase_if(wanted_, [&](wanted_write& one) {
             if (!check_references(records_, {{}, {one.what}})) return false;
             auto before = unchanged(records_, one.what.where, one.what.key);
             (!one.what.value ? out_.deleted : before.value ? out_.changed : out_.created).push_back(one.title);
             out_.change.conditions.push_back(std::move(before));
             auto& ids = backup_.records_of(table::resource_ids);
             if (auto id = ids.find(id_key({one.what.where, one.what.key})); id != ids.end())
               one.with.push_back(
                   put_id({one.what.where, one.what.key}, continued_id(versioned_id::parse(id->second).id)));
             one.with.push_back(one.what);
             records_.add(one.with);
             out_.change.writes.insert(out_.change.writes.end(), one.with.begin(), one.with.end());
             return true;
           }) > 0;
  }

  snapshot records_; // with the writes that are taken
  const cluster_backup& backup_;
  std::map<member_id, member_id> members_; // in the backup -> now
  std::list<wanted_write> wanted_;
  restore_plan out_;
};

config_map with_volatile_of(config_map config, const config_map& now) {
  std::erase_if(config, [](auto& entry) { return entry.first.starts_with("volatile."); });
  for (auto& entry : now)
    if (entry.first.starts_with("volatile.")) config.insert(entry);
  return config;
}

} // namespace

restore_plan plan_restore(snapshot records, const cluster_backup& backup) {
  return restore_planner{std::move(records), backup}.plan();
}

std::vector<std::string> data_missing_from(const snapshot& records, const cluster_backup& backup) {
  std::set<uint64_t> ids; // an instance may have been renamed
  for (auto& spec : load_by_age<schema::InstanceSpec>(records, table::instances, ""))
    ids.insert(spec.read([](auto s) { return s.getId(); }));
  std::vector<std::string> out;
  for (auto& [key, bytes] : backup.records_of(table::instances))
    if (!records.get(table::instances, key) &&
        !ids.contains(spec_record::from_bytes(bytes).read([](auto s) { return s.getId(); })))
      out.push_back("instance " + key);
  for (auto [where, noun] : {std::pair{table::custom_volumes, "storage volume "}, {table::images, "image "}})
    for (auto& [key, bytes] : backup.records_of(where))
      if (!records.get(where, key)) out.push_back(noun + key);
  return out;
}

std::vector<spec_record> instances_to_reconfigure(const snapshot& records, const cluster_backup& backup) {
  auto settings = [](schema::InstanceSpec::Reader s) {
    return std::tuple{with_volatile_of(to_map(s.getConfig()), {}), to_map(s.getDevices()), to_vector(s.getProfiles()),
                      text(s.getDescription()), s.getEphemeral()};
  };
  auto id_in = [](schema::InstanceSpec::Reader s) { return s.getId(); };
  std::vector<spec_record> out;
  for (auto& [key, bytes] : backup.records_of(table::instances)) {
    auto was = spec_record::from_bytes(bytes);
    auto now = load<schema::InstanceSpec>(records, table::instances, key);
    if (!now || now->read(id_in) != was.read(id_in) || now->read(settings) == was.read(settings)) continue;
    out.push_back(changed(with_config(was, with_volatile_of(config_in(was), config_in(*now))),
                          [&](auto s) { s.setLocation(location_in(table::instances, now->bytes())); }));
  }
  return out;
}

} // namespace troupe
