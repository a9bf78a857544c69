#include "actors/records/records.hpp"

#include "actors/records/bucket_records.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/trash_records.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <chrono>

namespace troupe {
namespace {

bool uses_network(const snapshot& from, std::string_view project, const device_map& devices,
                  const network_id& network) {
  for (auto& [name, device] : devices)
    if (get(device, "type") == "nic" && network_of_nic(from, project, device) == network) return true;
  return false;
}

bool uses_pool(const device_map& devices, std::string_view pool) {
  for (auto& [name, device] : devices)
    if (get(device, "type") == "disk" && get(device, "pool") == pool) return true;
  return false;
}

template <class Uses>
std::vector<std::string> users(const snapshot& from, const record_key& of, Uses&& uses) {
  std::vector<std::string> out;
  scan_possible_users(from, table::instances, of, [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](auto spec) {
      if (uses(spec)) out.push_back(url_of_in("instances", view(spec.getProject()), view(spec.getName())));
    });
    return true;
  });
  return out;
}

void add_profiles(const snapshot& from, const record_key& of, std::vector<std::string>& out,
                  const std::function<bool(std::string_view project, const device_map&)>& uses) {
  scan_possible_users(from, table::profiles, of, [&](std::string_view, std::string_view bytes) {
    message<schema::ProfileSpec>::from_bytes(bytes).read([&](auto profile) {
      if (uses(view(profile.getProject()), to_map(profile.getDevices())))
        out.push_back(url_of_in("profiles", view(profile.getProject()), view(profile.getName())));
    });
    return true;
  });
}

} // namespace

std::string url_of_in(std::string_view collection, std::string_view project, std::string_view name) {
  auto url = "/1.0/" + std::string{collection} + "/" + std::string{name};
  if (project != "default") url += "?project=" + std::string{project};
  return url;
}

std::vector<std::string> projects_with_image(const snapshot& from, std::string_view fingerprint) {
  std::vector<std::string> out;
  for (const auto& key : candidate_keys(from, table::images, mention_of({table::images, in_project("", fingerprint)})))
    if (auto project = key.substr(0, key.find('/'));
        key == in_project(project, fingerprint) && from.get(table::projects, project))
      out.push_back(std::move(project));
  std::ranges::sort(out);
  return out;
}

expansion expand(const snapshot& from, std::string_view project, const std::vector<std::string>& profiles,
                 const config_map& config, const device_map& devices) {
  auto out = expand_at(from, home_of(from, project, feature::profiles), profiles, config, devices);
  out.project = project;
  return out;
}

expansion expand(const snapshot& from, schema::InstanceSpec::Reader spec) {
  return expand(from, view(spec.getProject()), to_vector(spec.getProfiles()), to_map(spec.getConfig()),
                to_map(spec.getDevices()));
}

bool is_root(const config_map& device) { return get(device, "type") == "disk" && get(device, "path") == "/"; }

const config_map* root_disk(const device_map& devices) {
  for (auto& [name, device] : devices)
    if (is_root(device)) return &device;
  return nullptr;
}

std::string instance_key(std::string_view project, std::string_view name) {
  return project == "default" ? std::string{name} : std::string{project} + "_" + std::string{name};
}

std::string id_of_key(const snapshot& from, std::string_view key) {
  auto line = key.rfind('_'); // which no instance's name has
  auto id = line == key.npos ? in_project("default", key) : in_project(key.substr(0, line), key.substr(line + 1));
  return from.get(table::instances, id) ? id : std::string{};
}

std::string_view word_of(schema::InstanceType type) {
  return type == schema::InstanceType::VIRTUAL_MACHINE ? "virtual-machine" : "container";
}

schema::InstanceType type_of(const snapshot& from, std::string_view project, std::string_view name) {
  auto spec = load<schema::InstanceSpec>(from, table::instances, in_project(project, name));
  return spec ? spec->read([](auto s) { return s.getType(); }) : schema::InstanceType::CONTAINER;
}

std::string volume_word(schema::InstanceType type, std::string_view key) {
  return (type == schema::InstanceType::VIRTUAL_MACHINE ? "virtual-machines/" : "") + std::string{key};
}

std::vector<std::pair<std::string, std::vector<std::string>>>
resources_of(schema::InstanceType type, std::string_view project, std::string_view name) {
  std::vector<std::pair<std::string, std::vector<std::string>>> out{
      {"instances", {url_of_in("instances", project, name)}}};
  if (type == schema::InstanceType::CONTAINER) out.push_back({"containers", {url_of_in("containers", project, name)}});
  return out;
}

std::string dns_name(std::string_view project, std::string_view name) {
  constexpr size_t label_max = 63;
  if (project == "default") return std::string{name};
  auto label = std::string{name} + "--" + std::string{project};
  return label.size() > label_max || project.find('.') != project.npos ? std::string{} : label;
}

std::vector<std::string> users_of_profile(const snapshot& from, std::string_view project, std::string_view name) {
  std::vector<std::string> out;
  scan_profile_users(from, project, name, "", [&](std::string_view key, std::string_view) {
    auto slash = key.find('/');
    out.push_back(url_of_in("instances", key.substr(0, slash), key.substr(slash + 1)));
    return true;
  });
  return out;
}

std::vector<std::string> users_of_network(const snapshot& from, std::string_view project, std::string_view name) {
  network_id id{std::string{project}, std::string{name}};
  auto uses = [&](std::string_view in, const device_map& devices) { return uses_network(from, in, devices, id); };
  record_key network{table::networks, id.key()};
  expander expand{from};
  auto out = users(from, network, [&](auto spec) { return uses(view(spec.getProject()), expand(spec).devices); });
  add_profiles(from, network, out, uses);
  for (auto& others : {peered_networks(from, id),
                       project == "default" ? networks_with_uplink(from, name) : std::vector<managed_network>{}})
    for (auto& other : others) out.push_back(url_of_in("networks", other.project, other.name));
  return out;
}

std::vector<std::string> users_of_pool(const snapshot& from, std::string_view name) {
  record_key pool{table::pools, name};
  expander expand{from};
  auto out = users(from, pool,
                   [&](auto spec) { return view(spec.getPool()) == name || uses_pool(expand(spec).devices, name); });
  add_profiles(from, pool, out, [&](std::string_view, const device_map& devices) { return uses_pool(devices, name); });
  auto prefix = std::string{name} + "/image/";
  from.scan(table::image_volumes, prefix, [&](std::string_view key, std::string_view) {
    auto fingerprint = key.substr(prefix.size());
    for (auto& project : projects_with_image(from, fingerprint))
      out.push_back(url_of_in("images", project, fingerprint));
    return true;
  });
  scan_possible_users(from, table::custom_volumes, pool, [&](std::string_view, std::string_view bytes) {
    message<schema::VolumeSpec>::from_bytes(bytes).read([&](schema::VolumeSpec::Reader v) {
      if (view(v.getPool()) != name) return;
      auto project = view(v.getProject());
      out.push_back("/1.0/storage-pools/" + std::string{name} + "/volumes/custom/" + text(v.getName()) +
                    (project == "default" ? "" : "?project=" + std::string{project}));
    });
    return true;
  });
  for (auto& key : keys_of(from, buckets_table()))
    if (auto parts = split(key, '/'); parts[1] == name)
      out.push_back(url_of_in("storage-pools/" + std::string{name} + "/buckets", parts[0], parts[2]));
  for (const auto& entry : all_trash(from))
    entry.read([&](schema::TrashEntry::Reader e) {
      if (view(e.getPool()) != name) return;
      auto project = project_of_entry(from, e);
      out.push_back(url_of_in("trash", project.empty() ? "default" : project, view(e.getId())));
    });
  return out;
}

int64_t now_ns() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::system_clock::now().time_since_epoch())
      .count();
}

std::string etag_of(std::string_view representation) { return sha256_hex(representation); }

std::vector<std::string> keys_of(const snapshot& from, table where, std::string_view beginning) {
  std::vector<std::string> out;
  from.scan(where, beginning, [&](std::string_view key, std::string_view) {
    out.emplace_back(key);
    return true;
  });
  return out;
}

void erase_all(batch& into, const snapshot& from, table where, std::string_view beginning) {
  for (auto& key : keys_of(from, where, beginning)) into.writes.push_back(erase(where, std::move(key)));
}

} // namespace troupe
