#pragma once

#include "gateway/bus/place.hpp"
#include "gateway/rest/routes.hpp"

#include <string>

namespace troupe::on_bus {

/// What is known of one method: from the schema's annotations and from the table in methods.cpp.
struct method_facts {
  std::string name;               // "Instance.start"
  bool reads = false;             // changes nothing
  bool implied = false;           // no rule judges it
  bool waits = false;             // for the client or for an operation's end: not counted as work that is under way
  const route* same_as = nullptr; // what REST calls it: its `access` holds here. Null: only for who may do everything
  handler run = nullptr;          // null: of an interface that is no handle of a thing (Process, ByteStream, ...)
};

/// Null: there is no such method.
const method_facts* find_method(uint64_t interface_id, uint16_t ordinal);

/// By "Instance.start".
const method_facts* find_method(std::string_view name);

/// The resource kind of a call to one of the standard methods.
const resource_kind& kind_of_call(const call_ptr& c);

/// All interfaces that can be reached from Bus, Bus first.
const std::vector<capnp::InterfaceSchema>& interfaces();

/// "Instance"
std::string short_name(capnp::Schema schema);

// Handlers, one file per noun. `navigate` answers with handles of what is below: it needs no code per method.
kj::Promise<void> navigate(const call_ptr& c);
// restrict.cpp
kj::Promise<void> restrict_handle(const call_ptr& c);
kj::Promise<void> offers_of_handle(const call_ptr& c);
// server.cpp
kj::Promise<void> view_server(const call_ptr& c);
kj::Promise<void> update_server(const call_ptr& c);
kj::Promise<void> view_resources(const call_ptr& c);
kj::Promise<void> read_metrics(const call_ptr& c);
kj::Promise<void> describe(const call_ptr& c);
kj::Promise<void> list_sessions(const call_ptr& c);
// apply.cpp
kj::Promise<void> apply_document_(const call_ptr& c);
kj::Promise<void> plan_apply(const call_ptr& c);
kj::Promise<void> export_document_(const call_ptr& c);
kj::Promise<void> revert_event_(const call_ptr& c);
kj::Promise<void> plan_revert_(const call_ptr& c);
kj::Promise<void> list_documents(const call_ptr& c);
kj::Promise<void> view_document(const call_ptr& c);
kj::Promise<void> release_document(const call_ptr& c);
kj::Promise<void> revert_document(const call_ptr& c);
kj::Promise<void> erase_history_value(const call_ptr& c);
// binding.cpp
kj::Promise<void> identify_handle(const call_ptr& c);
kj::Promise<void> bind_handle(const call_ptr& c);
kj::Promise<void> list_ids(const call_ptr& c);
kj::Promise<void> locate_resource(const call_ptr& c);
// trash.cpp
kj::Promise<void> list_trash(const call_ptr& c);
kj::Promise<void> view_trash_entry(const call_ptr& c);
kj::Promise<void> restore_trash_entry(const call_ptr& c);
kj::Promise<void> delete_trash_entry(const call_ptr& c);
// dashboard.cpp
kj::Promise<void> view_overview(const call_ptr& c);
kj::Promise<void> list_backup_statuses(const call_ptr& c);
kj::Promise<void> view_host_usage(const call_ptr& c);
kj::Promise<void> view_instance_usage(const call_ptr& c);
// bearer_identities.cpp
kj::Promise<void> refuse_second_login(const call_ptr& c);
kj::Promise<void> create_bearer(const call_ptr& c);
kj::Promise<void> issue_bearer_token(const call_ptr& c);
kj::Promise<void> revoke_bearer_token(const call_ptr& c);
// actors.cpp
kj::Promise<void> list_actors(const call_ptr& c);
kj::Promise<void> open_trace(const call_ptr& c);
// resources.cpp: the standard methods of resource kinds
kj::Promise<void> list_resources(const call_ptr& c);
kj::Promise<void> create_resource(const call_ptr& c);
kj::Promise<void> view_resource(const call_ptr& c);
kj::Promise<void> update_resource(const call_ptr& c);
kj::Promise<void> rename_resource(const call_ptr& c);
kj::Promise<void> delete_resource(const call_ptr& c);
// projects.cpp
place project_at(const place& from, std::string name);
kj::Promise<void> get_project(const call_ptr& c);
kj::Promise<void> measure_project(const call_ptr& c);
kj::Promise<void> force_project_deletion(const call_ptr& c);
// cloud.cpp
kj::Promise<void> view_cloud_(const call_ptr& c);
kj::Promise<void> view_cloud_inventory(const call_ptr& c);
kj::Promise<void> plan_cloud(const call_ptr& c);
kj::Promise<void> forecast_cluster_loss(const call_ptr& c);
kj::Promise<void> change_cloud_(const call_ptr& c);
// cluster.cpp
kj::Promise<void> on_target(const call_ptr& c);
kj::Promise<void> view_cluster(const call_ptr& c);
kj::Promise<void> enter_cluster_(const call_ptr& c);
kj::Promise<void> invite_member_(const call_ptr& c);
kj::Promise<void> update_cluster_certificate(const call_ptr& c);
kj::Promise<void> view_cluster_health(const call_ptr& c);
kj::Promise<void> set_member_addresses(const call_ptr& c);
kj::Promise<void> back_up_cluster(const call_ptr& c);
kj::Promise<void> restore_cluster_backup(const call_ptr& c);
kj::Promise<void> fail_member_over(const call_ptr& c);
kj::Promise<void> explain_placement(const call_ptr& c);
kj::Promise<void> plan_cluster_rebalancing(const call_ptr& c);
kj::Promise<void> rebalance_cluster(const call_ptr& c);
kj::Promise<void> list_members(const call_ptr& c);
kj::Promise<void> view_member(const call_ptr& c);
kj::Promise<void> measure_member(const call_ptr& c);
kj::Promise<void> update_member(const call_ptr& c);
kj::Promise<void> rename_member(const call_ptr& c);
kj::Promise<void> remove_member(const call_ptr& c);
kj::Promise<void> evacuate_or_restore(const call_ptr& c);
kj::Promise<void> list_member_groups(const call_ptr& c);
kj::Promise<void> view_member_group(const call_ptr& c);
kj::Promise<void> create_member_group(const call_ptr& c);
kj::Promise<void> update_member_group(const call_ptr& c);
kj::Promise<void> rename_member_group(const call_ptr& c);
kj::Promise<void> delete_member_group(const call_ptr& c);
// sinks.cpp
kj::Promise<void> resend_dead_letters(const call_ptr& c);
kj::Promise<void> test_sink(const call_ptr& c);
kj::Promise<void> view_sink_state(const call_ptr& c);
kj::Promise<void> list_dead_letters(const call_ptr& c);
kj::Promise<void> forget_dead_letters(const call_ptr& c);
// jobs.cpp
kj::Promise<void> view_job_state(const call_ptr& c);
kj::Promise<void> start_job(const call_ptr& c);
kj::Promise<void> list_job_backups(const call_ptr& c);
kj::Promise<void> restore_job_backup(const call_ptr& c);
kj::Promise<void> delete_job_backup(const call_ptr& c);
kj::Promise<void> read_job_file(const call_ptr& c);
kj::Promise<void> list_job_files(const call_ptr& c);
kj::Promise<void> update_job_backup(const call_ptr& c);
kj::Promise<void> report_job_replicas(const call_ptr& c);
// certificates.cpp
kj::Promise<void> list_certificates(const call_ptr& c);
kj::Promise<void> view_certificate(const call_ptr& c);
kj::Promise<void> create_certificate(const call_ptr& c);
kj::Promise<void> invite_by_certificate(const call_ptr& c);
kj::Promise<void> update_certificate(const call_ptr& c);
kj::Promise<void> delete_certificate_(const call_ptr& c);
// warnings.cpp
kj::Promise<void> list_warnings(const call_ptr& c);
kj::Promise<void> view_warning(const call_ptr& c);
kj::Promise<void> update_warning(const call_ptr& c);
kj::Promise<void> delete_warning_(const call_ptr& c);
// identities.cpp
kj::Promise<void> list_identities(const call_ptr& c);
kj::Promise<void> view_identity(const call_ptr& c);
kj::Promise<void> current_identity(const call_ptr& c);
kj::Promise<void> create_identity(const call_ptr& c);
kj::Promise<void> invite_identity(const call_ptr& c);
kj::Promise<void> update_identity(const call_ptr& c);
kj::Promise<void> delete_identity(const call_ptr& c);
// permissions.cpp
kj::Promise<void> list_permissions(const call_ptr& c);
// operations.cpp
kj::Promise<void> list_operations(const call_ptr& c);
kj::Promise<void> view_operation(const call_ptr& c);
kj::Promise<void> wait_operation(const call_ptr& c);
kj::Promise<void> cancel_operation(const call_ptr& c);
// catalogs.cpp
kj::Promise<void> view_configuration_keys(const call_ptr& c);
kj::Promise<void> view_resource_kinds(const call_ptr& c);
kj::Promise<void> list_of_all_projects(const call_ptr& c);
kj::Promise<void> view_figures(const call_ptr& c);
kj::Promise<void> list_network_allocations(const call_ptr& c);
kj::Promise<void> list_image_catalog(const call_ptr& c);
// events.cpp
kj::Promise<void> get_all_events(const call_ptr& c);
kj::Promise<void> watch_resources(const call_ptr& c);
kj::Promise<void> join_workers(const call_ptr& c);
kj::Promise<void> search_events(const call_ptr& c);
kj::Promise<void> list_event_types(const call_ptr& c);
kj::Promise<void> subscribe_to_events(const call_ptr& c);
kj::Promise<void> follow_operation(const call_ptr& c);
kj::Promise<void> list_history(const call_ptr& c);
kj::Promise<void> list_durables_(const call_ptr& c);
kj::Promise<void> delete_durable_(const call_ptr& c);
// instances.cpp
kj::Promise<void> list_instances(const call_ptr& c);
kj::Promise<void> list_all_instances(const call_ptr& c);
kj::Promise<void> create_instance(const call_ptr& c);
kj::Promise<void> change_all_instances(const call_ptr& c);
kj::Promise<void> view_instance(const call_ptr& c);
kj::Promise<void> measure_instance(const call_ptr& c);
kj::Promise<void> update_instance(const call_ptr& c);
kj::Promise<void> rename_instance(const call_ptr& c);
kj::Promise<void> move_instance_(const call_ptr& c);
kj::Promise<void> rebuild_instance(const call_ptr& c);
kj::Promise<void> update_instance_image(const call_ptr& c);
kj::Promise<void> get_output(const call_ptr& c);
kj::Promise<void> delete_instance(const call_ptr& c);
kj::Promise<void> change_instance_state(const call_ptr& c);
kj::Promise<void> power_instance(const call_ptr& c);
// migrations.cpp
kj::Promise<void> receive_instance(const call_ptr& c); // a creation whose source is another server
kj::Promise<void> send_instance(const call_ptr& c);
kj::Promise<void> receive_volume(const call_ptr& c, const place& made);
kj::Promise<void> send_volume(const call_ptr& c);
// snapshots.cpp
kj::Promise<void> list_snapshots(const call_ptr& c);
kj::Promise<void> take_snapshot(const call_ptr& c);
kj::Promise<void> restore_snapshot(const call_ptr& c);
kj::Promise<void> rename_snapshot(const call_ptr& c);
kj::Promise<void> retention_of_snapshots(const call_ptr& c);
kj::Promise<void> prune_snapshots_(const call_ptr& c);
kj::Promise<void> update_snapshot(const call_ptr& c);
kj::Promise<void> delete_snapshot(const call_ptr& c);
// backups.cpp
kj::Promise<void> list_backups(const call_ptr& c);
kj::Promise<void> make_backup(const call_ptr& c);
kj::Promise<void> rename_backup(const call_ptr& c);
kj::Promise<void> delete_backup(const call_ptr& c);
kj::Promise<void> export_backup(const call_ptr& c);
kj::Promise<void> list_volume_backups(const call_ptr& c);
kj::Promise<void> back_up_volume_(const call_ptr& c);
kj::Promise<void> rename_volume_backup(const call_ptr& c);
kj::Promise<void> delete_volume_backup_(const call_ptr& c);
kj::Promise<void> export_volume_backup_(const call_ptr& c);
kj::Promise<void> stream_instance(const call_ptr& c);
kj::Promise<void> stream_volume(const call_ptr& c);
kj::Promise<void> import_volume(const call_ptr& c);
kj::Promise<void> import_instance(const call_ptr& c);
// exec.cpp
kj::Promise<void> exec_instance(const call_ptr& c);
kj::Promise<void> attach_to_operation(const call_ptr& c);
// console.cpp
kj::Promise<void> console_log(const call_ptr& c);
kj::Promise<void> clear_console_log(const call_ptr& c);
kj::Promise<void> sit_at_console(const call_ptr& c);
kj::Promise<void> sit_at_screen(const call_ptr& c);
kj::Promise<void> screenshot(const call_ptr& c);
kj::Promise<void> connect_sftp(const call_ptr& c);
// uefi_variables.cpp
kj::Promise<void> view_uefi_variables(const call_ptr& c);
kj::Promise<void> set_uefi_variables(const call_ptr& c);
// metadata.cpp
kj::Promise<void> view_metadata(const call_ptr& c);
kj::Promise<void> update_metadata(const call_ptr& c);
kj::Promise<void> list_templates(const call_ptr& c);
kj::Promise<void> read_template(const call_ptr& c);
kj::Promise<void> write_template(const call_ptr& c);
kj::Promise<void> delete_template(const call_ptr& c);
// logs.cpp
kj::Promise<void> list_logs(const call_ptr& c);
kj::Promise<void> read_log(const call_ptr& c);
kj::Promise<void> delete_log(const call_ptr& c);
kj::Promise<void> list_recordings(const call_ptr& c);
kj::Promise<void> read_recording(const call_ptr& c);
kj::Promise<void> delete_recording(const call_ptr& c);
// files.cpp
kj::Promise<void> view_file(const call_ptr& c);
kj::Promise<void> read_file(const call_ptr& c);
kj::Promise<void> write_file(const call_ptr& c);
kj::Promise<void> make_directory(const call_ptr& c);
kj::Promise<void> make_link(const call_ptr& c);
kj::Promise<void> remove_file(const call_ptr& c);
// images.cpp
kj::Promise<void> issue_image_secret(const call_ptr& c);
kj::Promise<void> list_images(const call_ptr& c);
kj::Promise<void> import_image_(const call_ptr& c);
kj::Promise<void> publish_instance(const call_ptr& c);
kj::Promise<void> copy_image_(const call_ptr& c);
kj::Promise<void> refresh_image_(const call_ptr& c);
kj::Promise<void> push_image_(const call_ptr& c);
kj::Promise<void> view_image(const call_ptr& c);
kj::Promise<void> update_image_(const call_ptr& c);
kj::Promise<void> delete_image_(const call_ptr& c);
kj::Promise<void> export_image(const call_ptr& c);
kj::Promise<void> list_aliases(const call_ptr& c);
kj::Promise<void> create_alias(const call_ptr& c);
kj::Promise<void> view_alias(const call_ptr& c);
kj::Promise<void> update_alias(const call_ptr& c);
kj::Promise<void> rename_alias(const call_ptr& c);
kj::Promise<void> delete_alias(const call_ptr& c);
// networks.cpp
kj::Promise<void> list_networks(const call_ptr& c);
kj::Promise<void> list_unmanaged_networks(const call_ptr& c);
kj::Promise<void> prepare_network(const call_ptr& c);
kj::Promise<void> abandon_network(const call_ptr& c);
kj::Promise<void> view_network(const call_ptr& c);
kj::Promise<void> network_leases(const call_ptr& c);
kj::Promise<void> network_state(const call_ptr& c);
// network_analysis.cpp
kj::Promise<void> explain_network_packet(const call_ptr& c);
kj::Promise<void> network_acl_log(const call_ptr& c);
kj::Promise<void> network_load_balancer_state(const call_ptr& c);
kj::Promise<void> diagnose_host_networks(const call_ptr& c);
kj::Promise<void> diagnose_instance_network(const call_ptr& c);
// pools.cpp
kj::Promise<void> list_pools(const call_ptr& c);
kj::Promise<void> create_pool(const call_ptr& c);
kj::Promise<void> prepare_pool(const call_ptr& c);
kj::Promise<void> abandon_pool(const call_ptr& c);
kj::Promise<void> view_pool(const call_ptr& c);
kj::Promise<void> update_pool(const call_ptr& c);
kj::Promise<void> delete_pool(const call_ptr& c);
kj::Promise<void> pool_resources(const call_ptr& c);
kj::Promise<void> list_volumes(const call_ptr& c);
kj::Promise<void> view_volume(const call_ptr& c);
kj::Promise<void> volume_state(const call_ptr& c);
// volumes.cpp
kj::Promise<void> create_volume_(const call_ptr& c);
kj::Promise<void> update_volume_(const call_ptr& c);
kj::Promise<void> move_volume_(const call_ptr& c);
kj::Promise<void> relocate_volume(const call_ptr& c);
kj::Promise<void> delete_volume_(const call_ptr& c);
kj::Promise<void> list_volume_snapshots(const call_ptr& c);
kj::Promise<void> take_volume_snapshot(const call_ptr& c);
kj::Promise<void> restore_volume(const call_ptr& c);
kj::Promise<void> rename_volume_snapshot(const call_ptr& c);
kj::Promise<void> update_volume_snapshot(const call_ptr& c);
kj::Promise<void> delete_volume_snapshot_(const call_ptr& c);

} // namespace troupe::on_bus
