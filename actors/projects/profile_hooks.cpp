#include "actors/config/config_keys.hpp"
#include "actors/config/id_exceptions.hpp"
#include "actors/config/user_keys.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/device_conflicts.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/projects/policy.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/resources/device_references.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <algorithm>
#include <net/if.h>
#include <set>

namespace troupe {
namespace {

// Settings that the profile has already are not validated again, so that a profile with several forbidden ones can be
// corrected step by step.
outcome<void> check_restrictions(const project_facts& in, expansion wanted, schema::ProfileSpec::Reader before) {
  expansion had{to_map(before.getConfig()), to_map(before.getDevices())};
  std::erase_if(wanted.config,
                [&](auto& key) { return key.second.empty() || get(had.config, key.first) == key.second; });
  for (auto& [name, device] : had.devices)
    if (auto at = wanted.devices.find(name); at != wanted.devices.end() && at->second == device)
      wanted.devices.erase(at);
  return check_profile_allowed(in, wanted);
}

// `lxc network attach-profile` of LXD 5.0 writes a macvlan NIC for every network that is no bridge.
void correct_ovn_nics(resource_change& change, device_map& given) {
  auto project = find_project(change.records, change.id.project);
  auto spec = change.after.as<schema::ProfileSpec>();
  auto all = to_map(spec.asReader().getDevices());
  for (auto& [name, nic] : given) {
    std::string parent{get(nic, "parent")};
    bool may_mean_host = has_network(project.config, parent, false) && ::if_nametoindex(parent.c_str()) != 0;
    if (get(nic, "nictype") != "macvlan" || may_mean_host ||
        !ovn_network(change.records, {project.home_of(feature::networks), parent}))
      continue;
    nic.erase("nictype");
    nic.erase("parent");
    nic["network"] = parent;
    all[name] = nic;
    fill(spec.initDevices(count(all)), all);
  }
}

// Only the settings that the request names are validated, so that a PATCH works on a profile with outdated ones.
outcome<void> validate_profile(resource_change& change) {
  auto before = change.before.as<schema::ProfileSpec>();
  auto config = change.given_config();
  auto devices = to_map(change.body.get("devices").as<capnp::List<schema::Device>>());
  TRY(check_instance_config(config, to_map(before.getConfig())));
  for (auto& [key, value] : config)
    if (key.starts_with("volatile.") || key.starts_with("image."))
      return fail(fault::invalid, "Config key \"" + key + "\" cannot be set on a profile");
  correct_ovn_nics(change, devices);
  TRY(check_devices(devices));
  TRY(check_seen_volumes(change.who(), change.id.project, to_map(before.getDevices()), devices));
  auto project = find_project(change.records, change.id.project);
  return check_restrictions(project, {std::move(config), std::move(devices)}, before);
}

bool is_down(const snapshot& records, schema::InstanceSpec::Reader spec) {
  return shown_status_of(records, spec).read([](auto s) {
    return s.getState() == schema::InstanceStatus::State::STOPPED;
  });
}

// The project's limit would count the lower size at once, although the container may hold more, and go on writing.
outcome<void> check_size_stays_counted(const resolved_instance& it, schema::InstanceSpec::Reader spec) {
  const auto* former = root_disk(it.before->devices);
  if (it.by_provider || former == nullptr || !limits_disks(it.project, view(spec.getPool()))) return {};
  if (parse_size(it.root("size")).value_or(UINT64_MAX) >= parse_size(get(*former, "size")).value_or(0)) return {};
  return fail(fault::forbidden, "The project's disk limit counts the size of instance \"" + text(spec.getName()) +
                                    "\"; lower it on the instance, with `troupe config device override`");
}

// A root disk that instances live on must not vanish or move under them, and what their project forbids does not come
// by way of a profile either.
outcome<project_use> judge_user(const resolved_instance& it, schema::InstanceSpec::Reader spec) {
  auto root = root_disk(it.effective.devices);
  if (!root || get(*root, "pool") != view(spec.getPool()))
    return fail(fault::in_use, "Instance \"" + text(spec.getName()) + "\" would lose its root disk");
  TRY(check_size_stays_counted(it, spec));
  TRY(check_new_writers(it.records, it.project.name, it.before->devices, it.effective.devices));
  auto use =
      check_volumes_at(it.records, it.project.name, it.effective.devices, view(spec.getLocation())).and_then([&] {
        return judge(it);
      });
  if (!use) return use;
  outcome<void> good;
  if (get(it.effective.config, "raw.idmap") != get(it.before->config, "raw.idmap"))
    good = check_raw_idmap(it.type, {spec.getIdmapBase(), spec.getIdmapSize()}, it.effective.config);
  if (good && !is_down(it.records, spec)) good = check_running_change(*it.before, it.effective);
  return good ? use : fail(good.error().code, "Instance \"" + text(spec.getName()) + "\": " + good.error().message);
}

outcome<void> check_users_in(const snapshot& records, const std::string& project, const std::string& name,
                             expander& now, expander& as_if, const principal& who, address_claims& addresses) {
  outcome<void> good;
  project_use before, sum;
  resolved_instance it{records, find_project(records, project)};
  it.by_provider = !acts_for_tenant(who);
  auto visit = [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      it.type = spec.getType();
      it.effective = as_if(spec);
      it.before = now(spec);
      auto use = judge_user(it, spec);
      if (!use) return void(good = tl::unexpected{use.error()});
      good = addresses.add(records, it.effective, *it.before);
      before += countable_use(it.type, *it.before);
      sum += *use;
    });
    return good.has_value();
  };
  scan_profile_users(records, it.project.home_of(feature::profiles), name, project + "/", visit);
  // As with an instance: who takes no more than before may go on.
  if (!good || !is_limited(it.project.config) || larger(before, sum) == before) return good;
  sum += use_of_project(records, project);
  subtract_use(sum, before);
  return check_limits(it.project, sum);
}

/// Whether all who name the profile may have it as it will be, and the marks for the commit.
outcome<batch> admit_profile(const snapshot& records, const principal& who, const std::string& home,
                             const std::string& name, const message<schema::ProfileSpec>& after) {
  std::vector<write> changed{put(table::profiles, in_project(home, name), after)};
  expander now{records}, as_if{records, changed};
  address_claims addresses;
  for (auto& project : projects_with_profiles_of(records, home))
    if (auto good = check_users_in(records, project, name, now, as_if, who, addresses); !good)
      return who.knows(project) ? tl::unexpected{good.error()}
                                : fail(good.error().code, "The change conflicts with an instance of another project");
  return changed_rules(records, home);
}

// Those that run follow at once, and `all` if the next start is to be another one.
std::vector<saga_step> steps_of_users(const snapshot& records, const std::string& home, const std::string& name,
                                      bool all) {
  std::vector<saga_step> out;
  auto here = member_at(own_location(records));
  scan_profile_users(records, home, name, "", [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (member_at(view(spec.getLocation())) == here && (all || !is_down(records, spec)))
        out.push_back({"instance.follow", {{"project", text(spec.getProject())}, {"name", text(spec.getName())}}});
    });
    return true;
  });
  return out;
}

// Images that name the profile follow it; of one that is gone (`to` empty) they forget the name.
void follow_in_images(batch& commit, const snapshot& records, const std::string& project, const std::string& from,
                      const std::string& to) {
  follow_profile_change(commit, records, project, from, to);
  auto visit = [&](std::string_view key, std::string_view bytes) {
    if (home_of(records, key.substr(0, key.find('/')), feature::profiles) != project) return true;
    auto image = message<schema::ImageSpec>::from_bytes(bytes);
    auto names = image.read([](auto i) { return to_vector(i.getProfiles()); });
    auto at = std::find(names.begin(), names.end(), from);
    if (at == names.end()) return true;
    if (to.empty())
      names.erase(at);
    else
      *at = to;
    commit.conditions.push_back(unchanged(records, table::images, std::string{key}));
    commit.writes.push_back(put(table::images, std::string{key}, changed(image, [&](schema::ImageSpec::Builder i) {
                                  fill(i.initProfiles(static_cast<unsigned>(names.size())), names);
                                })));
    return true;
  };
  scan_possible_users(records, table::images, {table::profiles, in_project(project, from)}, visit);
}

// An older release could leave instances whose profile does not exist. They are validated with the new profile.
void adopt_orphans(resource_change& change, const message<schema::ProfileSpec>& record) {
  const auto &project = change.id.project, &name = change.new_name();
  if (users_of_profile(change.records, project, name).empty()) return;
  change.plan.admit = [who = change.who(), project, name, record,
                       first = change.plan.admit](const snapshot& now) -> outcome<batch> {
    if (first) TRY(first(now));
    return admit_profile(now, who, project, name, record);
  };
  change.plan.after = steps_of_users(change.records, project, name, false);
}

outcome<void> apply_profile(resource_change& change) {
  auto& plan = change.plan;
  const auto &project = change.id.project, &name = change.name();
  auto record = message<schema::ProfileSpec>::from_bytes(change.stored());
  bool removes = change.is(change_verb::REMOVE);
  if (change.updates()) {
    auto before = change.before.as<schema::ProfileSpec>(), after = change.after.asReader().as<schema::ProfileSpec>();
    auto had = to_map(before.getConfig()), config = to_map(after.getConfig());
    bool is_free = differ_in_user_keys_only(had, config) && to_map(before.getDevices()) == to_map(after.getDevices());
    plan.admit = [who = change.who(), project, name, record, is_free](const snapshot& now) -> outcome<batch> {
      return is_free ? changed_rules(now, project) : admit_profile(now, who, project, name, record);
    };
    plan.after = steps_of_users(change.records, project, name, changes_seed(had, config));
    return {};
  }
  if (change.creates()) {
    keep_project(plan.commit, change.records, project);
  } else if (name == "default") {
    return fail(fault::forbidden, std::string{"The 'default' profile cannot be "} + (removes ? "deleted" : "renamed"));
  } else {
    plan.admit = [project, name](const snapshot& now) -> outcome<batch> {
      if (!users_of_profile(now, project, name).empty()) return fail(fault::in_use, "Profile is currently in use");
      return changed_rules(now, project);
    };
    follow_in_images(plan.commit, change.records, project, name, removes ? "" : change.new_name());
  }
  if (!removes) adopt_orphans(change, record);
  return {};
}

// A profile may name what does not exist yet. Only an instance that uses the profile needs it.
references references_of_profile(expander& expand, std::string_view key, std::string_view bytes) {
  references out;
  auto project = key.substr(0, key.find('/'));
  message<schema::ProfileSpec>::from_bytes(bytes).read([&](schema::ProfileSpec::Reader profile) {
    add_device_references(expand.records(), project, to_map(profile.getDevices()), out);
    if (auto group = placement_group_key(project, to_map(profile.getConfig())); !group.empty())
      out.both(placement_groups_table(), group);
  });
  out.needs.clear();
  return out;
}

// Images hold their profiles too, but LXD lists only instances.
user_lookup instances_by_profile(const snapshot& records) {
  return [&records](const std::string& key) {
    auto slash = key.find('/');
    return users_of_profile(records, key.substr(0, slash), key.substr(slash + 1));
  };
}

} // namespace

resource_hooks profile_hooks() {
  return {
      .spec = capnp::Schema::from<schema::ProfileSpec>(),
      .post = capnp::Schema::from<schema::ProfilesPost>(),
      .put = capnp::Schema::from<schema::ProfilePut>(),
      .example = R"({"name": "small", "config": {"limits.cpu": "1"}})",
      .validate = validate_profile,
      .apply = apply_profile,
      .names = references_of_profile,
      .held = {table::pools, table::custom_volumes, table::networks, network_tables().acls, placement_groups_table()},
      .used_by = instances_by_profile,
      .etag_only_updates = true};
}

} // namespace troupe
