#include "actors/cloud/recovery.hpp"

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

bool has_broken_control(const snapshot& records, const assignment& member) {
  auto problems = status_of(records, member.id).services;
  return member.control != control_role::none && is_online(records, member.id) &&
         (problems.contains("mon") || problems.contains("ovn-central"));
}

bool needs_rebuild(const snapshot& records) {
  return lacks_control_quorum(records, false) || std::ranges::any_of(all_assignments(records), [&](auto& one) {
           return one.held || (one.control != control_role::none && has_moved(records, one));
         });
}

bool has_working_quorum(const snapshot& records) {
  int majority = 0;
  for (const auto& one : all_assignments(records))
    if (one.control != control_role::none)
      majority += is_online(records, one.id) && !one.maintenance && !has_broken_control(records, one) ? 1 : -1;
  return majority > 0;
}

assignments lost_storage_hosts(const snapshot& records, bool or_offline) {
  auto out = all_assignments(records);
  std::erase_if(out, [&](auto& one) { return one.disks.empty() || !is_lost(records, one, or_offline); });
  return out;
}

// ---- the plan

names running_on_ceph(const snapshot& records) {
  names out;
  for (const auto& key : keys_of(records, table::instances))
    load<schema::InstanceSpec>(records, table::instances, key)->read([&](schema::InstanceSpec::Reader spec) {
      auto on_ceph = [&](auto& device) {
        return driver_name_of(records, get(device.second, "pool")).starts_with("ceph");
      };
      if (shown_status_of(records, spec).read([](auto s) { return s.getState(); }) !=
              schema::InstanceStatus::State::STOPPED &&
          std::ranges::any_of(expand(records, spec).devices, on_ceph))
        out.push_back(key);
    });
  if (auto spec = find_spec(records); spec && spec->has_cephfs() && is_in_service(*spec, all_assignments(records)))
    out.push_back(std::string{"the mount of "} + cephfs_pool);
  return out;
}

// The kernel finds the monitors only through one whose address it knows.
outcome<void> check_clients_follow(cloud_host& host, findings& into) {
  bool has_old_address = false;
  for (auto members = all_assignments(host.with.db.read()); const auto& one : members) {
    if (one.control == control_role::none || !is_online(host.with.db.read(), one.id)) continue;
    if (!has_moved(host.with.db.read(), one) || one.ceph_address != one.host()) return {};
    for (auto has = TRY(inventory_of(host, one.id, {})); const auto& interface : has.interfaces)
      has_old_address |=
          std::ranges::any_of(interface.addresses, [&](auto& it) { return it.starts_with(one.host() + '/'); });
  }
  auto running = joined(running_on_ceph(host.with.db.read()), ", ");
  if (running.empty()) return {};
  if (has_old_address)
    into.problems.push_back("All monitors change their addresses, so these would lose their disks: " + running +
                            "; run \"troupe cloud shutdown\" first");
  else
    into.notes.push_back("These have lost Ceph's addresses, unless their hosts have rebooted since: " + running);
  return {};
}

void note_losses(const snapshot& records, planned_change& plan) {
  bool force = plan.job.request.force;
  for (const auto& one : all_assignments(records))
    if (is_lost(records, one, force))
      plan.found.notes.push_back(name_of(records, one) + " counts as LOST, and must stay switched off");
    else if (has_moved(records, one))
      plan.found.notes.push_back("The services of " + name_of(records, one) + " move from " + one.host() +
                                 " to its new address");
  if (lost_storage_hosts(records, force).size() > 1)
    plan.found.notes.emplace_back("Ceph stops I/O on data with fewer than two copies (min_size). That is lowered to "
                                  "ONE copy until it has two again, so add servers soon");
}

// ---- the steps

void follow_addresses(cloud_edit& cloud) {
  for (auto& one : cloud.members) {
    if (!has_moved(cloud.records, one) || one.control != control_role::none) continue;
    auto former = one.host();
    one.address = find_member(cloud.records, one.id)->address;
    for (auto* address : {&one.ceph_address, &one.underlay})
      if (*address == former) *address = one.host();
  }
}

/// 0: none has usable data.
member_id member_with_newest_store(const cloud_edit& cloud) {
  std::tuple<uint64_t, bool, member_id> best{0, true, 0};
  for (const auto& one : cloud.members)
    if (auto status = status_of(cloud.records, one.id);
        one.held && status.revision == one.revision && status.store_version > 0 && one.control != control_role::joining)
      best = std::max(best, {status.store_version, !one.maintenance && !has_moved(cloud.records, one), one.id});
  return std::get<2>(best);
}

void found_again(cloud_edit& cloud, assignment& founder) {
  for (auto& one : cloud.members) {
    one.control = control_role::none;
    one.inherits = one.id == founder.id;
  }
  follow_addresses(cloud);
  founder.control = control_role::founding;
  founder.control_serial = ++cloud.spec.serial;
  founder.maintenance = false;
  ++cloud.spec.recoveries;
  cloud.events.emplace_back("cloud-recovered", config_map{{"member", name_of(cloud.records, founder)}});
}

outcome<void> rebuild_control(const cloud_job& job) {
  auto online = online_members(job.records());
  if (lacks_control_quorum(job.records(), true) && !job.record.is_lost) return not_yet("Most monitors are offline");
  TRY(job.edit([&](cloud_edit& cloud) {
    for (auto& one : cloud.members) one.held = std::ranges::count(online, one.id) > 0;
  }));
  TRY(job.await_members(online, "host"));
  member_id founder = 0;
  TRY(job.edit([&](cloud_edit& cloud) {
    founder = member_with_newest_store(cloud);
    for (auto& one : cloud.members) one.held = false;
    if (founder != 0) found_again(cloud, *cloud.find(founder));
  }));
  return founder != 0 ? outcome<void>{}
                      : fail(fault::wrong_state, "No member that is online has usable data of a monitor and of OVN");
}

outcome<void> repair_control(const cloud_job& job) {
  if (needs_rebuild(job.records()) || job.record.is_lost) return rebuild_control(job);
  return job.edit([&](cloud_edit& cloud) {
    follow_addresses(cloud);
    for (auto id : job.record.members)
      if (auto* one = cloud.find(id); one && has_broken_control(cloud.records, *one))
        one->control = control_role::retiring;
  });
}

// The members of a rack that has moved record their addresses one after the other.
outcome<void> await_quorum(const cloud_job& job) {
  if (needs_rebuild(job.records())) TRY(rebuild_control(job));
  TRY(job.await(std::chrono::minutes{10}, [&](const snapshot& records) -> outcome<void> {
    for (const auto& one : needs_rebuild(records) ? assignments{} : all_assignments(records))
      if (one.inherits && one.power == power_level::running) return not_yet("Waiting for " + name_of(records, one));
    return {};
  }));
  if (needs_rebuild(job.records())) return await_quorum(job);
  return job.edit(follow_addresses);
}

outcome<void> await_service(const cloud_job& job) {
  if (!is_in_service(job.spec(), all_assignments(job.records()))) return {};
  if (job.spec().has_ceph) TRY(serve_without_lost(job));
  TRY(await_coordinator(job));
  if (!job.spec().has_ceph) return {};
  return job.retry(std::chrono::minutes{10}, [&]() -> outcome<void> {
    TRY(job.in_ceph([](auto& ceph) { return ceph.check_all_active(); }));
    for (auto online = online_members(job.records()); auto id : online) TRY(check_ceph_pools(job, id));
    return {};
  });
}

} // namespace

outcome<void> plan_recovery(cloud_host& host, planned_change& plan) {
  if (!plan.spec.has_control()) return {};
  if (plan.spec.has_ceph && needs_rebuild(host.with.db.read())) TRY(check_clients_follow(host, plan.found));
  auto records = host.with.db.read();
  auto members = all_assignments(records);
  if (std::ranges::none_of(members, [&](auto& one) { return one.control_serial > 0 && is_online(records, one.id); }))
    return fail(fault::unsupported, "No member that is online has the data of a monitor; start one that has, or "
                                    "restore the instances from backups");
  note_losses(records, plan);
  bool works = has_working_quorum(records);
  plan.job.is_lost = lacks_control_quorum(records, false) || (!works && plan.job.request.force);
  if (plan.job.is_lost || (needs_rebuild(records) && !lacks_control_quorum(records, true))) {
    plan.found.notes.emplace_back("The monitors and OVN's databases are rebuilt from the member with the newest data");
  } else if (!works) {
    plan.found.problems.emplace_back("Most monitors or database servers do not work; if they are lost for good, run "
                                     "\"troupe cloud recover --force\"");
  } else {
    std::erase_if(members, [&](auto& one) { return !has_broken_control(records, one); });
    for (const auto& one : members) {
      plan.job.members.push_back(one.id);
      plan.found.notes.push_back("The monitor and databases of " + name_of(records, one) +
                                 " are deleted, and copied from the others");
    }
  }
  return {};
}

outcome<void> serve_without_lost(const cloud_job& job) {
  auto lost = lost_storage_hosts(job.records(), job.record.request.force);
  std::vector<int> osds;
  auto known = TRY(job.in_ceph([](auto& ceph) { return ceph.osds(); }));
  for (const auto& one : lost)
    for (const auto& disk : one.disks)
      if (known[disk.uuid].is_up) osds.push_back(known[disk.uuid].number);
  TRY(job.in_ceph([&](auto& ceph) { return ceph.mark_down(osds); }));
  if (lost.size() < 2) return {};
  for (auto pools = TRY(job.in_ceph([](auto& ceph) { return ceph.pools(); })); const auto& pool : pools) {
    if (pool.min_size != 2) continue;
    auto record = [&](cloud_edit& cloud) {
      if (std::ranges::count(cloud.spec.lowered_pools, pool.name) == 0) cloud.spec.lowered_pools.push_back(pool.name);
    };
    TRY(job.edit(record));
    TRY(job.in_ceph([&](auto& ceph) { return ceph.set_min_size(pool.name, 1); }));
    TRY(job.edit(record)); // the coordinator may have found two copies in between
  }
  return {};
}

cloud_steps recovery_steps() {
  return {{"control", "Repair the monitors and database servers", repair_control},
          {"quorum", "Wait for their quorum", await_quorum},
          {"pools", "Wait until the other members have joined them, and Ceph serves all data", await_service}};
}

} // namespace troupe::cloud
