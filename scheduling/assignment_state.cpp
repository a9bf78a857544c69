#include "scheduling/assignment_state.hpp"

#include <algorithm>
#include <cmath>

namespace troupe {
namespace {

void list_item(std::vector<uint32_t>& list, std::vector<uint32_t>& places, uint32_t item) {
  places[item] = static_cast<uint32_t>(list.size());
  list.push_back(item);
}

void unlist_item(std::vector<uint32_t>& list, std::vector<uint32_t>& places, uint32_t item) {
  places[list.back()] = places[item];
  list[places[item]] = list.back();
  list.pop_back();
}

// Without a branch, which the CPU could not predict.
double positive_part(double value) { return (value + std::fabs(value)) / 2; }

} // namespace

assignment_state::assignment_state(const assignment_problem& problem)
    : problem_{problem}, width_{problem.resources.size()}, demand_(width_), lasting_demand_(width_),
      place_on_host_(problem.items.size()), place_in_moved_(problem.items.size()), on_(problem.hosts.size()),
      groups_(problem.groups.size()), groups_with_moves_(problem.items.size() + 1) {
  read_resources();
  for (uint32_t i = 0; i < problem.items.size(); ++i) read_item(i);
  read_groups();
  price_.resize(room_.size());
  host_penalty_.resize(on_.size());
  for (auto& room : room_) room = std::max(room, 0.0); // a host that starts above a limit may stay there
  for (uint32_t host = 0; host < on_.size(); ++host) cost_ += host_cost_.emplace_back(host_cost(host, none, none));
}

void assignment_state::read_resources() {
  for (auto& resource : problem_.resources) {
    excess_weight_.push_back(resource.excess_weight);
    has_variance_ |= resource.variance_weight > 0;
  }
  for (auto& host : problem_.hosts) {
    zones_ = std::max<size_t>(zones_, host.zone + 1);
    sites_ = std::max<size_t>(sites_, host.site + 1);
    for (size_t r = 0; r < width_; ++r) {
      auto background = host.background.empty() ? 0 : host.background[r];
      surplus_.push_back(static_cast<double>(background - host.target[r]));
      room_.push_back(static_cast<double>(host.limit[r] - background));
      spare_.push_back(static_cast<double>(host.capacity[r] - host.target[r]));
      per_capacity_.push_back(1 / static_cast<double>(std::max<int64_t>(host.capacity[r], 1)));
      variance_weight_.push_back(problem_.resources[r].variance_weight * per_capacity_.back());
    }
  }
}

void assignment_state::read_item(uint32_t index) {
  auto& item = problem_.items[index];
  origin_.push_back(item.host);
  at_.push_back(item.host);
  list_item(on_[item.host], place_on_host_, index);
  for (size_t r = 0; r < width_; ++r) {
    auto amount = demand_.emplace_back(static_cast<double>(item.demand[r]));
    lasting_demand_.push_back(problem_.resources[r].is_transient ? 0 : amount);
    surplus_[item.host * width_ + r] += amount;
    room_[item.host * width_ + r] -= amount;
  }
}

void assignment_state::read_groups() {
  in_zone_.resize(groups_.size() * zones_);
  at_site_.resize(groups_.size() * sites_);
  groups_with_moves_[0] = static_cast<uint32_t>(groups_.size());
  for (uint32_t group = 0; group < groups_.size(); ++group)
    for (auto needed : problem_.groups[group].needs)
      if (needed != group) groups_[needed].needed_by.push_back(group);
  for (uint32_t item = 0; item < at_.size(); ++item)
    if (auto group = problem_.items[item].group; group != none) {
      groups_[group].items.push_back(item);
      add_to_zone(group, problem_.hosts[at_[item]].zone, 1);
      add_to_site(group, problem_.hosts[at_[item]].site, 1);
    }
  broken_ = 0;
}

// An item never gives back the transient resources of its first host.
const double* assignment_state::held_demand(uint32_t item, uint32_t host) const {
  return item != none && origin_[item] == host ? &lasting_demand_[(item + size_t{1}) * width_] : demand(item);
}

double assignment_state::penalty(uint32_t host, uint32_t in, uint32_t out) const {
  const double *room = &room_[host * width_], *more = held_demand(in, host), *less = held_demand(out, host);
  double sum = 0;
  for (size_t r = 0; r < width_; ++r) sum += positive_part(more[r] - less[r] - room[r]) * price_[host * width_ + r];
  return sum;
}

double assignment_state::host_cost(uint32_t host, uint32_t in, uint32_t out) const {
  auto row = host * width_;
  const double *more = demand(in), *less = demand(out);
  auto surplus = [&](size_t r) { return surplus_[row + r] + more[r] - less[r]; };
  double sum = 0;
  for (size_t r = 0; r < width_; ++r) sum += excess_weight_[r] * positive_part(surplus(r));
  if (has_variance_)
    for (size_t r = 0; r < width_; ++r) sum += variance_weight_[row + r] * surplus(r) * surplus(r);
  auto free = [&](size_t r) { return spare_[row + r] - surplus(r); };
  for (auto& one : problem_.proportions)
    sum += one.weight * positive_part(one.ratio * free(one.first) - free(one.second));
  return sum;
}

double assignment_state::move_cost(uint32_t item, uint32_t host) const {
  if (host == origin_[item]) return 0;
  auto& by_host = problem_.hosts[origin_[item]].move_costs;
  return problem_.items[item].move_cost + (by_host.empty() ? 0 : by_host[host]);
}

uint32_t assignment_state::rival(uint32_t item, uint32_t host) const {
  auto group = problem_.items[item].group;
  if (group == none || !problem_.groups[group].is_exclusive) return none;
  for (auto other : groups_[group].items)
    if (at_[other] == host && other != item) return other;
  return none;
}

void assignment_state::add_load(uint32_t item, uint32_t host, int sign) {
  const double *used = demand(item), *held = held_demand(item, host);
  for (size_t r = 0; r < width_; ++r) {
    auto& room = room_[host * width_ + r];
    exceeded_ -= room < 0;
    room -= sign * held[r];
    exceeded_ += room < 0;
    surplus_[host * width_ + r] += sign * used[r];
  }
  cost_ -= host_cost_[host];
  cost_ += (host_cost_[host] = host_cost(host, none, none)) + sign * move_cost(item, host);
  penalty_ -= host_penalty_[host];
  penalty_ += host_penalty_[host] = penalty(host, none, none);
}

void assignment_state::adapt_prices(double up, double down, double least, double most) {
  for (size_t i = 0; i < price_.size(); ++i)
    price_[i] = std::clamp(price_[i] * (room_[i] < 0 ? up : down), least * per_capacity_[i], most * per_capacity_[i]);
  penalty_ = 0;
  for (uint32_t host = 0; host < on_.size(); ++host) penalty_ += host_penalty_[host] = penalty(host, none, none);
}

void assignment_state::add_to_zone(uint32_t group, uint32_t zone, int sign) {
  auto& count = in_zone_[group * zones_ + zone];
  count += sign;
  if (count != (sign > 0)) return;
  auto& zones = groups_[group].zones;
  broken_ -= zones < problem_.groups[group].zones_min;
  zones += sign;
  broken_ += zones < problem_.groups[group].zones_min;
}

void assignment_state::add_to_site(uint32_t group, uint32_t site, int sign) {
  auto& count = at_site_[group * sites_ + site];
  count += sign;
  if (count != (sign > 0)) return;
  for (auto needed : problem_.groups[group].needs)
    if (needed != group && at_site_[needed * sites_ + site] == 0) broken_ += sign;
  for (auto user : groups_[group].needed_by)
    if (at_site_[user * sites_ + site] > 0) broken_ -= sign;
}

void assignment_state::move_in_group(uint32_t item, uint32_t from, uint32_t to) {
  auto group = problem_.items[item].group;
  auto &old_host = problem_.hosts[from], &new_host = problem_.hosts[to];
  broken_ += (rival(item, to) != none) - (rival(item, from) != none);
  add_to_zone(group, new_host.zone, 1);
  add_to_zone(group, old_host.zone, -1);
  add_to_site(group, new_host.site, 1);
  add_to_site(group, old_host.site, -1);
  int more = (from == origin_[item]) - (to == origin_[item]);
  if (more == 0) return;
  auto& moves = groups_[group].moves;
  broken_ -= moves > problem_.groups[group].moves_max;
  --groups_with_moves_[moves];
  moves += more;
  ++groups_with_moves_[moves];
  broken_ += moves > problem_.groups[group].moves_max;
  int change = moves > most_moves_ ? 1 : groups_with_moves_[most_moves_] == 0 ? -1 : 0;
  most_moves_ += change;
  cost_ += change * problem_.group_move_weight;
}

void assignment_state::move(uint32_t item, uint32_t to) {
  auto from = at_[item];
  if (from == to) return;
  add_load(item, from, -1);
  add_load(item, to, 1);
  if (problem_.items[item].group != none) move_in_group(item, from, to);
  unlist_item(on_[from], place_on_host_, item);
  list_item(on_[to], place_on_host_, item);
  if (from == origin_[item]) list_item(moved_, place_in_moved_, item);
  if (to == origin_[item]) unlist_item(moved_, place_in_moved_, item);
  at_[item] = to;
}

} // namespace troupe
