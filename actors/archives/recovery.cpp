#include "actors/archives/recovery.hpp"

#include "actors/archives/lost_things.hpp"
#include "actors/archives/lost_trash.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/resources/resources.hpp"
#include "actors/storage/pool_site.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_import.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <mutex>
#include <set>
#include <unistd.h>

namespace troupe {
namespace {

using pool_post = message<schema::PoolsPost>;

std::string name_of(const pool_post& pool) {
  return pool.read([](auto p) { return text(p.getName()); });
}
std::string driver_name(const pool_post& pool) {
  return pool.read([](auto p) { return text(p.getDriver()); });
}

pool_post post_of(const std::string& name, const std::string& driver, const config_map& config,
                  const std::string& description = {}) {
  return pool_post::make([&](schema::PoolsPost::Builder p) {
    p.setName(name);
    p.setDriver(driver);
    p.setDescription(description);
    fill(p.initConfig(static_cast<unsigned>(config.size())), config);
  });
}

// ---- pools without a record

// What the pool itself said of where it lies, while it is mounted; else only a loop file tells. In a copy of another
// daemon's state folder, the label of a pool that is no mount names the place of that one's.
std::optional<pool_post> pool_in_state_folder(const services& with, const std::string& name) {
  auto directory = with.dir.storage_pools + '/' + name;
  if (auto was = pool_as_it_was(volume_labels{directory + "/.labels"}); was && is_mount_point(directory))
    return was->read([&](schema::PoolSpec::Reader p) {
      return post_of(name, text(p.getDriver()), {{"source", std::string{get(to_map(p.getConfig()), "source")}}});
    });
  bool has_loop_file = access((with.dir.disks + '/' + name + ".img").c_str(), F_OK) == 0;
  if (auto was = managed_pool_in(directory); was && !has_loop_file) return post_of(name, was->first, was->second);
  for (auto* driver : {"btrfs", "zfs", "lvm", "dir"})
    if (has_loop_file && make_driver(with, name, driver, {})->recognise({})) return post_of(name, driver, {});
  if (has_loop_file) return post_of(name, "btrfs", {}); // whose error says that the file holds no pool
  if (!is_mount_point(directory) && pool_layout{name, directory}.require_made()) return post_of(name, "dir", {});
  return std::nullopt;
}

wanted_pools recorded_pools(const services& with) {
  wanted_pools out;
  with.db.read().scan(table::pools, "", [&](std::string_view name, std::string_view) {
    out.push_back(post_of(std::string{name}, "", {}));
    return true;
  });
  return out;
}

std::vector<std::string> pools_with_loop_files(const services& with) {
  constexpr std::string_view suffix = ".img";
  std::vector<std::string> out;
  for (const auto& file : read_names(with.dir.disks).value_or(std::vector<std::string>{}))
    if (file.ends_with(suffix)) out.push_back(file.substr(0, file.size() - suffix.size()));
  return out;
}

// A dir pool without a size has no loop file, so that belongs to an earlier pool of its name.
std::vector<std::string> hidden_loop_files(const services& with) {
  const auto is_plain_directory = [](schema::PoolSpec::Reader pool) {
    return view(pool.getDriver()) == "dir" && !to_map(pool.getConfig()).contains("size");
  };
  std::vector<std::string> out;
  for (const auto& name : pools_with_loop_files(with)) {
    auto pool = load<schema::PoolSpec>(with.db.read(), table_here(with.db.read(), table::pools), name);
    if (pool && pool->read(is_plain_directory))
      out.push_back("The pool in " + with.dir.disks + '/' + name +
                    ".img: another pool has its name. Keep the file, and first run: troupe storage delete " + name);
  }
  return out;
}

wanted_pools with_own_pools(const services& with, const wanted_pools& wanted) {
  auto out = wanted;
  std::set<std::string> names;
  for (auto& pool : wanted) names.insert(name_of(pool));
  for (auto& pool : recorded_pools(with))
    if (names.insert(name_of(pool)).second) out.push_back(pool);
  auto candidates = read_names(with.dir.storage_pools).value_or(std::vector<std::string>{});
  candidates.append_range(pools_with_loop_files(with));
  for (auto& name : candidates)
    if (names.insert(name).second)
      if (auto found = pool_in_state_folder(with, name)) out.push_back(std::move(*found));
  return out;
}

// Settings that do not say where the pool lies come back with it.
pool_post as_it_was(const pool_post& wanted, const config_map& recognised, const volume_labels& labels) {
  auto config = wanted.read([](auto p) { return to_map(p.getConfig()); });
  config.insert_or_assign("source", std::string{get(recognised, "source")});
  auto was = pool_as_it_was(labels);
  if (!was) return post_of(name_of(wanted), driver_name(wanted), config);
  return was->read([&](schema::PoolSpec::Reader p) {
    for (auto& [key, value] : to_map(p.getConfig()))
      if (matches_key("user.* volume.* btrfs.mount_options zfs.clone_copy zfs.export", key)) config.emplace(key, value);
    return post_of(name_of(wanted), driver_name(wanted), config, text(p.getDescription()));
  });
}

/// A pool that is looked at before it has a record. Afterwards it is as it was.
class visited_pool {
public:
  static outcome<std::unique_ptr<visited_pool>> open(const services& with, const pool_post& pool) {
    auto name = name_of(pool), kind = driver_name(pool);
    auto config = pool.read([](auto p) { return to_map(p.getConfig()); });
    std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
    auto driver = make_driver(with, name, kind, config);
    if (!driver) return fail(fault::invalid, "Unknown storage driver: \"" + kind + "\"");
    auto known = driver->recognise(config);
    if (!known) return tl::unexpected{known.error()};
    if (auto own = check_site(with, {name, *known}); !own) return tl::unexpected{own.error()};
    std::unique_ptr<visited_pool> out{new visited_pool{with, driver, {name, std::move(*known)}}};
    if (auto up = driver->open(); !up) return tl::unexpected{up.error()};
    return out;
  }
  visited_pool(const visited_pool&) = delete;
  ~visited_pool() {
    if (with_.db.read().get(table::pools, site.name)) return; // in use by now
    if (!was_mounted_ && (is_mount_point(place_) || driver->traits().mounts)) static_cast<void>(driver->close());
    if (!was_there_) rmdir(place_.c_str());
  }

  driver_ptr driver;
  pool_site site;

private:
  visited_pool(const services& with, driver_ptr by, pool_site known)
      : driver{std::move(by)}, site{std::move(known)}, with_{with}, place_{with.dir.storage_pools + '/' + site.name},
        was_there_{access(place_.c_str(), F_OK) == 0}, was_mounted_{is_mount_point(place_)} {}

  const services& with_;
  std::string place_;
  bool was_there_, was_mounted_;
};

// ---- what has to be there

struct needs {
  std::set<std::string> missing, changed; // what has to be made first; profiles that are not what they were
  std::set<std::string> lost_acls;        // a sentence for each; the other instances do not wait for them
  std::map<std::string, message<schema::ProjectSpec>> projects; // that come back
  std::map<std::string, message<schema::NetworkSpec>> networks;
  std::map<std::string, message<schema::ProfileSpec>> profiles; // PROJECT/NAME
};

std::string title_of(const std::string& profile_key) {
  auto slash = profile_key.find('/');
  return "Profile \"" + profile_key.substr(slash + 1) + "\" in project \"" + profile_key.substr(0, slash) + '"';
}

bool is_blank(const message<schema::ProfileSpec>& profile) {
  return profile.read([](auto p) { return p.getConfig().size() == 0 && p.getDevices().size() == 0; });
}

bool is_same(const message<schema::ProfileSpec>& a, const message<schema::ProfileSpec>& b) {
  auto says = [](const message<schema::ProfileSpec>& of) {
    return of.read([](auto p) { return std::pair{to_map(p.getConfig()), to_map(p.getDevices())}; });
  };
  return says(a) == says(b);
}

/// Whether the profile is to come back: it is gone, or it is the one that every project has, as nobody has touched it.
bool comes_back(const snapshot& records, const std::string& key, const std::string& name) {
  auto now = load<schema::ProfileSpec>(records, table::profiles, key);
  return !now ||
         (name == "default" && is_blank(*now) && users_of_profile(records, key.substr(0, key.find('/')), name).empty());
}

bool uses_own_profiles(const snapshot& records, const lost_thing& it) {
  if (records.get(table::projects, it.project) || !it.project_was)
    return home_of(records, it.project, feature::profiles) == it.project;
  return it.project_was->read([](auto p) { return is_true(get(to_map(p.getConfig()), "features.profiles", "true")); });
}

void need_profiles(needs& out, const snapshot& records, const lost_thing& it, device_map& devices) {
  auto home = uses_own_profiles(records, it) ? it.project : std::string{"default"};
  for (auto& name : it.instance->what.instance.read([](auto i) { return to_vector(i.getProfiles()); })) {
    auto key = in_project(home, name);
    auto is_it = [&](auto& each) { return each.read([&](auto p) { return view(p.getName()) == name; }); };
    auto was = std::find_if(it.profiles.begin(), it.profiles.end(), is_it);
    auto now = load<schema::ProfileSpec>(records, table::profiles, key);
    if (comes_back(records, key, name) && was != it.profiles.end() && !(now && is_blank(*was))) {
      out.profiles.emplace(key, *was);
      now = *was;
    }
    if (now && was != it.profiles.end() && !is_same(*now, *was))
      out.changed.insert(title_of(key) + " has changed: recovered instances use its current configuration");
    if (!now) out.missing.insert("Profile \"" + name + "\" in project \"" + home + '"');
    if (now)
      for (auto& [device, options] : now->read([](auto p) { return to_map(p.getDevices()); }))
        devices.insert_or_assign(device, options);
  }
}

void need_networks(needs& out, const snapshot& records, const lost_thing& it, const device_map& devices) {
  for (auto& [device, options] : devices) {
    std::string name{get(options, "network")};
    if (get(options, "type") != "nic" || name.empty() || records.get(table::networks, in_project("default", name)))
      continue;
    auto is_it = [&](auto& each) { return each.read([&](auto n) { return view(n.getName()) == name; }); };
    auto was = std::find_if(it.networks.begin(), it.networks.end(), is_it);
    if (was != it.networks.end())
      out.networks.emplace(name, *was);
    else
      out.missing.insert("Network \"" + name + "\" in project \"default\"");
  }
}

// The labels do not have the rules of ACLs.
void need_acls(needs& out, const snapshot& records, const lost_thing& it, const device_map& devices) {
  auto need = [&](const config_map& config, const std::string& project, const std::string& title) {
    for (const auto& name : words_of(get(config, "security.acls")))
      if (!records.get(network_tables().acls, in_project(project, name)))
        out.lost_acls.insert("The " + title + ", until you create its network ACL \"" + name + '"');
  };
  for (const auto& [device, options] : devices)
    need(options, home_of(records, it.project, feature::networks), it.title());
  for (const auto& [name, network] : out.networks) need(config_in(network), "default", "network \"" + name + '"');
}

needs needs_of(const snapshot& records, const std::vector<lost_thing>& all) {
  needs out;
  for (auto& it : all) {
    bool has_project = records.get(table::projects, it.project).has_value();
    if (!has_project && it.project_was) out.projects.emplace(it.project, *it.project_was);
    if (!has_project && !it.project_was) out.missing.insert("Project \"" + it.project + '"');
    if (!it.instance || (!has_project && !it.project_was)) continue;
    device_map devices;
    need_profiles(out, records, it, devices);
    for (auto& [name, device] : it.instance->what.instance.read([](auto i) { return to_map(i.getDevices()); }))
      devices.insert_or_assign(name, device);
    need_networks(out, records, it, devices);
    need_acls(out, records, it, devices);
  }
  return out;
}

// ---- making records

// Creates the resource as its old record describes it. One that exists already, as a default profile does, is updated.
template <class Spec>
outcome<void> recover_resource(const services& with, const std::shared_ptr<const header>& head, std::string_view type,
                               const message<Spec>& was, bool exists = false) {
  auto request = was.read([&](typename Spec::Reader spec) {
    auto names = exists ? std::vector{text(spec.getName())} : std::vector<std::string>{};
    return change_resource{head,
                           *find_resource_kind(type),
                           exists ? change_verb::UPDATE : change_verb::CREATE,
                           {.names = names, .body = capnp::toDynamic(spec), .recovers = true}};
  });
  return run_operation_and_wait(with, role::resources, std::move(request));
}

bool has_record_of(const services& with, const pool_post& pool) {
  return with.db.read().get(table::pools, name_of(pool)).has_value();
}

std::string problem_of_pool(const std::string& name, const error& why) {
  return "Storage pool \"" + name + "\": " + why.message;
}

void append(found_things& to, found_things from) {
  std::move(from.lost.begin(), from.lost.end(), std::back_inserter(to.lost));
  std::move(from.left.begin(), from.left.end(), std::back_inserter(to.left));
}

// One that cannot be read keeps no other from coming back.
found_things find_in_recorded(const services& with, const wanted_pools& pools) {
  found_things out;
  for (auto& pool : pools) {
    auto name = name_of(pool);
    auto driver = await_driver(with, name);
    auto found = driver ? find_lost_things(with.db, name, **driver) : tl::unexpected{driver.error()};
    if (found)
      append(out, std::move(*found));
    else
      out.left.push_back(problem_of_pool(name, found.error()));
  }
  std::stable_partition(out.lost.begin(), out.lost.end(), [](auto& each) { return each.custom != nullptr; });
  // What was in the trash must not take the addresses or the quota of the others.
  std::stable_partition(out.lost.begin(), out.lost.end(), [](auto& each) { return trash_id_in(each.name).empty(); });
  return out;
}

/// Pools without a record that were looked into.
struct new_pools {
  wanted_pools posts;
  std::vector<pool_site> sites;
};

outcome<found_things> look_into(const services& with, const pool_post& pool, new_pools& known) {
  auto visited = visited_pool::open(with, pool);
  if (!visited) return tl::unexpected{visited.error()};
  auto& site = (*visited)->site;
  for (auto& other : known.sites)
    if (is_same_pool(with, site, other))
      return fail(fault::already_exists, "It is the same as the storage pool \"" + other.name + '"');
  auto found = find_lost_things(with.db, site.name, *(*visited)->driver);
  if (!found) return found;
  known.posts.push_back(as_it_was(pool, site.config, (*visited)->driver->labels()));
  known.sites.push_back(site);
  return found;
}

outcome<recovery_plan> plan_alone(const services& with, const wanted_pools& pools) {
  for (auto& pool : pools)
    if (auto good = check_plain_name("Storage pool", name_of(pool)); !good) return tl::unexpected{good.error()};
  found_things found;
  wanted_pools recorded;
  new_pools fresh;
  auto wanted = with_own_pools(with, pools);
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (has_record_of(with, wanted[i])) {
      recorded.push_back(wanted[i]);
      continue;
    }
    auto there = look_into(with, wanted[i], fresh);
    if (there) {
      append(found, std::move(*there));
      continue;
    }
    auto problem = problem_of_pool(name_of(wanted[i]), there.error());
    if (i < pools.size()) return fail(there.error().code, problem); // the user has named it
    found.left.push_back(problem);
  }
  append(found, find_in_recorded(with, recorded));
  adapt_trash_entries(with.db.read(), found);
  auto& lost = found.lost;
  recovery_plan out;
  out.pools = std::move(fresh.posts);
  out.left = std::move(found.left);
  auto all = needs_of(with.db.read(), lost);
  out.missing = {all.missing.begin(), all.missing.end()};
  out.left.insert(out.left.end(), all.changed.begin(), all.changed.end());
  out.left.append_range(all.lost_acls);
  out.left.append_range(hidden_loop_files(with));
  for (auto& [name, project] : all.projects) out.restored.push_back("Project \"" + name + '"');
  for (auto& [name, network] : all.networks) out.restored.push_back("Network \"" + name + '"');
  for (auto& [key, profile] : all.profiles) out.restored.push_back(title_of(key));
  for (auto& each : lost)
    out.things.push_back({each.name, each.type(), each.project, each.pool, each.snapshots.size()});
  return out;
}

// A pool that one only looks at, another may take into use.
outcome<std::shared_ptr<void>> one_at_a_time() {
  static std::atomic<bool> is_recovering;
  if (is_recovering.exchange(true)) return fail(fault::busy, "Another recovery is in progress");
  return std::shared_ptr<void>{nullptr, [](void*) { is_recovering = false; }};
}

} // namespace

std::shared_ptr<const header> in_project_of(const std::shared_ptr<const header>& head, const std::string& project) {
  auto out = std::make_shared<header>(*head);
  out->project = project;
  out->request_id.clear(); // it names the whole
  out->request_digest.clear();
  return out;
}

outcome<void> recover_thing(const services& with, const std::shared_ptr<const header>& by, const lost_thing& it) {
  auto head = std::make_shared<header>(*by);
  head->former_id = it.resource_id;
  if (it.custom) {
    import_volume_backup request{it.pool, it.name, in_project_of(head, it.project), nullptr, it.custom, {}};
    request.found.push_back(volume_words(it.volume));
    for (auto& each : it.snapshots) request.found.push_back(each.volume);
    return run_operation_and_wait(with, role::pools, std::move(request));
  }
  import_backup request{in_project_of(head, it.project), nullptr, it.instance, it.name, it.pool, {}, nullptr};
  request.found = std::make_shared<const found_instance>(
      found_instance{it.snapshots, volume_words(it.volume), it.own, it.id, it.ids});
  return run_operation_and_wait(with, role::instances, std::move(request));
}

outcome<recovery_plan> plan_recovery(const services& with, const wanted_pools& pools) {
  auto alone = one_at_a_time();
  return alone ? plan_alone(with, pools) : tl::unexpected{alone.error()};
}

outcome<void> recover_all(const services& with, const wanted_pools& pools, const std::shared_ptr<const header>& by) {
  auto head = in_project_of(by, "default");
  auto alone = TRY(one_at_a_time());
  auto plan = run_blocking(*with.long_work, [&] { return plan_alone(with, pools); });
  if (!plan) return tl::unexpected{plan.error()};
  if (!plan->missing.empty()) return fail(fault::wrong_state, "Create these first: " + joined(plan->missing, "; "));
  std::vector<std::string> failed;
  auto note = [&](const std::string& title, const outcome<void>& done) {
    if (!done) failed.push_back(title + ": " + done.error().message);
  };
  for (auto& pool : plan->pools)
    note("Storage pool \"" + name_of(pool) + '"',
         run_operation_and_wait(with, role::pools, recover_pool{{pool, head}}));
  auto found = TRY(run_blocking(
      *with.long_work, [&]() -> outcome<found_things> { return find_in_recorded(with, recorded_pools(with)); }));
  adapt_trash_entries(with.db.read(), found);
  auto all = needs_of(with.db.read(), found.lost);
  for (auto& [name, project] : all.projects)
    note("Project \"" + name + '"', recover_resource(with, head, "project", project));
  for (auto& [name, network] : all.networks)
    note("Network \"" + name + '"', recover_resource(with, head, "network", network));
  for (auto& [key, profile] : all.profiles) {
    bool exists = with.db.read().get(table::profiles, key).has_value();
    auto in_its_project = in_project_of(head, key.substr(0, key.find('/')));
    note(title_of(key), recover_resource(with, in_its_project, "profile", profile, exists));
  }
  for (auto& each : found.lost) note(each.title(), recover_thing(with, head, each));
  if (failed.empty()) return {};
  return fail(fault::wrong_state, "Not recovered: " + joined(failed, "; "));
}

} // namespace troupe
