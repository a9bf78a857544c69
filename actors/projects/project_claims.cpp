#include "actors/projects/project_claims.hpp"

#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"

#include <set>

namespace troupe {
namespace {

std::set<std::string> records_of(std::string_view claim) {
  std::set<std::string> out;
  for (size_t end; (end = claim.find('\n')) != claim.npos; claim.remove_prefix(end + 1))
    out.emplace(claim.substr(0, end));
  out.emplace(claim);
  return out;
}

} // namespace

outcome<void> project_claims::grant(const snapshot& records, const std::string& project, const std::string& name,
                                    const project_use& most) {
  auto& claims = claims_[project];
  auto counted = records_of(name);
  for (auto& [other, use] : claims) counted.merge(records_of(other));
  auto sum = use_of_project(records, project, counted);
  for (auto& [other, use] : claims)
    if (other != name) sum += use;
  sum += most;
  if (auto good = check_limits(find_project(records, project), sum); !good) return good;
  claims.insert_or_assign(name, most);
  return {};
}

void project_claims::release(const std::string& project, const std::string& name) {
  auto at = claims_.find(project);
  if (at == claims_.end()) return;
  at->second.erase(name);
  if (at->second.empty()) claims_.erase(at);
}

claim_use::claim_use(const std::string& instance, const std::string& by, const project_use& most)
    : command{[&](mail::ClaimUse::Builder m) {
        m.setInstance(instance);
        m.setBy(by);
        m.setTotals(
            {most.instances, most.containers, most.virtual_machines, most.cpu, most.disk, most.memory, most.processes});
        auto pools = m.initPools(count(most.pools));
        unsigned at = 0;
        for (auto& [name, bytes] : most.pools) {
          pools[at].setName(name);
          pools[at++].setBytes(bytes);
        }
      }} {}

project_use claim_use::most() const {
  auto totals = (*this)->getTotals();
  project_use out{totals[0], totals[1], totals[2], totals[3], totals[4], totals[5], totals[6], {}};
  for (auto pool : (*this)->getPools()) out.pools.emplace(pool.getName(), pool.getBytes());
  return out;
}

} // namespace troupe
