#include "gateway/views/project_state.hpp"

#include "actors/projects/firewall_share.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/record_counts.hpp"

namespace troupe {

std::vector<limit_state> share_states(const services& with, const snapshot& records, const project_facts& in) {
  std::vector<limit_state> out;
  auto add = [&](const project_share& of, uint64_t used) {
    auto limit = of.limit_in(in.config);
    out.push_back({of.key.substr(of.key.find('.') + 1), limit ? static_cast<int64_t>(*limit) : -1, used});
  };
  for (const auto& of : {shares::operations, shares::streams, shares::event_bytes})
    add(of, with.shares->used(in.name, of));
  auto stored = count_records(records, in.name);
  add(shares::records, stored.count);
  add(shares::record_bytes, stored.bytes);
  auto firewall = firewall_usage_of(records, in.name);
  add(shares::firewall_rules, firewall.rules);
  add(shares::firewall_entries, firewall.entries);
  return out;
}

} // namespace troupe
