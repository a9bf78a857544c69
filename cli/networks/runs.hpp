#pragma once

#include "cli/resources/resource.hpp"

namespace troupe {

// Lists in ACLs, address sets, forwards, load balancers and zone records (run_lists.cpp).
outcome<void> add_acl_rule(const resource& acl, const invocation& call);
outcome<void> remove_acl_rules(const resource& acl, const invocation& call);
outcome<void> add_set_addresses(const resource& set, const invocation& call);
outcome<void> remove_set_addresses(const resource& set, const invocation& call);
outcome<void> add_forward_port(const resource& forward, const invocation& call);
outcome<void> add_balancer_port(const resource& balancer, const invocation& call);
outcome<void> remove_listen_ports(const resource& listener, const invocation& call);
outcome<void> add_balancer_backend(const resource& balancer, const invocation& call);
outcome<void> remove_balancer_backend(const resource& balancer, const invocation& call);
outcome<void> add_record_entry(const resource& record, const invocation& call);
outcome<void> remove_record_entry(const resource& record, const invocation& call);

// run_peers.cpp
outcome<void> create_peer(const resource& peer, const invocation& call);

// Commands that only read (run_reports.cpp).
outcome<void> show_acl_log(const resource& acl, const invocation& call);
outcome<void> explain_acl_decision(const resource& network, const invocation& call);
outcome<void> show_balancer_health(const resource& balancer, const invocation& call);
outcome<void> run_network_doctor(const invocation& call);

} // namespace troupe
