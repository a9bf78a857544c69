#pragma once

#include "net/ovsdb/rows.hpp"

namespace troupe {

// The tables and columns that Troupe uses. All of them exist in OVN 22.03 and Open vSwitch 2.17.

// clang-format off
namespace northbound {
inline constexpr ovsdb_table tables[] = {
    {.name = "NB_Global", .numbers = "nb_cfg sb_cfg"},
    {.name = "Logical_Switch", .texts = "name", .references = "ports load_balancer dns_records qos_rules", .maps = "external_ids"},
    {.name = "Logical_Switch_Port", .texts = "name type", .text_sets = "addresses port_security parent_name",
     .number_sets = "tag_request", .flag_sets = "enabled", .references = "dhcpv4_options dhcpv6_options",
     .maps = "options external_ids"},
    {.name = "Logical_Router", .texts = "name", .flag_sets = "enabled",
     .references = "ports static_routes policies nat load_balancer", .maps = "options external_ids"},
    {.name = "Logical_Router_Port", .texts = "name mac", .text_sets = "networks peer", .flag_sets = "enabled",
     .references = "ha_chassis_group", .maps = "options ipv6_ra_configs external_ids"},
    {.name = "Logical_Router_Static_Route", .texts = "ip_prefix nexthop", .text_sets = "output_port", .maps = "external_ids"},
    {.name = "Logical_Router_Policy", .texts = "match action", .numbers = "priority", .maps = "external_ids"},
    {.name = "NAT", .texts = "type external_ip logical_ip", .maps = "options external_ids"},
    {.name = "HA_Chassis_Group", .texts = "name", .references = "ha_chassis", .maps = "external_ids"},
    {.name = "HA_Chassis", .texts = "chassis_name", .numbers = "priority", .maps = "external_ids"},
    {.name = "DHCP_Options", .texts = "cidr", .maps = "options external_ids"},
    {.name = "DNS", .maps = "records external_ids"},
    {.name = "Port_Group", .texts = "name", .references = "ports acls", .maps = "external_ids"},
    {.name = "Address_Set", .texts = "name", .text_sets = "addresses", .maps = "external_ids"},
    {.name = "ACL", .texts = "direction match action", .numbers = "priority", .flags = "log", .text_sets = "name meter",
     .maps = "options external_ids"},
    {.name = "Meter", .texts = "name unit", .references = "bands", .maps = "external_ids"},
    {.name = "Meter_Band", .texts = "action", .numbers = "rate burst_size", .maps = "external_ids"},
    {.name = "Load_Balancer", .texts = "name", .text_sets = "protocol", .references = "health_check",
     .maps = "vips ip_port_mappings options external_ids"},
    {.name = "Load_Balancer_Health_Check", .texts = "vip", .maps = "options external_ids"},
    {.name = "QoS", .texts = "direction match", .numbers = "priority", .maps = "bandwidth external_ids",
     .number_maps = "bandwidth"},
};
inline constexpr const ovsdb_table &global = tables[0], &logical_switch = tables[1], &switch_port = tables[2],
    &router = tables[3], &router_port = tables[4], &route = tables[5], &policy = tables[6], &nat = tables[7],
    &chassis_group = tables[8], &chassis = tables[9], &dhcp_options = tables[10], &dns = tables[11],
    &port_group = tables[12], &address_set = tables[13], &acl = tables[14], &meter = tables[15],
    &meter_band = tables[16], &load_balancer = tables[17], &health_check = tables[18], &qos = tables[19];

/// Enough to see how far the writer and ovn-northd have come.
inline constexpr ovsdb_table progress_tables[] = {global, {.name = "Logical_Switch", .maps = "external_ids"}};
} // namespace northbound

namespace southbound {
inline constexpr ovsdb_table tables[] = {
    {.name = "Chassis", .texts = "name hostname"},
    {.name = "Port_Binding", .texts = "logical_port", .references = "chassis"},
    {.name = "Service_Monitor", .texts = "logical_port ip", .numbers = "port", .text_sets = "protocol status"},
};
inline constexpr const ovsdb_table &chassis = tables[0], &port_binding = tables[1], &service_monitor = tables[2];
/// For diagnoses.
inline constexpr ovsdb_table encapsulation{.name = "Encap", .texts = "chassis_name ip"};
} // namespace southbound

namespace vswitch {
inline constexpr ovsdb_table tables[] = {
    {.name = "Open_vSwitch", .numbers = "cur_cfg next_cfg", .references = "bridges", .maps = "external_ids", .shares_maps = true},
    {.name = "Bridge", .texts = "name datapath_type", .references = "ports", .maps = "external_ids", .shares_maps = true},
    {.name = "Port", .texts = "name", .references = "interfaces", .maps = "external_ids", .shares_maps = true},
    {.name = "Interface", .texts = "name type", .maps = "external_ids", .shares_maps = true},
};
inline constexpr const ovsdb_table &root = tables[0], &bridge = tables[1], &port = tables[2], &interface = tables[3];
/// For diagnoses.
inline constexpr ovsdb_table interface_status{.name = "Interface", .texts = "name type", .text_sets = "error",
                                              .maps = "options bfd_status external_ids"};
} // namespace vswitch
// clang-format on

} // namespace troupe
