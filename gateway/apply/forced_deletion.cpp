#include "gateway/apply/forced_deletion.hpp"

#include "actors/config/device_options.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/trash_plans.hpp"
#include "gateway/apply/tenant_clients.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

resource_ref ref_of_record(const snapshot& records, const record_key& of) {
  auto address = address_of_record(of, records.get(of.first, of.second).value_or(""));
  return {address.type, address.project, address.path, "", id_of_record(records, of).id};
}

// Users come before what they use, and the parts of a resource before it.
size_t deletion_rank(const resource_table& kind) {
  constexpr std::string_view order[] = {"instance", "image",   "profile",    "storage_volume",
                                        "part",     "network", "network_acl"};
  bool is_part = kind.parent && kind.type != "storage_volume";
  return static_cast<size_t>(std::ranges::find(order, is_part ? "part" : kind.type) - std::begin(order));
}

// It is deleted last, with its project, so it has to let go of the project's volumes, networks and placement groups.
void detach_default_profile(change_set& out, const snapshot& records, const std::string& project) {
  record_key of{table::profiles, in_project(project, "default")};
  auto profile = load<schema::ProfileSpec>(records, of.first, of.second);
  if (!profile) return;
  planned_change change{"update", ref_of_record(records, of)};
  for (const auto& [name, device] : profile->read([](auto p) { return to_map(p.getDevices()); }))
    if (is_custom_disk(device) || records.get(table::networks, in_project(project, get(device, "network"))))
      for (const auto& [key, value] : device) change.changes.push_back({{"devices", name, key}, value, nullptr});
  if (auto config = profile->read([](auto p) { return to_map(p.getConfig()); }); config.contains("placement.group"))
    change.changes.push_back({{"config", "placement.group"}, config.at("placement.group"), nullptr});
  if (!change.changes.empty()) out.changes.push_back(std::move(change));
}

void add_contents(change_set& out, const snapshot& records, const std::string& project) {
  detach_default_profile(out, records, project);
  std::vector<resource_table> kinds{resource_tables().begin(), resource_tables().end()};
  std::erase_if(kinds, [](auto& kind) { // these go with their owners
    return !kind.home || kind.type.ends_with("_snapshot") || kind.type.ends_with("_backup") ||
           kind.type == "image_alias" || kind.type == "document";
  });
  std::ranges::stable_sort(kinds, {}, deletion_rank);
  for (const auto& kind : kinds)
    for (const auto& key : keys_of(records, kind.where, project + '/'))
      if (kind.type != "profile" || key != in_project(project, "default"))
        out.changes.push_back({"delete", ref_of_record(records, {kind.where, key})});
}

bool names_acl_or_peer(const snapshot& records, const std::string& project, const nlohmann::json& rule) {
  return std::ranges::any_of(words_of(rule.value("source", "") + ',' + rule.value("destination", "")),
                             [&](const auto& word) {
                               return (word.starts_with('@') && word.find('/') != std::string::npos) ||
                                      records.get(network_tables().acls, in_project(project, word));
                             });
}

// ACLs, networks and peers can use each other in a cycle, which no order of deletions resolves.
outcome<void> detach_acls(const api_session& session, change_set& out) {
  std::vector<planned_change> updates;
  for (const auto& one : out.changes) {
    auto live = one.of.type == "network_acl" ? TRY(session.find(one.of)) : std::nullopt;
    if (!live) continue;
    planned_change update{"update", one.of};
    for (const auto& [path, rules] : fields_of(live->metadata, "ingress egress")) {
      nlohmann::json kept;
      for (const auto& rule : rules)
        if (!names_acl_or_peer(session.with.db.read(), one.of.project, rule)) kept.push_back(rule);
      if (kept != rules) update.changes.push_back({path, rules, kept});
    }
    if (!update.changes.empty()) updates.push_back(std::move(update));
  }
  out.changes.insert(out.changes.begin(), updates.begin(), updates.end());
  return {};
}

outcome<change_set> forced_changes(const snapshot& records, const header& head, const record_key& of, bool to_trash) {
  bool is_project = of.first == table::projects;
  if (!records.get(of.first, of.second))
    return fail(fault::not_found, is_project ? "Project not found" : "Instance not found");
  if (is_project && of.second == "default") return fail(fault::forbidden, "The default project cannot be deleted");
  if (is_project) TRY(check_not_targeted(records, of.second));
  if (is_project && records.get(table::config, "users.template") == of.second)
    return fail(fault::in_use, "The project is the template of the users' projects (users.template)");
  auto it = ref_of_record(records, of);
  change_set out{"apply.force", "Deleting " + it.type, "deletion/" + of.second,
                 lifecycle_event(head, it.type, it.name(), it.type + "-deletion-forced", it.path)};
  out.chooses_trash = is_project;
  if (is_project) add_contents(out, records, of.second);
  out.changes.push_back({"delete", it});
  if (!is_project)
    out.changes.back().to_trash =
        to_trash || (has_trash(records, it.project) && get(project_config(records, it.project), "trash.mode") == "all");
  return out;
}

} // namespace

outcome<change_set> plan_forced_deletion(const api_session& session, const record_key& of, bool to_trash,
                                         bool with_clients) {
  auto out = TRY(forced_changes(session.with.db.read(), session.head, of, to_trash));
  if (with_clients)
    for (auto records = session.with.db.read(); const auto& own : records_of_tenant(records, of.second))
      out.changes.push_back({"delete", ref_of_record(records, own)});
  for (const auto& one : out.changes) // the errors below name the resource
    if (!TRY(session.may("DELETE", one.of)) && one.action == "delete") return fail(fault::forbidden, "not authorized");
  TRY(check_deletions(session, out));
  TRY(detach_acls(session, out));
  return out;
}

} // namespace troupe
