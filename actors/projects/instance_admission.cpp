#include "actors/projects/instance_admission.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/device_conflicts.hpp"
#include "actors/projects/lifted_limits.hpp"
#include "actors/projects/mac_owners.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/may_read.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

using spec_record = message<schema::InstanceSpec>;

std::optional<spec_record> replaced_by(const snapshot& records, const instance_draft& wanted) {
  if (wanted.replaces.empty()) return std::nullopt;
  return load<schema::InstanceSpec>(records, table::instances, wanted.replaces);
}

resolved_instance resolve(const snapshot& records, const instance_draft& wanted,
                          const std::optional<spec_record>& replaced) {
  resolved_instance out{records, find_project(records, wanted.project), wanted.type};
  out.effective =
      expand_at(records, out.project.home_of(feature::profiles), wanted.profiles, wanted.config, wanted.devices);
  out.effective.project = out.project.name;
  if (replaced) out.before = replaced->read([&](auto spec) { return expand(records, spec); });
  out.replaces = wanted.replaces;
  out.is_snapshot = wanted.name.empty();
  out.carried_over = wanted.carried_over;
  out.by_provider = wanted.by_provider;
  out.arriving_disks = wanted.arriving_disks;
  return out;
}

// ---- what takes the place of a record

bool stays_in_project(const instance_draft& wanted) { return wanted.replaces.starts_with(wanted.project + '/'); }

/// Under which name its use is counted until the commit.
std::string counted_as(const instance_draft& wanted) {
  return stays_in_project(wanted) ? wanted.replaces.substr(wanted.project.size() + 1) : wanted.name;
}

project_use had_before(const resolved_instance& it, const instance_draft& wanted) {
  return it.before && stays_in_project(wanted) ? countable_use(it.type, *it.before) : project_use{};
}

// ---- judges of what only a request can do

/// What the record that it replaces says already was judged when it came.
template <class Map>
Map new_in(const Map& wanted, const Map& had) {
  Map out;
  std::set_difference(wanted.begin(), wanted.end(), had.begin(), had.end(), std::inserter(out, out.end()));
  return out;
}

outcome<void> check_settings(const instance_draft& wanted, const std::optional<spec_record>& replaced) {
  auto check = [](const config_map& config, const device_map& devices) {
    auto good = check_instance_config(config);
    return good ? check_devices(devices) : good;
  };
  if (!replaced) return check(wanted.config, wanted.devices);
  return replaced->read([&](schema::InstanceSpec::Reader was) {
    return check(new_in(wanted.config, to_map(was.getConfig())), new_in(wanted.devices, to_map(was.getDevices())));
  });
}

// In the project that it leaves it is gone, in the other one it can be read.
outcome<void> check_leaving(const principal& who, const instance_draft& wanted) {
  auto slash = wanted.replaces.find('/');
  entity instance{"instance", wanted.replaces.substr(0, slash), wanted.replaces.substr(slash + 1)};
  if (who.may("can_delete", instance) && may_read(who, instance)) return {};
  return fail(fault::forbidden,
              "Moving an instance out of its project requires permission to delete it and to read it");
}

outcome<void> check_brought_along(const project_facts& in, const instance_draft& wanted) {
  if (wanted.snapshots)
    if (auto good = check_snapshots_allowed(in); !good) return good;
  return wanted.backups ? check_backups_allowed(in) : outcome<void>{};
}

outcome<void> judge_request(const principal& who, const instance_draft& wanted, const resolved_instance& it,
                            const std::optional<spec_record>& replaced) {
  bool leaves = replaced && !stays_in_project(wanted);
  if (auto good = check_settings(wanted, replaced); !good) return good;
  if (auto good = check_profiles(it.records, it.project, wanted.profiles, leaves ? " in the other project" : ""); !good)
    return good;
  if (leaves)
    if (auto good = check_leaving(who, wanted); !good) return good;
  if (auto good = check_brought_along(it.project, wanted); !good) return good;
  TRY(check_seen_volumes(who, wanted.project, it.before && !leaves ? it.before->devices : device_map{},
                         it.effective.devices));
  TRY(check_volumes_at(it.records, wanted.project, it.effective.devices, own_location(it.records)));
  return check_new_writers(it.records, wanted.project, it.before ? it.before->devices : device_map{},
                           it.effective.devices);
}

// Their volumes do not exist yet, and are validated when the sender has described them.
outcome<void> check_with_arriving_disks(const resolved_instance& it) {
  if (it.arriving_disks.empty()) return check_expanded(it.records, it.project, it.type, it.effective);
  auto others = it.effective;
  expansion disks;
  for (auto& name : it.arriving_disks) disks.devices.insert(others.devices.extract(name));
  return check_kind(it.type, disks).and_then([&] { return check_expanded(it.records, it.project, it.type, others); });
}

// `before`: what the instance has in this project already.
outcome<void> check_no_limit_lifted(const resolved_instance& it, const expansion& before) {
  TRY(new_violation(check_root_is_bounded(it.project, before), check_root_is_bounded(it.project, it.effective)));
  if (it.carried_over) return {}; // a restore cannot change the key, and the container runs with a hard limit
  return new_violation(check_memory_is_bounded(it.project, it.type, before),
                       check_memory_is_bounded(it.project, it.type, it.effective));
}

std::vector<mac_conflict> new_mac_conflicts(const resolved_instance& it) {
  return mac_conflicts(it.records, it.replaces, it.effective, it.before ? &*it.before : nullptr);
}

// A restore must not fail because another project has taken a generated address meanwhile. Its planner generates one.
void drop_foreign_macs(resolved_instance& it, instance_draft& wanted) {
  for (const auto& conflict : new_mac_conflicts(it)) {
    auto key = "volatile." + conflict.device + ".hwaddr";
    wanted.config.erase(key);
    it.effective.config.erase(key);
  }
}

// ---- at the commit

outcome<batch> admit_again(const snapshot& now, const instance_draft& wanted, const project_use& granted) {
  auto it = resolve(now, wanted);
  if (auto good = check_brought_along(it.project, wanted); !good) return tl::unexpected{good.error()};
  auto use = judge(it);
  if (!use) return tl::unexpected{use.error()};
  auto marks = admit_use(now, it.project, counted_as(wanted), *use, granted, had_before(it, wanted));
  if (marks) take_addresses(*marks, now, it.effective);
  return marks;
}

} // namespace

resolved_instance resolve(const snapshot& records, const instance_draft& wanted) {
  return resolve(records, wanted, replaced_by(records, wanted));
}

outcome<project_use> judge(const resolved_instance& it) {
  if (auto good = check_with_arriving_disks(it); !good) return tl::unexpected{good.error()};
  auto use = judge(it.project, it.type, it.effective);
  if (!use || it.is_snapshot) return use;
  static const expansion nothing;
  const auto& before = it.before && it.before->project == it.project.name ? *it.before : nothing;
  if (get(before.config, mounted_types_key) != get(it.effective.config, mounted_types_key))
    TRY(check_mounts_allowed(it.project, it.effective.config));
  TRY(check_no_limit_lifted(it, before));
  TRY(check_rules_enforceable(it.records, it.project, it.effective));
  if (!it.by_provider) TRY(check_no_target_taken(it.records, it.project, it.effective.devices, before.devices));
  if (it.type == schema::InstanceType::CONTAINER) TRY(check_sizes_enforced(it.records, it.project, it.root("pool")));
  if (auto group = placement_group_key(it.project.name, it.effective.config);
      !group.empty() && !find_placement_group(it.records, group))
    return fail(fault::invalid, "Placement group \"" + group.substr(group.find('/') + 1) + "\" does not exist");
  TRY(check_together(it.records, it.effective, it.before ? &*it.before : nullptr, it.carried_over));
  auto conflicts = new_mac_conflicts(it);
  return conflicts.empty() ? use : tl::unexpected{conflicts.front().refusal};
}

outcome<admitted_instance> admit(const snapshot& records, const principal& who, instance_draft wanted) {
  wanted.by_provider = !acts_for_tenant(who);
  auto replaced = replaced_by(records, wanted);
  auto resolved = resolve(records, wanted, replaced);
  if (resolved.carried_over && !resolved.is_snapshot) drop_foreign_macs(resolved, wanted);
  admitted_instance it{std::move(resolved), std::move(wanted)};
  if (auto good = judge_request(who, it.wanted_, it, replaced); !good) return tl::unexpected{good.error()};
  auto use = judge(it);
  if (!use) return tl::unexpected{use.error()};
  it.use_ = std::move(*use);
  it.changes_profiles_ =
      !replaced || replaced->read([](auto was) { return to_vector(was.getProfiles()); }) != it.wanted_.profiles;
  return it;
}

void admitted_instance::write(schema::InstanceSpec::Builder into, const config_map& config) const {
  fill(into.initProfiles(static_cast<unsigned>(wanted_.profiles.size())), wanted_.profiles);
  fill(into.initConfig(static_cast<unsigned>(config.size())), config);
  fill(into.initDevices(static_cast<unsigned>(wanted_.devices.size())), wanted_.devices);
}

void admitted_instance::bind(saga& plan) const {
  // Who takes no more than before may go on, even where a limit was passed long ago.
  auto had = had_before(*this, wanted_), most = larger(had, use_);
  if (is_limited(project.config) && most != had) add_claim(plan, {});
  // What no rule is about need not wait for those who change rules, nor they for it.
  if (stays_in_project(wanted_) && !changes_profiles_ && !differ_by_rule(*before, effective)) return;
  plan.admit = [wanted = wanted_, granted = plan.claim.value_or(had)](const snapshot& now) {
    return admit_again(now, wanted, granted);
  };
}

// A claim counts instead of the instance's record, so it includes the instance even if that does not grow.
void admitted_instance::add_claim(saga& plan, const project_use& more) const {
  if (!plan.claim) {
    plan.claim = larger(had_before(*this, wanted_), use_);
    plan.claimant = in_project(wanted_.project, counted_as(wanted_));
  }
  *plan.claim += more;
}

outcome<void> check_profiles(const snapshot& records, const project_facts& in, const std::vector<std::string>& names,
                             const char* where) {
  if (auto good = check_distinct("Profile", names); !good) return good;
  auto home = in.home_of(feature::profiles);
  for (auto& name : names)
    if (!records.get(table::profiles, in_project(home, name)))
      return fail(fault::invalid, "Profile \"" + name + "\" does not exist" + where);
  return {};
}

} // namespace troupe
