#include "actors/networks/bgp_service.hpp"
#include "actors/networks/dependent_kinds.hpp"
#include "actors/networks/host_setup.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/ovn_steps.hpp"
#include "actors/networks/ovn_validation.hpp"
#include "actors/networks/zone_contents.hpp"
#include "actors/projects/firewall_share.hpp"
#include "actors/projects/network_limit.hpp"
#include "actors/projects/policy.hpp"
#include "actors/projects/uplink_claims.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/rights.hpp"
#include "net/links.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>

namespace troupe {
namespace {

using network_record = message<schema::NetworkSpec>;

// In the arguments of "network.make", beside the config, whose keys have no '@'.
constexpr char name_argument[] = "@network", type_argument[] = "@type", project_argument[] = "@project";

saga_step step_of(const char* kind, const managed_network& network) {
  return typed_step<mail::NetworkStep>(kind, [&](auto args) {
    args.setNetwork(network.name);
    args.setType(network.type);
    args.setProject(network.project);
  });
}

// The API shows the arguments of a step, and the step needs no secret.
saga_step making_step(const network_driver& driver, const managed_network& network) {
  auto arguments = without_secrets(driver.keys().known, network.config);
  arguments[name_argument] = network.name;
  arguments[type_argument] = network.type;
  arguments[project_argument] = network.project;
  return {"network.make", std::move(arguments)};
}

outcome<const network_driver*> driver_of(driver_lookup drivers, const std::string& type) {
  if (auto* driver = drivers(type)) return driver;
  return fail(fault::unsupported, "Network type \"" + type + "\" is not supported yet");
}

managed_network network_after(const resource_change& change) {
  return to_network(change.records, change.after.asReader().as<schema::NetworkSpec>());
}

network_id id_before(const resource_change& change) { return {change.id.project, change.name()}; }

// Recognized by the interface's tag, and by the directory that only networks of this daemon have.
bool is_left_over(const services& with, const link_facts& link) {
  std::error_code none;
  return link.alias == network_mark && std::filesystem::exists(with.dir.networks + '/' + link.name, none);
}

// A NIC's `parent` would be ambiguous if a network and a host interface had the same name.
outcome<void> check_no_link(const std::string& name, const services* recovers = nullptr) {
  if (auto link = get_link(name); link && !(recovers && is_left_over(*recovers, *link)))
    return fail(fault::already_exists, "Network interface \"" + name + "\" already exists on the host");
  return {};
}

std::string type_of_network(const resource_change& change) {
  auto type = text((change.creates() ? change.body : change.before).get("type").as<capnp::Text>());
  return !type.empty() ? type : change.id.project == "default" ? "bridge" : "ovn";
}

outcome<void> validate_network_name(const resource_change& change) {
  auto type = type_of_network(change);
  auto* driver = TRY(driver_of(change.with.network_drivers, type));
  bool is_tenants = change.id.project != "default";
  if (is_tenants && !driver->traits().is_logical)
    return fail(fault::invalid, "Networks of type \"" + type + "\" can only be in project \"default\": project \"" +
                                    change.id.project + "\" has networks of its own (features.networks), of type ovn");
  if (!change.creates() && is_clustered(change.records))
    return fail(fault::unsupported, "The networks of a cluster cannot be renamed");
  TRY(check_plain_name("Network", change.new_name()));
  if (driver->traits().makes_link && !is_interface_name(change.new_name()))
    return fail(fault::invalid, "Network name must be an interface name of 2 to 15 characters");
  if (is_tenants) return {};
  return check_no_link(change.new_name(), change.request->getRecovers() ? &change.with : nullptr);
}

outcome<void> check_unused(const snapshot& records, const network_id& id) {
  auto users = users_of_network(records, id.project, id.name);
  return users.empty() ? outcome<void>{}
                       : fail(fault::in_use, "The network is currently in use by " + users.front(), users.front());
}

outcome<void> check_beside(driver_lookup drivers, const managed_network& it, const managed_network& other) {
  auto* driver = drivers(it.type);
  return driver == nullptr ? outcome<void>{} : driver->check_beside(it, other);
}

outcome<batch> admit_beside(const snapshot& now, driver_lookup drivers, const managed_network& it) {
  for (auto& other : all_networks(now, {}, it.id())) {
    TRY(check_beside(drivers, it, other));
    TRY(check_beside(drivers, other, it));
  }
  return in_turn_with_networks(now);
}

// A key that a network in use must keep.
outcome<void> check_change(const snapshot& records, const network_keys& keys, const managed_network& before,
                           const config_map& after) {
  for (auto& row : keys.known)
    if (row.when == applies::stopped && get(before.config, row.key) != get(after, row.key))
      if (auto unused = check_unused(records, before.id()); !unused)
        return fail(fault::in_use, "\"" + std::string{row.key} + "\" cannot be changed: " + unused.error().message);
  return {};
}

// The steps that apply the network's new NIC options to its running instances.
std::vector<saga_step> steps_of_users(const snapshot& records, const network_id& network) {
  std::vector<saga_step> out;
  expander expand{records};
  auto visit = [&](std::string_view key, std::string_view bytes) {
    auto status = load<schema::InstanceStatus>(records, table::statuses, key);
    if (!status || status->read([](auto s) { return s.getMonitor(); }) <= 0) return true;
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto devices = expand(spec).devices;
      auto is_on_it = [&](auto& it) {
        return it.second.contains("network") && network_of_nic(records, view(spec.getProject()), it.second) == network;
      };
      if (std::ranges::any_of(devices, is_on_it))
        out.push_back({"instance.follow", {{"project", text(spec.getProject())}, {"name", text(spec.getName())}}});
    });
    return true;
  };
  scan_possible_users(records, table::instances, {table::networks, network.key()}, visit);
  return out;
}

// dnsmasq starts as root, and its configuration can name scripts.
outcome<void> check_dnsmasq_change(const principal& who, const config_map& before, const config_map& after) {
  auto lines = get(after, "raw.dnsmasq");
  if (lines.empty() || lines == get(before, "raw.dnsmasq")) return {};
  if (!who.may("admin", the_server())) return fail(fault::forbidden, "Only an administrator can set \"raw.dnsmasq\"");
  return check_raw_dnsmasq(std::string{lines});
}

// A tenant's network must not add names to the zones of others.
bool may_use_zone(const snapshot& records, const std::string& project, const std::string& zone) {
  auto key = zone_key(records, zone);
  if (key.empty()) return false;
  auto in = find_project(records, project);
  return project == "default" ||
         key == in_project(is_true(get(in.config, "restricted")) ? project : in.home_of(feature::zones), zone);
}

outcome<void> check_zones_of(const snapshot& records, const std::string& own_project, const config_map& config) {
  for (auto& zone : zones_of_network(config))
    if (!may_use_zone(records, own_project, zone))
      return fail(fault::invalid, "Network zone \"" + zone + "\" does not exist");
  for (auto [key, suffix] : {std::pair{"dns.zone.reverse.ipv4", "in-addr.arpa"}, {"dns.zone.reverse.ipv6", "ip6.arpa"}})
    if (auto zone = lower(get(config, key)); !zone.empty() && !zone.ends_with(suffix))
      return fail(fault::invalid, '"' + std::string{key} + "\" must name a zone in " + suffix);
  std::set<std::string> projects;
  for (auto& zone : zones_of_network(config, "dns.zone.forward"))
    if (auto project = network_id::of_key(zone_key(records, zone)).project; !projects.insert(project).second)
      return fail(fault::invalid, "\"dns.zone.forward\" names two zones of project \"" + project + '"');
  return {};
}

outcome<void> check_dependents(const snapshot& records, const network_driver& driver, const managed_network& wanted) {
  for (auto& acl : acl_names(wanted.config))
    if (!records.get(network_tables().acls, in_project(wanted.project, acl)))
      return fail(fault::invalid, "Network ACL \"" + acl + "\" does not exist");
  TRY(check_zones_of(records, wanted.project, wanted.config));
  TRY(check_uplink_users(records, wanted));
  return check_listeners_fit(records, driver, wanted);
}

outcome<void> validate_network(resource_change& change) {
  auto& records = change.records;
  auto wanted = network_after(change);
  wanted.type = type_of_network(change);
  auto* driver = TRY(driver_of(change.with.network_drivers, wanted.type));
  auto given = change.creates() ? config_of_new(records, change.id.place(), wanted.type, wanted.config)
                                : config_of_changed(records, change.id.place(), change.given_config(),
                                                    change.is(change_verb::PATCH), change.request->getOfMember());
  wanted.config = TRY(given);
  auto before = find_network(records, wanted.id());
  wanted.config =
      TRY(driver->complete(wanted, change.creates() ? nullptr : &*before, all_networks(records, {}, wanted.id())));
  if (is_ovn(wanted)) TRY(complete_ovn_network(records, change.who(), wanted, change.creates() ? nullptr : &*before));
  TRY(check_dnsmasq_change(change.who(), before ? before->config : config_map{}, wanted.config));
  TRY(check_new_bgp_peers(records, before ? before->config : config_map{}, wanted));
  TRY(check_dependents(records, *driver, wanted));
  auto spec = change.after.as<schema::NetworkSpec>();
  spec.setType(wanted.type);
  fill(spec.initConfig(count(wanted.config)), wanted.config);
  return change.creates() ? outcome<void>{} : check_change(records, driver->keys(), *before, wanted.config);
}

// The steps that create or update the network on this host, and the NICs that are attached to it.
void add_host_steps(saga& plan, const services& with, const snapshot& records, const managed_network* before,
                    const managed_network& after) {
  auto* driver = with.network_drivers(after.type);
  if (!before) plan.before.push_back(making_step(*driver, after));
  plan.after.push_back(step_of("network.apply", after));
  if (before && driver->port(*before) != driver->port(after))
    std::ranges::move(steps_of_users(records, after.id()), std::back_inserter(plan.after));
}

void store_network(resource_change& change) {
  auto wanted = network_after(change);
  auto before = find_network(change.records, wanted.id());
  put_shared(change.plan.commit, change.records, change.id.place(), network_record::from_bytes(change.stored()));
  add_host_steps(change.plan, change.with, change.records, change.creates() ? nullptr : &*before, wanted);
  if (change.request->getRecovers()) change.plan.before.clear(); // its undo would disconnect the network's users
  add_ovn_steps(change.plan,
                is_ovn(wanted) ? std::vector{wanted.id()} : ovn_dependents(change.records, change.id.place()));
  change.plan.admit = [drivers = change.with.network_drivers, wanted,
                       record = network_record::from_bytes(change.stored()),
                       adds = change.creates()](const snapshot& now) -> outcome<batch> {
    auto out = TRY(admit_beside(now, drivers, wanted));
    if (is_ovn(wanted))
      put_shared(out, now, {table::networks, wanted.id().key()},
                 with_config(record, TRY(admit_ovn_network(now, wanted))));
    TRY(check_dependents(now, *drivers(wanted.type), wanted));
    if (!adds) return out;
    auto within = TRY(admit_network(now, wanted.project));
    std::ranges::move(within.conditions, std::back_inserter(out.conditions));
    std::ranges::move(within.writes, std::back_inserter(out.writes));
    return out;
  };
}

outcome<void> apply_network_change(resource_change& change) {
  auto& plan = change.plan;
  plan.entity = "network/" + change.new_id.key();
  plan.resources = {{"networks", {change.new_id.url()}}};
  if (change.creates() || change.updates()) {
    store_network(change);
    return keep_firewall_share(change);
  }
  TRY(check_unused(change.records, id_before(change)));
  // A cluster member may lack the network, because an interface of its host has the name.
  if (auto here = find_network(change.records, id_before(change)))
    plan.after.push_back(step_of("network.remove", *here));
  if (ovn_network(change.records, id_before(change))) {
    erase_ovn_records(plan.commit, change.records, id_before(change));
    plan.after.push_back(ovn_sync_step({id_before(change), network_id::of_key(change.new_id.key())}));
  }
  if (!change.is(change_verb::RENAME)) {
    erase_shared(plan.commit, change.records, change.id.place());
    return {};
  }
  // The names of its tunnels follow its own.
  auto renamed = network_after(change);
  auto before = TRY(find_network(change.records, id_before(change)));
  auto* driver = TRY(driver_of(change.with.network_drivers, renamed.type));
  TRY(driver->complete(renamed, &before, all_networks(change.records, {}, before.id())));
  plan.after.push_back(step_of("network.apply", renamed));
  return {};
}

outcome<void> check_network_policy(const snapshot& records, const project_facts& in,
                                   capnp::DynamicStruct::Reader spec) {
  auto network = to_network(records, spec.as<schema::NetworkSpec>());
  if (in.name != "default" && !has_network(in.config, network.name, true))
    return fail(fault::forbidden,
                "Project \"" + in.name + "\" does not allow a network of that name (restricted.networks.access)");
  return is_ovn(network) ? check_granted(in.config, network, claims_of(records, network)) : outcome<void>{};
}

references references_of_network(expander& expand, std::string_view key, std::string_view bytes) {
  references out;
  auto config = config_in(network_record::from_bytes(bytes));
  for (auto& acl : acl_names(config)) out.both(network_tables().acls, in_project(network_id::of_key(key).project, acl));
  auto network = network_record::from_bytes(bytes).read([&](auto spec) { return to_network(expand.records(), spec); });
  if (auto uplink = uplink_name(network); !uplink.empty()) out.both(table::networks, in_project("default", uplink));
  for (auto& zone : zones_of_network(config)) {
    auto found = zone_key(expand.records(), zone);
    out.both(network_tables().zones, found.empty() ? in_project("default", zone) : found);
  }
  return out;
}

} // namespace

resource_hooks network_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkSpec>(),
          .post = capnp::Schema::from<schema::NetworksPost>(),
          .put = capnp::Schema::from<schema::NetworkPut>(),
          .example = R"({"name": "isolated0", "config": {"ipv4.address": "none", "ipv6.address": "none"}})",
          .validate_name = validate_network_name,
          .validate = validate_network,
          .policy = check_network_policy,
          .apply = apply_network_change,
          .names = references_of_network,
          .held = {network_tables().acls, network_tables().zones, table::networks},
          .blocks = true,
          .per_member = true,
          .etag_only_updates = true};
}

outcome<std::shared_ptr<saga>> plan_following(const services& with, const follow_record_of& request) {
  auto records = with.db.read();
  record_key place{table::networks, request.key};
  auto difference = difference_to_cluster(records, place);
  if (difference == own_difference::none)
    return fail(fault::precondition, "The network already matches the cluster's configuration");
  auto id = network_id::of_key(request.key);
  auto before = find_network(records, id);
  auto plan = std::make_shared<saga>(saga{"network." + verb_of(difference),
                                          "Applying the cluster's network configuration",
                                          internal_header(),
                                          {{"networks", {id.url()}}},
                                          "network/" + request.key});
  if (difference == own_difference::gone) {
    plan->commit = following_commit(records, place, std::nullopt);
    plan->after.push_back(step_of("network.remove", *before));
    return plan;
  }
  auto shared = *load<schema::NetworkSpec>(records, table::networks, request.key);
  auto wanted = shared.read([&](auto spec) { return to_network(records, spec); });
  wanted.config = config_to_follow(records, place);
  if (!before && id.project == "default")
    TRY(check_no_link(id.name, is_restored_here(records, place) ? &with : nullptr));
  auto* driver = TRY(driver_of(with.network_drivers, wanted.type));
  auto config = TRY(driver->complete(wanted, before ? &*before : nullptr, all_networks(records, {}, id)));
  auto own = with_own_keys(table::networks, shared, config);
  wanted.config = config_in(own);
  TRY(admit_beside(records, with.network_drivers, wanted));
  plan->commit = following_commit(records, place, std::string{own.bytes()});
  add_host_steps(*plan, with, records, before ? &*before : nullptr, wanted);
  if (!before && id.project == "default" && get_link(id.name))
    plan->before.clear(); // its undo would disconnect the network's users
  return plan;
}

managed_network network_of_step(const services& with, const saga_step& step) {
  auto args = arguments_of<mail::NetworkStep>(step);
  managed_network out{text(args->getType()), text(args->getNetwork()), {}, {}, text(args->getProject())};
  if (step.kind == "network.make") {
    out = {std::string{get(step.args, type_argument, "bridge")},
           std::string{get(step.args, name_argument)},
           step.args,
           {},
           std::string{get(step.args, project_argument, "default")}};
    std::erase_if(out.config, [](auto& entry) { return entry.first.starts_with('@'); });
  }
  out.dir = with.dir.networks + "/" + out.id().host_name();
  out.member = std::max(own_member(with.db.read()), first_member);
  return out;
}

} // namespace troupe
