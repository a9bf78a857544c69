#include "cli/audit/audit.hpp"
#include "cli/base/fields.hpp"
#include "messages/config_map.hpp"

#include <algorithm>

namespace troupe::audit {
namespace {

using nlohmann::json;

std::string name_of(const json& instance) {
  return instance.value("project", "default") + "/" + instance.value("name", "");
}

// In force, profiles applied.
std::string setting(const json& instance, const std::string& key) {
  return instance.value("expanded_config", json::object()).value(key, "");
}

bool is_set(const json& instance, const std::string& key) { return is_true(setting(instance, key)); }

// Of those that are not set.
std::string missing(std::initializer_list<const char*> keys, const auto& value_of) {
  std::string out;
  for (auto key : keys)
    if (value_of(key).empty()) out += (out.empty() ? "" : ", ") + std::string{key};
  return out;
}

template <class Judge>
std::vector<finding> of_instances(const facts& of, Judge judge) {
  std::vector<finding> out;
  for (auto& one : of.instances)
    if (auto text = judge(one); !text.empty()) out.push_back({name_of(one), text});
  return out;
}

// Who is restricted to project default works in it as in any other.
bool has_tenants(const facts& of, const std::string& project) {
  if (project != "default") return true;
  for (auto& one : of.certificates) {
    if (!one.value("restricted", false)) continue;
    auto projects = one.value("projects", json::array());
    if (std::find(projects.begin(), projects.end(), json(project)) != projects.end()) return true;
  }
  return false;
}

} // namespace

std::vector<finding> privileged_instances(const facts& of) {
  return of_instances(of, [](const json& one) -> std::string {
    return is_set(one, "security.privileged") ? "The container is privileged" : "";
  });
}

std::vector<finding> raw_keys(const facts& of) {
  return of_instances(of, [](const json& one) {
    std::string keys;
    auto config = one.value("expanded_config", json::object());
    for (auto& [key, value] : config.items())
      if (key.starts_with("raw.") && value != json("")) keys += (keys.empty() ? "The instance sets " : ", ") + key;
    return keys;
  });
}

std::vector<finding> nested_instances(const facts& of) {
  return of_instances(of, [](const json& one) -> std::string {
    return is_set(one, "security.nesting") ? "The container allows nested containers" : "";
  });
}

std::vector<finding> shared_ids(const facts& of) {
  return of_instances(of, [](const json& one) -> std::string {
    bool own = is_set(one, "security.idmap.isolated") || is_set(one, "security.privileged"); // that is said elsewhere
    return own ? "" : "The container shares its user IDs with other instances";
  });
}

std::vector<finding> unlimited_instances(const facts& of) {
  return of_instances(of, [](const json& one) -> std::string {
    auto none = missing({"limits.memory", "limits.processes"}, [&](auto key) { return setting(one, key); });
    return none.empty() ? "" : "Not set: " + none;
  });
}

std::vector<finding> unrestricted_projects(const facts& of) {
  std::vector<finding> out;
  for (auto& one : of.projects)
    if (auto name = one.value("name", ""); has_tenants(of, name) && !is_true(config_of(one, "restricted")))
      out.push_back({name, "The project is not restricted"});
  return out;
}

std::vector<finding> unlimited_projects(const facts& of) {
  std::vector<finding> out;
  for (auto& one : of.projects) {
    auto name = one.value("name", "");
    auto none = missing({"limits.instances", "limits.memory", "limits.processes"},
                        [&](auto key) { return config_of(one, key); });
    if (has_tenants(of, name) && !none.empty()) out.push_back({name, "Not set: " + none});
  }
  return out;
}

} // namespace troupe::audit
