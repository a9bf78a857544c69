#include "actors/cloud/change_plan.hpp"

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/cloud/setup_plan.hpp"
#include "actors/records/location.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

using nlohmann::json;

constexpr const char* state_refusals[] = {
    "The cloud is not complete; repeat \"troupe cloud init\", or undo it with --undo", "",
    "The cloud is shut down; run \"troupe cloud start\" first",
    "The cloud is being deleted; repeat \"troupe cloud init --undo\""};

outcome<assignment> named_member(const snapshot& records, planned_change& plan) {
  auto& name = plan.job.request.member;
  auto members = all_assignments(records);
  auto found = std::ranges::find_if(members, [&](auto& one) { return name_of(records, one) == name; });
  if (found == members.end()) return fail(fault::not_found, "The cloud has no member \"" + name + '"');
  plan.job.members = {found->id};
  return *found;
}

outcome<assignment> online_member(const snapshot& records, planned_change& plan) {
  auto member = TRY(named_member(records, plan));
  if (auto known = find_member(records, member.id); known && known->online) return member;
  return fail(fault::wrong_state, "The member " + plan.job.request.member + " is offline");
}

void check_all_online(const snapshot& records, planned_change& plan) {
  for (auto& one : all_assignments(records))
    if (auto member = find_member(records, one.id); member && !member->online)
      plan.found.problems.push_back(member->name + " is offline");
}

void check_copies_fit(const snapshot& records, planned_change& plan,
                      const std::function<bool(const assigned_disk&)>& goes) {
  auto members = all_assignments(records);
  if (std::erase_if(std::ranges::find(members, plan.job.members.front(), &assignment::id)->disks, goes) == 0) return;
  auto hosts = storage_hosts_of(records, members);
  auto copies = std::to_string(plan.spec.replicas) + " copies";
  if (hosts.empty())
    plan.found.problems.emplace_back("These are the last disks of Ceph");
  else if (!holds_all_copies(hosts, {plan.spec.crush_type, plan.spec.replicas}) && !plan.job.request.force)
    plan.found.problems.push_back("The other disks have no place for all " + copies +
                                  "; add a disk or a member first, or use --force");
  else if (plan.job.request.force)
    plan.found.notes.push_back("Ceph has fewer than " + copies + " until it has restored them on other disks");
}

// ---- one function for each action

void check_unused(const snapshot& records, const std::string& url, findings& into) {
  auto name = url.substr(url.rfind('/') + 1);
  auto users =
      url.starts_with("/1.0/networks") ? users_of_network(records, "default", name) : users_of_pool(records, name);
  std::erase_if(users, [&](const std::string& user) {
    auto last = user.substr(user.rfind('/') + 1);
    auto instance = load<schema::InstanceSpec>(records, table::instances, in_project("default", last));
    return user == "/1.0/profiles/default" || user == std::string{"/1.0/networks/"} + default_network ||
           user.starts_with("/1.0/images/") ||
           (user.starts_with("/1.0/instances/") && instance && instance->read(is_test_instance));
  });
  if (!users.empty()) into.problems.push_back(url + " is used by " + joined(users, ", "));
}

// Ceph may also hold pools that an administrator has created since.
void check_no_foreign_pools(cloud_host& host, planned_change& plan) {
  auto pools = host.ceph.pools();
  if (!pools)
    return plan.found.problems.push_back("Ceph may hold other data, and does not answer: " + pools.error().message);
  for (auto& pool : *pools)
    if (!has_word("lxd_remote lxd_cephfs_meta lxd_cephfs_data device_health_metrics .mgr", pool))
      plan.found.problems.push_back("Ceph has the OSD pool " + pool + ", which the cloud has not created");
}

outcome<void> plan_undo(cloud_host& host, planned_change& plan) {
  if (plan.spec.state == cloud_state::ready && plan.spec.has_ceph) check_no_foreign_pools(host, plan);
  auto records = host.with.db.read();
  auto own = find_assignment(records, own_member(records));
  if (!plan.spec.origin.was_clustered && own_member(records) > first_member)
    return fail(fault::invalid, "Run this on " + shown_location(records, location_of_member(first_member)) +
                                    ", which has created the cloud");
  if (plan.spec.origin.was_clustered && !(own && own->was_member) && !all_assignments(records).empty())
    return fail(fault::invalid, "Run this on a server that was a member before the cloud");
  check_all_online(records, plan);
  for (auto& url : plan.spec.origin.created) check_unused(records, url, plan.found);
  for (auto& network : plan.spec.has_ovn() ? ovn_networks_in(records) : std::vector<managed_network>{})
    if (network.id().key() != in_project("default", default_network))
      plan.found.problems.push_back("The network " + network.id().key() + " uses the cloud's OVN");
  for (auto& member : all_assignments(records)) {
    for (auto& disk : member.disks) plan.found.notes.push_back(member.server + ": " + disk.path + " is ERASED");
    if (member.local_disk.state == disk_state::active)
      plan.found.notes.push_back(member.server + ": " + member.local_disk.path + " is ERASED");
  }
  plan.spec.state = cloud_state::undoing;
  return {};
}

outcome<void> plan_removal(cloud_host& host, planned_change& plan) {
  auto records = host.with.db.read();
  auto member = TRY(named_member(records, plan));
  auto& name = plan.job.request.member;
  if (member.id == own_member(records)) return fail(fault::invalid, "Run this on another member than " + name);
  auto known = find_member(records, member.id);
  plan.job.is_lost = !known || !known->online;
  if (known && !known->online && !plan.job.request.force)
    return fail(fault::wrong_state, "The member " + name + " is offline; use --force if it is lost for good");
  if (!plan.job.is_lost && member.maintenance)
    return fail(fault::wrong_state, "The member " + name + " is in maintenance; end that first");
  if (!plan.job.is_lost) check_copies_fit(records, plan, [](auto&) { return true; });
  if (plan.job.is_lost)
    plan.found.notes.push_back("The instances and volumes on the local pools of " + name + " are LOST");
  return {};
}

outcome<void> plan_new_disks(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  auto& asked = plan.job.request.disks;
  if (!plan.spec.has_ceph) return fail(fault::unsupported, "The cloud has no Ceph");
  if (member.maintenance || member.leaving)
    return fail(fault::wrong_state, "The member is in maintenance, or is leaving");
  if (asked.empty()) return fail(fault::invalid, "No disk is named");
  names paths;
  std::ranges::transform(asked, std::back_inserter(paths), &disk_choice::path);
  auto has = TRY(inventory_of(host, member.id, paths));
  for (auto& one : asked) {
    auto* found = find_disk(has, one.path);
    auto is_it = [&](auto& disk) { return found && !found->identity.empty() && disk.identity == found->identity; };
    if (std::ranges::any_of(plan.job.disks, is_it) || is_it(member.local_disk))
      return fail(fault::invalid, "The disk " + one.path + " is named twice, or belongs to the local pool");
    auto known = std::ranges::find_if(member.disks, is_it);
    if (known != member.disks.end() && known->state > disk_state::active)
      return fail(fault::busy, "The disk " + one.path + " is being removed");
    plan.job.disks.push_back(known != member.disks.end() ? *known : plan_disk(has, one, "Ceph", plan.found));
  }
  return {};
}

// A disk that has failed may have no path any more, so its OSD names it too.
outcome<void> plan_disk_removal(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  if (plan.job.request.disks.empty()) return fail(fault::invalid, "No disk is named");
  auto osds = status_of(host.with.db.read(), member.id).osds;
  for (auto& asked : plan.job.request.disks) {
    auto has = asked.path.starts_with('/') ? TRY(inventory_of(host, member.id, {asked.path})) : inventory{};
    auto* device = find_disk(has, asked.path);
    auto found = std::ranges::find_if(member.disks, [&](auto& disk) {
      auto osd = std::ranges::find(osds, disk.uuid, &osd_number::uuid);
      if (osd != osds.end() && asked.path == "osd." + std::to_string(osd->number)) return true;
      return disk.path == asked.path || (device && device->identity == disk.identity);
    });
    if (found == member.disks.end())
      return fail(fault::not_found, member.server + " has no Ceph disk " + asked.path + "; see troupe cloud status");
    plan.job.disks.push_back(*found);
    plan.found.notes.push_back(plan.job.request.member + ": " + found->path + " is ERASED");
  }
  check_copies_fit(host.with.db.read(), plan, [&](auto& disk) {
    return disk.state == disk_state::active && std::ranges::count(plan.job.disks, disk.uuid, &assigned_disk::uuid) > 0;
  });
  return {};
}

outcome<void> plan_maintenance(cloud_host& host, planned_change& plan) {
  return online_member(host.with.db.read(), plan).map([](auto&&) {});
}

// This member comes last, because its upgrade interrupts the job.
outcome<void> plan_upgrade(cloud_host& host, planned_change& plan) {
  auto records = host.with.db.read();
  check_all_online(records, plan);
  for (auto& member : all_assignments(records))
    if (member.maintenance) plan.found.problems.push_back(name_of(records, member) + " is in maintenance");
  plan.job.members = online_members(records);
  std::stable_partition(plan.job.members.begin(), plan.job.members.end(),
                        [&](auto id) { return id != own_member(records); });
  return {};
}

outcome<void> plan_power(cloud_host& host, planned_change& plan) {
  check_all_online(host.with.db.read(), plan);
  plan.found.notes = std::exchange(plan.found.problems, {});
  return {};
}

struct action_row {
  std::string_view action, description;
  std::string_view states; // of the cloud, in which it is possible
  outcome<void> (*plan)(cloud_host&, planned_change&);
};
constexpr action_row action_rows[] = {
    {"init", "Creating cloud", "none creating ready", plan_init},
    {"undo", "Deleting cloud", "creating ready undoing", plan_undo},
    {"add", "Adding members to cloud", "ready", plan_addition},
    {"remove", "Removing member from cloud", "ready", plan_removal},
    {"add-disks", "Adding disks to cloud", "ready", plan_new_disks},
    {"remove-disks", "Removing disks from cloud", "ready", plan_disk_removal},
    {"enter-maintenance", "Starting maintenance of cloud member", "ready", plan_maintenance},
    {"exit-maintenance", "Ending maintenance of cloud member", "ready", plan_maintenance},
    {"upgrade", "Upgrading cloud", "ready", plan_upgrade},
    {"shutdown", "Shutting down cloud", "ready stopped", plan_power},
    {"start", "Starting cloud", "ready stopped", plan_power},
};

change_request normalized(change_request request) {
  auto& network = request.setup.network;
  if (request.action != "init" || !network.type.empty()) return request;
  bool has_uplink = std::ranges::any_of(request.setup.servers, [](auto& one) { return !one.uplink.empty(); });
  network.type = has_uplink || !(network.ipv4_gateway + network.ipv6_gateway).empty() ? "ovn" : "fan";
  return request;
}

} // namespace

outcome<planned_change> plan_change(cloud_host& host, change_request request) {
  auto* row = std::ranges::find(action_rows, request.action, &action_row::action);
  if (row == std::end(action_rows)) {
    names all;
    for (auto& one : action_rows) all.emplace_back(one.action);
    return fail(fault::invalid, "The action must be one of " + joined(all, ", "));
  }
  planned_change out{{"", normalized(std::move(request))}, {}};
  {
    auto records = host.with.db.read();
    auto spec = find_spec(records);
    if (is_witness_here(records))
      return fail(fault::wrong_state, "A witness has no part in the cloud; run this on another member");
    if (!has_word(row->states, spec ? name_of(spec->state) : "none"))
      return spec ? fail(fault::wrong_state, state_refusals[static_cast<size_t>(spec->state)])
                  : fail(fault::not_found, "There is no cloud; create one with \"troupe cloud init\"");
    out.spec = spec.value_or(cloud_spec{});
    out.former_spec = unchanged(records, table::cloud, spec_key).value;
  }
  out.description = row->description;
  TRY(row->plan(host, out));
  out.job.request.inventories.clear();
  return out;
}

json shown_plan(const snapshot& records, const planned_change& plan) {
  names steps;
  if (!plan.founder_name.empty()) steps.push_back("Create a cluster on " + plan.founder_name);
  for (auto& step : steps_of(records, plan.spec, plan.job))
    if (std::ranges::count(plan.job.done, step.id) == 0) steps.push_back(step.title);
  return {{"steps", steps},
          {"notes", plan.found.notes},
          {"problems", plan.found.problems},
          {"joins", joins_of(records, plan)}};
}

bool is_same_request(const job_record& job, change_request request) {
  request = normalized(std::move(request));
  request.inventories.clear();
  if (!is_same_setup(request.setup, job.request.setup)) return false;
  request.setup = job.request.setup;
  return json_of(request) == json_of(job.request);
}

} // namespace troupe::cloud
