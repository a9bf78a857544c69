#include "gateway/rest/routes.hpp"

#include "actors/records/project_shares.hpp"
#include "gateway/rest/apply.hpp"
#include "gateway/rest/bearer_identities.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/rest/dashboard.hpp"
#include "gateway/rest/ids.hpp"
#include "gateway/rest/jobs.hpp"
#include "gateway/rest/needs.hpp"
#include "gateway/rest/overviews.hpp"
#include "gateway/rest/page_routes.hpp"
#include "gateway/rest/resources.hpp"
#include "gateway/rest/trash.hpp"
#include "gateway/rest/volume_snapshots.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

// The order does not matter but for "{x...}", which comes after what is more special. The standard routes of resource
// kinds are derived (resources.cpp); a row for one of them replaces its handler.
constexpr route own_routes[] = {
    {"GET", "/", access::open, get_root},
    {"GET", "/ui", access::open, get_web_file},
    {"GET", "/ui/{path...}", access::open, get_web_file},
    {"GET", "/1.0", access::open, get_server},
    {"PUT", "/1.0", access::admin, put_server},
    {"PATCH", "/1.0", access::admin, patch_server},
    {"GET", "/1.0/resources", access::project, get_resources},
    {"GET", "/1.0/metrics", access::metrics, get_metrics},
    {"GET", "/1.0/overview", access::trusted, get_overview},
    {"GET", "/1.0/usage", access::admin, get_host_usage},
    {"GET", "/1.0/backup-status", access::project, get_backup_status},
    {"POST", "/1.0/apply", access::project, post_apply},
    {"GET", "/1.0/apply/export", access::project, get_apply_export},
    {"GET", "/1.0/documents", access::project, get_documents},
    {"GET", "/1.0/documents/{name}", access::project, get_document},
    {"POST", "/1.0/documents/{name}/release", access::project, post_document_release},
    {"POST", "/1.0/documents/{name}/revert", access::project, post_document_revert},
    {"GET", "/1.0/ids", access::project, get_ids},
    {"GET", "/1.0/ids/{id}", access::trusted, get_id},
    {"GET", "/1.0/trash", access::project, get_trash},
    {"GET", "/1.0/trash/{id}", access::trusted, get_trash_entry},
    {"DELETE", "/1.0/trash/{id}", access::trusted, delete_trash_entry},
    {"POST", "/1.0/trash/{id}/restore", access::trusted, post_trash_restore},
    {"GET", "/1.0/actors", access::admin, get_actors},
    {"GET", "/1.0/actors/trace", access::admin, trace_websocket},
    {"GET", "/1.0/figures", access::trusted, figures_websocket},
    {"GET", "/1.0/metadata/configuration", access::trusted, get_configuration_keys},
    {"GET", "/1.0/metadata/resources", access::trusted, get_resource_kinds},
    {"GET", "/1.0/metadata/events", access::trusted, get_event_types},
    {"GET", "/1.0/projects/{name}/state", access::trusted, get_project_state},
    {"GET", "/1.0/certificates", access::trusted, get_certificates},
    {"POST", "/1.0/certificates", access::open, post_certificates, false, starts::other},
    {"GET", "/1.0/certificates/{fingerprint}", access::trusted, get_certificate},
    {"PUT", "/1.0/certificates/{fingerprint}", access::trusted, put_certificate},
    {"PATCH", "/1.0/certificates/{fingerprint}", access::trusted, patch_certificate},
    {"DELETE", "/1.0/certificates/{fingerprint}", access::admin, delete_certificate},
    {"GET", "/1.0/auth/identities", access::admin, get_identities},
    {"GET", "/1.0/auth/identities/current", access::trusted, get_current_identity},
    {"POST", "/1.0/auth/identities/tls", access::open, post_tls_identities, false, starts::other},
    {"POST", "/1.0/auth/identities/bearer", access::admin, post_bearer_identities},
    {"GET", "/1.0/auth/identities/{method}", access::admin, get_identities_of_method},
    {"GET", "/1.0/auth/identities/{method}/{id}", access::admin, get_identity},
    {"PUT", "/1.0/auth/identities/{method}/{id}", access::admin, put_identity},
    {"PATCH", "/1.0/auth/identities/{method}/{id}", access::admin, patch_identity},
    {"DELETE", "/1.0/auth/identities/{method}/{id}", access::admin, delete_identity},
    {"POST", "/1.0/auth/identities/{method}/{id}/token", access::admin, post_bearer_token, false, starts::other},
    {"DELETE", "/1.0/auth/identities/{method}/{id}/token", access::admin, delete_bearer_token},
    {"GET", "/1.0/auth/permissions", access::admin, get_permissions},
    {"GET", "/1.0/events", access::project, events_websocket},
    {"GET", "/1.0/events/history", access::project, get_event_history},
    {"POST", "/1.0/events/history/{event}/revert", access::project, post_revert},
    {"POST", "/1.0/events/history/erase", access::admin, post_history_erase, false, starts::other},
    {"GET", "/1.0/events/subscriptions", access::project, get_event_subscriptions},
    {"GET", "/1.0/events/subscriptions/{name}", access::project, get_event_subscription},
    {"DELETE", "/1.0/events/subscriptions/{name}", access::project, delete_event_subscription},
    {"GET", "/1.0/operations", access::project, get_operations},
    {"GET", "/1.0/operations/{id}", access::project, get_operation},
    {"DELETE", "/1.0/operations/{id}", access::project, delete_operation, false, starts::other},
    {"GET", "/1.0/operations/{id}/wait", access::project, wait_operation},
    {"POST", "/1.0/operations/{id}/attach", access::project, attach_operation, false, starts::other},
    {"GET", "/1.0/operations/{id}/websocket", access::open, operation_websocket},
    {"GET", "/1.0/instances", access::project, get_instances},
    {"POST", "/1.0/instances", access::project, post_instances, false, starts::operation, true},
    {"PUT", "/1.0/instances", access::project, put_instances, false, starts::other},
    {"GET", "/1.0/instances/{name}", access::project, get_instance},
    {"PUT", "/1.0/instances/{name}", access::project, put_instance},
    {"PATCH", "/1.0/instances/{name}", access::project, patch_instance},
    {"POST", "/1.0/instances/{name}", access::project, post_instance},
    {"DELETE", "/1.0/instances/{name}", access::project, delete_instance_},
    {"GET", "/1.0/instances/{name}/state", access::project, get_instance_state},
    {"PUT", "/1.0/instances/{name}/state", access::project, put_instance_state},
    {"GET", "/1.0/instances/{name}/usage", access::project, get_instance_usage},
    {"GET", "/1.0/instances/{name}/metadata", access::project, get_metadata},
    {"PUT", "/1.0/instances/{name}/metadata", access::project, put_metadata, false, starts::other},
    {"PATCH", "/1.0/instances/{name}/metadata", access::project, patch_metadata, false, starts::other},
    {"GET", "/1.0/instances/{name}/metadata/templates", access::project, get_templates},
    {"POST", "/1.0/instances/{name}/metadata/templates", access::project, post_template, false, starts::other},
    {"DELETE", "/1.0/instances/{name}/metadata/templates", access::project, delete_template, false, starts::other},
    {"GET", "/1.0/instances/{name}/uefi-vars", access::project, get_uefi_variables},
    {"PUT", "/1.0/instances/{name}/uefi-vars", access::project, put_uefi_variables, false, starts::other},
    {"GET", "/1.0/instances/{name}/console", access::project, get_instance_console},
    {"POST", "/1.0/instances/{name}/console", access::project, post_console, false, starts::other},
    {"DELETE", "/1.0/instances/{name}/console", access::project, delete_instance_console, false, starts::other},
    {"GET", "/1.0/instances/{name}/snapshots", access::project, get_snapshots},
    {"POST", "/1.0/instances/{name}/snapshots", access::project, post_snapshots},
    {"GET", "/1.0/instances/{name}/snapshots/{snapshot}", access::project, get_snapshot},
    {"PUT", "/1.0/instances/{name}/snapshots/{snapshot}", access::project, put_snapshot},
    {"PATCH", "/1.0/instances/{name}/snapshots/{snapshot}", access::project, put_snapshot},
    {"POST", "/1.0/instances/{name}/snapshots/{snapshot}", access::project, post_snapshot},
    {"DELETE", "/1.0/instances/{name}/snapshots/{snapshot}", access::project, delete_snapshot},
    {"GET", "/1.0/instances/{name}/retention", access::project, get_retention},
    {"POST", "/1.0/instances/{name}/retention", access::project, post_retention},
    {"POST", "/1.0/instances/{name}/rebuild", access::project, post_rebuild},
    {"POST", "/1.0/instances/{name}/update", access::project, post_instance_update},
    {"GET", "/1.0/instances/{name}/output", access::project, get_instance_output},
    {"GET", "/1.0/instances/{name}/backups", access::project, get_backups},
    {"POST", "/1.0/instances/{name}/backups", access::project, post_backups},
    {"GET", "/1.0/instances/{name}/backups/{backup}", access::project, get_backup},
    {"POST", "/1.0/instances/{name}/backups/{backup}", access::project, post_backup},
    {"DELETE", "/1.0/instances/{name}/backups/{backup}", access::project, delete_backup},
    {"GET", "/1.0/instances/{name}/backups/{backup}/export", access::project, export_backup},
    {"GET", "/1.0/instances/{name}/logs", access::project, get_instance_logs},
    {"GET", "/1.0/instances/{name}/logs/exec-output", access::project, get_exec_outputs},
    {"GET", "/1.0/instances/{name}/logs/exec-output/{file}", access::project, get_exec_output},
    {"DELETE", "/1.0/instances/{name}/logs/exec-output/{file}", access::project, delete_exec_output, false,
     starts::other},
    {"GET", "/1.0/instances/{name}/logs/{file}", access::project, get_instance_log},
    {"DELETE", "/1.0/instances/{name}/logs/{file}", access::project, delete_instance_log, false, starts::other},
    {"POST", "/1.0/instances/{name}/exec", access::project, post_exec, false, starts::other},
    {"GET", "/1.0/instances/{name}/files", access::project, get_file},
    {"HEAD", "/1.0/instances/{name}/files", access::project, get_file},
    {"POST", "/1.0/instances/{name}/files", access::project, post_file, true, starts::other},
    {"DELETE", "/1.0/instances/{name}/files", access::project, delete_file, false, starts::other},
    {"GET", "/1.0/instances/{name}/sftp", access::project, get_sftp},
    {"GET", "/1.0/images", access::open, get_images},
    {"POST", "/1.0/images", access::project, post_images, true},
    {"GET", "/1.0/images/aliases", access::open, get_aliases},
    {"POST", "/1.0/images/aliases", access::project, post_aliases},
    {"GET", "/1.0/images/aliases/{name...}", access::open, get_alias},
    {"PUT", "/1.0/images/aliases/{name...}", access::project, put_alias},
    {"PATCH", "/1.0/images/aliases/{name...}", access::project, patch_alias},
    {"POST", "/1.0/images/aliases/{name...}", access::project, post_alias},
    {"DELETE", "/1.0/images/aliases/{name...}", access::project, delete_alias},
    {"GET", "/1.0/images/{fingerprint}", access::open, get_image},
    {"PUT", "/1.0/images/{fingerprint}", access::project, put_image},
    {"PATCH", "/1.0/images/{fingerprint}", access::project, patch_image},
    {"DELETE", "/1.0/images/{fingerprint}", access::project, delete_image_},
    {"GET", "/1.0/images/{fingerprint}/export", access::open, export_image},
    {"POST", "/1.0/images/{fingerprint}/export", access::project, post_image_export, false, starts::other},
    {"POST", "/1.0/images/{fingerprint}/refresh", access::project, post_image_refresh},
    {"POST", "/1.0/images/{fingerprint}/secret", access::project, post_image_secret, false, starts::other},
    {"GET", "/1.0/image-catalog", access::project, get_image_catalog},
    {"GET", "/1.0/networks", access::project, get_networks},
    {"GET", "/1.0/networks/{name}", access::project, get_network},
    {"GET", "/1.0/networks/{name}/leases", access::project, get_leases},
    {"GET", "/1.0/networks/{name}/state", access::project, get_network_state},
    {"GET", "/1.0/network-allocations", access::project, get_network_allocations},
    {"GET", "/1.0/networks/{name}/acl-decision", access::project, get_acl_decision},
    {"GET", "/1.0/networks/{name}/load-balancers/{address}/state", access::project, get_load_balancer_state},
    {"GET", "/1.0/network-acls/{name}/log", access::project, get_acl_log},
    {"GET", "/1.0/network-doctor", access::admin, get_network_findings},
    {"GET", "/1.0/instances/{name}/network-doctor", access::project, get_instance_findings},
    {"GET", "/1.0/backup-jobs/{name}/state", access::admin, get_job_state},
    {"POST", "/1.0/backup-jobs/{name}/state", access::admin, post_job_state, false, starts::job_without_plan},
    {"GET", "/1.0/backup-jobs/{name}/backups", access::project, get_stored_backups},
    {"DELETE", "/1.0/backup-jobs/{name}/backups/{backup}", access::admin, delete_stored_backup, false,
     starts::job_without_plan},
    {"POST", "/1.0/backup-jobs/{name}/backups/{backup}/restore", access::project, post_stored_backup, false,
     starts::job_without_plan},
    {"GET", "/1.0/backup-jobs/{name}/backups/{backup}/files", access::project, get_stored_file},
    {"GET", "/1.0/backup-jobs/{name}/backups/{backup}/entries", access::project, get_stored_entries},
    {"PUT", "/1.0/backup-jobs/{name}/backups/{backup}", access::admin, put_stored_backup, false,
     starts::job_without_plan},
    {"POST", "/1.0/replica-reports", access::admin, post_replica_report, false, starts::other},
    {"GET", "/1.0/replication-jobs/{name}/state", access::admin, get_job_state},
    {"POST", "/1.0/replication-jobs/{name}/state", access::admin, post_job_state, false, starts::job_without_plan},
    {"GET", "/1.0/sinks/{name}/state", access::admin, get_sink_state},
    {"GET", "/1.0/sinks/{name}/dead-letters", access::admin, get_dead_letters},
    {"DELETE", "/1.0/sinks/{name}/dead-letters", access::admin, delete_dead_letters_},
    {"POST", "/1.0/sinks/{name}/dead-letters", access::admin, post_dead_letters, false, starts::job_without_plan},
    {"POST", "/1.0/sinks/{name}/test", access::admin, post_sink_test, false, starts::job_without_plan},
    {"GET", "/1.0/storage-pools", access::project, get_pools},
    {"POST", "/1.0/storage-pools", access::admin, post_pools},
    {"GET", "/1.0/storage-pools/{name}", access::project, get_pool},
    {"PUT", "/1.0/storage-pools/{name}", access::admin, put_pool},
    {"PATCH", "/1.0/storage-pools/{name}", access::admin, patch_pool},
    {"DELETE", "/1.0/storage-pools/{name}", access::admin, delete_pool_},
    {"GET", "/1.0/storage-pools/{name}/resources", access::project, get_pool_resources},
    {"GET", "/1.0/storage-pools/{name}/volumes", access::project, get_volumes},
    {"POST", "/1.0/storage-pools/{name}/volumes", access::project, post_volumes, false, starts::operation, true},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}", access::project, get_volumes_of_type},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}", access::project, post_volumes_of_type, false,
     starts::operation, true},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", access::project, get_volume},
    {"PUT", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", access::project, put_volume},
    {"PATCH", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", access::project, patch_volume},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", access::project, post_volume},
    {"DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", access::project, delete_volume_},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/state", access::project, get_volume_state},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/files", access::project, get_file},
    {"HEAD", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/files", access::project, get_file},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/files", access::project, post_file, true,
     starts::other},
    {"DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/files", access::project, delete_file, false,
     starts::other},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/sftp", access::project, get_sftp},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", access::project, get_volume_backups},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", access::project, post_volume_backups},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}", access::project, get_volume_backup},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}", access::project, post_volume_backup},
    {"DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}", access::project,
     delete_volume_backup},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}/export", access::project,
     export_volume_backup},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", access::project, get_volume_snapshots},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", access::project, post_volume_snapshots},
    {"GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", access::project,
     get_volume_snapshot},
    {"PUT", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", access::project,
     put_volume_snapshot},
    {"PATCH", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", access::project,
     patch_volume_snapshot},
    {"POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", access::project,
     post_volume_snapshot},
    {"DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", access::project,
     delete_volume_snapshot},
    {"GET", "/1.0/storage-volumes", access::project, get_all_volumes},
    {"GET", "/1.0/storage-volumes/{type}", access::project, get_all_volumes_of_type},
    {"GET", "/1.0/warnings", access::admin, get_warnings},
    {"GET", "/1.0/warnings/{id}", access::admin, get_warning},
    {"PUT", "/1.0/warnings/{id}", access::admin, put_warning, false, starts::other},
    {"PATCH", "/1.0/warnings/{id}", access::admin, put_warning, false, starts::other},
    {"DELETE", "/1.0/warnings/{id}", access::admin, delete_warning, false, starts::other},
    {"GET", "/1.0/cloud", access::admin, get_cloud},
    {"POST", "/1.0/cloud", access::admin, post_cloud, false, starts::other},
    {"GET", "/1.0/cloud/inventory", access::admin, get_cloud_inventory},
    {"POST", "/1.0/cloud/plan", access::admin, post_cloud_plan, false, starts::other},
    {"GET", "/1.0/cluster", access::open, get_cluster},
    {"PUT", "/1.0/cluster", access::admin, put_cluster, false, starts::other},
    {"PUT", "/1.0/cluster/certificate", access::admin, put_cluster_certificate, false, starts::other},
    {"POST", "/1.0/cluster/placement", access::project, post_placement, false, starts::other},
    {"GET", "/1.0/cluster/rebalance", access::admin, get_rebalance},
    {"POST", "/1.0/cluster/rebalance", access::admin, post_rebalance},
    {"GET", "/1.0/cluster/health", access::admin, get_cluster_health},
    {"GET", "/1.0/cluster/what-if", access::admin, get_what_if},
    {"POST", "/1.0/cluster/addresses", access::admin, post_cluster_addresses, false, starts::other},
    {"GET", "/1.0/cluster/backup", access::admin, get_cluster_backup},
    {"POST", "/1.0/cluster/restore", access::admin, post_cluster_restore, true, starts::other},
    {"GET", "/1.0/cluster/members", access::trusted, get_members},
    {"POST", "/1.0/cluster/members", access::admin, post_members, false, starts::other},
    {"GET", "/1.0/cluster/members/{name}", access::trusted, get_member},
    {"PUT", "/1.0/cluster/members/{name}", access::admin, put_member, false, starts::other},
    {"PATCH", "/1.0/cluster/members/{name}", access::admin, put_member, false, starts::other},
    {"POST", "/1.0/cluster/members/{name}", access::admin, post_member, false, starts::other},
    {"DELETE", "/1.0/cluster/members/{name}", access::admin, delete_member, false, starts::other},
    {"GET", "/1.0/cluster/members/{name}/state", access::admin, get_member_state},
    {"POST", "/1.0/cluster/members/{name}/state", access::admin, post_member_state},
    {"POST", "/1.0/cluster/members/{name}/failover", access::admin, post_member_failover},
    {"GET", "/1.0/cluster/groups", access::trusted, get_member_groups},
    {"POST", "/1.0/cluster/groups", access::admin, post_member_groups, false, starts::other},
    {"GET", "/1.0/cluster/groups/{name}", access::trusted, get_member_group},
    {"PUT", "/1.0/cluster/groups/{name}", access::admin, put_member_group, false, starts::other},
    {"PATCH", "/1.0/cluster/groups/{name}", access::admin, put_member_group, false, starts::other},
    {"POST", "/1.0/cluster/groups/{name}", access::admin, post_member_group, false, starts::other},
    {"DELETE", "/1.0/cluster/groups/{name}", access::admin, delete_member_group, false, starts::other},
    {"GET", "/internal/ready", access::admin, get_root},
    {"POST", "/internal/cluster/recover", access::admin, post_cluster_recovery, false, starts::other},
    {"POST", "/internal/cluster/join", access::open, post_join, false, starts::other},
    {"GET", "/internal/cluster/peers", access::open, get_peers},
    {"POST", "/internal/cluster/farewell", access::member, post_farewell, false, starts::other},
    {"POST", "/internal/cluster/handover", access::member, post_handover, false, starts::other},
    {"GET", "/internal/cluster/link", access::member, get_member_link},
    {"GET", "/internal/cluster/bus", access::member, get_member_bus},
    {"GET", "/internal/cluster/load", access::member, get_member_load},
    {"GET", "/internal/cluster/log", access::member, get_log_position},
    {"POST", "/internal/cluster/catch-up", access::member, post_catch_up, false, starts::other},
    {"GET", "/internal/cluster/images/{fingerprint}/{part}", access::member, get_image_part},
    {"POST", "/internal/cluster/arrivals", access::member, post_arrival, false, starts::other},
    {"POST", "/internal/cluster/takeovers", access::member, post_takeover, false, starts::other},
    {"POST", "/internal/recover/validate", access::admin, post_recover_validate, false, starts::other},
    {"POST", "/internal/recover/import", access::admin, post_recover_import, false, starts::other},
    {"POST", "/internal/takeover/{step}", access::admin, post_takeover_step, true, starts::other},
};

std::vector<std::string_view> split(std::string_view pattern) {
  std::vector<std::string_view> out;
  while (!pattern.empty()) {
    pattern.remove_prefix(1);
    auto slash = pattern.find('/');
    if (auto part = pattern.substr(0, slash); !part.empty()) out.push_back(part);
    pattern = slash == pattern.npos ? std::string_view{} : pattern.substr(slash);
  }
  return out;
}

struct compiled {
  const route* row;
  std::vector<std::string_view> parts;
  bool swallows_rest;
};

const std::vector<compiled>& compiled_rows() {
  static const std::vector<compiled> all = [] {
    std::vector<compiled> out;
    for (auto& row : routes()) {
      auto parts = split(row.pattern);
      bool rest = !parts.empty() && parts.back().ends_with("...}");
      out.push_back({&row, std::move(parts), rest});
    }
    return out;
  }();
  return all;
}

bool fits(const compiled& row, const std::vector<std::string>& segments) {
  if (row.swallows_rest ? segments.size() < row.parts.size() : segments.size() != row.parts.size()) return false;
  for (size_t i = 0; i < row.parts.size(); ++i)
    if (row.parts[i].front() != '{' && row.parts[i] != segments[i]) return false;
  return true;
}

std::vector<std::string> parameters_of(const compiled& row, const std::vector<std::string>& segments) {
  std::vector<std::string> out;
  for (size_t i = 0; i < row.parts.size(); ++i)
    if (row.parts[i].front() == '{') out.push_back(segments[i]);
  if (row.swallows_rest)
    for (size_t i = row.parts.size(); i < segments.size(); ++i) out.back() += '/' + segments[i];
  return out;
}

} // namespace

std::span<const route> routes() {
  static const auto all = [] {
    std::vector<route> out{std::begin(own_routes), std::end(own_routes)};
    for (auto& standard : resource_routes()) {
      auto own = std::ranges::find_if(
          out, [&](auto& row) { return row.method == standard.method && row.pattern == standard.pattern; });
      own == out.end() ? out.push_back(standard) : void(own->kind = standard.kind);
    }
    return out;
  }();
  return all;
}

outcome<void> judge_access(const principal& who, std::string_view project, const route& row,
                           const std::vector<std::string>& names, const snapshot& records) {
  if (row.who == access::member) return fail(fault::forbidden, "not authorized"); // the door knows who is one
  bool known = who.level == trust::full || who.level == trust::restricted;
  if (row.who == access::open || who.level == trust::full) return {};
  if (row.who == access::metrics && who.level == trust::metrics) return {};
  if (row.who == access::project && is_tenant(who) && who.knows(project)) TRY(check_not_suspended(records, project));
  if (who.level == trust::granted) return judge_need(who, project, row, names, records);
  if (!known || row.who == access::admin) return fail(fault::forbidden, "not authorized");
  if (row.pattern.starts_with("/1.0/operations/{id}")) return {}; // the project of the operation counts
  bool of_one = !project.empty(); // else a list of all, which shows of each what he may see
  if (row.who == access::project && of_one && !who.may_see(project)) return fail(fault::not_found, "Project not found");
  return {};
}

matched match(std::string_view method, const std::vector<std::string>& path) {
  auto segments = path;
  // The two older names of the collection.
  if (segments.size() >= 2 && (segments[1] == "containers" || segments[1] == "virtual-machines"))
    segments[1] = "instances";
  matched out;
  for (auto& row : compiled_rows()) {
    if (!fits(row, segments)) continue;
    out.path_known = true;
    if (row.row->method != method) continue;
    out.row = row.row;
    out.parameters = parameters_of(row, segments);
    break;
  }
  return out;
}

} // namespace troupe
