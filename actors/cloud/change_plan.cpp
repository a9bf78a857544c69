#include "actors/cloud/change_plan.hpp"

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/cloud/disk_plans.hpp"
#include "actors/cloud/recovery.hpp"
#include "actors/cloud/setup_plan.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/trash_records.hpp"
#include "backends/image/image_files.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

using nlohmann::json;

constexpr const char* state_refusals[] = {
    "The cloud is not complete; repeat \"troupe cloud init\", or undo it with --undo", "",
    "The cloud is shut down; run \"troupe cloud start\" first",
    "The cloud is being deleted; repeat \"troupe cloud init --undo\""};

void check_all_online(const snapshot& records, planned_change& plan) {
  for (auto& one : all_assignments(records))
    if (auto member = find_member(records, one.id); member && !member->online)
      plan.found.problems.push_back(member->name + " is offline");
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

void check_no_images(cloud_host& host, const std::string& pool, findings& into) {
  auto images = host.ceph.rbd_images(pool);
  if (!images) return into.problems.push_back("Ceph may hold other data: " + images.error().message);
  std::erase_if(*images, [&](auto& name) {
    return name == "lxd_" + pool || (name.starts_with("image_") && is_fingerprint(name.substr(6, 64))) ||
           name.starts_with("zombie_troupe_");
  });
  if (!images->empty())
    into.problems.push_back("The OSD pool " + pool + " has the RBD images " + joined(*images, ", "));
}

// Ceph may also hold pools and RBD images that an administrator has created since, and the volumes of former members.
void check_no_foreign_pools(cloud_host& host, planned_change& plan) {
  auto pools = host.ceph.pools();
  if (!pools)
    return plan.found.problems.push_back("Ceph may hold other data, and does not answer: " + pools.error().message);
  for (const auto& pool : *pools) {
    if (has_word("lxd_cephfs_meta lxd_cephfs_data device_health_metrics .mgr", pool.name)) continue;
    if (pool.name.starts_with("lxd_") &&
        std::ranges::count(plan.spec.origin.created, "/1.0/storage-pools/" + pool.name.substr(4)) > 0)
      check_no_images(host, pool.name, plan.found);
    else
      plan.found.problems.push_back("Ceph has the OSD pool " + pool.name + ", which the cloud has not created");
  }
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

void note_evacuation(const snapshot& records, member_id member, findings& into, bool needs_all = false) {
  for (const auto& one : plan_evacuation(records, member, "")) {
    auto& note = (needs_all && one.refusal ? into.problems : into.notes)
                     .emplace_back("The " + title_of_resource({table::instances, one.key}));
    if (one.refusal)
      note += " CANNOT MOVE: " + one.refusal->message;
    else if (one.to.empty())
      note += (one.what == planned_move::action::stop ? " is STOPPED: " : " stays: ") + one.reason;
    else
      note += (one.restarts ? " is RESTARTED on " : " moves to ") + one.to.front().name;
  }
}

/// With those that its instances and volumes would leave there.
names backups_stored_on(const snapshot& records, const member_facts& member) {
  names out;
  for (const auto& backup : backups_left_on(records, member.id)) out.push_back(backup.second);
  for (const auto& [owners, owner] : things_at(records, member.location()))
    for (auto where = owners == table::instances ? table::backups : table::volume_backups;
         const auto& key : keys_of(records, where, owner + '/'))
      if (member_with_backup(records, {where, key}) == 0) out.push_back(key);
  return out;
}

void note_stored_data(const snapshot& records, const member_facts& member, planned_change& plan) {
  auto& [notes, problems] = plan.found;
  for (const auto& key : backups_stored_on(records, member))
    plan.job.is_lost
        ? notes.push_back("The backup " + key + " is LOST")
        : problems.push_back("The backup " + key + " is stored on " + member.name + "; download and delete it first");
  for (const auto& resource : things_at(records, member.location()))
    if (resource.first != table::instances && !plan.job.is_lost)
      notes.push_back("The " + title_of_resource(resource) +
                      (survives_member(records, resource)
                           ? " moves to another member"
                           : " is on a local pool, and STOPS the removal unless it moves with a running VM"));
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
  if (known) note_stored_data(records, *known, plan);
  if (!plan.job.is_lost) note_evacuation(records, member.id, plan.found);
  return member;
}

outcome<void> plan_removal(cloud_host& host, planned_change& plan) {
  auto member = TRY(leaving_member(host.with.db.read(), plan));
  if (!plan.job.is_lost && plan.job.request.keep_disks)
    return fail(fault::wrong_state, "The member is online; put it in maintenance and reinstall it first");
  if (!plan.job.is_lost) return plan_erasure_of_all(host, plan, member);
  for (auto status = status_of(host.with.db.read(), member.id); const auto& disk : member.disks)
    plan.found.notes.push_back(
        "osd." + std::to_string(osd_of(status, disk).number) + " on " + present_path(status, disk) +
        (plan.job.request.keep_disks ? " stays in Ceph" : " is removed from Ceph, once that has all data without it"));
  return {};
}

// Without known damage, Ceph is only catching up, and the job waits for that.
void check_restarts(cloud_host& host, planned_change& plan, bool control, bool disks) {
  if (plan.job.request.force || obstacles_in(host.with.db.read()).empty() || !plan.found.problems.empty()) return;
  for (auto id : plan.job.members) {
    auto member = find_assignment(host.with.db.read(), id).value_or(assignment{});
    if (auto may = member.maintenance ? outcome<void>{} : check_may_stop(host, id, control, disks); !may)
      return plan.found.problems.push_back("The cloud cannot do without " + name_of(host.with.db.read(), member) +
                                           ": " + may.error().message);
  }
}

outcome<void> plan_maintenance(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  if (plan.job.request.action != "enter-maintenance") return {};
  note_evacuation(host.with.db.read(), member.id, plan.found);
  check_restarts(host, plan, true, true);
  return {};
}

// This member comes last, because its restart interrupts the job.
void plan_rounds(const snapshot& records, planned_change& plan) {
  check_all_online(records, plan);
  for (const auto& member : all_assignments(records))
    if (member.maintenance) plan.found.problems.push_back(name_of(records, member) + " is in maintenance");
  plan.job.members = online_members(records);
  std::stable_partition(plan.job.members.begin(), plan.job.members.end(),
                        [&](auto id) { return id != own_member(records); });
}

outcome<void> plan_upgrade(cloud_host& host, planned_change& plan) {
  plan_rounds(host.with.db.read(), plan);
  if (plan.spec.upgrading || !plan.spec.has_ceph) return {};
  // OSDs that wait for newer monitors start during the upgrade.
  bool has_waiting = std::ranges::any_of(
      plan.job.members, [&](auto id) { return status_of(host.with.db.read(), id).services.contains("osd"); });
  check_restarts(host, plan, plan.job.members.size() >= control_members_wanted,
                 plan.spec.crush_type != "osd" && plan.spec.replicas > 1 && !has_waiting);
  for (auto health = TRY(host.ceph.health()); const auto& check : health.checks)
    check.is_error ? plan.found.problems.push_back("Ceph: " + check.message +
                                                   "; repair that, or run \"ceph health mute " + check.code + '"')
                   : plan.found.notes.push_back("Ceph: " + check.message);
  return {};
}

outcome<void> plan_reboot(cloud_host& host, planned_change& plan) {
  if (plan.spec.has_control() && all_assignments(host.with.db.read()).size() < control_members_wanted)
    return fail(fault::unsupported,
                "A rolling reboot needs three members; run \"troupe cloud add\", or shut the cloud down for a reboot");
  if (plan.job.request.member.empty())
    plan_rounds(host.with.db.read(), plan);
  else if (TRY(online_member(host.with.db.read(), plan)).maintenance)
    plan.found.notes.push_back("The maintenance of " + plan.job.request.member + " ENDS after the reboot");
  for (auto id : plan.job.members) note_evacuation(host.with.db.read(), id, plan.found, true);
  check_restarts(host, plan, true, true);
  return {};
}

outcome<void> plan_power(cloud_host& host, planned_change& plan) {
  auto records = host.with.db.read();
  plan.found.notes = obstacles_in(records);
  bool starts = plan.job.request.action == "start";
  auto affected = starts ? plan.spec.stopped_instances : keys_of(records, table::instances);
  for (const auto& key : affected)
    if (auto spec = load<schema::InstanceSpec>(records, table::instances, key)) {
      auto state =
          spec->read([&](auto s) { return shown_status_of(records, s); }).read([](auto s) { return s.getState(); });
      if (starts || state != schema::InstanceStatus::State::STOPPED)
        plan.found.notes.push_back("The " + title_of_resource({table::instances, key}) +
                                   (starts ? " is started" : " is STOPPED"));
    }
  return {};
}

struct action_row {
  std::string_view action, description;
  std::string_view states; // of the cloud, in which it is possible
  outcome<void> (*plan)(cloud_host&, planned_change&);
  std::string_view needs = {}; // quorum: of the monitors; space: Ceph takes writes; format: handover_format
};
constexpr action_row action_rows[] = {
    {"init", "Creating cloud", "none creating ready", plan_init},
    {"undo", "Deleting cloud", "creating ready undoing", plan_undo},
    {"add", "Adding members to cloud", "ready starting", plan_addition, "quorum space"},
    {"remove", "Removing member from cloud", "ready starting", plan_removal, "quorum space"},
    {"add-disks", "Adding disks to cloud", "ready starting", plan_new_disks, "quorum"},
    {"remove-disks", "Removing disks from cloud", "ready starting", plan_disk_removal, "quorum"},
    {"replace-disk", "Replacing disk of cloud", "ready starting", plan_disk_replacement, "quorum format"},
    {"enter-maintenance", "Starting maintenance of cloud member", "ready", plan_maintenance, "quorum space"},
    {"exit-maintenance", "Ending maintenance of cloud member", "ready starting", plan_maintenance, "quorum"},
    {"upgrade", "Upgrading cloud", "ready", plan_upgrade, "quorum space"},
    {"reboot", "Rebooting members of cloud", "ready", plan_reboot, "quorum space format"},
    {"shutdown", "Shutting down cloud", "ready starting stopped", plan_power},
    {"start", "Starting cloud", "ready starting stopped", plan_power, "quorum"},
    {"recover", "Recovering cloud", "ready starting stopped", plan_recovery, "format"},
    {"add-service", "Adding service to cloud", "ready", plan_service, "quorum space format"},
    {"set-pool", "Choosing disks of storage pool", "ready starting", plan_pool, "quorum format"},
};

std::string state_word(const snapshot& records, const std::optional<cloud_spec>& spec) {
  if (spec && spec->state == cloud_state::stopped && is_in_service(*spec, all_assignments(records))) return "starting";
  return spec ? name_of(spec->state) : "none";
}

outcome<void> check_needs(cloud_host& host, const action_row& row, const planned_change& plan) {
  constexpr std::chrono::seconds election_patience{5};
  bool has_just_started = std::chrono::steady_clock::now() - host.with.started <= election_patience;
  if (is_clustered(host.with.db.read()) && !has_just_started &&
      host.with.cluster->time_without_leader() > election_patience)
    return fail(fault::unavailable, "The cluster has no quorum; start the other members, or if they are lost for good "
                                    "run \"troupe cluster recover\"");
  if (has_word(row.needs, "quorum") && lacks_control_quorum(host.with.db.read(), true))
    return fail(fault::wrong_state, "This command needs Ceph's monitors and OVN's databases");
  bool needs_space = has_word(row.needs, "space") && plan.spec.has_ceph;
  auto full = needs_space ? host.ceph.health().map(full_ceph_advice).value_or("") : "";
  return full.empty() ? outcome<void>{} : fail(fault::wrong_state, full);
}

// A member of an older release would drop the fields that it does not know from the records.
outcome<void> check_releases(const snapshot& records, const action_row& row, const planned_change& plan) {
  auto disks = plan.job.disks;
  for (const auto& server : plan.spec.planned) std::ranges::copy(server.disks, std::back_inserter(disks));
  bool is_new = has_word(row.needs, "format") || plan.job.request.keep_disks ||
                std::ranges::any_of(disks, [](auto& disk) { return disk.encrypt || !disk.device_class.empty(); });
  for (const auto& member : all_members(records))
    if (is_new && member.record.read([](auto m) { return m.getFormat(); }) < handover_format &&
        (member.online || row.action != "recover"))
      return fail(fault::unsupported, "This needs a newer release on all members; upgrade " + member.name + " first");
  return {};
}

// A sentence about the damage replaces a problem with which it begins.
void add_advice(const snapshot& records, names& problems) {
  if (problems.empty()) return;
  for (const auto& sentence : obstacles_in(records)) {
    std::erase_if(problems, [&](auto& problem) { return sentence.starts_with(problem); });
    problems.push_back(sentence);
  }
}

change_request normalized(change_request request) {
  auto& network = request.setup.network;
  if (request.action != "init" || !network.type.empty()) return request;
  bool has_uplink = std::ranges::any_of(request.setup.servers, [](auto& one) { return !one.uplink.empty(); });
  network.type = has_uplink || !(network.ipv4_gateway + network.ipv6_gateway).empty() ? "ovn" : "fan";
  return request;
}

} // namespace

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

void add_erased_disk(planned_change& plan, const std::string& server, const std::string& path, const std::string& id) {
  plan.destroyed.push_back({"overwrite", {"disk", "", server + ':' + path}, id, true});
}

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
    if (is_witness_here(records) && (spec || row->action == "init"))
      return fail(fault::wrong_state, "A witness has no part in the cloud; run this on another member");
    if (!has_word(row->states, state_word(records, spec)))
      return spec ? fail(fault::wrong_state, state_refusals[static_cast<size_t>(spec->state)])
                  : fail(fault::not_found, "There is no cloud; create one with \"troupe cloud init\"");
    out.spec = spec.value_or(cloud_spec{});
    out.former_spec = unchanged(records, table::cloud, spec_key).value;
  }
  out.description = row->description;
  auto done = check_needs(host, *row, out).and_then([&] { return row->plan(host, out); });
  auto records = host.with.db.read();
  if (!done)
    return tl::unexpected{done.error().code == fault::wrong_state || done.error().code == fault::unavailable
                              ? with_advice(records, done.error())
                              : done.error()};
  TRY(check_releases(records, *row, out));
  add_advice(records, out.found.problems);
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
