#include "gateway/views/network_doctor.hpp"

#include "actors/config/instance_nics.hpp"
#include "actors/networks/bgp_service.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/project_shares.hpp"
#include "gateway/views/ovn_view.hpp"
#include "gateway/views/packet_path.hpp"
#include "messages/try.hpp"
#include "net/doctor/doctor.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

void add_findings(network_findings& to, const std::string& subject, const finding_list& found) {
  constexpr const char* words[] = {"ok", "warning", "error"};
  for (auto& one : found)
    to.push_back(message<schema::NetworkFinding>::make([&](schema::NetworkFinding::Builder out) {
      out.setSubject(subject);
      out.setCheck(one.check);
      out.setStatus(words[one.status]);
      out.setMessage(one.message);
      fill(out.initFix(count(one.fix)), one.fix);
    }));
}

outcome<network_setup> setup_here(const services& with, const network_id& id) {
  auto records = with.db.read();
  auto network = TRY(find_network(records, id, with.dir.networks));
  auto* driver = with.network_drivers(network.type);
  if (!driver) return fail(fault::unsupported, "Unknown network type \"" + network.type + '"');
  return read_setup(records, *driver, network);
}

void add_listener_findings(network_findings& to, const services& with, const network_setup& setup) {
  auto found = diagnose_listeners(with.db.read(), setup);
  if (!found) found = finding_list{{"forward", finding::error, found.error().message}};
  add_findings(to, url_of_in("networks", setup.network.project, setup.network.name), *found);
}

// The checks of the host send probes, and name its interfaces, firewalls and members.
outcome<void> add_tenants_findings(network_findings& to, const services& with, const principal& who,
                                   const network_id& id) {
  auto setup = TRY(setup_here(with, id));
  if (is_ovn(setup.network) && who.may("can_view", {"network", id.project, id.name}))
    add_listener_findings(to, with, setup);
  return {};
}

outcome<void> add_network_findings(network_findings& to, const services& with, const network_id& id) {
  auto setup = TRY(setup_here(with, id));
  add_findings(to, url_of_in("networks", id.project, id.name),
               is_ovn(setup.network)
                   ? diagnose_ovn(TRY(ovn_diagnosis_of(with, setup.network)))
                   : with.network_drivers(setup.network.type)->diagnose(setup, firewall_name(with.dir, id)));
  add_listener_findings(to, with, setup);
  return {};
}

finding_list diagnose_bgp(const services& with) {
  auto server = read_bgp_server(with.db.read());
  if (server && !*server) return {};
  auto states = server.and_then([&](auto&) { return bgp_session_states(bgp_service.dir_in(with.dir)); });
  if (!states) return {{"bgp", finding::error, states.error().message, {"lxc warning list"}}};
  finding_list out;
  for (auto& [peer, state] : *states)
    out.push_back({"bgp", state.starts_with("Established") ? finding::ok : finding::error,
                   "The session with " + peer + " is " + state});
  return out;
}

bool has_dhcp_lease(const services& with, const managed_network& network, const std::string& hwaddr) {
  auto* service = with.network_drivers(network.type)->service();
  auto leases = service ? service->leases(network).value_or(std::vector<dhcp_lease>{}) : std::vector<dhcp_lease>{};
  return std::ranges::count(leases, lower(hwaddr), &dhcp_lease::hwaddr) > 0;
}

finding_list diagnose_ovn_nic(const services& with, const network_setup& setup, const std::string& instance,
                              const nic_facts& nic, diagnosed_nic checked) {
  auto key = instance + '/' + nic.device;
  auto ports = ports_of(with.db.read(), setup.network.id(), instance + '/');
  checked.allowed = ports[key].addresses;
  auto out = diagnose_nic(checked);
  if (nic.kind == nic_kind::ovn)
    out.push_back(
        diagnose_ovn_port(nic.name, nic.host_name, ovn_names{ovn_owner(with.db.read()), setup.network.id()}.port(key)));
  std::ranges::move(recent_denials(with, setup.network, checked.allowed), std::back_inserter(out));
  return out;
}

} // namespace

outcome<network_findings> diagnose_networks(const services& with, const std::string& project, const std::string& name) {
  network_findings out;
  if (!name.empty())
    return add_network_findings(out, with, {home_of(with.db.read(), project, feature::networks), name}).map([&] {
      return out;
    });
  for (auto networks = all_networks(with.db.read()); auto& network : networks)
    if (auto added = add_network_findings(out, with, network.id()); !added && added.error().code != fault::not_found)
      return tl::unexpected{added.error()};
  add_findings(out, "/1.0", diagnose_bgp(with));
  return out;
}

outcome<network_findings> diagnose_instance(const services& with, const principal& who, const std::string& project,
                                            const std::string& name) {
  auto spec = own_instance(with.db.read(), in_project(project, name));
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto status = load<schema::InstanceStatus>(with.db.read(), table::statuses, in_project(project, name))
                    .value_or(status_record{});
  auto nics = status.read([](auto it) { return nics_of({to_map(it.getConfig()), to_map(it.getDevices())}); });
  auto leader = status.read([](auto it) { return it.getMonitor() > 0 ? it.getLeader() : 0; });
  bool is_vm = spec->read([](auto it) { return it.getType(); }) == schema::InstanceType::VIRTUAL_MACHINE;
  auto url = url_of_in("instances", project, name),
       arguments = name + (project == "default" ? "" : " --project " + project);
  network_findings out;
  if (leader == 0)
    add_findings(out, url, {{"nic", finding::error, "The instance is not running", {"troupe start " + arguments}}});
  else if (nics.empty())
    add_findings(out, url,
                 {{"nic", finding::error, "The instance has no NIC", {"troupe network attach NETWORK " + arguments}}});
  if (leader == 0) return out;
  std::set<network_id> networks;
  for (auto& nic : nics) {
    auto setup = setup_here(with, network_of_nic(with.db.read(), project, nic.config));
    bool on_ovn = setup && is_ovn(setup->network), on_bridge = setup && nic.kind == nic_kind::bridged;
    if (on_bridge || on_ovn) networks.insert(setup->network.id());
    if (on_ovn) {
      add_findings(out, url,
                   diagnose_ovn_nic(with, *setup, in_project(project, name), nic,
                                    {link_of(nic, {}), arguments, is_vm ? 0 : leader, &*setup, true}));
      continue;
    }
    add_findings(out, url,
                 diagnose_nic({link_of(nic, {}), arguments, is_vm ? 0 : leader, on_bridge ? &*setup : nullptr,
                               is_vm && on_bridge && has_dhcp_lease(with, setup->network, nic.hwaddr)}));
  }
  for (auto& id : networks)
    TRY(is_tenant(who) ? add_tenants_findings(out, with, who, id) : add_network_findings(out, with, id));
  return out;
}

} // namespace troupe
