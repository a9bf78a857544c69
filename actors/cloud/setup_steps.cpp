// The steps of `cloud init`, and of the addition of members, services and pools.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/cloud/setup_validation.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/resources/resources.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "messages/try.hpp"
#include "net/cidr.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

using member_keys_of = std::function<config_map(const assignment&)>;

constexpr std::chrono::hours join_patience{3}; // as long as a token is valid
constexpr const char* healing_seconds = "30";  // Ceph needs almost as long to notice a lost host
constexpr const char *memory_ratio_key = "cluster.overcommit.memory", *memory_ratio = "1.5";
constexpr const char* osd_memory = "4GiB"; // Ceph's osd_memory_target

bool is_asked(const cloud_job& job, const assignment& planned) {
  return std::ranges::count(job.record.request.setup.servers, planned.server, &server_setup::name) > 0 ||
         job.record.request.action == "init";
}

std::vector<member_id> new_members(const cloud_job& job) {
  if (!job.record.members.empty()) return job.record.members; // all get a new service or pool
  std::vector<member_id> out;
  for (auto& planned : job.spec().planned)
    if (is_asked(job, planned)) out.push_back(planned.id);
  return out;
}

// ---- members and their services

outcome<void> await_joins(const cloud_job& job) {
  return job.await(join_patience, [&](const snapshot& records) -> outcome<void> {
    names missing;
    for (auto& planned : find_spec(records).value_or(cloud_spec{}).planned)
      if (auto member = member_named(records, planned.server);
          is_asked(job, planned) && planned.id == 0 && (!member || member->state == member_state::JOINING))
        missing.push_back(planned.server);
    return missing.empty() ? outcome<void>{} : not_yet("Waiting for " + joined(missing, ", "));
  });
}

// The name of a metadata server cannot start with a digit.
std::string service_name_of(const member_facts& member) {
  auto name = member.name;
  std::ranges::replace_if(
      name, [](unsigned char c) { return !std::isalnum(c) && c != '-'; }, '-');
  return (std::isalpha(static_cast<unsigned char>(name.front())) ? "" : "m") + name + '-' + std::to_string(member.id);
}

void assign_founders(cloud_edit& cloud) {
  for (auto id : choose_founders(control_facts_of(cloud.records, cloud.members))) {
    cloud.find(id)->control = control_role::founding;
    cloud.find(id)->control_serial = ++cloud.spec.serial;
  }
}

// Otherwise Ceph would move the OSDs that a server has taken over to another rack.
outcome<batch> plan_inherited_domains(const snapshot& records) {
  batch out;
  for (auto spec = find_spec(records).value_or(cloud_spec{}); const auto& planned : spec.planned)
    if (auto member = member_named(records, planned.server);
        member && planned.id == 0 && spec.crush_domains.contains(planned.service_name)) {
      out.conditions.push_back(unchanged(records, table::members, member->location()));
      out.writes.push_back(put(table::members, member->location(), changed(member->record, [&](auto m) {
                                 m.setFailureDomain(spec.crush_domains[planned.service_name]);
                               })));
    }
  return out;
}

outcome<void> start_services(const cloud_job& job) {
  TRY(job.context.commit_planned(plan_inherited_domains));
  TRY(job.edit([&](cloud_edit& cloud) {
    bool is_first = cloud.members.empty();
    for (auto& planned : cloud.spec.planned) {
      auto member = member_named(cloud.records, planned.server);
      if (!is_asked(job, planned) || planned.id != 0 || !member) continue;
      planned.id = member->id;
      if (planned.service_name.empty()) planned.service_name = service_name_of(*member);
      std::erase_if(cloud.members,
                    [&](auto& one) { return one.keeps_disks && one.service_name == planned.service_name; });
      cloud.members.push_back(planned);
    }
    if (is_first && cloud.spec.has_control()) assign_founders(cloud);
  }));
  if (std::ranges::count(new_members(job), 0u) > 0)
    return fail(fault::not_found, "A server has left the cluster again");
  TRY(job.await_members(new_members(job)));
  return await_coordinator(job);
}

// ---- pools and networks

/// A pool or network.
struct shared_resource {
  table where;
  std::string name, type, description = {};
  config_map config = {};
};

outcome<void> begin_and_await_creation(const cloud_job& job, const shared_resource& wanted) {
  auto describe = [&](auto post) {
    post.setName(wanted.name);
    post.setDescription(wanted.description);
    fill(post.initConfig(count(wanted.config)), wanted.config);
    return post;
  };
  if (wanted.where == table::pools) {
    auto post = message<schema::PoolsPost>::make([&](auto pool) { describe(pool).setDriver(wanted.type); });
    return job.perform(role::pools, envelope{post, job.head});
  }
  auto post = message<schema::NetworksPost>::make([&](auto network) { describe(network).setType(wanted.type); });
  return job.perform(role::resources, resource_request("network", change_verb::CREATE, {}, post, job.head));
}

/// Creates it on all members, unless it exists.
outcome<void> create_shared(const cloud_job& job, const shared_resource& wanted, const member_keys_of& own_keys = {}) {
  bool is_network = wanted.where == table::networks;
  record_key key{wanted.where, is_network ? in_project("default", wanted.name) : wanted.name};
  auto url = url_of_shared(key);
  if (job.records().get(key.first, key.second)) return job.catch_up(new_members(job), url);
  TRY(job.edit([&](cloud_edit& cloud) {
    if (std::ranges::count(cloud.spec.origin.created, url) == 0) cloud.spec.origin.created.push_back(url);
  }));
  for (auto assigned = own_keys ? all_assignments(job.records()) : assignments{}; auto& member : assigned)
    TRY(job.ask(member.id, wanted.name, [&](request_builder to) {
      auto part = to.initPrepare();
      auto config = own_keys(member);
      part.setIsNetwork(is_network);
      part.setType(wanted.type);
      fill(part.initConfig(count(config)), config);
    }));
  TRY(begin_and_await_creation(job, wanted));
  return job.catch_up(new_members(job), url);
}

// From here on the disk counts as the cloud's, so an interrupted creation may erase it again.
outcome<void> claim_local_disk(const cloud_job& job, const assignment& member) {
  auto& disk = member.local_disk;
  auto has = TRY(job.context.blocking([&] { return inventory_of(job.host, member.id, {disk.path}); }));
  auto* found = find_disk(has, disk.path);
  auto named = has.name + ": The disk " + disk.path;
  if (!found || found->identity != disk.identity)
    return fail(fault::invalid, named + " is no longer the one that was chosen");
  if (disk.state == disk_state::creating && !disk.wipe && !found->contents.empty())
    return fail(fault::invalid, named + " holds data by now (" + found->contents + ')');
  return job.edit([&](cloud_edit& cloud) {
    if (auto* it = cloud.find(member.id)) it->local_disk.state = disk_state::active;
  });
}

outcome<void> create_local_pool(const cloud_job& job) {
  shared_resource pool{table::pools, local_pool, job.spec().local_driver, "Storage on each member"};
  if (pool.type == "dir") return create_shared(job, pool);
  if (!job.records().get(table::pools, local_pool))
    for (auto assigned = all_assignments(job.records()); auto& member : assigned) TRY(claim_local_disk(job, member));
  return create_shared(job, pool, [](const assignment& member) {
    return config_map{{"source", member.local_disk.path}, {"source.wipe", "true"}};
  });
}

outcome<void> create_ceph_pool(const cloud_job& job) {
  return create_shared(job,
                       {table::pools, ceph_pool, "ceph", "Storage on Ceph", {{"ceph.osd.pool_name", "lxd_remote"}}});
}

outcome<void> create_cephfs_pool(const cloud_job& job) {
  config_map config{{"cephfs.path", "lxd_cephfs"},
                    {"cephfs.create_missing", "true"},
                    {"cephfs.meta_pool", "lxd_cephfs_meta"},
                    {"cephfs.data_pool", "lxd_cephfs_data"}};
  return create_shared(job, {table::pools, cephfs_pool, "cephfs", "Shared file systems on Ceph", config});
}

outcome<void> set_server_keys(const cloud_job& job, const config_map& keys) {
  TRY(job.edit([&](cloud_edit& cloud) {
    for (auto& [key, value] : keys)
      cloud.spec.origin.config.try_emplace(key, cloud.records.get(table::config, key).value_or(""));
  }));
  return patch_server(job, keys);
}

outcome<void> connect_ovn(const cloud_job& job) {
  auto own = own_share(job.records(), job.host.with.dir);
  if (!own) return fail(fault::not_found, "This member has no part in the cloud");
  return set_server_keys(job, {{"network.ovn.northbound_connection", servers_of(northbound_database, own->members)},
                               {"network.ovn.ca_cert", own->secrets.certificate},
                               {"network.ovn.client_cert", own->secrets.certificate},
                               {"network.ovn.client_key", own->secrets.key}});
}

config_map parent_of(const assignment& member) { return {{"parent", member.uplink}}; }

config_map without_empty(config_map config) {
  std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
  return config;
}

// The routers get the upper half of the bridge's subnet.
outcome<void> create_nat_uplink(const cloud_job& job) {
  TRY(create_shared(
      job, {table::networks, uplink_network, "bridge", "Uplink of OVN, with NAT", {{"ipv6.address", "none"}}}));
  record_key key{table::networks, in_project("default", uplink_network)};
  auto uplink = load<schema::NetworkSpec>(job.records(), key.first, key.second);
  auto subnet = parse_cidr(uplink ? config_in(*uplink)["ipv4.address"] : "");
  if (!subnet) return fail(fault::wrong_state, "The uplink has no IPv4 subnet");
  auto range = [&](int first, int last) {
    return ip_text(nth_address(*subnet, first)) + '-' + ip_text(nth_address(*subnet, last));
  };
  auto patch = with_config(message<schema::NetworkPut>{},
                           {{"ipv4.dhcp.ranges", range(2, 127)}, {"ipv4.ovn.ranges", range(128, -2)}});
  auto request = patch.read([&](auto fields) {
    return change_resource{job.head,
                           *find_resource_kind("network"),
                           change_verb::PATCH,
                           {.names = {uplink_network}, .body = capnp::toDynamic(fields), .given = names{"config"}}};
  });
  TRY(job.perform(role::resources, request));
  return job.catch_up(new_members(job), url_of_shared(key));
}

outcome<void> create_uplink(const cloud_job& job) {
  auto spec = job.spec();
  auto& network = spec.setup.network;
  if (std::ranges::all_of(all_assignments(job.records()), [](auto& one) { return one.uplink.empty(); }))
    return create_nat_uplink(job);
  names gateways;
  for (auto& gateway : {network.ipv4_gateway, network.ipv6_gateway})
    if (!gateway.empty()) gateways.push_back(gateway.substr(0, gateway.find('/')));
  auto config = without_empty(
      {{"ipv4.gateway", network.ipv4_gateway},
       {"ipv4.ovn.ranges", network.ipv4_range},
       {"ipv6.gateway", network.ipv6_gateway},
       {"dns.nameservers", joined(network.dns_servers.empty() ? gateways : words_of(network.dns_servers), ",")},
       {"vlan", network.vlan}});
  return create_shared(job, {table::networks, uplink_network, "physical", "Uplink of OVN", config}, parent_of);
}

outcome<void> create_network(const cloud_job& job) {
  auto network = job.spec().setup.network;
  if (network.type == "fan")
    return create_shared(job, {table::networks, fan_network, "bridge", "", {{"bridge.mode", "fan"}}});
  if (network.type == "ovn")
    return create_shared(job, {table::networks, default_network, "ovn", "", {{"network", uplink_network}}});
  return create_shared(job, {table::networks, default_network, "macvlan", "", without_empty({{"vlan", network.vlan}})},
                       parent_of);
}

// ---- the end

outcome<void> set_default_profile(const cloud_job& job) {
  return edit_default_devices(job, [&](device_map& devices) {
    std::erase_if(devices, [](auto& entry) { return is_root(entry.second) || get(entry.second, "name") == "eth0"; });
    for (auto& [name, device] : default_devices(job.spec())) devices[name] = device;
  });
}

outcome<void> set_unset_keys(const cloud_job& job, config_map keys) {
  std::erase_if(keys, [&](auto& one) { return job.records().get(table::config, one.first).has_value(); });
  return keys.empty() ? outcome<void>{} : set_server_keys(job, keys);
}

outcome<void> set_default_keys(const cloud_job& job) {
  TRY(set_unset_keys(job, {{memory_ratio_key, memory_ratio}}));
  if (!all_members_have_format(job.records(), handover_format)) return {};
  return set_unset_keys(job, {{"instances.migration.stateful", "true"}, {"cloud.osd_memory", osd_memory}});
}

outcome<void> complete_setup(const cloud_job& job) {
  // Only when the cloud reaches three members, so that an administrator can turn it off.
  auto members = all_assignments(job.records()).size();
  bool reaches_three = members >= control_members_wanted && members - new_members(job).size() < control_members_wanted;
  if (job.spec().has_ceph && reaches_three && !job.records().get(table::config, "cluster.healing_threshold"))
    TRY(set_server_keys(job, {{"cluster.healing_threshold", healing_seconds}}));
  return job.edit([&](cloud_edit& cloud) {
    if (std::exchange(cloud.spec.state, cloud_state::ready) == cloud_state::creating)
      cloud.events.emplace_back("cloud-created", config_map{});
    std::erase_if(cloud.spec.planned, [&](auto& planned) {
      if (is_asked(job, planned))
        cloud.events.emplace_back("cloud-member-added", config_map{{"member", planned.server}});
      return is_asked(job, planned);
    });
  });
}

// ---- later additions

// The members that have the control role for one service found the other.
void assign_service(cloud_edit& cloud, const job_record& job) {
  auto& spec = cloud.spec;
  bool had_control = spec.has_control();
  add_service(spec, job.request);
  for (auto& member : cloud.members) {
    auto planned = std::ranges::find(job.planned, member.id, &assignment::id);
    if (planned == job.planned.end()) continue;
    ++member.revision;
    if (spec.adding == "ceph")
      std::tie(member.disks, member.ceph_address) = std::tie(planned->disks, planned->ceph_address);
    if (spec.adding == "ovn") std::tie(member.uplink, member.underlay) = std::tie(planned->uplink, planned->underlay);
    if (spec.adding != "cephfs" && member.control != control_role::none) member.control = control_role::founding;
  }
  if (!had_control) assign_founders(cloud);
}

outcome<void> start_added_service(const cloud_job& job) {
  TRY(job.edit([&](cloud_edit& cloud) {
    if (cloud.spec.adding.empty()) assign_service(cloud, job.record);
  }));
  TRY(job.await_members(new_members(job)));
  return await_coordinator(job);
}

outcome<void> complete_service(const cloud_job& job) {
  if (job.record.request.service == "ceph") {
    TRY(set_unset_keys(job, {{"cloud.osd_memory", osd_memory}}));
    if (new_members(job).size() >= control_members_wanted)
      TRY(set_unset_keys(job, {{"cluster.healing_threshold", healing_seconds}}));
  }
  return job.edit([](cloud_edit& cloud) {
    cloud.events.emplace_back("cloud-service-added", config_map{{"service", std::exchange(cloud.spec.adding, "")}});
  });
}

outcome<void> set_pool_class(const cloud_job& job) {
  const auto& asked = job.record.request;
  auto osd_pool = TRY(osd_pool_of(job.records(), asked.pool));
  TRY(create_shared(job, {table::pools, asked.pool, "ceph", "Storage on Ceph", {{"ceph.osd.pool_name", osd_pool}}}));
  TRY(job.in_ceph([&, type = job.spec().crush_type](auto& ceph) {
    return ceph.set_device_class(osd_pool, type, asked.device_class);
  }));
  return job.context.commit(
      {{},
       {},
       {cloud_event(*job.head, "cloud-layout-changed", {{"pool", asked.pool}, {"class", asked.device_class}})}});
}

} // namespace

outcome<std::string> osd_pool_of(const snapshot& records, const std::string& pool) {
  auto record = load<schema::PoolSpec>(records, table::pools, pool);
  if (!record) return "lxd_" + pool;
  auto config = config_in(*record);
  auto name = get(config, "ceph.osd.pool_name", get(config, "cephfs.data_pool"));
  if (name.empty() || get(config, "ceph.cluster_name", get(config, "cephfs.cluster_name", "ceph")) != "ceph")
    return fail(fault::invalid, "The storage pool " + pool + " is not on the cloud's Ceph");
  return std::string{name};
}

cloud_steps pool_steps(const job_record& job) {
  const auto& name = job.request.device_class;
  return {
      {"pool",
       "Store the pool " + job.request.pool + (name.empty() ? " on all disks" : " on the disks of the class " + name),
       set_pool_class}};
}

cloud_steps service_steps(const job_record& job) {
  const auto& service = job.request.service;
  cloud_steps out{{"services", "Start " + service + " on the members", start_added_service}};
  if (service == "ceph") out.push_back({"ceph-pool", "Create the Ceph pool remote", create_ceph_pool});
  if (service == "cephfs") out.push_back({"cephfs-pool", "Create the CephFS pool remote-fs", create_cephfs_pool});
  if (service == "ovn")
    out.insert(out.end(), {{"ovn-keys", "Connect the cluster to OVN", connect_ovn},
                           {"uplink", "Create the uplink UPLINK", create_uplink},
                           {"network", "Create the OVN network default", create_network}});
  out.push_back({"complete", service == "ceph" ? "Enable failover if there are three members" : "Complete the addition",
                 complete_service});
  if (service != "cephfs")
    out.push_back({"test", "Run a test instance on each member",
                   [](auto& it) { return run_test_instances(it, new_members(it)); }});
  return out;
}

device_map default_devices(const cloud_spec& spec) {
  auto& network = spec.setup.network;
  config_map nic{{"network", network.type == "fan" ? fan_network : default_network}};
  if (!spec.host_bridge.empty())
    nic = without_empty({{"nictype", "bridged"}, {"parent", spec.host_bridge}, {"vlan", network.vlan}});
  nic.insert({{"type", "nic"}, {"name", "eth0"}});
  return {{"root", {{"type", "disk"}, {"path", "/"}, {"pool", spec.has_ceph ? ceph_pool : local_pool}}}, {"eth0", nic}};
}

cloud_steps setup_steps(const cloud_spec& spec, const job_record& job) {
  cloud_steps out{{"join", "Join the servers to the cluster", await_joins}};
  auto add = [&](bool is_needed, const char* id, const std::string& title, auto run) {
    if (is_needed) out.push_back({id, title, run});
  };
  bool is_first = job.request.action == "init";
  names services;
  if (spec.has_ceph) services.emplace_back("Ceph");
  if (spec.has_ovn()) services.emplace_back("OVN");
  add(true, "services", services.empty() ? "Register the servers" : "Start " + joined(services, " and "),
      start_services);
  add(is_first && !spec.local_driver.empty(), "local-pool", "Create the " + spec.local_driver + " pool local",
      create_local_pool);
  add(is_first && spec.has_ceph, "ceph-pool", "Create the Ceph pool remote", create_ceph_pool);
  add(is_first && spec.has_cephfs(), "cephfs-pool", "Create the CephFS pool remote-fs", create_cephfs_pool);
  add(is_first && spec.has_ovn(), "ovn-keys", "Connect the cluster to OVN", connect_ovn);
  add(is_first && spec.has_ovn(), "uplink", "Create the uplink UPLINK", create_uplink);
  add(is_first && spec.host_bridge.empty(), "network", "Create the " + spec.setup.network.type + " network",
      create_network);
  add(is_first, "profile", "Set the disk and the NIC of the default profile", set_default_profile);
  add(is_first, "overcommit",
      std::string{"Set "} + memory_ratio_key + " to " + memory_ratio +
          ", reserve memory for OSDs, and enable live migration",
      set_default_keys);
  add(!is_first, "follow", "Create the pools and networks on the new members",
      [](auto& it) { return it.catch_up(new_members(it), ""); });
  add(true, "test", "Run a test instance on each new member",
      [](auto& it) { return run_test_instances(it, new_members(it)); });
  add(true, "complete", spec.has_ceph ? "Enable failover if there are three members" : "Complete the cloud",
      complete_setup);
  return out;
}

} // namespace troupe::cloud
