#include "gateway/rest/needs.hpp"

#include "actors/access/certificates.hpp"
#include "actors/access/identities.hpp"
#include "actors/images/images.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/resources/resource_id.hpp"
#include "gateway/views/identity_access.hpp"
#include "messages/rights.hpp"

#include <algorithm>

namespace troupe {
namespace {

// The first row that a route's pattern begins with counts. "*": the handler shows only what the caller may see.
struct need {
  std::string_view pattern;
  std::string_view type; // of the thing that the path names
  std::string_view get, post, put, remove;
};
constexpr need need_rows[] = {
    {"/1.0/resources", "server", "can_view_resources", "", "", ""},
    {"/1.0/metrics", "server", "*", "", "", ""},
    {"/1.0/overview", "server", "*", "", "", ""},
    {"/1.0/usage", "server", "can_view_resources", "", "", ""},
    {"/1.0/backup-status", "project", "*", "", "", ""},
    {"/1.0/apply", "project", "*", "*", "", ""}, // each of its requests is authorized by itself, as is a revert's
    {"/1.0/documents", "project", "*", "*", "", ""},
    {"/1.0/ids", "project", "*", "", "", ""},
    {"/1.0/trash", "project", "*", "*", "", "*"},
    {"/1.0/actors", "server", "admin", "", "", ""},
    {"/1.0/figures", "server", "*", "", "", ""},
    {"/1.0/metadata", "server", "*", "", "", ""},
    {"/1.0/warnings", "server", "can_view_warnings", "", "can_edit", "can_edit"},
    {"/1.0/cloud/inventory", "server", "admin", "", "", ""},
    {"/1.0/cloud", "server", "can_view_resources", "admin", "", ""}, // it erases disks and installs packages
    {"/1.0/cluster/placement", "project", "", "can_create_instances", "", ""},
    {"/1.0/cluster/rebalance", "server", "admin", "admin", "", ""}, // it names and moves the instances of all projects
    {"/1.0/cluster/health", "server", "can_view_resources", "", "", ""},
    {"/1.0/cluster/what-if", "server", "admin", "", "", ""},
    {"/1.0/cluster/backup", "server", "admin", "", "", ""}, // it has the cluster's private key
    {"/1.0/cluster/members/{name}/failover", "server", "", "can_edit", "", ""},
    {"/1.0/cluster/members/{name}/state", "server", "can_view_resources", "can_edit", "", ""},
    {"/1.0/cluster/members/{name}", "server", "*", "can_edit", "can_edit", "can_edit"},
    {"/1.0/cluster/groups", "server", "*", "can_edit", "can_edit", "can_edit"},
    {"/1.0/cluster", "server", "*", "admin", "admin", ""}, // a new member has all rights
    {"/1.0/certificates/{fingerprint}", "certificate", "can_view", "", "can_edit", "can_delete"},
    {"/1.0/certificates", "server", "*", "", "", ""},
    {"/1.0/auth/identities/current", "server", "*", "", "", ""},
    {"/1.0/auth/identities/{method}/{id}/token", "identity", "", "can_edit", "", "can_edit"},
    {"/1.0/auth/identities/{method}/{id}", "identity", "can_view", "", "can_edit", "can_delete"},
    {"/1.0/auth/identities", "server", "*", "can_create_identities", "", ""},
    {"/1.0/auth/permissions", "server", "can_view_permissions", "", "", ""},
    {"/1.0/events/subscriptions", "project", "*", "", "", "*"},
    {"/1.0/events/history/erase", "server", "", "admin", "", ""},
    {"/1.0/events", "project", "*", "*", "", ""},
    {"/1.0/operations/{id}/attach", "project", "", "*", "", ""},
    {"/1.0/operations", "project", "*", "", "", "*"},
    {"/1.0/instances/{name}/network-doctor", "instance", "can_view", "", "", ""},
    {"/1.0/instances/{name}/state", "instance", "can_view", "", "can_update_state", ""},
    {"/1.0/instances/{name}/exec", "instance", "", "can_exec", "", ""},
    {"/1.0/instances/{name}/files", "instance", "can_access_files", "can_access_files", "", "can_access_files"},
    {"/1.0/instances/{name}/sftp", "instance", "can_connect_sftp", "", "", ""},
    {"/1.0/instances/{name}/console", "instance", "can_access_console", "can_access_console", "", "can_access_console"},
    {"/1.0/instances/{name}/snapshots", "instance", "can_view", "can_manage_snapshots", "can_manage_snapshots",
     "can_manage_snapshots"},
    {"/1.0/instances/{name}/retention", "instance", "can_view", "can_manage_snapshots", "", ""},
    {"/1.0/instances/{name}/backups", "instance", "can_manage_backups", "can_manage_backups", "can_manage_backups",
     "can_manage_backups"},
    {"/1.0/instances/{name}/uefi-vars", "instance", "can_view", "", "can_edit", ""},
    {"/1.0/instances/{name}/metadata", "instance", "can_view", "can_edit", "can_edit", "can_edit"},
    {"/1.0/instances/{name}/logs/exec-output", "instance", "can_exec", "", "", "can_exec"},
    {"/1.0/instances/{name}/logs", "instance", "can_view", "", "", "can_edit"},
    {"/1.0/instances/{name}", "instance", "can_view", "can_edit", "can_edit", "can_delete"},
    {"/1.0/instances", "project", "*", "can_create_instances", "can_operate_instances", ""},
    {"/1.0/images/aliases/{name...}", "image_alias", "*", "can_edit", "can_edit", "can_delete"},
    {"/1.0/images/aliases", "project", "*", "can_create_image_aliases", "", ""},
    {"/1.0/images/{fingerprint}", "image", "*", "can_edit", "can_edit", "can_delete"},
    {"/1.0/images", "project", "*", "can_create_images", "", ""},
    {"/1.0/image-catalog", "project", "can_create_instances", "", "", ""}, // it calls a server, as a launch does
    {"/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", "storage_volume", "can_view",
     "can_manage_snapshots", "can_manage_snapshots", "can_manage_snapshots"},
    {"/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", "storage_volume", "can_manage_backups",
     "can_manage_backups", "can_manage_backups", "can_manage_backups"},
    {"/1.0/storage-pools/{name}/volumes/{type}/{volume}/files", "storage_volume", "can_access_files",
     "can_access_files", "", "can_access_files"},
    {"/1.0/storage-pools/{name}/volumes/{type}/{volume}/sftp", "storage_volume", "can_connect_sftp", "", "", ""},
    {"/1.0/storage-pools/{name}/volumes/{type}/{volume}", "storage_volume", "can_view", "can_edit", "can_edit",
     "can_delete"},
    {"/1.0/storage-pools/{name}/volumes", "project", "*", "can_create_storage_volumes", "", ""},
    {"/1.0/storage-pools/{name}/resources", "project", "*", "", "", ""},
    {"/1.0/storage-pools/{name}", "storage_pool", "*", "", "can_edit", "can_delete"},
    {"/1.0/storage-pools", "server", "*", "can_create_storage_pools", "", ""},
    {"/1.0/storage-volumes", "project", "*", "", "", ""},
    {"/1.0/network-allocations", "project", "*", "", "", ""},
    {"/1.0/network-doctor", "server", "can_view_warnings", "", "", ""},
    {"/1.0", "server", "*", "", "can_edit", ""},
};

bool begins(std::string_view pattern, std::string_view with) {
  if (with == "/1.0") return pattern == with; // not everything below it
  return pattern.starts_with(with) && (pattern.size() == with.size() || pattern[with.size()] == '/');
}

// Children come before their parents, whose patterns they begin with.
std::vector<need> needs_of_kinds() {
  std::vector<need> out;
  for (auto& kind : resource_kinds()) {
    auto& guard = guarding_kind(kind);
    if (guard.access == permissions::administrators) {
      out.push_back({kind.collection(), "server", "", "", "", ""});
    } else if (&guard != &kind) {
      out.push_back({kind.collection(), guard.type, "can_view", "can_edit", "can_edit", "can_edit"});
    } else {
      auto* container = kind.in_project() ? "project" : "server";
      auto* create = find_entitlement(container, "can_create_" + plural_of(kind.type));
      out.push_back({kind.collection(), container, "*", create->name, "", ""});
      out.push_back({kind.url, kind.type, "can_view", "can_edit", "can_edit", "can_delete"});
    }
  }
  std::ranges::reverse(out);
  return out;
}

const need* find_need(const route& row) {
  static const auto derived = needs_of_kinds();
  static constexpr need own_backups{"/1.0/backup-jobs", "project", "operator", "operator", "", ""};
  if (row.who == access::project && begins(row.pattern, own_backups.pattern)) return &own_backups;
  for (auto table : {std::span<const need>{derived}, std::span<const need>{need_rows}})
    for (auto& each : table)
      if (begins(row.pattern, each.pattern)) return &each;
  return nullptr;
}

std::string_view entitlement_in(const need& row, std::string_view method) {
  if (method == "GET" || method == "HEAD") return row.get;
  return method == "POST" ? row.post : method == "DELETE" ? row.remove : row.put;
}

/// How many parts of the path the thing's name is.
size_t parts_of(std::string_view type) {
  auto path = find_entity_type(type)->path;
  return static_cast<size_t>(std::ranges::count(path, '*')) - path.ends_with("**");
}

/// The id of an identity that may be given by its name. Only those are looked at that he has a right on by itself: a
/// right on all of them is one on any name.
std::string identity_id(const principal& who, const snapshot& records, const std::string& method,
                        const std::string& name) {
  if (identity_at(records, method, name)) return name;
  auto begin = method + '/';
  for (auto& one : who.given->all()) {
    if (one.on.type != "identity" || !one.on.name.starts_with(begin)) continue;
    auto id = one.on.name.substr(begin.size());
    auto found = identity_at(records, method, id);
    if (found && found->read([&](auto i) { return view(i.getName()) == name; })) return id;
  }
  return name;
}

/// The whole name of what may be named by its beginning, or otherwise; as it came if there is no such thing.
std::string full_name(const principal& who, const snapshot& records, const std::string& type,
                      const std::string& project, const std::vector<std::string>& names) {
  if (type == "image") return full_fingerprint(records, project, names[0]).value_or(names[0]);
  if (type == "certificate") return full_certificate_fingerprint(records, names[0]).value_or(names[0]);
  if (type == "identity") return identity_key(names[0], identity_id(who, records, names[0], names[1]));
  auto out = names[0];
  for (size_t i = 1; i < parts_of(type); ++i) out += '/' + names[i];
  return out;
}

bool names_project(const need& row) { return row.pattern.starts_with("/1.0/projects/"); }

bool is_named(const need& row, const std::vector<std::string>& names) {
  bool by_place = row.type == "server" || (row.type == "project" && !names_project(row));
  return by_place || names.size() >= parts_of(row.type);
}

entity thing_of(const principal& who, const need& row, std::string_view project, const std::vector<std::string>& names,
                const snapshot& records) {
  std::string type{row.type};
  if (type == "server") return the_server();
  if (type == "project") return the_project(names_project(row) ? names[0] : project);
  auto home = find_entity_type(type)->in_project ? std::string{project} : std::string{};
  auto stored = type == "image" ? home_of(records, home, feature::images) : home;
  return {type, home, full_name(who, records, type, stored, names)};
}

outcome<void> judge_thing(const principal& who, std::string_view entitlement, const entity& thing) {
  if (who.may(entitlement, thing) || is_view_of_oneself(who, entitlement, thing)) return {};
  bool viewable = find_entitlement(thing.type, "can_view") != nullptr; // who may see it is told that he may not
  if (thing.type != "server" && viewable && !who.may("can_view", thing) &&
      !(thing.type == "project" && who.knows(thing.project)))
    return fail(fault::not_found, std::string{find_entity_type(thing.type)->title} + " not found");
  return fail(fault::forbidden, "not authorized");
}

} // namespace

std::string_view need_of(const route& row) {
  auto* found = find_need(row);
  return found ? entitlement_in(*found, row.method) : std::string_view{};
}

outcome<void> judge_need(const principal& who, std::string_view project, const route& row,
                         const std::vector<std::string>& names, const snapshot& records) {
  auto* found = find_need(row);
  auto entitlement = found ? entitlement_in(*found, row.method) : std::string_view{};
  if (entitlement.empty()) return fail(fault::forbidden, "not authorized");
  if (row.who == access::project && !project.empty() && !who.knows(project))
    return fail(fault::not_found, "Project not found");
  if (entitlement == "*" || !is_named(*found, names)) return {};
  return judge_thing(who, entitlement, thing_of(who, *found, project, names, records));
}

} // namespace troupe
