#include "actors/cloud/coordinator.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/daemon/server.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/helper_steps.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

std::string domain_of(const snapshot& records, member_id id) {
  auto member = find_member(records, id);
  return member ? member->record.read([](auto m) { return text(m.getFailureDomain()); }) : "";
}

int64_t lost_at(const snapshot& records, const member_facts& member) {
  return member.record.read([](auto m) { return m.getOfflineSince(); }) +
         server_number(records, "cloud.replace_after") * second_ns;
}

presence presence_of(const snapshot& records, const assignment& one) {
  auto member = find_member(records, one.id);
  if (!member) return presence::gone;
  if (one.leaving) return presence::leaving;
  if (one.maintenance) return presence::away;
  return member->online ? presence::available : now_ns() >= lost_at(records, *member) ? presence::lost : presence::away;
}

bool holds_data(const assigned_disk& disk) { return disk.state <= disk_state::active; }

// It needs a database server of its own, through which it removes others.
member_id coordinating_member(const snapshot& records, const cloud_spec& spec, const assignments& members) {
  for (auto& one : members)
    if ((one.control == control_role::active || !spec.has_control()) && !one.maintenance && !one.held &&
        is_online(records, one.id))
      return one.id;
  return 0;
}

/// One run. A part that fails stops no other.
class coordinator_run {
public:
  coordinator_run(cloud_host& host, cloud_spec spec, assignments members)
      : host_{host}, spec_{std::move(spec)}, members_{std::move(members)} {}

  outcome<void> run() {
    for (auto& one : members_) {
      if (one.control == control_role::retiring) note(finish_retirement(one));
      if (is_gone(one) && one.keeps_disks) {
        if (one.control == control_role::none && !one.released) note(keep_only_disks(one));
        continue;
      }
      for (auto& disk : one.disks) note(remove_disk(one, disk));
      if (is_gone(one) && one.control == control_role::none && one.disks.empty()) note(forget_member(one));
    }
    if (spec_.has_control()) note(move_control());
    if (!spec_.lowered_pools.empty()) note(restore_min_size());
    if (is_in_service(spec_, members_) && spec_.has_ovn() && spec_.adding != "ovn") note(list_northbound_servers());
    if (spec_.has_ceph) note(adapt_layout());
    return result_;
  }

private:
  snapshot records() const { return host_.with.db.read(); }
  bool is_gone(const assignment& one) const { return !find_member(records(), one.id); }
  void note(const outcome<void>& done) { result_ = result_ ? done : result_; }
  outcome<void> edit(const std::function<void(cloud_edit&)>& change) { return edit_cloud(host_.with, {}, change); }

  outcome<void> edit_member(const assignment& one, const char* event, config_map context,
                            const std::function<void(assignment&)>& change) {
    context["member"] = name_of(records(), one);
    return edit([&](cloud_edit& cloud) {
      if (auto* member = cloud.find(one.id)) change(*member);
      if (event) cloud.events.emplace_back(event, context);
    });
  }

  outcome<void> finish_retirement(const assignment& one) {
    if (spec_.has_ceph) TRY(host_.ceph.remove_control(one.service_name));
    if (spec_.has_ovn()) TRY(remove_from_databases(one));
    return edit_member(one, "cloud-control-removed", {}, [](auto& member) { member.control = control_role::none; });
  }

  // The OSD of a member that is gone stays while Ceph lacks data that it may have.
  outcome<void> remove_disk(const assignment& one, const assigned_disk& disk) {
    if (disk.state != disk_state::removed && !is_gone(one)) return {};
    auto osd = TRY(host_.ceph.osds())[disk.uuid];
    if (auto status = status_of(records(), one.id);
        !is_gone(one) &&
        (status.revision != one.revision || std::ranges::count(status.osds, disk.uuid, &osd_number::uuid) > 0))
      return {}; // its member has not erased it yet
    if (is_gone(one) && osd.is_up)
      return fail(fault::unavailable, "The OSD on " + disk.path + " of " + one.server + " is still up");
    if (is_gone(one) && osd.has_been_up) TRY(host_.ceph.check_all_data_available());
    if (osd.number >= 0) TRY(host_.ceph.purge_osd(osd.number));
    return edit_member(one, "cloud-disk-removed", {{"path", disk.path}}, [&](assignment& member) {
      std::erase_if(member.disks, [&](auto& it) { return it.uuid == disk.uuid; });
    });
  }

  outcome<void> forget_member(const assignment& one) {
    if (spec_.has_ceph) TRY(host_.ceph.remove_host(one.service_name));
    if (auto chassis = status_of(records(), one.id).chassis; !chassis.empty()) TRY(delete_chassis(chassis));
    return edit([&](cloud_edit& cloud) {
      std::erase_if(cloud.members, [&](auto& it) { return it.id == one.id; });
      std::erase_if(cloud.spec.planned, [&](auto& it) { return it.id == one.id; });
      cloud.spec.crush_domains.erase(one.service_name);
      cloud.events.emplace_back("cloud-member-removed", config_map{{"member", one.server}});
    });
  }

  outcome<void> keep_only_disks(const assignment& one) {
    if (auto chassis = status_of(records(), one.id).chassis; !chassis.empty()) TRY(delete_chassis(chassis));
    return edit_member(one, "cloud-member-removed", {}, [](assignment& member) { member.released = true; });
  }

  outcome<void> restore_min_size() {
    if (!host_.ceph.check_all_active(2))
      return fail(fault::unavailable, "min_size stays 1 until Ceph has two copies of all data");
    for (const auto& pool : spec_.lowered_pools) TRY(host_.ceph.set_min_size(pool, 2));
    return edit([](cloud_edit& cloud) { cloud.spec.lowered_pools.clear(); });
  }

  outcome<void> move_control() {
    return edit([](cloud_edit& cloud) {
      auto next = next_control_change(control_facts_of(cloud.records, cloud.members));
      if (!next || !is_in_service(cloud.spec, cloud.members) || std::ranges::any_of(cloud.members, &assignment::held))
        return;
      auto* member = cloud.find(next->id);
      member->control = next->role;
      if (next->role != control_role::joining) return;
      member->control_serial = ++cloud.spec.serial;
      cloud.events.emplace_back("cloud-control-assigned", config_map{{"member", name_of(cloud.records, *member)}});
    });
  }

  outcome<void> list_northbound_servers() {
    constexpr const char* key = "network.ovn.northbound_connection";
    auto servers = servers_of(northbound_database, members_);
    if (server_text(records(), key) == servers) return {};
    return run_operation_and_wait(host_.with, role::server,
                                  change_server_config{internal_header(), {{key, servers}}, true});
  }

  outcome<void> adapt_layout() {
    auto is_new = [](auto& disk) { return disk.state == disk_state::creating; };
    if (std::ranges::any_of(members_,
                            [&](auto& one) { return !is_gone(one) && std::ranges::any_of(one.disks, is_new); }))
      return {};
    auto wanted = wanted_layout(records(), spec_, members_);
    for (auto& one : members_) {
      auto domain = domain_of(records(), one.id);
      if (wanted.type != "rack" || is_gone(one) || one.disks.empty() ||
          get(spec_.crush_domains, one.service_name) == domain)
        continue;
      TRY(host_.ceph.place_host(one.service_name, domain));
      TRY(edit([&](cloud_edit& cloud) { cloud.spec.crush_domains[one.service_name] = domain; }));
    }
    if (wanted == ceph_layout{spec_.crush_type, spec_.replicas}) return {};
    TRY(host_.ceph.set_layout(wanted.type, wanted.replicas, spec_.replicas));
    return edit([&](cloud_edit& cloud) {
      cloud.spec.crush_type = wanted.type;
      cloud.spec.replicas = wanted.replicas;
      cloud.events.emplace_back("cloud-layout-changed",
                                config_map{{"type", wanted.type}, {"replicas", std::to_string(wanted.replicas)}});
    });
  }

  cloud_host& host_;
  const cloud_spec spec_;
  const assignments members_;
  outcome<void> result_;
};

} // namespace

std::vector<control_facts> control_facts_of(const snapshot& records, const assignments& members) {
  std::vector<control_facts> out;
  out.reserve(members.size());
  for (auto& one : members) out.push_back({one.id, domain_of(records, one.id), one.control, presence_of(records, one)});
  return out;
}

std::vector<storage_host> storage_hosts_of(const snapshot& records, const assignments& members) {
  std::vector<storage_host> out;
  for (auto& one : members)
    if (auto disks = std::ranges::count_if(one.disks, holds_data); disks > 0 && find_member(records, one.id))
      out.push_back({domain_of(records, one.id), static_cast<size_t>(disks)});
  return out;
}

ceph_layout wanted_layout(const snapshot& records, const cloud_spec& spec, const assignments& members) {
  std::optional now = ceph_layout{spec.crush_type, spec.replicas};
  if (std::ranges::any_of(members, &assignment::keeps_disks)) return *now;
  return layout_for(storage_hosts_of(records, members),
                    spec.state == cloud_state::creating || spec.adding == "ceph" ? std::nullopt : now);
}

std::optional<std::chrono::nanoseconds> time_until_lost(const snapshot& records) {
  std::optional<std::chrono::nanoseconds> out;
  for (auto& member : all_members(records))
    if (std::chrono::nanoseconds left{lost_at(records, member) - now_ns()}; !member.online && left.count() > 0)
      out = std::min(left, out.value_or(left));
  return out;
}

bool is_coordinator(const snapshot& records) {
  auto spec = find_spec(records);
  return spec && coordinating_member(records, *spec, all_assignments(records)) == own_member(records);
}

outcome<void> coordinate(cloud_host& host) {
  std::lock_guard lock{host.coordinator_mutex};
  auto now = host.with.cluster->now();
  auto spec = find_spec(host.with.db.read());
  if (host.is_stopping || !now.current || now.leader == 0 || !spec) return {};
  auto members = all_assignments(host.with.db.read());
  if (spec->state != cloud_state::creating && !is_in_service(*spec, members)) return {};
  if (coordinating_member(host.with.db.read(), *spec, members) != now.self) return {};
  return coordinator_run{host, std::move(*spec), std::move(members)}.run();
}

} // namespace troupe::cloud
