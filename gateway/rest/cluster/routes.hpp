#pragma once

#include "gateway/cluster/management.hpp"
#include "gateway/rest/request.hpp"

namespace troupe {

cluster_management management_for(const rest_request& from);
/// Answers 200 or, with a location, 201; or with the error.
cluster_management::done reply_when_done(const rest_request& from, const std::string& location = {});
/// The same after the MEMBERS actor has committed it.
void reply_after_change(const rest_request& from, change_plan plan, const std::string& location = {});
/// The member or group that the client names; empty also where there is no cluster.
std::string named_target(const rest_request& from);

// cloud.cpp
void get_cloud(const rest_request&);
void post_cloud(const rest_request&);
void get_cloud_inventory(const rest_request&);
void get_what_if(const rest_request&);
void post_cloud_plan(const rest_request&);
// cluster.cpp
void get_cluster(const rest_request&);
void put_cluster(const rest_request&);
void put_cluster_certificate(const rest_request&);
void post_placement(const rest_request&);
void post_cluster_recovery(const rest_request&);
void get_cluster_health(const rest_request&);
void post_cluster_addresses(const rest_request&);
void get_cluster_backup(const rest_request&);
void post_cluster_restore(const rest_request&);
// rebalance.cpp
void get_rebalance(const rest_request&);
void post_rebalance(const rest_request&);
void get_member_load(const rest_request&);
// members.cpp
void get_members(const rest_request&);
void post_members(const rest_request&);
void get_member(const rest_request&);
void put_member(const rest_request&);
void post_member(const rest_request&);
void delete_member(const rest_request&);
void get_member_state(const rest_request&);
void post_member_state(const rest_request&);
void post_member_failover(const rest_request&);
// groups.cpp
void get_member_groups(const rest_request&);
void post_member_groups(const rest_request&);
void get_member_group(const rest_request&);
void put_member_group(const rest_request&);
void post_member_group(const rest_request&);
void delete_member_group(const rest_request&);
// internal.cpp: what servers ask of each other
void post_join(const rest_request&);
void get_peers(const rest_request&);
void post_farewell(const rest_request&);
void post_handover(const rest_request&);
void get_member_link(const rest_request&);
void get_member_bus(const rest_request&);
void get_log_position(const rest_request&);
void post_catch_up(const rest_request&);
void post_takeover(const rest_request&);
void get_image_part(const rest_request&);
// ../migration.cpp
void post_arrival(const rest_request&);

} // namespace troupe
