#include "gateway/bus/methods.hpp"

#include "actors/records/project_homes.hpp"

#include "gateway/bus/ask.hpp"
#include "gateway/bus/binding.hpp"
#include "gateway/rest/shared_collection.hpp"

#include <map>

namespace troupe::on_bus {
namespace {

constexpr uint64_t reads_id = 0xd3a7c01be5f64921, implied_id = 0xe94b80d12c7fa635,
                   kind_id = 0xb7e2a95c03d4f168; // annotations of bus.capnp

struct row {
  std::string_view name;
  std::string_view same_as; // the route that does the same over REST; empty: none
  handler run;
  bool waits = false;
};

const route& route_of(const call_ptr& c) {
  return *find_method(c->method.getContainingInterface().getProto().getId(), c->method.getOrdinal())->same_as;
}

// To a collection that the project may inherit from project default.
kj::Promise<void> navigate_home(const call_ptr& c) {
  auto home = home_of(c->with().db.read(), c->at.head->project, find_shared_collection(route_of(c))->what);
  if (home == c->at.head->project) return navigate(c);
  auto head = std::make_shared<header>(*c->at.head);
  c->at.through = std::exchange(head->project, std::move(home));
  c->at.head = std::move(head);
  return navigate(c);
}

constexpr row rows[] = {
    {"Handle.restrict", "GET /1.0", restrict_handle},
    {"Handle.offers", "GET /1.0", offers_of_handle},
    {"Handle.identify", "GET /1.0", identify_handle},
    {"Handle.bind", "GET /1.0", bind_handle},
    {"Bus.ids", "GET /1.0/ids", list_ids},
    {"Bus.locate", "GET /1.0/ids/{id}", locate_resource},
    {"Bus.trash", "GET /1.0/trash", list_trash},
    {"Bus.trashEntry", "GET /1.0/trash/{id}", navigate},
    {"TrashEntry.view", "GET /1.0/trash/{id}", view_trash_entry},
    {"TrashEntry.restore", "POST /1.0/trash/{id}/restore", restore_trash_entry},
    {"TrashEntry.delete", "DELETE /1.0/trash/{id}", delete_trash_entry},
    {"Bus.documents", "GET /1.0/documents", list_documents},
    {"Bus.document", "GET /1.0/documents/{name}", view_document},
    {"Bus.releaseDocument", "POST /1.0/documents/{name}/release", release_document},
    {"Bus.revertDocument", "POST /1.0/documents/{name}/revert", revert_document},
    {"Bus.eraseFromHistory", "POST /1.0/events/history/erase", erase_history_value},
    {"Bus.server", "GET /1.0", view_server},
    {"Bus.updateServer", "PUT /1.0", update_server},
    {"Bus.resources", "GET /1.0/resources", view_resources},
    {"Bus.projects", "GET /1.0/projects", list_resources},
    {"Bus.project", "GET /1.0/projects/{name}", get_project},
    {"Bus.describe", "GET /1.0", describe},
    {"Bus.actors", "GET /1.0/actors", list_actors},
    {"Bus.trace", "GET /1.0/actors/trace", open_trace},
    {"Bus.sessions", "", list_sessions},
    {"Bus.overview", "GET /1.0/overview", view_overview},
    {"Bus.usage", "GET /1.0/usage", view_host_usage},
    {"Instance.usage", "GET /1.0/instances/{name}/usage", view_instance_usage},
    {"Project.backupStatus", "GET /1.0/backup-status", list_backup_statuses},
    {"Bus.apply", "POST /1.0/apply", apply_document_},
    {"Bus.planApply", "POST /1.0/apply", plan_apply},
    {"Bus.exportDocument", "GET /1.0/apply/export", export_document_},
    {"Bus.revert", "POST /1.0/events/history/{event}/revert", revert_event_},
    {"Bus.planRevert", "POST /1.0/events/history/{event}/revert", plan_revert_},
    {"Identities.createBearer", "POST /1.0/auth/identities/bearer", create_bearer},
    {"Identity.issueToken", "POST /1.0/auth/identities/{method}/{id}/token", issue_bearer_token},
    {"Identity.revokeToken", "DELETE /1.0/auth/identities/{method}/{id}/token", revoke_bearer_token},
    {"Bus.allInstances", "GET /1.0/instances", list_all_instances},
    {"Bus.createProject", "POST /1.0/projects", create_resource},
    {"Bus.auth", "GET /1.0", navigate},
    {"Bus.metrics", "GET /1.0/metrics", read_metrics},
    {"Bus.sinks", "GET /1.0/sinks", list_resources},
    {"Bus.sink", "GET /1.0/sinks/{name}", navigate},
    {"Bus.createSink", "POST /1.0/sinks", create_resource},
    {"Sink.state", "GET /1.0/sinks/{name}/state", view_sink_state},
    {"Sink.deadLetters", "GET /1.0/sinks/{name}/dead-letters", list_dead_letters},
    {"Sink.deleteDeadLetters", "DELETE /1.0/sinks/{name}/dead-letters", forget_dead_letters},
    {"Sink.resendDeadLetters", "POST /1.0/sinks/{name}/dead-letters", resend_dead_letters},
    {"Sink.test", "POST /1.0/sinks/{name}/test", test_sink},
    {"BackupJob.state", "GET /1.0/backup-jobs/{name}/state", view_job_state},
    {"BackupJob.start", "POST /1.0/backup-jobs/{name}/state", start_job},
    {"BackupJob.backups", "GET /1.0/backup-jobs/{name}/backups", list_job_backups, true},
    {"BackupJob.restore", "POST /1.0/backup-jobs/{name}/backups/{backup}/restore", restore_job_backup},
    {"BackupJob.deleteBackup", "DELETE /1.0/backup-jobs/{name}/backups/{backup}", delete_job_backup},
    {"BackupJob.readFile", "GET /1.0/backup-jobs/{name}/backups/{backup}/files", read_job_file},
    {"BackupJob.listFiles", "GET /1.0/backup-jobs/{name}/backups/{backup}/entries", list_job_files, true},
    {"BackupJob.updateBackup", "PUT /1.0/backup-jobs/{name}/backups/{backup}", update_job_backup},
    {"ReplicationJobs.report", "POST /1.0/replica-reports", report_job_replicas},
    {"ReplicationJob.state", "GET /1.0/replication-jobs/{name}/state", view_job_state},
    {"ReplicationJob.start", "POST /1.0/replication-jobs/{name}/state", start_job},
    {"Auth.certificates", "GET /1.0/certificates", navigate},
    {"Certificates.list", "GET /1.0/certificates", list_certificates},
    {"Certificates.get", "GET /1.0/certificates/{fingerprint}", navigate},
    {"Certificates.create", "POST /1.0/certificates", create_certificate},
    {"Certificates.invite", "POST /1.0/certificates", invite_by_certificate},
    {"Certificate.view", "GET /1.0/certificates/{fingerprint}", view_certificate},
    {"Certificate.update", "PUT /1.0/certificates/{fingerprint}", update_certificate},
    {"Certificate.delete", "DELETE /1.0/certificates/{fingerprint}", delete_certificate_},
    {"Bus.warnings", "GET /1.0/warnings", list_warnings},
    {"Bus.warning", "GET /1.0/warnings/{id}", navigate},
    {"Warning.view", "GET /1.0/warnings/{id}", view_warning},
    {"Warning.update", "PUT /1.0/warnings/{id}", update_warning},
    {"Warning.delete", "DELETE /1.0/warnings/{id}", delete_warning_},
    {"Auth.identities", "GET /1.0/auth/identities", navigate},
    {"Auth.permissions", "GET /1.0/auth/permissions", list_permissions},
    {"Identities.list", "GET /1.0/auth/identities", list_identities},
    {"Identities.get", "GET /1.0/auth/identities/{method}/{id}", navigate},
    {"Identities.current", "GET /1.0/auth/identities/current", current_identity},
    {"Identities.create", "POST /1.0/auth/identities/tls", create_identity},
    {"Identities.invite", "POST /1.0/auth/identities/tls", invite_identity},
    {"Identity.view", "GET /1.0/auth/identities/{method}/{id}", view_identity},
    {"Identity.update", "PUT /1.0/auth/identities/{method}/{id}", update_identity},
    {"Identity.delete", "DELETE /1.0/auth/identities/{method}/{id}", delete_identity},
    {"Bus.on", "GET /1.0", on_target},
    {"Bus.cloud", "GET /1.0/cloud", navigate},
    {"Cloud.view", "GET /1.0/cloud", view_cloud_},
    {"Cloud.inventory", "GET /1.0/cloud/inventory", view_cloud_inventory},
    {"Cloud.plan", "POST /1.0/cloud/plan", plan_cloud},
    {"Cloud.change", "POST /1.0/cloud", change_cloud_},
    {"Bus.cluster", "GET /1.0/cluster/members", navigate},
    {"Cluster.view", "GET /1.0/cluster", view_cluster},
    {"Cluster.enter", "PUT /1.0/cluster", enter_cluster_},
    {"Cluster.updateCertificate", "PUT /1.0/cluster/certificate", update_cluster_certificate},
    {"Cluster.health", "GET /1.0/cluster/health", view_cluster_health},
    {"Cluster.whatIf", "GET /1.0/cluster/what-if", forecast_cluster_loss},
    {"Cluster.planRebalance", "GET /1.0/cluster/rebalance", plan_cluster_rebalancing},
    {"Cluster.rebalance", "POST /1.0/cluster/rebalance", rebalance_cluster},
    {"Cluster.setAddresses", "POST /1.0/cluster/addresses", set_member_addresses},
    {"Cluster.backup", "GET /1.0/cluster/backup", back_up_cluster},
    {"Cluster.restore", "POST /1.0/cluster/restore", restore_cluster_backup},
    {"Cluster.invite", "POST /1.0/cluster/members", invite_member_},
    {"Cluster.members", "GET /1.0/cluster/members", list_members},
    {"Cluster.member", "GET /1.0/cluster/members/{name}", navigate},
    {"Cluster.groups", "GET /1.0/cluster/groups", list_member_groups},
    {"Cluster.group", "GET /1.0/cluster/groups/{name}", navigate},
    {"Cluster.createGroup", "POST /1.0/cluster/groups", create_member_group},
    {"Member.view", "GET /1.0/cluster/members/{name}", view_member},
    {"Member.state", "GET /1.0/cluster/members/{name}/state", measure_member},
    {"Member.update", "PUT /1.0/cluster/members/{name}", update_member},
    {"Member.rename", "POST /1.0/cluster/members/{name}", rename_member},
    {"Member.remove", "DELETE /1.0/cluster/members/{name}", remove_member, true},
    {"Member.evacuate", "POST /1.0/cluster/members/{name}/state", evacuate_or_restore},
    {"Member.restore", "POST /1.0/cluster/members/{name}/state", evacuate_or_restore},
    {"Member.failover", "POST /1.0/cluster/members/{name}/failover", fail_member_over},
    {"MemberGroup.view", "GET /1.0/cluster/groups/{name}", view_member_group},
    {"MemberGroup.update", "PUT /1.0/cluster/groups/{name}", update_member_group},
    {"MemberGroup.rename", "POST /1.0/cluster/groups/{name}", rename_member_group},
    {"MemberGroup.delete", "DELETE /1.0/cluster/groups/{name}", delete_member_group},
    {"Instances.placement", "POST /1.0/cluster/placement", explain_placement},
    {"Instance.move", "POST /1.0/instances/{name}", move_instance_},
    {"Networks.prepare", "POST /1.0/networks", prepare_network},
    {"Network.abandon", "DELETE /1.0/networks/{name}", abandon_network},
    {"Pools.prepare", "POST /1.0/storage-pools", prepare_pool},
    {"Pool.abandon", "DELETE /1.0/storage-pools/{name}", abandon_pool},
    {"Project.on", "GET /1.0/projects/{name}", on_target},
    {"Project.state", "GET /1.0/projects/{name}/state", measure_project},
    {"Project.forceDelete", "DELETE /1.0/projects/{name}", force_project_deletion},
    {"Project.backupJob", "GET /1.0/backup-jobs/{name}/backups", navigate},
    {"Project.instances", "GET /1.0/instances", navigate},
    {"Project.operations", "GET /1.0/operations", navigate},
    {"Operations.list", "GET /1.0/operations", list_operations},
    {"Operations.get", "GET /1.0/operations/{id}", navigate},
    {"Operation.view", "GET /1.0/operations/{id}", view_operation},
    {"Operation.wait", "GET /1.0/operations/{id}/wait", wait_operation, true},
    {"Operation.plan", "GET /1.0", refuse_plan_of_run},
    {"Operation.cancel", "DELETE /1.0/operations/{id}", cancel_operation},
    {"Operation.attach", "POST /1.0/operations/{id}/attach", attach_to_operation},
    {"Operation.follow", "GET /1.0/events", follow_operation},
    {"Project.events", "GET /1.0/events", navigate},
    {"EventStream.subscribe", "GET /1.0/events", subscribe_to_events},
    {"EventStream.watch", "GET /1.0/events", watch_resources},
    {"EventStream.work", "GET /1.0/events", join_workers},
    {"EventStream.search", "GET /1.0/events/history", search_events},
    {"Bus.events", "GET /1.0/events", get_all_events},
    {"Bus.eventTypes", "GET /1.0/metadata/events", list_event_types},
    {"Bus.configurationKeys", "GET /1.0/metadata/configuration", view_configuration_keys},
    {"Bus.resourceKinds", "GET /1.0/metadata/resources", view_resource_kinds},
    {"Bus.login", "GET /1.0", refuse_second_login},
    {"Bus.listAll", "GET /1.0/storage-volumes", list_of_all_projects},
    {"Bus.figures", "GET /1.0/figures", view_figures},
    {"Project.networkAllocations", "GET /1.0/network-allocations", list_network_allocations},
    {"Project.imageCatalog", "GET /1.0/image-catalog", list_image_catalog},
    {"Image.secret", "POST /1.0/images/{fingerprint}/secret", issue_image_secret},
    {"EventStream.history", "GET /1.0/events/history", list_history},
    {"EventStream.durables", "GET /1.0/events/subscriptions", list_durables_},
    {"EventStream.deleteDurable", "DELETE /1.0/events/subscriptions/{name}", delete_durable_},
    {"Instances.list", "GET /1.0/instances", list_instances},
    {"Instances.get", "GET /1.0/instances/{name}", navigate},
    {"Instances.create", "POST /1.0/instances", create_instance},
    {"Instances.changeAll", "PUT /1.0/instances", change_all_instances},
    {"Instance.view", "GET /1.0/instances/{name}", view_instance},
    {"Instance.state", "GET /1.0/instances/{name}/state", measure_instance},
    {"Instance.update", "PUT /1.0/instances/{name}", update_instance},
    {"Instance.rename", "POST /1.0/instances/{name}", rename_instance},
    {"Instance.delete", "DELETE /1.0/instances/{name}", delete_instance},
    {"Instance.changeState", "PUT /1.0/instances/{name}/state", change_instance_state},
    {"Instance.start", "PUT /1.0/instances/{name}/state", power_instance},
    {"Instance.stop", "PUT /1.0/instances/{name}/state", power_instance},
    {"Instance.restart", "PUT /1.0/instances/{name}/state", power_instance},
    {"Instance.freeze", "PUT /1.0/instances/{name}/state", power_instance},
    {"Instance.unfreeze", "PUT /1.0/instances/{name}/state", power_instance},
    {"Instance.snapshots", "GET /1.0/instances/{name}/snapshots", list_snapshots},
    {"Instance.snapshot", "POST /1.0/instances/{name}/snapshots", take_snapshot},
    {"Instance.restore", "PUT /1.0/instances/{name}", restore_snapshot},
    {"Instance.renameSnapshot", "POST /1.0/instances/{name}/snapshots/{snapshot}", rename_snapshot},
    {"Instance.updateSnapshot", "PUT /1.0/instances/{name}/snapshots/{snapshot}", update_snapshot},
    {"Instance.deleteSnapshot", "DELETE /1.0/instances/{name}/snapshots/{snapshot}", delete_snapshot},
    {"Instance.rebuild", "POST /1.0/instances/{name}/rebuild", rebuild_instance},
    {"Instance.updateImage", "POST /1.0/instances/{name}/update", update_instance_image},
    {"Instance.output", "GET /1.0/instances/{name}/output", get_output},
    {"Instance.retention", "GET /1.0/instances/{name}/retention", retention_of_snapshots},
    {"Instance.prune", "POST /1.0/instances/{name}/retention", prune_snapshots_},
    {"Instance.backups", "GET /1.0/instances/{name}/backups", list_backups},
    {"Instance.backup", "POST /1.0/instances/{name}/backups", make_backup},
    {"Instance.export", "POST /1.0/instances/{name}/backups", stream_instance},
    {"Instance.renameBackup", "POST /1.0/instances/{name}/backups/{backup}", rename_backup},
    {"Instance.deleteBackup", "DELETE /1.0/instances/{name}/backups/{backup}", delete_backup},
    {"Instance.exportBackup", "GET /1.0/instances/{name}/backups/{backup}/export", export_backup},
    {"Instances.import", "POST /1.0/instances", import_instance},
    {"Images.publish", "POST /1.0/images", publish_instance},
    {"Instance.exec", "POST /1.0/instances/{name}/exec", exec_instance},
    {"Images.copy", "POST /1.0/images", copy_image_},
    {"Project.images", "GET /1.0/images", navigate_home},
    {"Project.pools", "GET /1.0/storage-pools", navigate},
    {"Instance.consoleLog", "GET /1.0/instances/{name}/console", console_log},
    {"Instance.clearConsoleLog", "DELETE /1.0/instances/{name}/console", clear_console_log},
    {"Instance.send", "POST /1.0/instances/{name}", send_instance},
    {"Instance.console", "POST /1.0/instances/{name}/console", sit_at_console},
    {"Instance.screen", "POST /1.0/instances/{name}/console", sit_at_screen},
    {"Instance.screenshot", "GET /1.0/instances/{name}/console", screenshot},
    {"Instance.uefiVariables", "GET /1.0/instances/{name}/uefi-vars", view_uefi_variables},
    {"Instance.setUefiVariables", "PUT /1.0/instances/{name}/uefi-vars", set_uefi_variables},
    {"Instance.metadata", "GET /1.0/instances/{name}/metadata", navigate},
    {"Metadata.view", "GET /1.0/instances/{name}/metadata", view_metadata},
    {"Metadata.update", "PUT /1.0/instances/{name}/metadata", update_metadata},
    {"Metadata.templates", "GET /1.0/instances/{name}/metadata/templates", list_templates},
    {"Metadata.readTemplate", "GET /1.0/instances/{name}/metadata/templates", read_template},
    {"Metadata.writeTemplate", "POST /1.0/instances/{name}/metadata/templates", write_template},
    {"Metadata.deleteTemplate", "DELETE /1.0/instances/{name}/metadata/templates", delete_template},
    {"Instance.deleteLog", "DELETE /1.0/instances/{name}/logs/{file}", delete_log},
    {"Instance.recordings", "GET /1.0/instances/{name}/logs/exec-output", list_recordings},
    {"Instance.readRecording", "GET /1.0/instances/{name}/logs/exec-output/{file}", read_recording},
    {"Instance.deleteRecording", "DELETE /1.0/instances/{name}/logs/exec-output/{file}", delete_recording},
    {"Instance.sftp", "GET /1.0/instances/{name}/sftp", connect_sftp},
    {"Instance.logs", "GET /1.0/instances/{name}/logs", list_logs},
    {"Instance.readLog", "GET /1.0/instances/{name}/logs/{file}", read_log},
    {"Instance.files", "GET /1.0/instances/{name}/files", navigate},
    {"Files.view", "GET /1.0/instances/{name}/files", view_file},
    {"Files.read", "GET /1.0/instances/{name}/files", read_file},
    {"Files.write", "POST /1.0/instances/{name}/files", write_file},
    {"Files.makeDirectory", "POST /1.0/instances/{name}/files", make_directory},
    {"Files.makeLink", "POST /1.0/instances/{name}/files", make_link},
    {"Files.remove", "DELETE /1.0/instances/{name}/files", remove_file},
    {"Images.list", "GET /1.0/images", list_images},
    {"Images.get", "GET /1.0/images/{fingerprint}", navigate},
    {"Images.import", "POST /1.0/images", import_image_},
    {"Images.aliases", "GET /1.0/images/aliases", list_aliases},
    {"Images.alias", "GET /1.0/images/aliases/{name...}", navigate},
    {"Images.createAlias", "POST /1.0/images/aliases", create_alias},
    {"Image.view", "GET /1.0/images/{fingerprint}", view_image},
    {"Image.update", "PUT /1.0/images/{fingerprint}", update_image_},
    {"Image.delete", "DELETE /1.0/images/{fingerprint}", delete_image_},
    {"Image.push", "POST /1.0/images/{fingerprint}/export", push_image_},
    {"Image.refresh", "POST /1.0/images/{fingerprint}/refresh", refresh_image_},
    {"Image.export", "GET /1.0/images/{fingerprint}/export", export_image},
    {"Alias.view", "GET /1.0/images/aliases/{name...}", view_alias},
    {"Alias.update", "PUT /1.0/images/aliases/{name...}", update_alias},
    {"Alias.rename", "POST /1.0/images/aliases/{name...}", rename_alias},
    {"Alias.delete", "DELETE /1.0/images/aliases/{name...}", delete_alias},
    {"Networks.list", "GET /1.0/networks", list_networks},
    {"Networks.unmanaged", "GET /1.0/networks", list_unmanaged_networks},
    {"Network.view", "GET /1.0/networks/{name}", view_network},
    {"Network.leases", "GET /1.0/networks/{name}/leases", network_leases},
    {"Network.state", "GET /1.0/networks/{name}/state", network_state},
    {"Network.explain", "GET /1.0/networks/{name}/acl-decision", explain_network_packet},
    {"NetworkAcl.log", "GET /1.0/network-acls/{name}/log", network_acl_log},
    {"NetworkLoadBalancer.state", "GET /1.0/networks/{name}/load-balancers/{address}/state",
     network_load_balancer_state},
    {"Bus.diagnoseNetworks", "GET /1.0/network-doctor", diagnose_host_networks},
    {"Instance.diagnoseNetwork", "GET /1.0/instances/{name}/network-doctor", diagnose_instance_network},
    {"Pools.list", "GET /1.0/storage-pools", list_pools},
    {"Pools.get", "GET /1.0/storage-pools/{name}", navigate},
    {"Pools.create", "POST /1.0/storage-pools", create_pool},
    {"Pool.view", "GET /1.0/storage-pools/{name}", view_pool},
    {"Pool.update", "PUT /1.0/storage-pools/{name}", update_pool},
    {"Pool.delete", "DELETE /1.0/storage-pools/{name}", delete_pool},
    {"Pool.resources", "GET /1.0/storage-pools/{name}/resources", pool_resources},
    {"Pool.volumes", "GET /1.0/storage-pools/{name}/volumes", list_volumes},
    {"Pool.volume", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}", navigate},
    {"Pool.createVolume", "POST /1.0/storage-pools/{name}/volumes", create_volume_},
    {"Pool.importVolume", "POST /1.0/storage-pools/{name}/volumes", import_volume},
    {"Volume.backups", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", list_volume_backups},
    {"Volume.backup", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", back_up_volume_},
    {"Volume.export", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", stream_volume},
    {"Volume.renameBackup", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}",
     rename_volume_backup},
    {"Volume.deleteBackup", "DELETE /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}",
     delete_volume_backup_},
    {"Volume.exportBackup", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}/export",
     export_volume_backup_},
    {"Volume.update", "PUT /1.0/storage-pools/{name}/volumes/{type}/{volume}", update_volume_},
    {"Volume.move", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}", move_volume_},
    {"Volume.relocate", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}", relocate_volume},
    {"Volume.send", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}", send_volume},
    {"Volume.delete", "DELETE /1.0/storage-pools/{name}/volumes/{type}/{volume}", delete_volume_},
    {"Volume.snapshots", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", list_volume_snapshots},
    {"Volume.snapshot", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", take_volume_snapshot},
    {"Volume.restore", "PUT /1.0/storage-pools/{name}/volumes/{type}/{volume}", restore_volume},
    {"Volume.renameSnapshot", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}",
     rename_volume_snapshot},
    {"Volume.updateSnapshot", "PUT /1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}",
     update_volume_snapshot},
    {"Volume.deleteSnapshot", "DELETE /1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}",
     delete_volume_snapshot_},
    {"Volume.view", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}", view_volume},
    {"Volume.state", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/state", volume_state},
    {"Volume.sftp", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/sftp", connect_sftp},
    {"Volume.files", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", navigate},
    {"VolumeFiles.view", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", view_file},
    {"VolumeFiles.read", "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", read_file},
    {"VolumeFiles.write", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", write_file},
    {"VolumeFiles.makeDirectory", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", make_directory},
    {"VolumeFiles.makeLink", "POST /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", make_link},
    {"VolumeFiles.remove", "DELETE /1.0/storage-pools/{name}/volumes/{type}/{volume}/files", remove_file},
};

// "GET /1.0/instances"
const route* find_route(std::string_view text) {
  auto space = text.find(' ');
  for (auto& each : routes())
    if (text.substr(0, space) == each.method && text.substr(space + 1) == each.pattern) return &each;
  return nullptr;
}

// The methods that $resource binds. A row above replaces the handler.
struct standard_method {
  std::string_view name, http_method;
  bool of_collection;
  handler run;
};
constexpr standard_method standard_methods[] = {{"list", "GET", true, list_resources},
                                                {"create", "POST", true, create_resource},
                                                {"get", "GET", false, navigate},
                                                {"view", "GET", false, view_resource},
                                                {"update", "PUT", false, update_resource},
                                                {"rename", "POST", false, rename_resource},
                                                {"delete", "DELETE", false, delete_resource}};

const resource_kind* annotated_kind(capnp::InterfaceSchema type) {
  for (auto note : type.getProto().getAnnotations())
    if (note.getId() == kind_id) return find_resource_kind(view(note.getValue().getText()));
  return nullptr;
}

void bind_to_kind(method_facts& facts, capnp::InterfaceSchema type, capnp::InterfaceSchema::Method method) {
  auto* kind = annotated_kind(type);
  auto standard = std::ranges::find(standard_methods, view(method.getProto().getName()), &standard_method::name);
  if (kind && standard != std::end(standard_methods)) {
    facts.same_as = find_route(std::string{standard->http_method} + ' ' +
                               std::string{standard->of_collection ? kind->collection() : kind->url});
    facts.run = standard->run;
    return;
  }
  // A method such as Project.profiles, which leads to the collection.
  auto results = method.getResultType().getFields();
  if (results.size() != 1 || !results[0].getType().isInterface()) return;
  if (auto* below = annotated_kind(results[0].getType().asInterface())) {
    facts.same_as = find_route("GET " + std::string{below->collection()});
    facts.run = below->is_outermost_in_project() ? navigate_home : navigate;
  }
}

using key = std::pair<uint64_t, uint16_t>;

struct index {
  std::map<key, method_facts> methods;
  std::vector<capnp::InterfaceSchema> found;

  void add(capnp::InterfaceSchema type) {
    for (auto& known : found)
      if (known.getProto().getId() == type.getProto().getId()) return;
    found.push_back(type);
    for (auto method : type.getMethods()) add(type, method);
    for (auto base : type.getSuperclasses()) add(base);
  }

  void add(capnp::InterfaceSchema type, capnp::InterfaceSchema::Method method) {
    method_facts facts;
    facts.name = short_name(type) + "." + method.getProto().getName().cStr();
    for (auto note : method.getProto().getAnnotations()) {
      facts.reads |= note.getId() == reads_id;
      facts.implied |= note.getId() == implied_id;
    }
    bind_to_kind(facts, type, method);
    for (auto& candidate : rows)
      if (candidate.name == facts.name) {
        facts.same_as = find_route(candidate.same_as);
        facts.run = candidate.run;
        facts.waits = candidate.waits;
      }
    for (auto field : method.getParamType().getFields()) facts.waits |= field.getType().isInterface();
    methods.emplace(key{type.getProto().getId(), method.getOrdinal()}, std::move(facts));
    for (auto fields : {method.getParamType().getFields(), method.getResultType().getFields()})
      for (auto field : fields) follow(field.getType());
  }

  void follow(capnp::Type type) {
    while (type.isList()) type = type.asList().getElementType();
    if (type.isInterface()) add(type.asInterface());
  }
};

const index& all() {
  static const index made = [] {
    index out;
    out.add(capnp::Schema::from<bus::Bus>());
    return out;
  }();
  return made;
}

} // namespace

const method_facts* find_method(uint64_t interface_id, uint16_t ordinal) {
  auto& methods = all().methods;
  auto at = methods.find({interface_id, ordinal});
  return at == methods.end() ? nullptr : &at->second;
}

const method_facts* find_method(std::string_view name) {
  for (auto& [key, facts] : all().methods)
    if (facts.name == name) return &facts;
  return nullptr;
}

const resource_kind& kind_of_call(const call_ptr& c) { return *route_of(c).kind; }

const std::vector<capnp::InterfaceSchema>& interfaces() { return all().found; }

std::string short_name(capnp::Schema schema) { return schema.getShortDisplayName().cStr(); }

// The handle of each capability that the method gives; the texts among the parameters are its names.
kj::Promise<void> navigate(const call_ptr& c) {
  auto where = c->at;
  auto params = c->context.getParams();
  for (auto field : params.getSchema().getFields())
    if (field.getType().isText()) where = where.below(text(params.get(field).as<capnp::Text>()));
  auto results = c->context.getResults();
  for (auto field : results.getSchema().getFields())
    if (field.getType().isInterface()) results.set(field, make_handle(field.getType().asInterface(), where));
  return kj::READY_NOW;
}

} // namespace troupe::on_bus
