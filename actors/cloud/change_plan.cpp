#include "actors/cloud/change_plan.hpp"

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/disk_removal.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/cloud/setup_plan.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/trash_records.hpp"
#include "backends/image/image_files.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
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

// Such a member erases a disk as soon as it is marked for draining, and reports no labels.
void check_releases_drain(const snapshot& records, findings& into) {
  constexpr const char* last_without_drain = "1.0.39";
  for (auto& member : all_members(records)) {
    auto version = member.record.read([](auto m) { return text(m.getVersion()); });
    if (!member.is_witness && version != release_version() && ::strverscmp(version.c_str(), last_without_drain) <= 0)
      into.problems.push_back(member.name + " has Troupe " + version +
                              ", which erases disks before their data has moved; upgrade it first");
  }
}

// An estimate that spares a hopeless wait. An OSD that an administrator has added counts as a failure domain of its
// own.
outcome<void> check_space_remains(cloud_host& host, planned_change& plan, const assignments& remaining) {
  auto space = TRY(host.ceph.space());
  auto records = host.with.db.read();
  auto type = wanted_layout(records, plan.spec, remaining).type;
  std::map<int, std::string> domains;
  for (auto& member : remaining)
    for (auto& osd : status_of(records, member.id).osds) {
      auto disk = std::ranges::find(member.disks, osd.uuid, &assigned_disk::uuid);
      if (disk == member.disks.end() || disk->state > disk_state::active) space[osd.number].capacity = 0;
      if (type == "host") domains[osd.number] = member.service_name;
      if (type == "rack") domains[osd.number] = get(plan.spec.crush_domains, member.service_name, member.service_name);
    }
  uint64_t total = 0;
  std::map<std::string, uint64_t> capacities;
  for (auto& [number, osd] : space) {
    total += osd.data;
    capacities[domains.contains(number) ? domains[number] : "osd." + std::to_string(number)] += osd.capacity;
  }
  if (!has_space_for_copies(capacities, total, plan.spec.replicas))
    plan.found.problems.push_back("The other disks that are up lack the space for " +
                                  std::to_string(plan.spec.replicas) + " copies of " +
                                  size_text(total / plan.spec.replicas) + "; add a disk first");
  return {};
}

void add_erased_disk(planned_change& plan, const std::string& server, const std::string& path, const std::string& id) {
  plan.destroyed.push_back({"overwrite", {"disk", "", server + ':' + path}, id, true});
}

/// Validates the removal of some disks of the plan's member, and names them. `has`: from `inventory_with_osds`.
outcome<void> plan_erasure(cloud_host& host, planned_change& plan, const std::vector<assigned_disk>& disks,
                           const inventory& has) {
  auto id = plan.job.members.front();
  auto members = all_assignments(host.with.db.read());
  for (auto status = status_of(host.with.db.read(), id); auto& disk : disks) {
    auto osd = osd_of(status, disk);
    auto* device = labelled_device(has, disk);
    add_erased_disk(plan, has.name, device ? device->path : disk.path, disk.uuid);
    auto details = osd.number < 0 ? ""
                                  : " (osd." + std::to_string(osd.number) +
                                        (osd.serial.empty() ? "" : ", serial number " + osd.serial) + ')';
    plan.found.notes.push_back(
        has.name + ": " +
        (device ? device->path + " is ERASED"
                : "The disk that was added as " + disk.path + " has no readable label, and is only removed from Ceph") +
        details);
    for (auto& member : members) std::erase_if(member.disks, [&](auto& it) { return it.uuid == disk.uuid; });
  }
  if (!disks.empty()) check_releases_drain(host.with.db.read(), plan.found);
  if (std::ranges::count(disks, disk_state::active, &assigned_disk::state) == 0) return {};
  auto hosts = storage_hosts_of(host.with.db.read(), members);
  auto copies = std::to_string(plan.spec.replicas) + " copies";
  if (hosts.empty())
    plan.found.problems.emplace_back("These are the last disks of Ceph");
  else if (plan.job.request.force)
    plan.found.notes.push_back("Ceph has fewer than " + copies + " until it has restored them on other disks");
  else if (!holds_all_copies(hosts, {plan.spec.crush_type, plan.spec.replicas}))
    plan.found.problems.push_back("The other disks have no place for all " + copies +
                                  "; add a disk or a member first, or use --force");
  else
    return check_space_remains(host, plan, members);
  return {};
}

/// Also describes the member's OSDs that are no physical disks, and the paths in `asked`.
outcome<inventory> inventory_with_osds(const cloud_host& host, const assignment& member,
                                       const std::vector<disk_choice>& asked = {}) {
  names paths;
  for (auto status = status_of(host.with.db.read(), member.id); auto& disk : member.disks)
    paths.push_back(present_path(status, disk));
  for (auto& one : asked)
    if (one.path.starts_with('/')) paths.push_back(one.path);
  return inventory_of(host, member.id, paths);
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

// Ceph may also hold pools and RBD images that an administrator has created since, and the volumes of former members.
void check_no_foreign_pools(cloud_host& host, planned_change& plan) {
  auto pools = host.ceph.pools();
  if (!pools)
    return plan.found.problems.push_back("Ceph may hold other data, and does not answer: " + pools.error().message);
  for (auto& pool : *pools)
    if (!has_word("lxd_remote lxd_cephfs_meta lxd_cephfs_data device_health_metrics .mgr", pool))
      plan.found.problems.push_back("Ceph has the OSD pool " + pool + ", which the cloud has not created");
  auto images = std::ranges::count(*pools, "lxd_remote") > 0 ? host.ceph.rbd_images("lxd_remote") : names{};
  if (!images) return plan.found.problems.push_back("Ceph may hold other data: " + images.error().message);
  std::erase_if(*images, [](auto& name) {
    return name == "lxd_lxd_remote" || (name.starts_with("image_") && is_fingerprint(name.substr(6, 64))) ||
           name.starts_with("zombie_troupe_");
  });
  if (!images->empty())
    plan.found.problems.push_back("The OSD pool lxd_remote has the RBD images " + joined(*images, ", "));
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
    auto add = [&](const std::string& path, const assigned_disk& disk) {
      plan.found.notes.push_back(member.server + ": " + path + " is ERASED");
      add_erased_disk(plan, member.server, path, disk.uuid);
    };
    for (auto& disk : member.disks) add(present_path(status_of(records, member.id), disk), disk);
    if (member.local_disk.state == disk_state::active) add(member.local_disk.path, member.local_disk);
  }
  plan.spec.state = cloud_state::undoing;
  return {};
}

void note_lost_member(const snapshot& records, const member_facts& member, planned_change& plan) {
  auto& into = plan.found;
  into.notes.push_back("The instances and volumes on the local pools of " + member.name + " are LOST");
  for (const auto& name : local_trash_at(records, member.location()))
    into.notes.push_back("The trash entry " + name + " is LOST");
  for (auto& resource : things_at(records, member.location())) {
    bool survives = survives_member(records, resource);
    if (!survives)
      std::ranges::move(consequences_of_deletion(records, resource, false), std::back_inserter(plan.destroyed));
    into.notes.push_back("The " + title_of_resource(resource) + (survives ? " moves to another member" : " is LOST"));
    auto spec = survives && resource.first == table::instances
                    ? load<schema::InstanceSpec>(records, table::instances, resource.second)
                    : std::nullopt;
    if (auto disks = spec ? lost_disks_of(records, *spec) : names{}; !disks.empty())
      into.notes.back() += ", without its disk " + joined(disks, ", ");
  }
}

void note_evacuation(const snapshot& records, member_id member, findings& into) {
  for (const auto& one : plan_evacuation(records, member, "")) {
    auto& note = into.notes.emplace_back("The " + title_of_resource({table::instances, one.key}));
    if (one.refusal)
      note += " CANNOT MOVE: " + one.refusal->message;
    else if (one.to.empty())
      note += (one.what == planned_move::action::stop ? " is STOPPED: " : " stays: ") + one.reason;
    else
      note += (one.restarts ? " is RESTARTED on " : " moves to ") + one.to.front().name;
  }
}

outcome<assignment> leaving_member(const snapshot& records, planned_change& plan) {
  auto member = TRY(named_member(records, plan));
  auto& name = plan.job.request.member;
  if (member.id == own_member(records)) return fail(fault::invalid, "Run this on another member than " + name);
  auto known = find_member(records, member.id);
  plan.job.is_lost = !known || !known->online;
  if (known && !known->online && !plan.job.request.force)
    return fail(fault::wrong_state, "The member " + name + " is offline; use --force if it is lost for good");
  if (!plan.job.is_lost && member.maintenance)
    return fail(fault::wrong_state, "The member " + name + " is in maintenance; end that first");
  if (known && plan.job.is_lost) note_lost_member(records, *known, plan);
  if (!plan.job.is_lost) note_evacuation(records, member.id, plan.found);
  return member;
}

outcome<void> plan_removal(cloud_host& host, planned_change& plan) {
  auto member = TRY(leaving_member(host.with.db.read(), plan));
  if (plan.job.is_lost || member.disks.empty()) return {};
  return plan_erasure(host, plan, member.disks, TRY(inventory_with_osds(host, member)));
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
    auto label = found ? get(found->properties, "osd_uuid") : "";
    auto known = std::ranges::find(member.disks, label, &assigned_disk::uuid);
    if (known == member.disks.end()) known = std::ranges::find_if(member.disks, is_it);
    if (known != member.disks.end() && known->state == disk_state::removed)
      return fail(fault::busy, "The disk " + one.path + " is being removed");
    if (known != member.disks.end() && known->state != disk_state::creating)
      plan.found.notes.push_back(has.name + ": " + one.path + " is a disk of Ceph already, and stays with its data");
    plan.job.disks.push_back(known != member.disks.end() ? *known : plan_disk(has, one, "Ceph", plan.found));
    if (known != member.disks.end()) continue;
    check_not_an_osd(host.with.db.read(), has, plan.job.disks.back(), plan);
    add_erased_disk(plan, has.name, one.path, plan.job.disks.back().identity);
  }
  return {};
}

// A disk that has failed may have no path any more, so its OSD names it too.
outcome<void> plan_disk_removal(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  if (plan.job.request.disks.empty()) return fail(fault::invalid, "No disk is named");
  auto status = status_of(host.with.db.read(), member.id);
  auto has = TRY(inventory_with_osds(host, member, plan.job.request.disks));
  for (auto& asked : plan.job.request.disks) {
    auto disk = TRY(resolve_disk(asked.path, member, status, has));
    if (std::ranges::count(plan.job.disks, disk.uuid, &assigned_disk::uuid) == 0) plan.job.disks.push_back(disk);
  }
  return plan_erasure(host, plan, plan.job.disks, has);
}

outcome<void> plan_maintenance(cloud_host& host, planned_change& plan) {
  auto records = host.with.db.read();
  auto member = TRY(online_member(records, plan));
  if (plan.job.request.action == "enter-maintenance") note_evacuation(records, member.id, plan.found);
  return {};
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
