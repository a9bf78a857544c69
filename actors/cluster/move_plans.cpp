#include "actors/cluster/move_plans.hpp"

#include "actors/cluster/failover_capacity.hpp"
#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/cluster/placement_records.hpp"
#include "actors/config/device_options.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/records/boot_order.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "actors/records/project_shares.hpp"

namespace troupe {
namespace {

using move_action = planned_move::action;

constexpr size_t failover_targets_max = 3; // that are tried in one round
constexpr uint32_t stopped_takeover_format = 10;
constexpr const char* host_bound =
    "The instance uses a host device, or a custom volume that is on a local pool or has another instance";

bool is_shown_running(const snapshot& records, schema::InstanceSpec::Reader instance) {
  auto state = shown_status_of(records, instance).read([](auto s) { return s.getState(); });
  return state == instance_state::RUNNING || state == instance_state::FROZEN;
}

bool may_start(const snapshot& records, const std::string& key) {
  return check_not_suspended(records, key.substr(0, key.find('/'))).has_value();
}

bool belongs_to_job(const snapshot& records, const config_map& config) {
  auto replicates = std::string{get(config, replica_job_key)};
  return config.contains(verification_key) || (!replicates.empty() && find_job(records, "replication_job", replicates));
}

std::pair<move_action, std::string> evacuation_action(const snapshot& records, schema::InstanceSpec::Reader instance,
                                                      const std::string& asked) {
  auto effective = expand(records, instance);
  std::string mode{asked.empty() ? get(effective.config, "cluster.evacuate", "auto") : asked};
  auto reason = (asked.empty() ? "cluster.evacuate is " : "The requested action is ") + mode;
  if (mode == "stop") return {move_action::stop, reason};
  if (asked.empty() && belongs_to_job(records, effective.config))
    return {move_action::stop, "A job of this member has created it"};
  auto disks = disks_for_member(records, instance);
  bool is_live = mode != "migrate" && disks && (disks->empty() || is_shown_running(records, instance));
  // It could not run on the target. An ephemeral one rather fails to move than is stopped.
  is_live &= instance.getEphemeral() || check_not_suspended(records, view(instance.getProject()));
  auto goes_along = [](auto& entry) {
    return is_custom_disk(entry.second) || device_type_of(entry.second).can_migrate(entry.second);
  };
  if (mode == "auto" && !(is_live && std::ranges::all_of(effective.devices, goes_along)) &&
      is_bound_to_host(records, instance))
    return {move_action::stop, host_bound};
  if (auto may = check_may_depart(records, instance); mode == "auto" && !may)
    return {move_action::stop, may.error().message};
  if (is_live) return {move_action::live_migrate, reason};
  return {move_action::migrate, reason};
}

placer placer_without(const snapshot& records, const std::set<member_id>& leaving) {
  placer out{records};
  for (auto& member : out.model().members) member.is_available &= !leaving.contains(member.id);
  return out;
}

/// The eligible members, the best first. `is_rescue`: the instance would be lost, so a rule may be broken.
void choose_targets(planned_move& one, const snapshot& records, placer& places, size_t most, bool is_rescue = false) {
  auto wish = one.spec.read([&](auto s) { return wish_of(records, s); });
  wish.model.moves_live = one.what == move_action::live_migrate;
  auto all = places.place({}, wish);
  wish.waives_rules = is_rescue && all && !all->chosen();
  if (wish.waives_rules) all = places.place({}, wish);
  if (auto any = all.and_then(&placement_result::chosen); !any) return void(one.refusal = any.error());
  for (const member_rating* best; one.to.size() < most && (best = best_rated(all->ratings));) {
    auto index = static_cast<size_t>(best - all->ratings.data());
    one.to.push_back(all->members[index]);
    all->ratings[index].refusal = "is chosen already";
  }
  places.expect(wish.model, one.to.front().id);
}

/// Whether instances of a strict compact group would stay on other members than `self`.
bool would_split(const group_model* group, member_id self, uint32_t returning) {
  if (!group || group->is_spread || group->by_domain || !group->is_strict) return false;
  uint32_t elsewhere = 0;
  for (auto [member, count] : group->instances) elsewhere += member == self ? 0 : count;
  return elsewhere > returning;
}

// The rules, the groups or the limits may have changed since the evacuation.
void keep_refused_away(move_plan& plan, const snapshot& records, member_id self) {
  placer places{records};
  auto& cluster = places.model();
  auto* member = cluster.member(self);
  if (!member) return;
  member->is_restoring = true;
  std::vector<std::pair<planned_move*, instance_model>> returning;
  std::map<std::string, uint32_t> by_group;
  for (auto& one : plan) {
    if (one.to.empty() || find_move(records, one.key)) continue;
    auto& instance =
        returning.emplace_back(&one, one.spec.read([&](auto s) { return wish_of(records, s); }).model).second;
    add_group(cluster, records, instance.group);
    ++by_group[instance.group];
  }
  for (auto& [one, instance] : returning) {
    auto distance = distance_from_rules(cluster, instance, *member);
    distance.breaks_group |= would_split(cluster.group_of(instance), self, by_group[instance.group]--);
    auto refusal = distance.is_allowed() ? std::string{refusal_by_ratios(cluster.policy, *member, instance.needs)}
                                         : describe_distance(cluster, instance, distance);
    if (refusal.empty())
      cluster.expect(instance, self);
    else
      *one = {one->spec, one->key, move_action::stay, "Cluster member \"" + member->name + "\" " + refusal};
  }
}

// A member of an older release would start the instance that it takes over.
void drop_older_targets(planned_move& one) {
  std::erase_if(
      one.to, [](auto& to) { return to.record.read([](auto m) { return m.getFormat(); }) < stopped_takeover_format; });
  if (one.to.empty()) one.refusal = {fault::unsupported, "The members that could take it over need a newer release"};
}

// Instances may have to follow these volumes, so the members that accept instances of the lost one come first.
std::vector<member_facts> members_for_volumes(const snapshot& records, member_id lost) {
  auto architecture = [](const member_facts& of) {
    return of.record.read([](auto m) { return text(m.getArchitecture()); });
  };
  auto wanted = architecture(find_member(records, lost).value_or(member_facts{}));
  auto out = all_members(records);
  std::stable_partition(out.begin(), out.end(),
                        [&](auto& one) { return scheduler_of(one) == "all" && architecture(one) == wanted; });
  return out;
}

int64_t priority_of(const snapshot& records, const spec_record& spec) {
  auto config = spec.read([&](auto s) { return expand(records, s).config; });
  return std::strtoll(std::string{get(config, "boot.autostart.priority")}.c_str(), nullptr, 10);
}

/// By whether they run, and then by their priorities.
auto in_order_of_failover(const snapshot& records, const std::set<member_id>& lost, bool all) {
  struct survivor {
    spec_record spec;
    std::string project;
    bool runs = false;
    int64_t priority = 0;
  };
  std::vector<survivor> found;
  boot_order order{records};
  for (auto member : lost)
    for (const auto& [where, key] : things_at(records, location_of_member(member))) {
      auto spec = where == table::instances ? load<schema::InstanceSpec>(records, where, key) : std::nullopt;
      if (!spec || !survives_member(records, {where, key})) continue;
      found.push_back(
          {*spec, key.substr(0, key.find('/')), is_meant_to_run(records, member, key), priority_of(records, *spec)});
      order.add(found.back().project, found.back().priority);
    }
  std::multimap<std::pair<bool, boot_order::place>, spec_record, std::greater<>> out;
  for (const auto& one : found)
    out.emplace(std::pair{one.runs, order.place_of(one.project, one.priority)},
                all ? without_lost_disks(records, one.spec) : one.spec);
  return out;
}

void choose_despite_stopped(planned_move& one, const snapshot& records, placer& places,
                            const std::map<member_id, reservation>& idle) {
  auto count_stopped = [&](int times) {
    for (const auto& [id, reserved] : idle)
      if (auto* member = places.model().member(id)) member->reserved.add(reserved, times);
  };
  one.refusal.reset();
  count_stopped(-1);
  choose_targets(one, records, places, failover_targets_max);
  count_stopped(1);
}

} // namespace

bool is_bound_to_host(const snapshot& records, schema::InstanceSpec::Reader instance) {
  auto following = following_volumes(records, instance);
  return std::ranges::any_of(expand(records, instance).devices, [&](auto& entry) {
    auto& device = entry.second;
    if (!is_custom_disk(device)) return !device_type_of(device).can_migrate(device);
    return !is_concurrent_pool(records, get(device, "pool")) &&
           !is_read_on_all_members(records, view(instance.getProject()), device) &&
           !following.contains(volume_key_of(records, view(instance.getProject()), device));
  });
}

planned_move plan_for(const snapshot& records, const spec_record& spec) {
  return spec.read([&](schema::InstanceSpec::Reader s) {
    return planned_move{.spec = spec,
                        .key = in_project(view(s.getProject()), view(s.getName())),
                        .needs_own_id_range = is_true(get(expand(records, s).config, "security.idmap.isolated"))};
  });
}

std::string evacuation_note(const spec_record& spec) {
  return std::string{evacuated_prefix} + std::to_string(spec.read([](auto s) { return s.getId(); }));
}

move_plan plan_evacuation(const snapshot& records, member_id of, const std::string& mode) {
  move_plan out;
  auto places = placer_without(records, {of});
  auto here = location_of_member(of);
  for (auto& spec : load_by_age<schema::InstanceSpec>(records, table::instances, "")) {
    if (location_in(table::instances, spec.bytes()) != here) continue;
    auto& one = out.emplace_back(plan_for(records, spec));
    std::tie(one.what, one.reason) = spec.read([&](auto s) { return evacuation_action(records, s, mode); });
    bool runs = of == own_member(records) ? is_running_here(records, one.key)
                                          : spec.read([&](auto s) { return is_shown_running(records, s); });
    one.restarts = runs && one.what == move_action::migrate && may_start(records, one.key);
    if (one.what != move_action::stop)
      choose_targets(one, records, places, 1);
    else if (!runs)
      one.what = move_action::stay;
  }
  return out;
}

move_plan plan_return(const snapshot& records) {
  move_plan out;
  auto self = find_member(records, own_member(records)).value_or(member_facts{});
  for (auto& spec : load_by_age<schema::InstanceSpec>(records, table::instances, "")) {
    auto note = records.get(table::meta, evacuation_note(spec));
    if (!note) continue;
    auto& one = out.emplace_back(plan_for(records, spec));
    if (other_owner(records, one.key) != 0) {
      spec.read([&](schema::InstanceSpec::Reader s) {
        bool live = evacuation_action(records, s, {}).first == move_action::live_migrate;
        one.what = live ? move_action::live_migrate : move_action::migrate;
        one.restarts = !live && is_shown_running(records, s) && may_start(records, one.key);
      });
      one.to = {self};
      one.reason = "The evacuation has moved it";
    } else if (note == "true" && !is_running_here(records, one.key) && may_start(records, one.key)) {
      one.what = move_action::start;
      one.reason = "The evacuation has stopped it";
    }
  }
  keep_refused_away(out, records, self.id);
  return out;
}

move_plan plan_failover(const snapshot& records, const std::set<member_id>& lost, bool all) {
  move_plan out;
  auto places = placer_without(records, lost);
  std::optional<std::map<member_id, reservation>> idle; // read only if it is needed
  for (const auto& [rank, spec] : in_order_of_failover(records, lost, all)) {
    const bool runs = rank.first;
    auto effective = spec.read([&](auto s) { return expand(records, s); });
    auto mode = get(effective.config, "cluster.evacuate", "auto");
    if (mode == "stop" && !all) continue;
    auto& one = out.emplace_back(plan_for(records, spec));
    one.what = move_action::take_over;
    one.reason = "It is on a shared pool, and its priority is " + std::to_string(priority_of(records, spec));
    if (!all && mode == "auto" && spec.read([&](auto s) { return is_bound_to_host(records, s); })) {
      one.refusal = {fault::wrong_state, host_bound};
      continue;
    }
    choose_targets(one, records, places, failover_targets_max, all);
    if (one.refusal && runs && !all)
      choose_despite_stopped(one, records, places, idle ? *idle : idle.emplace(reserved_by_stopped(records)));
    if (all && !one.refusal) drop_older_targets(one);
  }
  return out;
}

std::vector<volume_failover> plan_volume_failover(const snapshot& records, member_id lost, bool all) {
  std::vector<volume_failover> out;
  auto members = members_for_volumes(records, lost);
  for (auto& [where, key] : things_at(records, location_of_member(lost))) {
    auto record = where == table::custom_volumes ? load<schema::VolumeSpec>(records, where, key) : std::nullopt;
    if (!record || !survives_member(records, {where, key})) continue;
    auto place = place_of(*record);
    if (!can_take_volumes(records, lost, lost, place.pool)) continue;
    if (!all && is_tied_to_users(records, place)) continue;
    auto& one = out.emplace_back(volume_failover{place});
    for (auto& member : members)
      if (member.id != lost && member.online && member.state == member_state::ACTIVE &&
          one.to.size() < failover_targets_max && !holder_of(records, member.id, place.pool).empty())
        one.to.push_back(member.id);
  }
  return out;
}

std::vector<saga_step> steps_of_plan(const move_plan& plan) {
  std::vector<saga_step> out;
  for (auto& one : plan) {
    if (one.refusal) continue;
    config_map args{{"project", one.key.substr(0, one.key.find('/'))}, {"name", one.key.substr(one.key.find('/') + 1)}};
    if (!one.reason.empty()) args.emplace("reason", one.reason);
    if (one.what == move_action::stop || one.restarts) out.push_back({"instance.halt", args});
    if (!one.to.empty()) {
      out.push_back({one.what == move_action::take_over ? "instance.take" : "instance.depart", args});
      out.back().args.emplace("to", one.to.front().name);
      if (one.what == move_action::live_migrate) out.back().args.emplace("live", "true");
    }
    if (one.what == move_action::start || one.restarts) out.push_back({"instance.boot", args});
  }
  return out;
}

std::vector<error> refusals_of_plan(const move_plan& plan) {
  std::vector<error> out;
  for (auto& one : plan)
    if (one.refusal) out.push_back({one.refusal->code, one.key + ": " + one.refusal->message, "instance/" + one.key});
  return out;
}

} // namespace troupe
