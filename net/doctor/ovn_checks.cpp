#include "net/doctor/ovn_checks.hpp"

#include "messages/try.hpp"
#include "net/doctor/doctor.hpp"
#include "net/links.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

ovsdb_row first_row(const ovsdb_rows& rows) { return rows.empty() ? ovsdb_row{} : rows.begin()->second; }

outcome<std::vector<ovsdb_rows>> select_in(const char* title, const ovsdb_endpoint& endpoint,
                                           std::initializer_list<ovsdb_query> queries) {
  return ovsdb_select(endpoint, queries).map_error([&](const error& why) {
    return error{why.code, std::string{"Cannot reach "} + title + " at " + why.message};
  });
}

struct southbound_facts {
  ovsdb_rows chassis, encapsulations;
  std::string gateway; // its host name
};

outcome<southbound_facts> read_southbound(const ovn_names& names, const southbound_lookup& southbound,
                                          const ovsdb_row& vswitch_root) {
  auto endpoint = TRY(southbound(vswitch_root.at("external_ids", "ovn-remote")));
  auto rows = TRY(select_in("OVN's southbound database", endpoint,
                            {{southbound::chassis},
                             {southbound::port_binding, "logical_port", names.gateway_port()},
                             {southbound::encapsulation}}));
  auto bound = rows[0].find(first_row(rows[1]).text("chassis"));
  return southbound_facts{rows[0], rows[2], bound == rows[0].end() ? "" : bound->second.text("hostname")};
}

class ovn_doctor {
public:
  explicit ovn_doctor(const ovn_diagnosis& it) : it_{it} {}

  finding_list run() && {
    check_northbound();
    if (auto done = check_host(); !done)
      out_.push_back(
          {"chassis", finding::error, done.error().message, {"systemctl status openvswitch-switch ovn-host"}});
    return std::move(out_);
  }

private:
  void add(const char* check, bool is_good, std::string good, std::string bad, std::vector<std::string> fix = {}) {
    out_.push_back(is_good ? finding{check, finding::ok, std::move(good)}
                           : finding{check, finding::error, std::move(bad), std::move(fix)});
  }

  void check_northbound() {
    auto rows =
        select_in("OVN's northbound database", it_.northbound,
                  {{northbound::global}, {northbound::logical_switch, "name", it_.setup.names().inner_switch()}});
    if (!rows)
      return out_.push_back(
          {"ovn", finding::error, rows.error().message, {"troupe config get network.ovn.northbound_connection"}});
    add("ovn", !rows->at(1).empty(), "The northbound database has the network as " + it_.setup.names().inner_switch(),
        "The northbound database lacks the network", {"lxc warning list"});
    auto global = first_row(rows->at(0));
    if (auto behind = global.number("nb_cfg") - global.number("sb_cfg"); behind > 0)
      out_.push_back({"ovn",
                      finding::warning,
                      "ovn-northd has not processed the last " + std::to_string(behind) + " changes",
                      {"systemctl status ovn-northd"}});
  }

  outcome<void> check_host() {
    auto rows = TRY(
        select_in("Open vSwitch", vswitch_endpoint(),
                  {{vswitch::root}, {vswitch::bridge, "name", it_.integration_bridge}, {vswitch::interface_status}}));
    root_ = first_row(rows[0]);
    if (rows[1].empty())
      return fail(fault::not_found,
                  "Open vSwitch has no bridge " + it_.integration_bridge + "; ovn-controller creates it");
    southbound_ = TRY(read_southbound(it_.setup.names(), it_.southbound, root_));
    auto name = root_.at("external_ids", "system-id");
    if (!is_registered(name))
      return fail(fault::not_found, "ovn-controller has not registered the chassis \"" + name + '"');
    out_.push_back({"chassis", finding::ok, "This host is the chassis " + name});
    check_mtu();
    for (auto& [member, chassis] : it_.other_chassis) check_tunnel(member, chassis, rows[2]);
    if (it_.setup.uplink) check_gateway();
    return {};
  }

  bool is_registered(const std::string& chassis) const {
    return std::ranges::any_of(southbound_.chassis, [&](auto& row) { return row.second.text("name") == chassis; });
  }

  void check_mtu() {
    auto own = cidrs_of(words_of(root_.at("external_ids", "ovn-encap-ip")));
    if (own.empty() || it_.other_chassis.empty()) return;
    int needed =
        parse_number<int>(get(it_.setup.network.config, "bridge.mtu")).value_or(0) + tunnel_overhead(own.front());
    for (auto& link : list_links().value_or(std::vector<link_facts>{}))
      if (link.mtu < needed && std::ranges::count(link.addresses, ip_text(own.front()), &link_address::address) > 0)
        out_.push_back({"mtu", finding::error,
                        "The tunnels need an MTU of " + std::to_string(needed) + ", but " + link.name + " has " +
                            std::to_string(link.mtu)});
  }

  // OVN runs BFD only on the tunnels to and from gateways.
  void check_tunnel(const std::string& member, const std::string& chassis, const ovsdb_rows& interfaces) {
    auto fail_with = [&](const std::string& why, std::vector<std::string> fix = {}) {
      out_.push_back({"tunnel", finding::error, why, std::move(fix)});
    };
    if (!is_registered(chassis))
      return fail_with("Member " + member + " is no chassis of OVN", {"troupe network doctor --target " + member});
    auto addresses = addresses_of_chassis(chassis);
    auto tunnel = std::ranges::find_if(
        interfaces, [&](auto& row) { return addresses.contains(row.second.at("options", "remote_ip")); });
    if (tunnel == interfaces.end()) return fail_with("ovn-controller has created no tunnel to " + member);
    auto& row = tunnel->second;
    auto title = "The tunnel to " + member + " at " + row.at("options", "remote_ip"),
         state = row.at("bfd_status", "state");
    if (!row.text("error").empty()) return fail_with(title + " has failed: " + row.text("error"));
    if (!state.empty() && state != "up")
      return fail_with(title + " carries no packets; it needs UDP port 6081 in both directions");
    out_.push_back({"tunnel", finding::ok, title + (state.empty() ? " exists" : " is up")});
  }

  std::set<std::string> addresses_of_chassis(const std::string& chassis) const {
    std::set<std::string> out;
    for (auto& [uuid, row] : southbound_.encapsulations)
      if (row.text("chassis_name") == chassis) out.insert(row.text("ip"));
    return out;
  }

  void check_gateway() {
    auto& uplink = *it_.setup.uplink;
    if (it_.uplink) out_.push_back(diagnose_parent(uplink_parent(*it_.uplink)));
    if (it_.uplink) out_.back().check = "gateway";
    for (auto& family : ovn_families(it_.setup.network))
      if (!family.outer_address)
        out_.push_back({"gateway", finding::warning,
                        "The router has no " + family_word(family.family) + " address on uplink " + uplink.name});
    add("gateway", !southbound_.gateway.empty(),
        "The gateway to " + uplink.name + " is " + southbound_.gateway +
            " (candidates: " + std::to_string(it_.setup.gateways.size()) + ')',
        it_.setup.gateways.empty() ? "Uplink " + uplink.name + " works on no member that may be a gateway"
                                   : "No chassis has taken the gateway",
        {"lxc warning list"});
  }

  const ovn_diagnosis& it_;
  ovsdb_row root_;
  southbound_facts southbound_;
  finding_list out_;
};

} // namespace

finding_list diagnose_ovn(const ovn_diagnosis& it) { return ovn_doctor{it}.run(); }

finding diagnose_ovn_port(const std::string& nic_name, const std::string& host_name, const std::string& port) {
  auto failed = [&](const std::string& why) {
    return finding{"chassis", finding::error, "NIC " + nic_name + ": " + why, {"lxc warning list"}};
  };
  auto rows = select_in("Open vSwitch", vswitch_endpoint(), {{vswitch::interface_status, "name", host_name}});
  if (!rows) return failed(rows.error().message);
  auto row = first_row(rows->front());
  if (row.at("external_ids", "iface-id") != port)
    return failed("its host interface " + host_name + " is not a port of Open vSwitch");
  if (!row.text("error").empty()) return failed(row.text("error"));
  if (row.at("external_ids", "ovn-installed") != "true") return failed("ovn-controller has not bound the port " + port);
  return {"chassis", finding::ok, "NIC " + nic_name + " is bound to the port " + port};
}

outcome<std::string> active_gateway(const ovn_names& names, const southbound_lookup& southbound) {
  auto rows = TRY(select_in("Open vSwitch", vswitch_endpoint(), {{vswitch::root}}));
  return TRY(read_southbound(names, southbound, first_row(rows[0]))).gateway;
}

} // namespace troupe
