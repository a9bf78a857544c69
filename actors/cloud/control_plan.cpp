#include "actors/cloud/control_plan.hpp"

#include <algorithm>
#include <set>

namespace troupe::cloud {
namespace {

using control_list = std::vector<control_facts>;
constexpr size_t replicas_wanted = 3;

bool keeps_role(const control_facts& one) {
  return one.role != control_role::none && one.is != presence::leaving && one.is != presence::gone;
}

size_t keepers_in(const control_list& all, const std::string& domain) {
  return static_cast<size_t>(
      std::ranges::count_if(all, [&](auto& one) { return keeps_role(one) && one.domain == domain; }));
}

const control_facts* best_candidate(const control_list& all) {
  const control_facts* best = nullptr;
  for (auto& one : all)
    if (one.role == control_role::none && one.is == presence::available &&
        (!best || keepers_in(all, one.domain) < keepers_in(all, best->domain)))
      best = &one;
  return best;
}

const control_facts* worst_keeper(const control_list& all) {
  auto badness = [&](const control_facts& one) { return std::tuple{one.is, keepers_in(all, one.domain), one.id}; };
  const control_facts* worst = nullptr;
  for (auto& one : all)
    if (keeps_role(one) && (!worst || badness(one) > badness(*worst))) worst = &one;
  return worst;
}

// Two control members survive no failure either, so a cloud of two has one. It keeps a second that it has.
size_t keepers_wanted(const control_list& all, size_t keepers) {
  auto staying = static_cast<size_t>(
      std::ranges::count_if(all, [](auto& one) { return one.is != presence::leaving && one.is != presence::gone; }));
  return staying >= control_members_wanted ? control_members_wanted : std::max<size_t>(keepers, 1);
}

size_t disks_on(const std::vector<storage_host>& hosts) {
  size_t out = 0;
  for (auto& host : hosts) out += host.disks;
  return out;
}

} // namespace

std::vector<uint32_t> choose_founders(std::vector<control_facts> members) {
  std::vector<uint32_t> out;
  while (auto* next = out.size() < keepers_wanted(members, 0) ? best_candidate(members) : nullptr) {
    out.push_back(next->id);
    std::ranges::find(members, next->id, &control_facts::id)->role = control_role::founding;
  }
  return out;
}

std::optional<control_change> next_control_change(const control_list& members) {
  auto first = [&](auto fits) {
    auto at = std::ranges::find_if(members, [&](auto& one) { return one.role != control_role::none && fits(one); });
    return at == members.end() ? nullptr : &*at;
  };
  auto retire = [](const control_facts* one) { return control_change{one->id, control_role::retiring}; };
  if (first([](auto& one) { return one.role == control_role::retiring; })) return std::nullopt;
  if (auto* pending = first([](auto& one) { return one.role != control_role::active; }))
    return pending->is >= presence::lost ? std::optional{retire(pending)} : std::nullopt;
  if (auto* gone = first([](auto& one) { return one.is == presence::gone; })) return retire(gone);
  auto* candidate = best_candidate(members);
  if (auto* lost = first([](auto& one) { return one.is == presence::lost; }); lost && candidate) return retire(lost);
  auto keepers = static_cast<size_t>(std::ranges::count_if(members, keeps_role));
  auto wanted = keepers_wanted(members, keepers);
  if (candidate && keepers < wanted) return control_change{candidate->id, control_role::joining};
  if (keepers > wanted) return retire(worst_keeper(members));
  bool all_run = !first([](auto& one) { return one.is == presence::away || one.is == presence::lost; });
  if (!all_run || keepers == 0) return std::nullopt; // any further change could cost the quorum
  if (auto* leaving = first([](auto& one) { return one.is == presence::leaving; })) return retire(leaving);
  if (candidate && keepers_in(members, candidate->domain) + 1 < keepers_in(members, worst_keeper(members)->domain))
    return control_change{candidate->id, control_role::joining};
  return std::nullopt;
}

ceph_layout layout_for(const std::vector<storage_host>& hosts, const std::optional<ceph_layout>& now) {
  std::set<std::string> domains;
  for (auto& host : hosts) domains.insert(host.domain);
  auto at_most_three = [](size_t count) {
    return static_cast<uint32_t>(std::clamp<size_t>(count, 1, replicas_wanted));
  };
  // While the domains are being named, each of the first hosts would have to hold a whole copy.
  bool has_all_domains = !domains.contains("default") || (now && now->type == "rack");
  if (domains.size() >= replicas_wanted && has_all_domains) return {"rack", replicas_wanted};
  if (now && now->type != "osd") return {"host", std::max(now->replicas, at_most_three(hosts.size()))};
  if (hosts.size() > 1) return {"host", at_most_three(hosts.size())};
  return {"osd", std::max(now ? now->replicas : 0, at_most_three(disks_on(hosts)))};
}

bool holds_all_copies(const std::vector<storage_host>& hosts, const ceph_layout& layout) {
  return (layout.type == "osd" ? disks_on(hosts) : hosts.size()) >= layout.replicas;
}

} // namespace troupe::cloud
