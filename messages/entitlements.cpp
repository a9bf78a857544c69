#include "messages/entitlements.hpp"

#include "messages/resource_kinds.hpp"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

namespace troupe {
namespace {

constexpr entity_type_row types[] = {
    {"server", "/1.0", false, "Server"},
    {"instance", "/1.0/instances/*", true, "Instance"},
    {"image", "/1.0/images/*", true, "Image"},
    {"image_alias", "/1.0/images/aliases/**", true, "Alias"},
    {"storage_pool", "/1.0/storage-pools/*", false, "Storage pool"},
    {"storage_volume", "/1.0/storage-pools/*/volumes/*/*", true, "Storage volume"},
    {"certificate", "/1.0/certificates/*", false, "Certificate"},
    {"identity", "/1.0/auth/identities/*/*", false, "Identity"},
};

// Names and meaning as LXD's, beyond the standard ones of add_standard.
constexpr entitlement_row rows[] = {
    {"server", "admin", "", "", "Everything"},
    {"server", "viewer", "", "", "View everything except permissions"},
    {"server", "can_edit", "", "", "Change the server's configuration"},
    {"server", "permission_manager", "", "", "View, create, change and delete identities and groups"},
    {"server", "can_view_permissions", "permission_manager", "", "View which permissions can be granted"},
    {"server", "can_create_identities", "permission_manager", "", "Create identities"},
    {"server", "can_view_identities", "permission_manager can_edit_identities can_delete_identities", "",
     "View identities"},
    {"server", "can_edit_identities", "permission_manager", "", "Change identities"},
    {"server", "can_delete_identities", "permission_manager", "", "Delete identities"},
    {"server", "storage_pool_manager", "", "", "Create, change and delete storage pools"},
    {"server", "can_create_storage_pools", "storage_pool_manager", "", "Create storage pools"},
    {"server", "can_edit_storage_pools", "storage_pool_manager", "", "Change storage pools"},
    {"server", "can_delete_storage_pools", "storage_pool_manager", "", "Delete storage pools"},
    {"server", "project_manager", "", "", "Create, change and delete projects and their resources"},
    {"server", "can_view_privileged_events", "", "", "Follow the server's own events"},
    {"server", "can_view_resources", "viewer", "", "View the host's hardware"},
    {"server", "can_view_metrics", "viewer", "", "View the metrics of the server and all projects"},
    {"server", "can_view_warnings", "viewer", "", "View warnings"},
    {"server", "can_view_unmanaged_networks", "viewer", "", "View the host's own network interfaces"},

    {"project", "operator", "", "project_manager", "Manage all resources of the project, but not the project itself"},
    {"project", "viewer", "operator", "viewer", "View the project and its resources"},
    {"project", "can_view", "viewer can_edit can_delete", "can_view_projects", "View the project"},
    {"project", "instance_manager", "operator", "", "Create, view, change, use and delete instances"},
    {"project", "can_view_instances",
     "instance_manager viewer can_edit_instances can_delete_instances can_operate_instances", "", "View instances"},
    {"project", "can_operate_instances", "instance_manager", "",
     "View, start and stop instances, manage their snapshots and backups, and use their files, console and exec"},
    {"project", "can_view_operations", "viewer", "", "View the operations of others"},
    {"project", "can_view_events", "viewer", "", "Follow the project's events"},
    {"project", "can_view_metrics", "viewer", "can_view_metrics", "View the project's metrics"},

    {"instance", "user", "operator", "", "View the instance, and use its files, console and exec"},
    {"instance", "operator", "", "", "Use, start and stop the instance, and manage its snapshots and backups"},
    {"instance", "can_view",
     "can_edit can_delete can_update_state can_manage_snapshots can_manage_backups can_connect_sftp can_access_files "
     "can_access_console can_exec user",
     "can_view_instances", "View the instance"},
    {"instance", "can_update_state", "operator", "can_operate_instances", "Start and stop the instance"},
    {"instance", "can_manage_snapshots", "operator", "can_operate_instances", "Manage snapshots of the instance"},
    {"instance", "can_manage_backups", "operator", "can_operate_instances", "Manage backups of the instance"},
    {"instance", "can_connect_sftp", "user", "can_operate_instances", "Use the instance's files by SFTP"},
    {"instance", "can_access_files", "user", "can_operate_instances", "Push and pull the instance's files"},
    {"instance", "can_access_console", "user", "can_operate_instances", "Use the instance's console"},
    {"instance", "can_exec", "user", "can_operate_instances", "Run commands in the instance"},

    {"storage_pool", "can_edit", "", "can_edit_storage_pools", "Change the storage pool"},
    {"storage_pool", "can_delete", "", "can_delete_storage_pools", "Delete the storage pool"},
    {"storage_volume", "can_view",
     "can_edit can_delete can_manage_snapshots can_manage_backups can_access_files can_connect_sftp",
     "can_view_storage_volumes", "View the volume"},
    {"storage_volume", "can_manage_snapshots", "", "can_edit_storage_volumes", "Manage snapshots of the volume"},
    {"storage_volume", "can_manage_backups", "", "can_edit_storage_volumes", "Manage backups of the volume"},
    {"storage_volume", "can_access_files", "", "can_edit_storage_volumes", "Read and write the volume's files"},
    {"storage_volume", "can_connect_sftp", "", "can_edit_storage_volumes", "Use the volume's files by SFTP"},
    {"certificate", "can_view", "can_edit can_delete", "can_view_identities", "View the certificate"},
    {"certificate", "can_edit", "", "can_edit_identities", "Rename the certificate"},
    {"certificate", "can_delete", "", "can_delete_identities", "Delete the certificate"},
    {"identity", "can_view", "can_edit can_delete", "can_view_identities", "View the identity"},
    {"identity", "can_edit", "", "can_edit_identities", "Change the identity"},
    {"identity", "can_delete", "", "can_delete_identities", "Delete the identity"},
};

struct entitlement_tables {
  std::deque<std::string> texts; // that the derived rows refer to
  std::vector<entity_type_row> entity_types{std::begin(types), std::end(types)};
  std::vector<entitlement_row> entitlements{std::begin(rows), std::end(rows)};
  std::map<std::pair<std::string_view, std::string_view>, size_t> by_name;

  entitlement_tables() {
    for (size_t i = 0; i < entitlements.size(); ++i) by_name.emplace(std::pair{rows[i].type, rows[i].name}, i);
    for (auto& kind : resource_kinds()) {
      if (kind.access != permissions::own) continue;
      auto path = kind.url_for(std::vector<std::string>(kind.lineage().size(), "*"));
      entity_types.push_back({kind.type, keep(path), kind.in_project(), kind.title});
      add_standard(kind.type, kind.in_project(), std::string{kind.manager});
    }
    for (auto type : {"instance", "image", "image_alias", "storage_volume"}) add_standard(type, true, "");
  }

  std::string_view keep(const std::string& text) { return texts.emplace_back(text); }

  // A row that is listed above stays as it is.
  void add(std::string_view type, const std::string& name, const std::string& same, const std::string& above,
           std::string meaning) {
    std::ranges::replace(meaning, '_', ' ');
    if (by_name.emplace(std::pair{type, keep(name)}, entitlements.size()).second)
      entitlements.push_back({type, keep(name), keep(same), keep(above), keep(meaning)});
  }

  void add_standard(std::string_view type, bool in_project, std::string manager) {
    std::string one{type}, all = plural_of(type), viewer = manager.empty() ? " viewer" : "";
    auto* container = in_project ? "project" : "server";
    if (manager.empty()) manager = one + "_manager";
    add(container, manager, in_project ? "operator" : "", "", "Create, view, change and delete " + all);
    add(container, "can_create_" + all, manager, "", "Create " + all);
    add(container, "can_view_" + all, manager + viewer + " can_edit_" + all + " can_delete_" + all, "", "View " + all);
    add(container, "can_edit_" + all, manager, "", "Change " + all);
    add(container, "can_delete_" + all, manager, "", "Delete " + all);
    add(type, "can_view", "can_edit can_delete", "can_view_" + all, "View the " + one);
    add(type, "can_edit", "", "can_edit_" + all, "Change the " + one);
    add(type, "can_delete", "", "can_delete_" + all, "Delete the " + one);
  }
};

const entitlement_tables& all_entitlements() {
  static const entitlement_tables all;
  return all;
}

} // namespace

std::string plural_of(std::string_view type) { return std::string{type} + (type.ends_with('s') ? "es" : "s"); }

std::span<const entity_type_row> entity_types() { return all_entitlements().entity_types; }

const entity_type_row* find_entity_type(std::string_view type) {
  auto all = entity_types();
  auto at = std::ranges::find(all, type, &entity_type_row::type);
  return at == all.end() ? nullptr : &*at;
}

std::span<const entitlement_row> entitlements() { return all_entitlements().entitlements; }

const entitlement_row* find_entitlement(std::string_view type, std::string_view name) {
  auto& all = all_entitlements();
  auto at = all.by_name.find({type, name});
  return at == all.by_name.end() ? nullptr : &all.entitlements[at->second];
}

} // namespace troupe
