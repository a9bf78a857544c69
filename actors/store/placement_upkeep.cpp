#include "actors/store/placement_upkeep.hpp"

#include "actors/cluster/failover_capacity.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/move_records.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/store/placement_changes.hpp"
#include "messages/try.hpp"
#include "scheduling/rules.hpp"

#include <algorithm>
#include <set>

namespace troupe {
namespace {

using reservations_by_member = std::map<member_id, reservation>;

// ---- the index

void add_to_index(batch& into, reservations_by_member& growth, const placed_instance& it, int sign) {
  growth[it.model.member].add(it.model.needs, sign);
  if (!it.model.group.empty())
    into.writes.push_back({table::counters, group_entry_key(it.model.group, it.name()),
                           sign > 0 ? std::optional{location_of_member(it.model.member)} : std::nullopt});
}

void note_last_move(batch& into, const snapshot& records, const placement_change& change) {
  auto& [before, after] = change;
  if (before && after && before->model.member != after->model.member) into.writes.push_back(last_move_now(after->key));
  if (before && (!after || after->key != before->key) && records.get(table::counters, last_move_key(before->key)))
    into.writes.push_back(erase(table::counters, last_move_key(before->key)));
}

void update_index(batch& into, const snapshot& records, const std::vector<placement_change>& changes) {
  reservations_by_member growth;
  if (!records.get(table::counters, placement_index_mark)) {
    for (auto& one : all_placed_instances(records)) add_to_index(into, growth, one, 1);
    into.writes.push_back({table::counters, placement_index_mark, "true"});
  }
  for (auto& one : changes)
    if (one.before) add_to_index(into, growth, *one.before, -1);
  for (auto& one : changes) {
    if (one.after) add_to_index(into, growth, *one.after, 1);
    note_last_move(into, records, one);
  }
  for (auto& [member, more] : growth) {
    if (more == reservation{}) continue;
    auto sum = reserved_on(records, location_of_member(member));
    sum.add(more);
    into.writes.push_back(reservation_write(location_of_member(member), sum));
  }
}

// ---- the checks

bool changes_member_names(const snapshot& records, const write& one) {
  if (one.where == table::member_groups) return !one.value;
  auto before = one.where == table::members && one.value ? records.get(one.where, one.key) : std::nullopt;
  auto names = [](std::string_view record) {
    return member_record::from_bytes(record).read([](auto m) {
      return std::tuple{text(m.getName()), to_vector(m.getGroups()), named_domain(m)};
    });
  };
  return before && names(*before) != names(*one.value);
}

class placement_check {
public:
  placement_check(const snapshot& records, const batch& what, const std::vector<placement_change>& changes)
      : records_{records}, what_{what}, changes_{changes} {}

  outcome<void> run() {
    TRY(check_capacity());
    for (auto& one : changes_)
      if (one.after) TRY(check_rules(one.before, *one.after));
    for (auto& one : what_.writes)
      if (one.where == placement_groups_table() && one.value) TRY(check_policy_change(one));
    bool renames = std::ranges::any_of(what_.writes, [&](auto& one) { return changes_member_names(records_, one); });
    return renames ? check_member_change() : outcome<void>{};
  }

private:
  /// Before the batch, except for the groups. Most batches do not need it.
  cluster_model& cluster() {
    if (cluster_) return *cluster_;
    cluster_ = cluster_model_of(records_, all_members(records_));
    for (auto& one : cluster_->members)
      if (is_revoked(find_lease(records_, one.id))) one.is_available = false;
    return *cluster_;
  }

  /// After the batch; nullptr for an empty key.
  group_model* group_after(const std::string& key) {
    if (key.empty()) return nullptr;
    if (auto known = cluster().groups.find(key); known != cluster().groups.end()) return &known->second;
    add_group(cluster(), records_, key);
    auto& group = cluster().groups[key];
    for (auto& one : what_.writes)
      if (one.where == placement_groups_table() && one.key == key && one.value)
        group.instances = std::exchange(group, group_model_of(*one.value)).instances;
    for (auto& [before, after] : changes_) {
      if (before && before->model.group == key) group.count(before->model.member, -1);
      if (after && after->model.group == key) group.count(after->model.member, 1);
    }
    return &group;
  }

  // A copy for another member is created beside its original. It is checked when it arrives.
  bool is_in_transit(const placement_change& change) const {
    auto move = change.after && !change.before ? find_move(records_, change.after->key) : std::nullopt;
    return move && move->read([](auto m) { return m.getIsCopy(); });
  }

  bool fits_in_failover(member_model member, const reservation& more) {
    auto fails_over = [&](const placement_change& one) {
      auto from = one.before ? one.before->model.member : member.id;
      return from != member.id && is_revoked(find_lease(records_, from)) &&
             is_meant_to_run(records_, from, one.before->key);
    };
    if (!std::ranges::all_of(changes_, fails_over)) return false;
    member.reserved.add(reserved_by_stopped(records_)[member.id], -1);
    return refusal_by_ratios(cluster().policy, member, more).empty();
  }

  outcome<void> check_capacity() {
    auto policy = changes_.empty() ? placement_policy{} : placement_policy_of(records_);
    if (policy.memory_ratio + policy.cpu_ratio + policy.disk_ratio == 0 && !policy.has_failover_reserve) return {};
    reservations_by_member growth;
    reservation total;
    for (auto& one : changes_)
      for (auto [it, sign] : {std::pair{&one.before, -1}, {&one.after, 1}}) {
        if (*it) total.add((*it)->model.needs, sign);
        if (*it && !is_in_transit(one)) growth[(*it)->model.member].add((*it)->model.needs, sign);
      }
    for (auto& [id, more] : growth)
      if (auto* member = cluster().member(id))
        if (auto refusal = refusal_by_ratios(policy, *member, more);
            !refusal.empty() && !fits_in_failover(*member, more))
          return fail(fault::wrong_state, "Cluster member \"" + member->name + "\" " + std::string{refusal});
    auto refusal = refusal_by_reserve(cluster(), total);
    return refusal.empty() ? outcome<void>{} : fail(fault::wrong_state, "The change " + std::string{refusal});
  }

  /// The first entry of placement.members that names no member or cluster group, or empty.
  std::string unknown_entry(const instance_model& instance) {
    for (std::string_view entry : instance.members) {
      entry.remove_prefix(entry.starts_with('!'));
      bool exists = entry.starts_with('@') ? records_.get(table::member_groups, entry.substr(1)).has_value()
                                           : std::ranges::count(cluster().members, entry, &member_model::name) > 0;
      if (!exists) return std::string{entry};
    }
    return {};
  }

  tl::unexpected<error> refuse(const placed_instance& it, const member_model& member, const rule_distance& distance) {
    return fail(fault::wrong_state, "Instance \"" + it.name() + "\" cannot be on cluster member \"" + member.name +
                                        "\", which " + describe_distance(cluster(), it.model, distance));
  }

  outcome<void> check_rules(const std::optional<placed_instance>& before, const placed_instance& it) {
    if (it.model.group.empty() && it.model.members.empty()) return {};
    auto was = before ? before->model : instance_model{};
    if (auto entry = was.members == it.model.members ? "" : unknown_entry(it.model); !entry.empty())
      return fail(fault::invalid,
                  "placement.members names \"" + entry + "\", which is no cluster member or cluster group");
    auto* member = cluster().member(it.model.member);
    if (!member || is_in_transit({before, it})) return {};
    auto distance = distance_on_arrival(it.model, was.group == it.model.group ? was.member : 0);
    if (was.member == member->id) { // it stays, so only its new rules count
      distance.breaks_members &= was.members != it.model.members || !was.has_strict_members;
      distance.breaks_group =
          was.group != it.model.group && distance.conflicts > 0 && group_after(it.model.group)->is_strict;
    }
    return distance.is_allowed() ? outcome<void>{} : refuse(it, *member, distance);
  }

  /// `from`: the member on which its group has counted it so far, or 0.
  rule_distance distance_on_arrival(instance_model instance, member_id from) {
    auto to = std::exchange(instance.member, from);
    auto shift = [group = group_after(instance.group)](member_id source, member_id target) {
      if (group && source != 0) group->count(source, -1);
      if (group && target != 0) group->count(target, 1);
    };
    shift(to, from);
    auto out = distance_from_rules(cluster(), instance, *cluster().member(to));
    shift(from, to);
    return out;
  }

  outcome<void> check_policy_change(const write& record) {
    auto before = records_.get(record.where, record.key);
    auto was = before ? group_model_of(*before) : group_model{.is_strict = false};
    auto& group = *group_after(record.key);
    if (!group.is_strict || (was.is_strict && was.is_spread == group.is_spread && was.by_domain == group.by_domain))
      return {};
    for (auto [id, count] : group.instances)
      if (auto* member = cluster().member(id))
        if (distance_from_rules(cluster(), {.member = id, .group = record.key}, *member).conflicts > 0)
          return fail(fault::wrong_state, (group.by_domain ? "The failure domain of \"" : "Cluster member \"") +
                                              member->name + "\" has " + (group.is_spread ? "several" : "only some") +
                                              " instances of placement group \"" + group.name +
                                              "\"; move them before the policy is strict");
    return {};
  }

  /// The entries of placement.members that the batch makes invalid.
  std::set<std::string, std::less<>> dropped_names(cluster_model& after) {
    std::set<std::string, std::less<>> out;
    for (auto& one : what_.writes) {
      if (one.where == table::member_groups && !one.value) out.insert('@' + one.key);
      auto* member = one.where == table::members && one.value ? after.member(member_at(one.key)) : nullptr;
      if (!member) continue;
      member_record::from_bytes(*one.value).read([&](schema::MemberSpec::Reader m) {
        if (view(m.getName()) != member->name) out.insert(std::exchange(member->name, text(m.getName())));
        member->groups = to_vector(m.getGroups());
        member->domain = named_domain(m);
      });
    }
    return out;
  }

  outcome<void> check_member_change() {
    auto after = cluster();
    auto dropped = dropped_names(after);
    for (auto& it : all_placed_instances(records_)) {
      for (std::string_view entry : it.model.members)
        if (entry.remove_prefix(entry.starts_with('!')); dropped.contains(entry))
          return fail(fault::in_use,
                      "placement.members of instance \"" + it.key + "\" names \"" + std::string{entry} + '"');
      auto *was = cluster().member(it.model.member), *member = after.member(it.model.member);
      for (auto* model : {&after, &cluster()}) add_group(*model, records_, it.model.group);
      if (member && distance_from_rules(after, it.model, *member).breaks_group &&
          !distance_from_rules(cluster(), it.model, *was).breaks_group)
        return fail(fault::in_use, "That failure domain would break the placement group of instance \"" + it.key +
                                       "\"; move the instance first");
      if (member && distance_from_rules(after, it.model, *member).breaks_members &&
          !distance_from_rules(cluster(), it.model, *was).breaks_members)
        return fail(fault::in_use, "placement.members of instance \"" + it.key +
                                       "\" would exclude its cluster member \"" + member->name +
                                       "\"; move the instance first");
    }
    return {};
  }

  const snapshot& records_;
  const batch& what_;
  const std::vector<placement_change>& changes_;
  std::optional<cluster_model> cluster_;
};

} // namespace

outcome<void> keep_placement(batch& what, const snapshot& records) {
  bool is_indexed = records.get(table::counters, placement_index_mark).has_value();
  if (!is_indexed && !all_members_have_format(records, placement_format)) return {};
  auto changes = placement_changes(records, what);
  auto is_waiver = [waiver = placement_waiver()](auto& one) {
    return one.where == waiver.where && one.key == waiver.key;
  };
  if (std::ranges::none_of(what.writes, is_waiver)) TRY(placement_check{records, what, changes}.run());
  update_index(what, records, changes);
  return {};
}

} // namespace troupe
