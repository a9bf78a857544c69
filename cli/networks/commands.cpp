#include "cli/networks/runs.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/resources/standard_commands.hpp"
#include "cli/resources/verbs.hpp"

namespace troupe {
namespace {

constexpr auto required = argument::kind::required_positional, omissible = argument::kind::positional;

constexpr argument of_network{"NETWORK", required, "name of the network, or REMOTE:NAME"};
constexpr argument of_acl{"ACL", required, "name of the ACL, or REMOTE:NAME"};
constexpr argument of_zone{"ZONE", required, "name of the zone, or REMOTE:NAME"};
constexpr argument listen_address{"NAME", required, "listen address"};
constexpr argument record_name{"NAME", required, "name of the record"};
constexpr argument direction{"DIRECTION", required, "ingress (to instances) or egress (from instances)", "",
                             "ingress egress"};
constexpr argument rule{
    "FIELDS", argument::kind::words,
    "KEY=VALUE: action, source, destination, protocol, source_port, destination_port, icmp_type, icmp_code, state"};
constexpr argument all_matches{"--force", argument::kind::flag, "remove all that match"};
constexpr argument protocol{"PROTOCOL", required, "tcp or udp"};
constexpr argument listen_ports{"LISTEN-PORTS", required, "ports and ranges, like 80,8000-8010"};
constexpr argument target_address{"TARGET-ADDRESS", required, "address in the network"};
constexpr argument target_ports{"TARGET-PORTS", omissible,
                                "one port, or as many as there are listen ports (default: the listen ports)"};
constexpr argument backend{"BACKEND", required, "name of the backend"};
constexpr argument entry_type{"TYPE", required, "A, AAAA, CNAME, MX, TXT, ..."};
constexpr argument entry_value{"VALUE", required, "data as in a zone file"};
constexpr argument report_format{"-f,--format", argument::kind::text, "text, json or yaml", "text", "text json yaml"};

constexpr argument acl_arguments[] = {of_acl};
constexpr argument rule_add_arguments[] = {of_acl, direction, rule, arg::description};
constexpr argument rule_remove_arguments[] = {of_acl, direction, rule, all_matches};
constexpr argument explain_arguments[] = {
    of_network,
    {"SOURCE", required, "IP address"},
    {"DESTINATION", required, "IP address"},
    {"PROTOCOL", required, "tcp, udp or icmp"},
    {"PORT", omissible, "destination port, or ICMP type (default: echo request)"},
    {"--source-port", argument::kind::text, "source port (default: an ephemeral one)"},
    {"--icmp-code", argument::kind::text, "ICMP code (default: 0)"},
    report_format};
constexpr argument set_arguments[] = {{"SET", required, "name of the address set, or REMOTE:NAME"},
                                      {"ADDRESSES", argument::kind::required_words, "addresses, subnets or ranges"}};
constexpr argument forward_port_arguments[] = {of_network,     listen_address, protocol,         listen_ports,
                                               target_address, target_ports,   arg::description, arg::member};
constexpr argument balancer_port_arguments[] = {of_network,
                                                listen_address,
                                                protocol,
                                                listen_ports,
                                                {"BACKENDS", required, "names of backends, separated by commas"},
                                                arg::description,
                                                arg::member};
constexpr argument port_remove_arguments[] = {of_network,
                                              listen_address,
                                              {protocol.name, omissible, protocol.help},
                                              {listen_ports.name, omissible, "as they were added"},
                                              all_matches,
                                              arg::member};
constexpr argument backend_add_arguments[] = {of_network,   listen_address,   backend,    target_address,
                                              target_ports, arg::description, arg::member};
constexpr argument backend_remove_arguments[] = {of_network, listen_address, backend, arg::member};
constexpr argument health_arguments[] = {of_network, listen_address, report_format};
constexpr argument peer_create_arguments[] = {of_network,
                                              {"NAME", required, "name of the peer"},
                                              {"TARGET", required, "the other network: NETWORK or PROJECT/NETWORK"},
                                              arg::settings,
                                              arg::description};
constexpr argument entry_add_arguments[] = {
    of_zone,
    record_name,
    entry_type,
    entry_value,
    {"--ttl", argument::kind::number, "time to live in seconds (default: 300)"}};
constexpr argument entry_remove_arguments[] = {of_zone, record_name, entry_type, entry_value};
constexpr argument doctor_arguments[] = {
    {"INSTANCE", omissible, "instance, or REMOTE: (default: all networks of the server)"},
    {"--network", argument::kind::text, "check only this network"},
    arg::member,
    report_format};

/// A command on one resource of this type.
template <resource_verb Do>
command on_resource(std::string_view type, const char* name, const char* summary, std::span<const argument> arguments,
                    const char* more = "") {
  return {
      name, summary, arguments, with<find_standard, Do>, more, usual_server::default_remote, find_resource_kind(type)};
}

} // namespace

std::vector<command> network_commands() {
  constexpr auto acl = "network_acl", set = "network_address_set", forward = "network_forward",
                 balancer = "network_load_balancer", record = "network_zone_record";
  return {
      {"network doctor", "Find out why instances have no network, and how to fix it", doctor_arguments,
       run_network_doctor, "The exit code is 1 if a check reports an error.\n"},
      on_resource<add_acl_rule>(
          acl, "network acl rule add", "Add a rule to an ACL", rule_add_arguments,
          "    troupe network acl rule add web ingress action=allow protocol=tcp destination_port=80,443\n"),
      on_resource<remove_acl_rules>(acl, "network acl rule remove", "Remove the rule that has these fields",
                                    rule_remove_arguments),
      on_resource<show_acl_log>(acl, "network acl show-log", "Show the packets that matched logged rules",
                                acl_arguments),
      on_resource<explain_acl_decision>("network", "network acl explain", "Show which rule decides a packet",
                                        explain_arguments,
                                        "    troupe network acl explain br0 192.0.2.7 10.0.0.5 tcp 443\n"),
      on_resource<add_set_addresses>(set, "network address-set add", "Add addresses to a set", set_arguments),
      on_resource<remove_set_addresses>(set, "network address-set remove", "Remove addresses from a set",
                                        set_arguments),
      on_resource<add_forward_port>(forward, "network forward port add", "Forward ports to an address",
                                    forward_port_arguments,
                                    "    troupe network forward port add br0 192.0.2.1 tcp 80,443 10.0.0.5\n"),
      on_resource<remove_listen_ports>(forward, "network forward port remove", "Stop forwarding ports",
                                       port_remove_arguments),
      on_resource<show_balancer_health>(balancer, "network load-balancer info", "Show the health of the backends",
                                        health_arguments),
      on_resource<add_balancer_backend>(balancer, "network load-balancer backend add", "Add a backend",
                                        backend_add_arguments),
      on_resource<remove_balancer_backend>(balancer, "network load-balancer backend remove", "Remove a backend",
                                           backend_remove_arguments),
      on_resource<add_balancer_port>(balancer, "network load-balancer port add", "Distribute ports among backends",
                                     balancer_port_arguments),
      on_resource<remove_listen_ports>(balancer, "network load-balancer port remove", "Stop distributing ports",
                                       port_remove_arguments),
      on_resource<create_peer>("network_peer", "network peer create", "Create a network peer", peer_create_arguments,
                               "Traffic flows once the other network has a peer that names this one.\n"),
      on_resource<add_record_entry>(record, "network zone record entry add", "Add an entry to a record",
                                    entry_add_arguments),
      on_resource<remove_record_entry>(record, "network zone record entry remove", "Remove an entry from a record",
                                       entry_remove_arguments),
  };
}

} // namespace troupe
