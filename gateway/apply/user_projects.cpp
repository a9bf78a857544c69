#include "gateway/apply/user_projects.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/project_homes.hpp"
#include "gateway/apply/apply.hpp"
#include "gateway/trust/door.hpp"
#include "gateway/trust/trust.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>
#include <pwd.h>
#include <sys/stat.h>

namespace troupe {
namespace {

struct host_user {
  std::string name, home; // the home is empty unless the user owns it: an account's may be "/"
  uid_t uid;
  gid_t gid;
};

outcome<host_user> find_host_user(uint32_t uid) {
  std::array<char, 4096> buffer{};
  passwd entry{};
  passwd* found = nullptr;
  if (getpwuid_r(uid, &entry, buffer.data(), buffer.size(), &found) != 0 || found == nullptr)
    return fail(fault::forbidden, "The UID " + std::to_string(uid) + " has no account on this host");
  struct stat home {};
  bool owns_home = uid != 0 && ::stat(entry.pw_dir, &home) == 0 && home.st_uid == uid &&
                   std::string_view{entry.pw_dir}.find(',') == std::string_view::npos;
  return host_user{entry.pw_name, owns_home ? entry.pw_dir : "", uid, entry.pw_gid};
}

outcome<std::string> pool_for_users(const snapshot& records) {
  auto devices = expand(records, "default", {"default"}, {}, {}).devices;
  if (const auto* root = root_disk(devices)) return std::string{get(*root, "pool")};
  return fail(fault::wrong_state, "The server is not set up: the default profile has no root disk. An administrator "
                                  "can run troupe init");
}

// The template cannot lift the restriction or change the owner. A user keeps the own bridge.
outcome<void> apply_template(const snapshot& records, config_map& project, config_map& profile, device_map& devices) {
  auto name = server_text(records, "users.template");
  if (name.empty()) return {};
  if (!records.get(table::projects, name))
    return fail(fault::wrong_state,
                "The server's users.template names the project \"" + name + "\", which does not exist");
  for (const auto& [key, value] : project_config(records, name))
    if (key == "restricted.networks.access")
      project[key] += ',' + value;
    else if (key != project_owner_key &&
             !has_word("restricted features.networks features.profiles security.suspended", key))
      project[key] = value;
  auto given = expand_at(records, name, {"default"}, {}, {});
  for (const auto& [key, value] : given.config) profile[key] = value;
  for (const auto& [key, device] : given.devices) devices[is_root(device) ? "root" : key] = device;
  return {};
}

outcome<nlohmann::json> document_for(const snapshot& records, const host_user& user) {
  auto pool = TRY(pool_for_users(records));
  auto name = project_of_user(user.uid), uid = std::to_string(user.uid), gid = std::to_string(user.gid);
  config_map project{{project_owner_key, user.name},
                     {"features.networks.zones", "true"},
                     {"restricted", "true"},
                     {"restricted.containers.nesting", "allow"},
                     {"restricted.devices.gpu", "allow"},
                     {"restricted.networks.access", name}},
      profile;
  if (!user.home.empty())
    project.insert({{"restricted.devices.disk", "allow"}, {"restricted.devices.disk.paths", user.home}});
  if (user.uid != 0 && user.gid != 0) {
    project.insert({{"restricted.idmap.uid", uid}, {"restricted.idmap.gid", gid}});
    profile["raw.idmap"] = "uid " + uid + ' ' + uid + "\ngid " + gid + ' ' + gid;
  }
  device_map devices{{"root", {{"type", "disk"}, {"path", "/"}, {"pool", pool}}},
                     {"eth0", {{"type", "nic"}, {"name", "eth0"}, {"network", name}}}};
  TRY(apply_template(records, project, profile, devices));
  nlohmann::json out{{"name", name}};
  out["projects"].push_back({{"name", name}, {"description", "Project of the user " + user.name}, {"config", project}});
  out["profiles"].push_back({{"name", "default"}, {"project", name}, {"config", profile}, {"devices", devices}});
  if (records.get(table::networks, in_project("default", name))) return out; // with what an administrator has set
  out["networks"].push_back({{"name", name}, {"type", "bridge"}, {"description", "Network of the user " + user.name}});
  if (all_members_have_format(records, tenancy_format)) out["networks"][0]["config"]["security.isolated"] = "true";
  return out;
}

} // namespace

bool user_projects::is_ready(uint32_t uid, const snapshot& records) {
  std::lock_guard guard{lock_};
  return !waiting_.contains(uid) && records.get(table::projects, project_of_user(uid));
}

void user_projects::create(uint32_t uid, then_type then) {
  std::unique_lock held{lock_};
  auto& waiting = waiting_[uid];
  waiting.push_back(std::move(then));
  if (waiting.size() > 1) return;
  held.unlock();
  if (!with_.blocking.submit([this, uid] { begin_apply(uid); }))
    finish(uid, fail(fault::busy, "The server is overloaded; try again"));
}

// An existing project must not be adopted: it may be another user's.
void user_projects::begin_apply(uint32_t uid) {
  if (with_.db.read().get(table::projects, project_of_user(uid))) return finish(uid, {});
  auto document =
      find_host_user(uid).and_then([&](const host_user& user) { return document_for(with_.db.read(), user); });
  if (!document) return finish(uid, tl::unexpected{document.error()});
  auto post = message<schema::ApplyPost>::make([&](auto out) { out.setDocument(dump_json(*document)); });
  run_through(role::rest_door, with_, role::apply,
              begin_changes{{std::make_shared<header>(header{unix_principal(uid)}), post}},
              std::bind_front(&user_projects::finish, this, uid));
}

void user_projects::finish(uint32_t uid, const outcome<void>& done) {
  std::unique_lock held{lock_};
  auto waiting = waiting_.extract(uid);
  held.unlock();
  for (const auto& then : waiting.mapped()) then(done);
}

} // namespace troupe
