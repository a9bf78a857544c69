#include "actors/cluster/duties.hpp"

namespace troupe {
namespace {

using duty_list = std::vector<duty_facts>;

template <class Fits>
size_t count_members(const duty_list& all, Fits fits) {
  return static_cast<size_t>(std::count_if(all.begin(), all.end(), fits));
}

bool is_sound_voter(const duty_facts& one) { return one.votes && one.stays && one.online; }

size_t voters_in(const duty_list& all, const std::string& domain) {
  return count_members(all, [&](auto& one) { return is_sound_voter(one) && one.domain == domain; });
}

bool has_majority_without(const duty_list& all, member_id gone) {
  auto voters = count_members(all, [&](auto& one) { return one.votes && one.id != gone; });
  return 2 * count_members(all, [&](auto& one) { return one.votes && one.id != gone && one.answers; }) > voters;
}

// An even number of voters survives no more failures than one less, and fails more often.
size_t voters_wanted(const duty_list& all, size_t most) {
  auto able = std::clamp<size_t>(count_members(all, [](auto& one) { return one.stays && one.may_vote; }), 1, most);
  return able % 2 == 1 ? able : able - 1;
}

const duty_facts* worst_voter(const duty_list& all, member_id leader) {
  auto badness = [&](const duty_facts& one) {
    return std::tuple{!one.online, !one.answers, voters_in(all, one.domain), one.id};
  };
  const duty_facts* worst = nullptr;
  for (auto& one : all)
    if (one.votes && one.stays && one.id != leader && (!worst || badness(one) > badness(*worst))) worst = &one;
  return worst;
}

bool spreads_votes(const duty_list& all, member_id candidate) {
  auto& domain = std::find_if(all.begin(), all.end(), [&](auto& one) { return one.id == candidate; })->domain;
  return count_members(all, [&](auto& one) { return voters_in(all, one.domain) > voters_in(all, domain) + 1; }) > 0;
}

std::optional<change_duty> next_departure(const duty_list& all, member_id leader) {
  for (auto& one : all) {
    if (one.stays || !one.follows) continue;
    if (one.id != leader && has_majority_without(all, one.id)) return change_duty{one.id, change_duty::kind::remove};
    for (auto& heir : all)
      if (one.id == leader && is_sound_voter(heir) && heir.answers)
        return change_duty{heir.id, change_duty::kind::lead};
  }
  return std::nullopt;
}

std::optional<change_duty> next_leader(const duty_list& all, member_id leader) {
  auto self = std::find_if(all.begin(), all.end(), [&](auto& one) { return one.id == leader; });
  if (self == all.end() || (self->online && !self->is_witness)) return std::nullopt;
  for (bool witness : {false, true})
    for (auto& heir : all)
      if (heir.id != leader && is_sound_voter(heir) && heir.answers && heir.is_witness == witness &&
          !(witness && self->online))
        return change_duty{heir.id, change_duty::kind::lead};
  return std::nullopt;
}

} // namespace

std::vector<member_id> next_voters(const duty_list& members) {
  std::vector<std::pair<size_t, member_id>> ranked;
  for (auto& one : members)
    if (one.stays && one.may_vote && one.follows && !one.votes && one.answers && one.online)
      ranked.emplace_back(voters_in(members, one.domain), one.id);
  std::sort(ranked.begin(), ranked.end());
  std::vector<member_id> out;
  out.reserve(ranked.size());
  for (auto [crowd, id] : ranked) out.push_back(id);
  return out;
}

std::optional<change_duty> next_duty(const duty_list& members, member_id leader, size_t voters_max) {
  for (auto& one : members)
    if (one.stays && !one.follows) return change_duty{one.id, change_duty::kind::follow};
  if (auto departure = next_departure(members, leader)) return departure;
  if (auto handover = next_leader(members, leader)) return handover;
  auto wanted = voters_wanted(members, voters_max);
  if (count_members(members, [](auto& one) { return one.votes && one.stays; }) > wanted) {
    auto* worst = worst_voter(members, leader);
    if (!has_majority_without(members, worst->id)) return std::nullopt;
    return change_duty{worst->id, change_duty::kind::follow};
  }
  auto next = next_voters(members);
  if (next.empty()) return std::nullopt;
  if (count_members(members, is_sound_voter) >= wanted && !spreads_votes(members, next.front())) return std::nullopt;
  return change_duty{next.front(), change_duty::kind::vote};
}

} // namespace troupe
