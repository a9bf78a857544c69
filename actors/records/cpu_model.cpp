#include "actors/records/cpu_model.hpp"

#include "runtime/base/text.hpp"

namespace troupe {

std::vector<std::string> groups_with_cpu_model(const snapshot& records, const member_facts& member) {
  auto out = member.record.read([](auto m) { return to_vector(m.getGroups()); });
  std::erase_if(out, [&](auto& name) {
    auto group = load<schema::MemberGroup>(records, table::member_groups, name);
    return !group || group->read([](auto g) { return get(to_map(g.getConfig()), cpu_model_key) != "common"; });
  });
  return out;
}

common_cpu common_cpu_of(const snapshot& records, const std::vector<std::string>& groups) {
  common_cpu out;
  for (auto& member : all_members(records))
    member.record.read([&](schema::MemberSpec::Reader m) {
      auto own = to_vector(m.getGroups()), features = to_vector(m.getCpuFeatures());
      if (m.getWitness() || std::ranges::find_first_of(own, groups) == own.end()) return;
      if (features.empty() && member.online) out.awaited.push_back(member.name);
      if (features.empty() || features.front() == no_cpu_features) return;
      if (out.features.empty()) out.features = features;
      std::erase_if(out.features, [&](auto& name) { return !std::ranges::binary_search(features, name); });
    });
  return out;
}

outcome<std::vector<std::string>> cpu_features_here(const snapshot& records) {
  auto self = is_clustered(records) ? find_member(records, own_member(records)) : std::nullopt;
  auto groups = self ? groups_with_cpu_model(records, *self) : std::vector<std::string>{};
  auto common = groups.empty() ? common_cpu{} : common_cpu_of(records, groups);
  if (common.awaited.empty()) return std::move(common.features);
  return fail(fault::unavailable, "The common CPU model is not known yet; waiting for " + joined(common.awaited, ", "));
}

} // namespace troupe
