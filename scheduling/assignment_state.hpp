#pragma once

#include "scheduling/assignment.hpp"

#include <span>

namespace troupe {

/// An assignment that changes, with its cost and its broken constraints. A move takes time in the number of resources
/// and in the size of the item's group, but not in the size of the problem, which must outlive the state.
class assignment_state {
public:
  explicit assignment_state(const assignment_problem& problem);

  /// Also if it breaks a constraint.
  void move(uint32_t item, uint32_t to);

  double cost() const { return cost_; }
  /// How many more constraints of groups are broken than at the start.
  int64_t broken() const { return broken_; }
  bool is_valid() const { return exceeded_ == 0 && broken_ <= 0 && moved_.size() <= problem_.moves_max; }
  const std::vector<uint32_t>& hosts() const { return at_; }
  uint32_t origin(uint32_t item) const { return origin_[item]; }
  std::span<const uint32_t> items_on(uint32_t host) const { return on_[host]; }
  /// The items that are not on their first host.
  std::span<const uint32_t> moved() const { return moved_; }
  double host_cost(uint32_t host) const { return host_cost_[host]; }
  /// The penalty is what exceeds the limits, at their prices. It is no part of the cost.
  double penalty() const { return penalty_; }
  double penalty(uint32_t host) const { return host_penalty_[host]; }
  /// Multiplies the prices of the exceeded limits by `up`, and the others by `down`. `least` and `most` bound the
  /// penalty for a host's whole capacity.
  void adapt_prices(double up, double down, double least, double most);
  /// The cost of having the item on that host instead of on its first.
  double move_cost(uint32_t item, uint32_t host) const;

  // These look ahead at a host that gets the item `in` and loses the item `out`. Either may be `none`.
  double host_cost(uint32_t host, uint32_t in, uint32_t out) const;
  double penalty(uint32_t host, uint32_t in, uint32_t out) const;

  /// The other item of an exclusive group that is on the host, or `none`.
  uint32_t rival(uint32_t item, uint32_t host) const;

private:
  static constexpr uint32_t none = assignment_problem::none;
  struct tally {
    uint32_t zones = 0, moves = 0;
    std::vector<uint32_t> items, needed_by;
  };

  void read_resources();
  void read_item(uint32_t index);
  void read_groups();
  const double* demand(uint32_t item) const { return &demand_[item == none ? 0 : (item + size_t{1}) * width_]; }
  const double* held_demand(uint32_t item, uint32_t host) const;
  void add_load(uint32_t item, uint32_t host, int sign);
  void add_to_zone(uint32_t group, uint32_t zone, int sign);
  void add_to_site(uint32_t group, uint32_t site, int sign);
  void move_in_group(uint32_t item, uint32_t from, uint32_t to);

  const assignment_problem& problem_;
  size_t width_, zones_ = 1, sites_ = 1;
  bool has_variance_ = false;
  // Rows of `width_` numbers. The first row of the demands is all zero.
  std::vector<double> demand_, lasting_demand_; // by item; the second without the transient resources
  std::vector<double> surplus_, room_;          // by host: use minus target; limit minus all that is held
  std::vector<double> variance_weight_, spare_; // by host: divided by the capacity; capacity minus target
  std::vector<double> per_capacity_, price_, excess_weight_;
  std::vector<double> host_cost_, host_penalty_;
  std::vector<uint32_t> origin_, at_, moved_, place_on_host_, place_in_moved_;
  std::vector<std::vector<uint32_t>> on_;
  std::vector<tally> groups_;
  std::vector<uint32_t> in_zone_, at_site_; // items, by group and zone or site
  std::vector<uint32_t> groups_with_moves_; // by the number of moves
  uint32_t most_moves_ = 0;
  int64_t exceeded_ = 0, broken_ = 0;
  double cost_ = 0, penalty_ = 0;
};

} // namespace troupe
