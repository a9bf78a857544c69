#include "actors/cloud/setup_plan.hpp"

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/disk_removal.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/cluster/addresses.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe::cloud {
namespace {

using nlohmann::json;

constexpr size_t servers_max = 250;

outcome<void> check_server_names(const std::vector<server_setup>& servers) {
  if (servers.empty()) return fail(fault::invalid, "No server is named");
  if (servers.size() > servers_max) return fail(fault::too_large, "A cluster has at most 250 members");
  std::set<std::string> seen;
  for (auto& one : servers) {
    TRY(check_member_name(one.name));
    if (!seen.insert(one.name).second) return fail(fault::invalid, "The server " + one.name + " is named twice");
  }
  return {};
}

names disks_named_by(const server_setup& server) {
  names out;
  if (!server.local_disk.path.empty()) out.push_back(server.local_disk.path);
  std::ranges::transform(server.ceph_disks, std::back_inserter(out), &disk_choice::path);
  return out;
}

/// `is_founder`: it is this server, which is in no cluster yet.
outcome<known_server> look_at(cloud_host& host, const change_request& request, server_setup asked, bool is_founder) {
  auto member = member_named(host.with.db.read(), asked.name);
  auto given = std::ranges::find(request.inventories, asked.name, &inventory::name);
  if (member && member->is_witness) return fail(fault::invalid, "It is a witness, which has no part in the cloud");
  if (member && member->state != member_state::JOINING && asked.name != request.replaces) {
    if (!member->online) return fail(fault::unavailable, "It is offline");
    asked.address = member->address;
    auto has = TRY(inventory_of(host, member->id, disks_named_by(asked)));
    return known_server{asked, has, true};
  }
  if (asked.address.empty()) return fail(fault::invalid, "It needs an address");
  asked.address = TRY(member_address(asked.address));
  if (!is_founder && given == request.inventories.end())
    return fail(fault::invalid, "It is no member, and the request lacks its inventory");
  auto has = is_founder ? TRY(own_inventory(host.with, disks_named_by(asked))) : *given;
  return known_server{asked, has, is_founder};
}

std::vector<known_server> look_at_all(cloud_host& host, planned_change& plan,
                                      const std::vector<server_setup>& servers) {
  std::vector<known_server> out;
  std::set<std::string> addresses;
  for (auto& asked : servers) {
    auto known = look_at(host, plan.job.request, asked, asked.name == plan.founder_name);
    if (known && !addresses.insert(known->asked.address).second)
      known = fail(fault::invalid, "Another server has its address");
    known ? out.push_back(std::move(*known)) : plan.found.problems.push_back(asked.name + ": " + known.error().message);
  }
  return out;
}

// The fan that `troupe cluster form` has created is taken as it is.
void check_names_free(const snapshot& records, planned_change& plan) {
  auto& spec = plan.spec;
  auto check = [&](bool is_needed, table where, const std::string& name) {
    if (is_needed && records.get(where, where == table::pools ? name : in_project("default", name)))
      plan.found.problems.push_back((where == table::pools ? "A storage pool " : "A network ") + name +
                                    " exists already");
  };
  check(!spec.local_driver.empty(), table::pools, local_pool);
  check(spec.has_ceph, table::pools, ceph_pool);
  check(spec.has_cephfs(), table::pools, cephfs_pool);
  check(spec.has_ovn(), table::networks, uplink_network);
  check(spec.setup.network.type != "fan" && spec.host_bridge.empty(), table::networks, default_network);
  if (spec.has_ovn() && !ovn_owner(records).empty())
    plan.found.problems.emplace_back("The cluster uses another OVN already");
  if (!users_of_profile(records, "default", "default").empty())
    plan.found.notes.emplace_back("The default profile stays as it is, because instances use it");
}

cloud_origin origin_of(const snapshot& records) {
  auto profile = load<schema::ProfileSpec>(records, table::profiles, "default/default");
  return {.was_clustered = is_clustered(records),
          .devices = profile ? profile->read([](auto p) { return to_map(p.getDevices()); }) : device_map{},
          .https_address = server_text(records, "core.https_address")};
}

// The first server of the request is this one, unless it has a name in a cluster.
outcome<void> choose_founder(const snapshot& records, planned_change& plan) {
  if (is_clustered(records)) return {};
  auto& first = (plan.former_spec ? plan.spec.setup : plan.job.request.setup).servers.front();
  plan.founder_name = first.name;
  plan.founder_address = TRY(member_address(first.address).map_error([&](const error& why) {
    return error{why.code, first.name + ": " + (first.address.empty() ? "It needs an address" : why.message)};
  }));
  return {};
}

outcome<void> plan_repetition(const snapshot& records, planned_change& plan) {
  bool is_ready = plan.spec.state == cloud_state::ready;
  if (!is_same_setup(plan.spec.setup, plan.job.request.setup))
    return fail(fault::already_exists, is_ready ? "There is a cloud already; \"troupe cloud add\" extends it"
                                                : "A cloud with other settings was started; complete it with \"troupe "
                                                  "cloud init\", or undo it with --undo");
  if (!is_ready) return {};
  for (auto& step : steps_of(records, plan.spec, plan.job)) plan.job.done.push_back(step.id);
  plan.found.notes.emplace_back("The cloud is complete already");
  return {};
}

void check_address_free(const snapshot& records, const assignment& server, planned_change& plan) {
  for (auto& member : all_members(records))
    if (member.address == server.address && member.name != server.server && member.name != plan.job.request.replaces)
      plan.found.problems.push_back(server.server + ": The member " + member.name + " has its address");
}

// Such a disk is not wiped, even if the server's old preseed says so.
void claim_kept_disks(assignment& former, known_server& server, findings& into) {
  std::erase_if(former.disks, [](auto& disk) { return disk.state == disk_state::creating; });
  for (auto& disk : former.disks) {
    const auto* device = labelled_device(server.has, disk);
    into.notes.push_back(server.asked.name + ": " +
                         (device ? device->path + " keeps its OSD and its data"
                                 : "The OSD that was on " + disk.path + " is on none of the listed disks"));
    if (!device) continue;
    disk.path = device->aliases.empty() ? device->path : device->aliases.front();
    std::erase_if(server.asked.ceph_disks, [&](auto& one) { return find_disk(server.has, one.path) == device; });
    std::ranges::find(server.has.disks, device->path, &host_disk::path)->problem = "has an OSD that is kept";
  }
}

/// The former members whose OSDs the new servers have, by the names of those servers.
std::map<std::string, assignment> find_kept_disks(const snapshot& records, std::vector<known_server>& servers,
                                                  planned_change& plan) {
  std::map<std::string, assignment> out;
  const auto& request = plan.job.request;
  for (const auto& former : all_assignments(records)) {
    auto name = name_of(records, former);
    auto heir = std::ranges::find_if(servers, [&](auto& one) {
      return !out.contains(one.asked.name) &&
             std::ranges::any_of(former.disks, [&](auto& disk) { return labelled_device(one.has, disk); });
    });
    bool is_replaced = name == request.replaces,
         keeps = is_replaced ? request.keep_disks : former.keeps_disks && former.released;
    if (keeps && heir != servers.end())
      claim_kept_disks(out[heir->asked.name] = former, *heir, plan.found);
    else if (keeps && (is_replaced || std::ranges::count(request.setup.servers, name, &server_setup::name) > 0))
      plan.found.problems.push_back("No new server has a disk with an OSD of " + name +
                                    "; name partitions and logical volumes by their paths");
    else if (is_replaced && heir != servers.end())
      plan.found.notes.push_back(heir->asked.name + " has OSDs of " + name + ", which --keep-disks would keep");
  }
  return out;
}

outcome<cloud_spec> with_service(const snapshot& records, cloud_spec spec, const change_request& asked) {
  const auto& service = asked.service;
  if (!has_word("ceph cephfs ovn", service)) return fail(fault::invalid, "The service must be ceph, cephfs or ovn");
  if (!spec.adding.empty()) return fail(fault::wrong_state, "Another service is being added");
  if (service == "ceph" ? spec.has_ceph : service == "ovn" ? spec.has_ovn() : spec.has_cephfs())
    return fail(fault::already_exists, "The cloud has " + service + " already");
  if (service == "cephfs" ? !spec.has_ceph : asked.setup.ceph.cephfs)
    return fail(fault::invalid, "CephFS is added after Ceph; run \"troupe cloud service add ceph\" first");
  for (const auto* name : {uplink_network, default_network})
    if (service == "ovn" && records.get(table::networks, in_project("default", name)))
      return fail(fault::already_exists,
                  std::string{"A network "} + name + " exists already; rename or delete it first");
  if (service == "ovn" && !ovn_owner(records).empty())
    return fail(fault::already_exists, "The cluster uses another OVN already");
  if (std::string pool = service == "ceph" ? ceph_pool : cephfs_pool;
      service != "ovn" && records.get(table::pools, pool))
    return fail(fault::already_exists, "A storage pool " + pool + " exists already");
  add_service(spec, asked);
  return spec;
}

} // namespace

outcome<void> plan_service(cloud_host& host, planned_change& plan) {
  const auto& asked = plan.job.request;
  plan.job.members = online_members(host.with.db.read());
  if (!asked.service.empty() && plan.spec.adding == asked.service) {
    plan.found.notes.emplace_back("The interrupted addition is completed, with its former settings");
    return {};
  }
  auto spec = TRY(with_service(host.with.db.read(), plan.spec, asked));
  for (const auto& one : asked.setup.servers) TRY(member_named(host.with.db.read(), one.name));
  auto members = all_assignments(host.with.db.read());
  std::vector<server_setup> servers;
  for (const auto& member : members) {
    auto name = name_of(host.with.db.read(), member);
    auto given = std::ranges::find(asked.setup.servers, name, &server_setup::name);
    servers.push_back(given == asked.setup.servers.end() ? server_setup{name} : *given);
    if (member.maintenance || (member.control != control_role::none && member.control != control_role::active))
      plan.found.problems.push_back(name + ": Its services are stopped, or are changing");
  }
  auto known = look_at_all(host, plan, servers);
  if (known.size() < members.size()) return {};
  plan.job.planned = plan_service_on(spec, asked, known, plan.found);
  for (size_t i = 0; i < members.size(); ++i) {
    plan.job.planned[i].id = members[i].id;
    for (const auto& disk : plan.job.planned[i].disks) add_erased_disk(plan, servers[i].name, disk.path, disk.identity);
  }
  plan.spec.userspace = spec.userspace;
  plan.found.notes.emplace_back("The default profile and the instances stay as they are");
  return {};
}

// The removal of a replaced member ends only when Ceph can do without its OSDs.
void check_not_an_osd(const snapshot& records, const inventory& has, const assigned_disk& chosen,
                      planned_change& plan) {
  auto* device = find_disk(has, chosen.path);
  if (!device) return;
  for (auto& member : all_assignments(records))
    if (auto name = name_of(records, member);
        name != plan.job.request.replaces &&
        std::ranges::count(member.disks, get(device->properties, "osd_uuid"), &assigned_disk::uuid) > 0)
      plan.found.problems.push_back(has.name + ": The disk " + chosen.path + " is a Ceph disk of " + name +
                                    "; remove it there first");
}

outcome<void> plan_init(cloud_host& host, planned_change& plan) {
  auto& asked = plan.job.request.setup;
  auto records = [&] { return host.with.db.read(); };
  TRY(check_server_names(asked.servers));
  TRY(choose_founder(records(), plan));
  if (plan.former_spec) return plan_repetition(records(), plan);
  plan.spec = {.id = make_uuid_v4(), .setup = asked, .origin = origin_of(records())};
  TRY(check_known_to_all(records(), {{}, {put_record(plan.spec)}}));
  auto servers = asked.servers;
  for (auto members = all_members(records()); auto& member : members)
    if (!member.is_witness && std::ranges::count(servers, member.name, &server_setup::name) == 0)
      servers.push_back({member.name});
  auto known = look_at_all(host, plan, servers);
  if (known.size() < servers.size()) return {};
  choose_uplinks(asked.network, known, plan.found);
  design_cloud(plan.spec, known, plan.found);
  plan.spec.planned = plan_servers(plan.spec, asked, known, known.front().has, true, plan.found);
  check_names_free(records(), plan);
  return {};
}

// A server that has its assignment from an interrupted run keeps it.
outcome<void> plan_addition(cloud_host& host, planned_change& plan) {
  auto& asked = plan.job.request.setup;
  TRY(check_server_names(asked.servers));
  auto& replaced = plan.job.request.replaces;
  std::vector<server_setup> servers;
  for (auto& one : asked.servers) {
    std::erase_if(plan.spec.planned, [&](auto& planned) {
      return planned.server == one.name && (planned.id == 0 || one.name == replaced);
    });
    auto member = member_named(host.with.db.read(), one.name);
    if (std::ranges::count(plan.spec.planned, one.name, &assignment::server) > 0) continue;
    if (member && one.name != replaced && find_assignment(host.with.db.read(), member->id))
      plan.found.notes.push_back(one.name + " is a member of the cloud already");
    else
      servers.push_back(one);
  }
  auto known = look_at_all(host, plan, servers);
  auto reference = TRY(own_inventory(host.with, {}));
  for (auto& one : known)
    if (one.is_member && !one.asked.local_disk.path.empty())
      plan.found.problems.push_back(one.asked.name +
                                    ": It has joined the cluster already, and has created its local pool then");
  choose_uplinks(plan.spec.setup.network, known, plan.found);
  auto kept = find_kept_disks(host.with.db.read(), known, plan);
  auto setup = asked;
  for (auto& filter : setup.ceph_filters) filter.find_min = kept.empty() ? filter.find_min : 0;
  auto planned = plan_servers(plan.spec, setup, known, reference, false, plan.found);
  for (size_t i = 0; i < planned.size(); ++i) {
    check_address_free(host.with.db.read(), planned[i], plan);
    check_not_an_osd(host.with.db.read(), known[i].has, planned[i].local_disk, plan);
    for (auto& disk : planned[i].disks) check_not_an_osd(host.with.db.read(), known[i].has, disk, plan);
    planned[i].service_name = kept[planned[i].server].service_name;
    std::ranges::copy(kept[planned[i].server].disks, std::back_inserter(planned[i].disks));
  }
  if (!replaced.empty() && servers.empty())
    plan.found.problems.push_back("No new server replaces " + replaced +
                                  "; troupe cloud remove --force only removes it");
  plan.spec.planned.insert(plan.spec.planned.end(), planned.begin(), planned.end());
  return {};
}

bool is_same_setup(cloud_setup a, cloud_setup b) {
  for (auto* setup : {&a, &b}) {
    for (auto& server : setup->servers) server.address.clear();
    std::ranges::sort(setup->servers, {}, &server_setup::name);
  }
  return json_of(a) == json_of(b);
}

json joins_of(const snapshot& records, const planned_change& plan) {
  auto out = json::array();
  auto& request = plan.job.request;
  for (auto& one : plan.spec.planned) {
    auto member = member_named(records, one.server);
    bool is_asked =
        request.action == "init" ||
        (request.action == "add" && std::ranges::count(request.setup.servers, one.server, &server_setup::name) > 0);
    if (!is_asked || one.server == plan.founder_name || (member && member->state != member_state::JOINING)) continue;
    auto keys = json::array();
    auto add = [&](table where, const std::string& name, const char* key, const std::string& value) {
      if (!value.empty() && records.get(where, where == table::pools ? name : in_project("default", name)))
        keys.push_back({{"entity", where == table::pools ? "storage-pool" : "network"},
                        {"name", name},
                        {"key", key},
                        {"value", value}});
    };
    add(table::pools, local_pool, "source", one.local_disk.path);
    add(table::pools, local_pool, "source.wipe", one.local_disk.wipe ? "true" : "");
    add(table::networks, plan.spec.has_ovn() ? uplink_network : default_network, "parent",
        plan.spec.host_bridge.empty() ? one.uplink : "");
    out.push_back({{"name", one.server}, {"address", one.address}, {"member_config", keys}});
  }
  return out;
}

} // namespace troupe::cloud
