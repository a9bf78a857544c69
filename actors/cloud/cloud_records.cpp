#include "actors/cloud/cloud_records.hpp"

#include "actors/cluster/membership.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "messages/cloud.capnp.h"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe::cloud {

// clang-format off
#define CLOUD_FIELDS NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT
NLOHMANN_JSON_SERIALIZE_ENUM(disk_state, {{disk_state::creating, "creating"}, {disk_state::active, "active"},
                                          {disk_state::draining, "draining"}, {disk_state::removed, "removed"}})
NLOHMANN_JSON_SERIALIZE_ENUM(control_role, {{control_role::none, "none"}, {control_role::founding, "founding"},
                                            {control_role::joining, "joining"}, {control_role::active, "active"},
                                            {control_role::retiring, "retiring"}})
NLOHMANN_JSON_SERIALIZE_ENUM(power_level, {{power_level::running, "running"}, {power_level::unmounted, "unmounted"},
                                           {power_level::drained, "drained"}, {power_level::stopped, "stopped"}})
NLOHMANN_JSON_SERIALIZE_ENUM(cloud_state, {{cloud_state::creating, "creating"}, {cloud_state::ready, "ready"},
                                           {cloud_state::stopped, "stopped"}, {cloud_state::undoing, "undoing"}})
CLOUD_FIELDS(component, name, version, problem)
CLOUD_FIELDS(host_disk, path, aliases, identity, size, contents, problem, properties)
CLOUD_FIELDS(host_interface, name, kind, carrier, addresses, problem)
CLOUD_FIELDS(inventory, name, version, https_address, join_refusal, replaced, kernel_datapath, components, disks, interfaces)
CLOUD_FIELDS(disk_choice, path, wipe, encrypt, device_class)
CLOUD_FIELDS(disk_filter, find, find_min, find_max, wipe, encrypt, device_class)
CLOUD_FIELDS(server_setup, name, address, uplink, underlay, local_disk, ceph_disks)
CLOUD_FIELDS(ceph_setup, cephfs, public_network, internal_network)
CLOUD_FIELDS(network_setup, type, vlan, ipv4_gateway, ipv4_range, ipv6_gateway, dns_servers)
CLOUD_FIELDS(cloud_setup, servers, local_filters, ceph_filters, ceph, network, skip_gateway_test)
CLOUD_FIELDS(change_request, action, setup, inventories, member, disks, force, skip_install, replaces, keep_disks,
             service, pool, device_class)
CLOUD_FIELDS(assigned_disk, uuid, path, identity, wipe, state, encrypt, device_class)
CLOUD_FIELDS(assignment, id, server, service_name, address, ceph_address, underlay, uplink, local_disk, disks, control,
             control_serial, power, maintenance, leaving, released, was_member, https_address, installs,
             control_restarts, disk_restarts, revision, held, inherits, keeps_disks, reboot_from)
CLOUD_FIELDS(osd_number, uuid, number, device, serial, problem, smart, wear)
CLOUD_FIELDS(member_status, revision, problem, is_fatal, osds, chassis, versions, installs, install_problem,
             control_restarts, disk_restarts, lacks_only_disks, services, boot_id, database_server, store_version,
             recoveries)
CLOUD_FIELDS(cloud_origin, was_clustered, config, devices, created, https_address)
CLOUD_FIELDS(cloud_spec, state, id, setup, has_ceph, userspace, local_driver, serial, crush_type, replicas, crush_domains,
             host_bridge, planned, origin, stopped_instances, healing_threshold, had_noout, upgrading, upgrade_sets_noout,
             adding, recoveries, lowered_pools)
CLOUD_FIELDS(cloud_secrets, monitor_key, admin_key, certificate, key)
CLOUD_FIELDS(job_record, operation, request, members, done, disks, is_lost, planned)
#undef CLOUD_FIELDS
// clang-format on

namespace {

constexpr std::string_view assignment_prefix = "member/";

template <class Schema, class Value>
std::optional<Value> find_value(const snapshot& records, const std::string& key) {
  auto record = load<Schema>(records, table::cloud, key);
  if (!record) return std::nullopt;
  return parse_json(to_json(*record)).template get<Value>();
}

template <class Schema, class Value>
write put_value(std::string key, const Value& value) {
  return put(table::cloud, std::move(key), message_from<Schema>(nlohmann::json(value)).value());
}

} // namespace

std::string assignment_key(member_id id) { return std::string{assignment_prefix} + std::to_string(id); }
std::string status_key(member_id id) { return std::string{status_prefix} + std::to_string(id); }

std::optional<cloud_spec> find_spec(const snapshot& records) {
  return find_value<schema::CloudSpec, cloud_spec>(records, spec_key);
}

std::optional<job_record> find_job(const snapshot& records) {
  return find_value<schema::CloudJob, job_record>(records, job_key);
}

std::optional<assignment> find_assignment(const snapshot& records, member_id id) {
  return find_value<schema::CloudMember, assignment>(records, assignment_key(id));
}

assignments all_assignments(const snapshot& records) {
  assignments out;
  for (auto& key : keys_of(records, table::cloud, assignment_prefix))
    out.push_back(*find_value<schema::CloudMember, assignment>(records, key));
  std::ranges::sort(out, {}, &assignment::id);
  return out;
}

member_status status_of(const snapshot& records, member_id id) {
  return find_value<schema::CloudMemberStatus, member_status>(records, status_key(id)).value_or(member_status{});
}

std::optional<share> own_share(const snapshot& records, const state_dir& dir) {
  auto spec = find_spec(records);
  auto secrets = find_value<schema::CloudSecrets, cloud_secrets>(records, secrets_key);
  if (!spec || !secrets || !is_clustered(records) || is_witness_here(records)) return std::nullopt;
  return share{dir.path + "/cloud/" + spec->id, *spec, *secrets, all_assignments(records),
               find_assignment(records, own_member(records)).value_or(assignment{})};
}

std::string name_of(const snapshot& records, const assignment& member) {
  auto known = find_member(records, member.id);
  return known ? known->name : member.server;
}

bool is_in_service(const cloud_spec& spec, const assignments& members) {
  return spec.state == cloud_state::ready ||
         (spec.state == cloud_state::stopped &&
          std::ranges::count(members, power_level::running, &assignment::power) > 0);
}

bool is_online(const snapshot& records, member_id id) {
  auto member = find_member(records, id);
  return member && member->online && !is_shut_out(records, member->fingerprint);
}

std::string name_of(cloud_state state) { return nlohmann::json(state); }

write put_record(const cloud_spec& spec) { return put_value<schema::CloudSpec>(spec_key, spec); }
write put_record(const cloud_secrets& secrets) { return put_value<schema::CloudSecrets>(secrets_key, secrets); }
write put_record(const job_record& job) { return put_value<schema::CloudJob>(job_key, job); }
write put_record(const assignment& member) { return put_value<schema::CloudMember>(assignment_key(member.id), member); }
write put_status(member_id id, const member_status& status) {
  return put_value<schema::CloudMemberStatus>(status_key(id), status);
}

change_request request_from(const nlohmann::json& json) { return json.get<change_request>(); }
inventory inventory_from(const nlohmann::json& json) { return json.get<inventory>(); }
nlohmann::json json_of(const inventory& has) { return has; }
nlohmann::json json_of(const cloud_setup& setup) { return setup; }
nlohmann::json json_of(const change_request& request) { return request; }

message<schema::Event> cloud_event(header head, std::string_view action, const config_map& context) {
  head.project.clear();
  return lifecycle_event(head, "cloud", "cloud", action, "/1.0/cloud", context);
}

assignment* cloud_edit::find(member_id id) {
  auto at = std::ranges::find(members, id, &assignment::id);
  return at == members.end() ? nullptr : &*at;
}

outcome<void> check_is_current_job(const snapshot& records, const std::string& operation) {
  if (auto stored = find_job(records); stored && stored->operation == operation) return {};
  return fail(fault::precondition, "Another member has changed the cloud while this one was offline");
}

outcome<void> edit_cloud(const services& with, const header& head, const std::function<void(cloud_edit&)>& edit) {
  return commit_planned_and_wait(with, [&](const snapshot& records) -> outcome<batch> {
    auto spec = find_spec(records);
    if (!spec) return fail(fault::not_found, "There is no cloud; create one with \"troupe cloud init\"");
    auto before = all_assignments(records);
    cloud_edit after{records, *spec, before};
    edit(after);
    batch out{{unchanged(records, table::cloud, spec_key)}};
    if (!head.parent.empty()) {
      TRY(check_is_current_job(records, head.parent));
      out.conditions.push_back(unchanged(records, table::cloud, job_key));
    }
    if (nlohmann::json(after.spec) != nlohmann::json(*spec)) out.writes.push_back(put_record(after.spec));
    for (auto& one : before) {
      out.conditions.push_back(unchanged(records, table::cloud, assignment_key(one.id)));
      if (after.find(one.id)) continue;
      for (auto& key : {assignment_key(one.id), status_key(one.id)}) out.writes.push_back(erase(table::cloud, key));
    }
    for (auto& one : after.members) {
      auto was = std::ranges::find(before, one.id, &assignment::id);
      if (was != before.end() && nlohmann::json(*was) == nlohmann::json(one)) continue;
      if (was == before.end()) out.conditions.push_back(absent(table::cloud, assignment_key(one.id)));
      ++one.revision;
      out.writes.push_back(put_record(one));
    }
    if (out.writes.empty()) return batch{};
    for (auto& [action, context] : after.events) out.events.push_back(cloud_event(head, action, context));
    return out;
  });
}

} // namespace troupe::cloud
