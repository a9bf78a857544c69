#include "actors/store/placement_changes.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"

#include <algorithm>

namespace troupe {
namespace {

placed_instance placed_in(expander& expand, std::string_view key, std::string_view record) {
  return spec_record::from_bytes(record).read([&](schema::InstanceSpec::Reader spec) {
    return placed_instance{std::string{key}, spec.getId(),
                           instance_model_of(spec.getType(), expand(spec), member_at(view(spec.getLocation())))};
  });
}

bool changes_nothing(const placement_change& change) {
  auto parts = [](const placed_instance& it) {
    return std::tie(it.key, it.model.member, it.model.needs, it.model.group, it.model.members,
                    it.model.has_strict_members);
  };
  return change.before ? change.after && parts(*change.before) == parts(*change.after) : !change.after;
}

// A rename erases one record and writes another with the same id.
void join_renames(std::vector<placement_change>& all) {
  std::map<uint64_t, placement_change*> erased;
  for (auto& one : all)
    if (one.before && !one.after) erased.emplace(one.before->id, &one);
  for (auto& one : all)
    if (auto old = one.after && !one.before ? erased.find(one.after->id) : erased.end(); old != erased.end())
      std::swap(one.before, old->second->before);
}

} // namespace

std::vector<placement_change> placement_changes(const snapshot& records, const batch& what) {
  std::map<std::string_view, const write*> written; // the last write of a key counts
  for (auto& one : what.writes)
    if (one.where == table::instances) written[one.key] = &one;
  expander before{records}, after{records, what.writes};
  std::vector<placement_change> out;
  for (auto [key, one] : written) {
    auto& change = out.emplace_back();
    if (auto record = records.get(table::instances, key)) change.before = placed_in(before, key, *record);
    if (one->value) change.after = placed_in(after, key, *one->value);
  }
  join_renames(out);
  std::erase_if(out, changes_nothing);
  for (const auto& key : users_of_written_profiles(records, what.writes)) {
    if (written.contains(key)) continue;
    auto record = records.get(table::instances, key).value();
    placement_change change{placed_in(before, key, record), placed_in(after, key, record)};
    if (!changes_nothing(change)) out.push_back(std::move(change));
  }
  return out;
}

std::vector<placed_instance> all_placed_instances(const snapshot& records) {
  std::vector<placed_instance> out;
  expander expand{records};
  records.scan(table::instances, "", [&](std::string_view key, std::string_view record) {
    out.push_back(placed_in(expand, key, record));
    return true;
  });
  return out;
}

} // namespace troupe
