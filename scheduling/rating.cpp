#include "scheduling/rating.hpp"

#include <algorithm>
#include <cmath>
#include <tuple>

namespace troupe {
namespace {

constexpr double usual_cpu_ratio = 4;           // scales the score where no ratio is set
constexpr int64_t instance_overhead = 64 << 20; // so that instances without limits raise the score too

constexpr const char* drawback_texts[] = {
    "",
    "has less unreserved memory than the instance's limit",
    "has no KVM",
    "has less free space in the storage pool than the size of the root disk",
    "has less free memory than the instance needs",
    "lacks CPU features that a live migration needs",
    "lacks a GPU or a USB device of the instance",
};

bool has_device(const host_load& host, std::string_view wanted) {
  return std::ranges::any_of(host.devices, [&](std::string_view present) {
    return std::ranges::equal(wanted, present, [](char a, char b) { return a == '?' || a == b; });
  });
}

std::string_view next_word(std::string_view& words) {
  auto word = words.substr(0, words.find(' '));
  words.remove_prefix(std::min(word.size() + 1, words.size()));
  return word;
}

bool has_features(std::string_view present, std::string_view wanted) {
  if (present == wanted) return true;
  while (!wanted.empty()) {
    auto feature = next_word(wanted), found = next_word(present);
    while (!present.empty() && found < feature) found = next_word(present);
    if (found != feature) return false;
  }
  return true;
}

measured_amount pool_space_of(const member_model& member, const instance_model& instance) {
  auto at = member.load.pools.find(instance.pool);
  return at == member.load.pools.end() ? measured_amount{} : at->second;
}

double ratio_or(double ratio, double usual) { return ratio > 0 ? ratio : usual; }

double percent_load(measured_amount amount, int64_t reserved, double ratio) {
  if (amount.total <= 0) return 0;
  return 50 * (static_cast<double>(amount.used) + static_cast<double>(reserved) / ratio) /
         static_cast<double>(amount.total);
}

load_scores scores_of(const placement_policy& policy, const instance_model& instance, const member_model& member) {
  auto& load = member.load;
  auto memory = member.reserved.memory_on(load.memory.total) + instance.needs.memory_on(load.memory.total) +
                static_cast<int64_t>(member.instances + 1) * instance_overhead;
  auto disk = member.reserved.disk_on(instance.pool) + instance.needs.disk_on(instance.pool);
  return {percent_load(load.memory, memory, ratio_or(policy.memory_ratio, 1)),
          percent_load(load.cpu, (member.reserved.cpus + instance.needs.cpus) * 1000,
                       ratio_or(policy.cpu_ratio, usual_cpu_ratio)),
          percent_load(pool_space_of(member, instance), disk, ratio_or(policy.disk_ratio, 1))};
}

auto tier_of(const member_rating& one) { return std::tie(one.lacks, one.distance); }

} // namespace

drawback drawback_of(const cluster_model& cluster, const instance_model& instance, const member_model& member) {
  auto& load = member.load;
  if (!load.is_known()) return drawback::none;
  auto* source = cluster.member(instance.member);
  bool lacks_kvm = false;
  for (auto& device : instance.devices) {
    if (has_device(load, device)) continue;
    if (device != "kvm") return drawback::no_device;
    lacks_kvm = !source || has_device(source->load, device);
  }
  if (instance.moves_live && source && !has_features(load.cpu_features, source->load.cpu_features))
    return drawback::other_cpu;
  auto limit = instance.needs.memory_on(load.memory.total);
  if ((instance.memory_used > 0 ? instance.memory_used : limit) > load.memory.total - load.memory.used)
    return drawback::little_memory;
  if (auto space = pool_space_of(member, instance);
      space.total > 0 && instance.needs.disk_on(instance.pool) > space.total - space.used)
    return drawback::little_space;
  if (lacks_kvm) return drawback::no_kvm;
  bool overcommits = limit > 0 && member.reserved.memory_on(load.memory.total) + limit > load.memory.total;
  return overcommits && cluster.policy.memory_ratio == 0 ? drawback::overcommitted : drawback::none;
}

std::vector<member_rating> rate_members(const cluster_model& cluster, const instance_model& instance) {
  auto no_reserve = instance.member == 0 ? refusal_by_reserve(cluster, instance.needs) : std::string_view{};
  std::vector<member_rating> out;
  out.reserve(cluster.members.size());
  for (auto& member : cluster.members) {
    auto& one = out.emplace_back(member_rating{member.id,
                                               member.instances,
                                               {},
                                               drawback_of(cluster, instance, member),
                                               distance_from_rules(cluster, instance, member)});
    if (member.load.is_known()) one.scores = scores_of(cluster.policy, instance, member);
    if (!member.is_available) one.refusal = "is not available";
    if (one.refusal.empty() && !one.distance.is_allowed())
      one.refusal = describe_distance(cluster, instance, one.distance);
    if (one.refusal.empty()) one.refusal = refusal_by_ratios(cluster.policy, member, instance.needs);
    if (one.refusal.empty()) one.refusal = no_reserve;
  }
  return out;
}

const member_rating* best_rated(std::span<const member_rating> all) {
  const member_rating *first = nullptr, *best = nullptr;
  for (auto& one : all)
    if (one.refusal.empty() && (!first || tier_of(one) < tier_of(*first))) first = &one;
  auto competes = [&](const member_rating& one) { return one.refusal.empty() && tier_of(one) == tier_of(*first); };
  double lowest = HUGE_VAL;
  for (auto& one : all)
    if (one.scores && competes(one)) lowest = std::min(lowest, one.scores->total());
  for (auto& one : all)
    if (competes(one) && (!one.scores || one.scores->total() < lowest + score_tolerance) &&
        (!best || one.instances < best->instances))
      best = &one;
  return best;
}

std::string explain_rating(const cluster_model& cluster, const instance_model& instance, const member_rating& one,
                           const member_rating* best) {
  if (!one.refusal.empty()) return one.refusal;
  std::string lacks = drawback_texts[static_cast<size_t>(one.lacks)];
  if (&one == best)
    return lacks.empty() ? "is the first of those with a low score and the fewest instances"
                         : "suits best, but " + lacks;
  if (!lacks.empty()) return lacks;
  if (one.distance > best->distance)
    return describe_distance(cluster, instance, {one.distance.is_excluded > best->distance.is_excluded});
  return {};
}

} // namespace troupe
