#include "cli/usage/completions.hpp"

#include "cli/base/fields.hpp"
#include "cli/files/place.hpp"
#include "cli/resources/entity_name.hpp"
#include "messages/percent.hpp"

#include <nlohmann/json.hpp>
#include <set>

namespace troupe {

using nlohmann::json;

namespace {

/// The section of /1.0/metadata/configuration that has the keys of a resource.
std::string key_section(const std::string& kind, const json& object) {
  if (kind == "network") return "network-" + text_of(object, "type");
  if (kind == "storage-pool") return "storage-" + text_of(object, "driver");
  return kind == "profile" ? "instance" : kind;
}

/// The answer to a GET in the remote's project; null if it fails.
json get_or_null(const remote& on, const std::string& path) {
  bool global = path.starts_with("/1.0/projects") || path.starts_with("/1.0/storage-pools");
  return on.at.get(global ? path : on.url(path)).value_or(nullptr);
}

json read_object(const remote_name& found, std::string_view collection) {
  return get_or_null(found.on, std::string{collection} + (found.name.empty() ? "" : "/" + percent_encoded(found.name)));
}

completions keys_of_map(const json& object, const char* field) {
  completions out;
  if (object.is_object() && object.contains(field))
    for (auto& entry : object[field].items()) out.push_back(entry.key());
  return out;
}

/// The keys that the server documents. "user.*" becomes "user.".
completions documented_keys(const remote& on, const std::string& section) {
  completions out;
  auto all = on.at.get("/1.0/metadata/configuration").value_or(json::object());
  auto groups = all.value(json::json_pointer{"/configs"} / section, json::object());
  for (auto& [group, content] : groups.items())
    for (auto& entry : content.value("keys", json::array()))
      for (auto& key : entry.items())
        if (group != "volume-conf" && !key.key().starts_with("volatile."))
          out.push_back(key.key().substr(0, std::min(key.key().find_first_of("*<"), key.key().find("NAME"))));
  return out;
}

bool is_directory_in(const place& at, const std::string& path) {
  auto facts = look_at(at, path);
  return facts && *facts && (*facts)->type == "directory";
}

} // namespace

completions names_in(const remote& on, const std::string& collection, const std::string& prefix) {
  completions out;
  for (auto& url : get_or_null(on, collection)) {
    auto path = url.is_string() ? url.get<std::string>() : "";
    path.resize(std::min(path.size(), path.find('?')));
    auto name = percent_decoded(std::string_view{path}.substr(std::min(path.size(), collection.size() + 1)));
    if (name && !name->empty()) out.push_back(prefix + *name);
  }
  return out;
}

completions complete_name(const invocation& call, std::string_view collection, const std::string& typed) {
  auto found = find_remote(call, typed);
  if (!found) return {};
  return names_in(found->on, std::string{collection}, typed.substr(0, typed.size() - found->name.size()));
}

completions complete_path(const invocation& call, const std::string& typed) {
  auto slash = typed.rfind('/');
  if (slash == typed.npos) {
    auto names = complete_name(call, "/1.0/instances", typed);
    for (auto& name : names) name += '/';
    return names;
  }
  auto parent = typed.substr(0, slash + 1);
  auto at = find_place(call, parent);
  if (!at || !is_directory_in(*at, at->path)) return {}; // a file would be downloaded
  auto listing = fetch_small(*at, at->path);
  if (!listing) return {};
  completions out;
  for (auto& name : listing->names)
    if (name.starts_with(typed.substr(slash + 1))) out.push_back(parent + name);
  // A listing has no types. Only a single match needs its type: the shell would end the word with a space.
  if (out.size() == 1 && is_directory_in(*at, join_path(at->path, out[0].substr(parent.size())))) out[0] += '/';
  return out;
}

completions complete_entity(const invocation& call, const std::string& typed) {
  auto found = find_remote(call, typed);
  if (!found) return {};
  auto remote_part = typed.substr(0, typed.size() - found->name.size());
  auto out = names_in(found->on, "/1.0/instances", remote_part);
  for (auto& each : entity_kinds()) {
    if (each.by_fingerprint) continue;
    auto prefix = remote_part + each.kind + "/";
    if (typed.starts_with(prefix)) return names_in(found->on, each.collection, prefix);
    out.push_back(prefix);
  }
  return out;
}

completions complete_key(const remote_name& found, std::string_view collection, const std::string& kind,
                         std::string_view verb) {
  auto object = read_object(found, collection);
  if (!object.is_object()) return {};
  auto present = keys_of_map(object, "config");
  if (verb == "unset") return present;
  std::set<std::string> keys{present.begin(), present.end()};
  for (auto& key : documented_keys(found.on, key_section(kind, object))) keys.insert(key);
  completions out;
  out.reserve(keys.size());
  for (auto& key : keys) out.push_back(verb == "set" && !key.ends_with('.') ? key + "=" : key);
  return out;
}

completions complete_device(const invocation& call, std::string_view collection, const std::string& name,
                            bool expanded) {
  auto found = find_remote(call, name);
  return found ? keys_of_map(read_object(*found, collection), expanded ? "expanded_devices" : "devices")
               : completions{};
}

completions complete_snapshot(const invocation& call, const std::string& instance) {
  auto found = find_remote(call, instance);
  return found ? names_in(found->on, "/1.0/instances/" + percent_encoded(found->name) + "/snapshots", "")
               : completions{};
}

} // namespace troupe
