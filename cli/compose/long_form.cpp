#include "cli/compose/long_form.hpp"

#include "cli/base/fields.hpp"
#include "messages/config_key.hpp"

namespace troupe::compose {
namespace {

void resolve_path(json& entry, const char* key, const path_base& base) {
  auto path = text_of(entry, key);
  if (path.empty()) return;
  if (!path.starts_with('/')) entry[client_path_mark] = true;
  entry[key] = base.resolved(path);
}

/// From a list of NAME=VALUE or NAME.
void list_to_map(json& value) {
  if (!value.is_array() || !std::ranges::all_of(value, &json::is_string)) return;
  auto out = json::object();
  for (const auto& item : value.get<std::vector<std::string>>()) {
    auto end = item.find('=');
    out[item.substr(0, end)] = end == item.npos ? json{} : json(item.substr(end + 1));
  }
  value = std::move(out);
}

void hosts_to_list(json& value) {
  if (!value.is_object()) return;
  auto out = json::array();
  for (const auto& [name, addresses] : value.items())
    for (const auto& one : addresses) out.push_back(one.is_string() ? json(name + '=' + one.get<std::string>()) : one);
  value = std::move(out);
}

// [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]
json long_port(std::string text) {
  auto out = json::object();
  if (auto slash = text.find('/'); slash != text.npos) {
    out["protocol"] = text.substr(slash + 1);
    text.resize(slash);
  }
  for (const char* key : {"target", "published"}) {
    auto colon = text.rfind(':');
    out[key] = text.substr(colon + 1);
    text.resize(colon == text.npos ? 0 : colon);
  }
  out["host_ip"] = text;
  return out;
}

void add_mount_option(json& mount, const std::string& option) {
  if (option == "ro" || option == "rw")
    mount["read_only"] = option == "ro" ? "true" : "false";
  else if (option == "nocopy")
    mount["volume"]["nocopy"] = "true";
  else if (option == "z" || option == "Z")
    mount["bind"]["selinux"] = option;
  else if (has_word("shared slave private rshared rslave rprivate", option))
    mount["bind"]["propagation"] = option;
  else
    mount[has_word("cached delegated consistent", option) ? "consistency" : "option " + option] = option;
}

// [SOURCE:]TARGET[:OPTIONS]
json long_mount(const std::string& text) {
  auto parts = split(text, ':');
  if (parts.empty() || parts.size() > 3 || parts[0].empty()) return text;
  if (parts.size() == 1) return {{"type", "volume"}, {"target", text}};
  bool is_bind = text.find_first_of("./~") == 0;
  json out{{"type", is_bind ? "bind" : "volume"}, {"source", parts[0]}, {"target", parts[1]}};
  if (is_bind) out["bind"]["create_host_path"] = "true";
  if (parts.size() == 3)
    for (const auto& option : words_of(parts[2])) add_mount_option(out, option);
  return out;
}

// TARGET[:OPTIONS]
json long_tmpfs(const std::string& text) {
  auto colon = text.find(':');
  json out{{"type", "tmpfs"}, {"target", text.substr(0, colon)}};
  if (colon == text.npos) return out;
  for (const auto& option : words_of(text.substr(colon + 1)))
    if (option != "rw") out["tmpfs"][option.substr(0, option.find('='))] = option.substr(option.find('=') + 1);
  return out;
}

// SOURCE[:TARGET][:PERMISSIONS]
json long_device(const std::string& text) {
  auto parts = split(text, ':');
  if (parts.empty() || parts.size() > 3) return text;
  json out{{"source", parts[0]}, {"target", parts[0]}};
  for (size_t i = 1; i < parts.size(); ++i) out[parts[i].starts_with('/') ? "target" : "permissions"] = parts[i];
  return out;
}

json long_item(const std::string& key, const std::string& text) {
  if (key == "ports") return long_port(text);
  if (key == "volumes") return long_mount(text);
  if (key == "tmpfs") return long_tmpfs(text);
  if (key == "devices") return long_device(text);
  if (key == "env_file") return {{"path", text}};
  if (key == "secrets" || key == "configs") return {{"source", text}};
  return text;
}

void expand_service_key(const std::string& key, json& value, const path_base& base) {
  if (has_word("environment labels sysctls depends_on networks", key)) list_to_map(value);
  if (key == "extra_hosts") hosts_to_list(value);
  if (value.is_string() && key == "extends") value = {{"service", value}};
  if (value.is_string() && has_word("dns dns_search env_file tmpfs", key)) value = json::array({value});
  if (key == "extends") resolve_path(value, "file", base);
  if (!value.is_array()) return;
  for (auto& item : value) {
    if (item.is_string()) item = long_item(key, item.get<std::string>());
    if (key == "env_file") resolve_path(item, "path", base);
    if (key == "volumes" && text_of(item, "type") == "bind") resolve_path(item, "source", base);
  }
}

} // namespace

std::string path_base::resolved(const std::string& path) const {
  bool is_in_home = !home.empty() && (path == "~" || path.starts_with("~/"));
  auto out = (directory / (is_in_home ? home + path.substr(1) : path)).lexically_normal().string();
  if (out.size() > 1 && out.ends_with('/')) out.pop_back();
  return out;
}

void expand_short_forms(json& root, const path_base& base) {
  for (auto& service : root["services"])
    for (const auto& [key, value] : service.items()) expand_service_key(key, value, base);
  for (const char* kind : {"networks", "volumes", "secrets", "configs"})
    for (auto& entry : root[kind]) {
      resolve_path(entry, "file", base);
      if (entry.contains("labels")) list_to_map(entry["labels"]);
      if (entry.contains("driver_opts") && text_of(entry["driver_opts"], "o") == "bind")
        resolve_path(entry["driver_opts"], "device", base);
      if (entry.contains("external") && entry["external"].contains("name")) {
        entry["name"] = entry["external"]["name"];
        entry["external"] = "true";
      }
    }
}

} // namespace troupe::compose
