#include "actors/access/access_change.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/config/user_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/lifted_limits.hpp"
#include "actors/projects/network_limit.hpp"
#include "actors/projects/policy.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/records/bucket_records.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/ended_peers.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/provider_rules.hpp"
#include "actors/records/usage_totals.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/resources/secrets.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// An underscore would make one project's instance look like another's on the host, two dashes in the DNS.
outcome<void> validate_project_name(const resource_change& change) {
  auto& name = change.new_name();
  TRY(check_plain_name("Project", name));
  if (name.find_first_of("_:") != name.npos || name.find("--") != name.npos || name.ends_with('-'))
    return fail(
        fault::invalid,
        "Project name must not contain underscores, colons or two dashes in a row, and must not end with a dash");
  return {};
}

void add_default_profile(saga& plan, const std::string& project, const device_map& devices) {
  auto key = in_project(project, "default");
  plan.commit.conditions.push_back(absent(table::profiles, key));
  plan.commit.writes.push_back(
      put(table::profiles, key, message<schema::ProfileSpec>::make([&](schema::ProfileSpec::Builder p) {
            p.setName("default");
            p.setProject(project);
            if (!devices.empty()) fill(p.initDevices(count(devices)), devices);
            p.setDescription("Default LXD profile for project " + project);
          })));
}

bool has_profiles(const config_map& config) { return is_true(project_value_of(config, "features.profiles")); }

// The URLs of the project's own resources, including its default profile. Clients see profiles first.
std::vector<std::string> users_of_project(const snapshot& records, std::string_view project) {
  std::vector<std::string> out;
  auto prefix = std::string{project} + '/';
  for (auto [where, collection] : {std::pair{table::instances, "instances"}, {table::images, "images"}})
    for (auto& key : keys_of(records, where, prefix))
      out.push_back(url_of_in(collection, project, key.substr(prefix.size())));
  for (auto& kind : resource_kinds())
    if (kind.is_outermost_in_project())
      for (auto& key : keys_of(records, table_of(kind), prefix))
        out.push_back(resource_id::of_key(kind, key).full_url());
  records.scan(table::custom_volumes, prefix, [&](std::string_view, std::string_view bytes) {
    out.push_back(place_of(volume_record::from_bytes(bytes)).url());
    return true;
  });
  std::stable_partition(out.begin(), out.end(), [](auto& url) { return url.starts_with("/1.0/profiles/"); });
  return out;
}

/// Its own default profile, which goes with it, does not count. Empty: there is nothing.
std::string something_in(const snapshot& records, std::string_view project) {
  auto own_profile = project == "default" ? std::string{} : url_of_in("profiles", project, "default");
  for (auto& user : users_of_project(records, project))
    if (user != own_profile) return user;
  return {};
}

bool is_empty(const snapshot& records, std::string_view project) { return something_in(records, project).empty(); }

/// An older release could leave instances in a deleted project, and a new project of that name inherits them. It must
/// start without restrictions or limits. The instances are validated when those are set.
outcome<void> check_left(const snapshot& records, std::string_view project, const config_map& config) {
  bool has_rules = is_true(get(config, "restricted")) || is_limited(config);
  auto left = has_rules ? something_in(records, project) : std::string{};
  if (left.empty()) return {};
  return fail(fault::in_use,
              "Resources of an earlier project with this name still exist, such as " + left +
                  ": create the project without restrictions and limits, and set them after cleaning up");
}

outcome<void> check_features(const snapshot& records, const std::string& name, const config_map& before,
                             const config_map& after) {
  for (auto& row : project_keys()) {
    if (!row.key.starts_with("features.")) continue;
    if (is_true(project_value_of(before, row.key)) == is_true(project_value_of(after, row.key))) continue;
    if (name == "default" && row.key == "features.networks.zones") continue; // it has them in either case
    // Projects that are older than this key must be able to get it.
    if (row.key == buckets_feature && (name == "default" || keys_of(records, buckets_table(), name + '/').empty()))
      continue;
    if (name == "default") return fail(fault::invalid, "The default project's features cannot be changed");
    if (!is_empty(records, name))
      return fail(fault::in_use, "Features can only be changed on empty projects (\"" + std::string{row.key} + "\")");
  }
  return {};
}

outcome<void> check_contents(const snapshot& records, const project_facts& as_if) {
  outcome<void> good;
  project_use sum;
  std::set<std::string> pools; // of its file systems
  auto add = [&](const outcome<project_use>& use, const std::string& whose) {
    if (use)
      sum += *use;
    else
      good = fail(use.error().code, whose + use.error().message);
    return use.has_value();
  };
  expander expand{records};
  auto prefix = as_if.name + '/';
  records.scan(table::instances, prefix, [&](std::string_view, std::string_view bytes) {
    return message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (spec.getType() == schema::InstanceType::CONTAINER) pools.emplace(view(spec.getPool()));
      return add(judge(as_if, spec.getType(), expand(spec)), "Instance \"" + text(spec.getName()) + "\": ");
    });
  });
  if (!good) return good;
  records.scan(table::custom_volumes, prefix, [&](std::string_view, std::string_view bytes) {
    auto volume = volume_record::from_bytes(bytes);
    auto config = volume.read([](auto v) { return to_map(v.getConfig()); });
    if (!is_disk(content_of(volume))) pools.insert(place_of(volume).pool);
    return add(use_of_volume(as_if, place_of(volume).pool, config), "");
  });
  for (const auto& pool : pools)
    if (good) good = check_sizes_enforced(records, as_if, pool);
  return good ? check_limits(as_if, sum) : good;
}

outcome<void> check_policies(const snapshot& records, const project_facts& before, const project_facts& after) {
  for (const auto& kind : resource_kinds()) {
    auto* policy = hooks_of(kind).policy;
    for (const auto& key :
         policy == nullptr ? std::vector<std::string>{} : keys_of(records, table_of(kind), after.name + '/')) {
      auto good = read_spec(kind, records.get(table_of(kind), key).value(), [&](auto spec) {
        return new_violation(policy(records, before, spec), policy(records, after, spec));
      });
      if (!good)
        return fail(good.error().code,
                    std::string{kind.title} + " \"" + key.substr(key.find('/') + 1) + "\": " + good.error().message);
    }
  }
  return {};
}

outcome<void> check_instances_stay_allowed(const snapshot& records, const project_facts& before,
                                           const project_facts& after) {
  expander expand{records};
  for (const auto& key : keys_of(records, table::instances, after.name + '/')) {
    auto record = load<schema::InstanceSpec>(records, table::instances, key).value();
    auto type = record.read([](auto spec) { return spec.getType(); });
    auto effective = record.read([&](auto spec) { return expand(spec); });
    auto good =
        new_violation(check_mounts_allowed(before, effective.config), check_mounts_allowed(after, effective.config));
    if (good) good = new_violation(check_root_is_bounded(before, effective), check_root_is_bounded(after, effective));
    if (good)
      good = new_violation(check_memory_is_bounded(before, type, effective),
                           check_memory_is_bounded(after, type, effective));
    if (good) good = check_rules_enforceable(records, after, effective);
    if (!good)
      return fail(good.error().code, "Instance \"" + key.substr(key.find('/') + 1) + "\": " + good.error().message);
  }
  return {};
}

outcome<void> check_volumes_stay_bounded(const snapshot& records, const project_facts& before,
                                         const project_facts& after) {
  for (const auto& key : keys_of(records, table::custom_volumes, after.name + '/')) {
    auto volume = load<schema::VolumeSpec>(records, table::custom_volumes, key).value();
    auto place = place_of(volume);
    auto size = config_in(volume)["size"];
    auto good =
        new_violation(check_size_is_bounded(before, place.pool, size), check_size_is_bounded(after, place.pool, size));
    if (!good) return fail(good.error().code, "Storage volume \"" + place.name + "\": " + good.error().message);
  }
  return {};
}

// The other members of a cluster follow by themselves.
void impose_on_running(resource_change& change) {
  each_own_instance(change.records, change.name() + '/', [&](const std::string&, schema::InstanceSpec::Reader spec) {
    change.plan.after.push_back({"instance.follow", {{"project", change.name()}, {"name", text(spec.getName())}}});
  });
  std::vector<std::string> networks;
  for (const auto& network : ovn_networks_in(change.records, home_of(change.records, change.name(), feature::networks)))
    networks.push_back(network.id().key());
  if (!networks.empty())
    change.plan.after.push_back(
        typed_step<mail::OvnStep>("ovn.sync", [&](auto args) { args.setNetworks(joined(networks, ",")); }));
}

references references_of_project(expander&, std::string_view, std::string_view bytes) {
  references out;
  auto config =
      message<schema::ProjectSpec>::from_bytes(bytes).read([](auto spec) { return to_map(spec.getConfig()); });
  for (const auto& acl : words_of(get(config, "restricted.networks.acls")))
    out.both(network_tables().acls, in_project("default", acl));
  return out;
}

config_map config_of_project(capnp::DynamicStruct::Reader spec) {
  return to_map(spec.as<schema::ProjectSpec>().getConfig());
}

outcome<void> validate_project(resource_change& change) {
  TRY(check_project_config(change.given_config()));
  for (const auto& acl : words_of(get(change.given_config(), "restricted.networks.acls")))
    if (!change.records.get(network_tables().acls, in_project("default", acl)))
      return fail(fault::invalid, "Network ACL \"" + acl + "\" does not exist in project default");
  if (!change.creates()) return {};
  auto config = config_of_project(change.after.asReader());
  for (auto key : {"features.images", "features.profiles", "features.storage.volumes"}) config.emplace(key, "true");
  if (all_members_have_format(change.records, buckets_format)) config.emplace(buckets_feature, "true");
  fill(change.after.as<schema::ProjectSpec>().initConfig(count(config)), config);
  return check_network_limit(change.records, change.name(), config);
}

void admit_update(resource_change& change, const config_map& before, const config_map& after) {
  change.plan.admit = [name = change.name(), before, after](const snapshot& now) -> outcome<batch> {
    if (differ_in_user_keys_only(before, after)) return changed_rules(now, name);
    TRY(check_features(now, name, before, after));
    TRY(check_contents(now, {name, after}));
    TRY(check_profiles_stay_allowed(now, {name, before}, {name, after}));
    TRY(check_instances_stay_allowed(now, {name, before}, {name, after}));
    TRY(check_volumes_stay_bounded(now, {name, before}, {name, after}));
    TRY(check_policies(now, {name, before}, {name, after}));
    TRY(check_network_limit(now, name, after));
    return changed_rules(now, name);
  };
  also_admit(change.plan, in_turn_with_networks);
  if (provider_rules::of(before) != provider_rules::of(after)) impose_on_running(change);
  if (is_suspended(after) && !is_suspended(before)) change.event_context.emplace(narrowed_mark, "true");
}

// A rename or a delete. The project's default profile follows it.
outcome<void> vacate_name(resource_change& change) {
  auto& commit = change.plan.commit;
  bool removes = change.is(change_verb::REMOVE);
  if (change.name() == "default")
    return fail(fault::forbidden, std::string{"The default project cannot be "} + (removes ? "deleted" : "renamed"));
  change.plan.admit = [name = change.name(), removes](const snapshot& now) -> outcome<batch> {
    TRY(check_not_targeted(now, name));
    if (now.get(table::config, "users.template") == name)
      return fail(fault::in_use, "The project is the template of the users' projects (users.template)");
    if (!is_empty(now, name))
      return fail(fault::in_use, std::string{"Only empty projects can be "} + (removes ? "removed" : "renamed"));
    batch out = changed_rules(now, name);
    end_peers_to(out, now, name);
    return out;
  };
  erase_all(commit, change.records, table::documents, change.name() + '/');
  erase_all(commit, change.records, table::counters, declared_secret_key(change.name()));
  if (removes) erase_all(commit, change.records, table::counters, usage_totals_prefix(change.records, change.name()));
  if (!removes) copy_declared_secrets(commit, change.records, change.name(), change.new_name());
  follow_project_change(commit, change.records, change.name(), removes ? "" : change.new_name());
  auto from = in_project(change.name(), "default"), to = in_project(change.new_name(), "default");
  auto profile = load<schema::ProfileSpec>(change.records, table::profiles, from);
  if (!profile) return {};
  commit.conditions.push_back(unchanged(change.records, table::profiles, from));
  commit.writes.push_back(erase(table::profiles, from));
  if (removes) return {};
  commit.writes.push_back(
      put(table::profiles, to, changed(*profile, [&](auto p) { p.setProject(change.new_name()); })));
  commit.renames.push_back({table::profiles, from, to});
  return {};
}

outcome<device_map> first_devices(const resource_change& change, const config_map& config) {
  auto post = change.body.as<schema::ProjectsPost>();
  auto pool = text(post.getStorage()), network = text(post.getNetwork());
  device_map out;
  if (!pool.empty()) out["root"] = {{"type", "disk"}, {"path", "/"}, {"pool", pool}};
  if (!network.empty()) out["eth0"] = {{"type", "nic"}, {"name", "eth0"}, {"network", network}};
  if (!out.empty() && !has_profiles(config))
    return fail(fault::invalid, "A project without features.profiles has no default profile for a pool or network");
  if (!pool.empty() && !change.records.get(table::pools, pool)) return fail(fault::not_found, "Storage pool not found");
  if (!network.empty() && (is_true(get(config, "features.networks")) ||
                           !change.records.get(table::networks, in_project("default", network))))
    return fail(fault::not_found, "Network not found");
  return out;
}

outcome<void> apply_project(resource_change& change) {
  auto head = std::make_shared<header>(*change.plan.head);
  head->project = "default"; // where clients look for its operations and events
  change.plan.head = std::move(head);
  change.plan.entity = "project/" + change.name();
  auto before = config_of_project(change.before), after = config_of_project(change.after.asReader());
  if (change.creates() || change.is(change_verb::RENAME)) TRY(check_left(change.records, change.new_name(), after));
  if (!change.creates() && !change.updates()) return vacate_name(change);
  if (change.updates()) admit_update(change, before, after);
  auto devices = change.creates() ? TRY(first_devices(change, after)) : device_map{};
  if (has_profiles(after) && !has_profiles(before)) add_default_profile(change.plan, change.name(), devices);
  if (!has_profiles(after) && has_profiles(before))
    change.plan.commit.writes.push_back(erase(table::profiles, in_project(change.name(), "default")));
  return {};
}

user_lookup resources_by_project(const snapshot& records) {
  return [&records](const std::string& name) { return users_of_project(records, name); };
}

} // namespace

resource_hooks project_hooks() {
  return {.spec = capnp::Schema::from<schema::ProjectSpec>(),
          .post = capnp::Schema::from<schema::ProjectsPost>(),
          .put = capnp::Schema::from<schema::ProjectPut>(),
          .example = R"({"name": "team", "config": {"limits.instances": "10"}})",
          .validate_name = validate_project_name,
          .validate = validate_project,
          .apply = apply_project,
          .names = references_of_project,
          .held = {network_tables().acls},
          .used_by = resources_by_project,
          .etag_only_updates = true};
}

} // namespace troupe
