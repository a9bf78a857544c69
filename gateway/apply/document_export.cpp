#include "gateway/apply/document.hpp"

#include "actors/records/project_homes.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<nlohmann::json> list_collection(const api_session& session, const resource_ref& member) {
  auto url = member.collection().url();
  auto found = session.call({"GET", url + (url.find('?') == std::string::npos ? "?" : "&") + "recursion=1"});
  // Some types of network have no forwards, and some pools no volumes.
  if (!found && found.error().code != fault::forbidden && found.error().code != fault::invalid)
    return tl::unexpected{found.error()};
  return found ? std::move(found->metadata) : nlohmann::json::array();
}

void add_instance_fields(nlohmann::json& entry, const nlohmann::json& live) {
  auto image = live["config"].value("volatile.base_image", "");
  if (image.empty()) entry["source"] = {{"type", "none"}};
  if (!image.empty()) entry["image"] = image;
  entry["profiles"] = live["profiles"];
  entry["state"] = power_state_of(live) == "stopped" ? "stopped" : "running";
}

// A creation turns on the features that it does not name.
void add_unset_features(nlohmann::json& project) {
  for (std::string feature : {"images", "profiles", "storage.volumes", "storage.buckets"})
    project["config"].emplace("features." + feature, "false");
}

nlohmann::json exported_entry(const document_list& list, const nlohmann::json& live, const secret_names& secrets) {
  nlohmann::json out{{list.name_field, live[list.name_field]}};
  bool has_image = live["config"].contains("volatile.base_image"); // which brings its image.* keys
  for (const auto& [path, value] : fields_of(live, list.fields + ' ' + list.fixed))
    if (path[0] != "config" || !(path[1].starts_with("volatile.") || (has_image && path[1].starts_with("image."))))
      set_field(out, path, is_secret_value(path, value, secrets) ? nlohmann::json(redacted_value) : value);
  if (has_image) out.erase("architecture");
  if (list.type == "instance") add_instance_fields(out, live);
  if (live[list.name_field] == "default")
    out["description"] = live["description"]; // it may exist there, with a description
  else if (list.type == "project")
    add_unset_features(out);
  return out;
}

// GET omits some secrets for a viewer. Without their placeholders, the apply of its export would unset them.
outcome<void> add_omitted_secrets(const api_session& session, const resource_ref& of, nlohmann::json& entry) {
  if (session.head.who.level == trust::full || !has_word("network network_zone", of.type)) return {};
  auto whole = TRY(session.with_all_permissions().find(of));
  if (!whole) return {};
  for (const auto& [path, value] : fields_of(whole->metadata, "config"))
    if (is_secret_value(path, value)) set_field(entry, path, redacted_value);
  return {};
}

std::vector<std::string> parents_in(const api_session& session, const nlohmann::json& document,
                                    const document_list& list, const std::string& project) {
  if (list.parent.empty()) return {""};
  if (list.parent == "pool") return keys_of(session.with.db.read(), table::pools);
  std::vector<std::string> out;
  for (const auto& one : document.value(list.parent + 's', nlohmann::json::array()))
    if (one["project"] == project) out.push_back(one["name"]);
  return out;
}

outcome<void> export_list(const api_session& session, nlohmann::json& document, const document_list& list,
                          const std::string& project, bool targets) {
  if (home_of(session.with.db.read(), project, feature_named(list.feature)) != project) return {};
  for (const auto& parent : parents_in(session, document, list, project))
    for (const auto& live : TRY(list_collection(session, list.ref(project, parent, "")))) {
      if (!live.value("managed", true) || live.value("ephemeral", false)) continue;
      auto name = live.value(list.name_field, "");
      if (name.find('/') != std::string::npos) continue; // a snapshot among the volumes
      auto entry = exported_entry(list, live, declared_secrets(session.with.db.read(), project));
      if (auto member = live.value("location", "");
          targets && holds_data(list.type) && !member.empty() && member != "none")
        entry["target"] = member;
      TRY(add_omitted_secrets(session, list.ref(project, parent, name), entry));
      entry["project"] = project;
      if (!parent.empty()) entry[list.parent] = parent;
      document[list.name].push_back(std::move(entry));
    }
  return {};
}

} // namespace

outcome<nlohmann::json> export_document(const api_session& session, bool all_projects, bool targets) {
  auto out = nlohmann::json::object();
  const auto& lists = document_lists();
  std::vector<std::string> projects;
  for (const auto& live : TRY(list_collection(session, lists.front().ref("", "", "")))) {
    if (!all_projects && live["name"] != session.head.project) continue;
    projects.push_back(live["name"]);
    // Only an administrator could apply it.
    if (session.head.who.level == trust::full)
      out["projects"].push_back(
          exported_entry(lists.front(), live, declared_secrets(session.with.db.read(), projects.back())));
  }
  for (const auto& list : std::span{lists}.subspan(1))
    for (const auto& project : projects) TRY(export_list(session, out, list, project, targets));
  return out;
}

} // namespace troupe
