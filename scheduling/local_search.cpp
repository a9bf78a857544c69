#include "scheduling/local_search.hpp"

#include "scheduling/assignment_state.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

namespace troupe {
namespace {

constexpr uint32_t no_index = assignment_problem::none;

// Temperatures and prices are multiples of the cost of a typical move, so they suit any problem.
constexpr double first_temperature = 0.5, late_temperature = 1e-3, last_temperature = 1e-7;
constexpr double late_phase = 0.9, last_phase = 0.96; // shares of the budget
constexpr double limit_price_min = 0.5, group_price_min = 1, price_max = 1e8;
constexpr double fee_per_temperature = 0.7;
constexpr double hopeless_rise = 12;        // temperatures; the chance of such a change is 6 in a million
constexpr unsigned invalid_rounds_max = 50; // then the prices rise quickly
constexpr unsigned stuck_rounds = 90;       // then the highest prices have not helped
constexpr unsigned steps_per_price = 16;    // in a round
constexpr unsigned eviction_odds = 25, evictions_max = 6, evicted_samples = 8, refuge_samples = 12;

/// SplitMix64. The standard's distributions differ between libraries, and are slower.
struct random_source {
  uint64_t state;

  uint64_t next() {
    uint64_t z = state += 0x9e3779b97f4a7c15;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return z ^ (z >> 31);
  }
  uint32_t below(size_t end) { return static_cast<uint32_t>((next() >> 32) * end >> 32); }
  bool one_in(unsigned odds) { return below(odds) == 0; }
  /// Above 0, and at most 1.
  double share() { return static_cast<double>((next() >> 11) + 1) * 0x1p-53; }
  uint32_t among(std::span<const uint32_t> all) { return all.empty() ? no_index : all[below(all.size())]; }
};

/// The items, the largest first.
std::vector<uint32_t> items_by_size(const assignment_problem& problem) {
  std::vector<double> total(problem.resources.size(), 1), sizes(problem.items.size());
  for (auto& item : problem.items)
    for (size_t r = 0; r < total.size(); ++r) total[r] += static_cast<double>(item.demand[r]);
  std::vector<uint32_t> out;
  for (uint32_t i = 0; i < sizes.size(); out.push_back(i++))
    for (size_t r = 0; r < total.size(); ++r) sizes[i] += static_cast<double>(problem.items[i].demand[r]) / total[r];
  std::ranges::stable_sort(out, std::greater<>{}, [&](uint32_t item) { return sizes[item]; });
  return out;
}

// On full hosts, no valid path may lead to a better assignment. So the search may break constraints, at a price that
// rises for as long as they stay broken. Only valid assignments are saved.
class annealer {
public:
  annealer(const assignment_problem& problem, uint64_t seed)
      : problem_{problem}, state_{problem}, random_{seed}, best_{state_.hosts(), state_.cost()}, by_size_{items_by_size(
                                                                                                     problem)},
        is_unsaved_(problem.items.size()), unit_{typical_change()} {}

  assignment run(const search_progress& progress) {
    auto round = steps_per_price * problem_.hosts.size() * std::max<size_t>(problem_.resources.size(), 1);
    for (double done = 0; (done = progress(steps_)) < 1;) {
      temperature_ = unit_ * temperature_at(done);
      if (done >= last_phase && !std::exchange(stays_valid_, true)) return_to_best();
      adapt_prices(done >= late_phase);
      for (auto end = steps_ + round; steps_ < end;) try_change();
    }
    return std::move(best_);
  }

private:
  static double temperature_at(double done) {
    if (done < late_phase) return first_temperature * std::pow(late_temperature / first_temperature, done / late_phase);
    return late_temperature * std::pow(last_temperature / late_temperature, (done - late_phase) / (1 - late_phase));
  }

  /// The mean change of a host's cost by a random move.
  double typical_change() {
    constexpr int samples = 4096;
    double sum = 1e-9; // no price may be 0
    for (int i = 0; i < samples; ++i) {
      auto item = random_.below(problem_.items.size()), from = host_of(item), to = any_host();
      sum += std::abs(state_.host_cost(from, no_index, item) - state_.host_cost(from)) +
             std::abs(state_.host_cost(to, item, no_index) - state_.host_cost(to));
    }
    return sum / samples / 2;
  }

  void adapt_prices(bool is_late) {
    invalid_rounds_ = state_.is_valid() ? 0 : invalid_rounds_ + 1;
    if (invalid_rounds_ > stuck_rounds) escape();
    bool is_urgent = invalid_rounds_ > (is_late ? 0 : invalid_rounds_max);
    state_.adapt_prices(is_urgent ? 2 : 1.2, is_urgent ? 1 : 0.995, unit_ * limit_price_min, unit_ * price_max);
    double factor = state_.broken() <= 0 ? 0.95 : is_urgent ? 2 : 1.05;
    group_price_ = std::clamp(group_price_ * factor, unit_ * group_price_min, unit_ * price_max);
  }

  void escape() {
    constexpr double kept_price_max = 1000;
    return_to_best();
    state_.adapt_prices(1, 1, unit_ * limit_price_min, unit_ * kept_price_max);
    group_price_ = std::min(group_price_, unit_ * kept_price_max);
    invalid_rounds_ = 0;
  }

  void return_to_best() {
    for (auto item : unsaved_) state_.move(item, best_.hosts[item]);
  }

  // ---- the energy, which the search minimizes

  // A hot search would scatter the items, which uses up the transient resources and the budget of moves. So each item
  // that has moved pays a fee, which falls with the temperature.
  double fee() const { return fee_per_temperature * temperature_; }
  double group_penalty() const { return group_price_ * static_cast<double>(state_.broken()); }
  double energy() const {
    return state_.cost() + state_.penalty() + group_penalty() + fee() * static_cast<double>(state_.moved().size());
  }
  double burden(uint32_t host) const { return state_.host_cost(host) + state_.penalty(host); }
  double burden_change(uint32_t host, uint32_t in, uint32_t out) const {
    return state_.host_cost(host, in, out) + state_.penalty(host, in, out) - burden(host);
  }
  double move_price_change(uint32_t item, uint32_t to) const {
    auto price = [&](uint32_t host) { return host == state_.origin(item) ? 0 : state_.move_cost(item, host) + fee(); };
    return item == no_index ? 0 : price(to) - price(host_of(item));
  }
  double tolerated_rise() { return -temperature_ * std::log(random_.share()); }

  // ---- trials: moves that are kept or undone together

  uint32_t host_of(uint32_t item) const { return state_.hosts()[item]; }
  bool allows(uint32_t item, uint32_t host) const {
    return item == no_index || !problem_.allows || host == state_.origin(item) || problem_.allows(item, host);
  }

  void move(uint32_t item, uint32_t to) {
    trial_.emplace_back(item, host_of(item));
    state_.move(item, to);
    steps_ += 4;
  }

  void undo_move() {
    state_.move(trial_.back().first, trial_.back().second);
    trial_.pop_back();
  }

  /// Keeps the trial if the energy is at most `ceiling`. Moves beyond the budget replace earlier ones.
  void end_trial(double ceiling) {
    while (state_.moved().size() > problem_.moves_max) {
      auto item = random_.among(state_.moved());
      move(item, state_.origin(item));
    }
    if (energy() <= ceiling && (!stays_valid_ || state_.is_valid())) return keep_trial();
    while (!trial_.empty()) undo_move();
  }

  void keep_trial() {
    for (auto [item, from] : trial_)
      if (!is_unsaved_[item]) is_unsaved_[unsaved_.emplace_back(item)] = true;
    trial_.clear();
    if (state_.cost() >= best_.cost || !state_.is_valid()) return;
    best_.cost = state_.cost();
    for (auto item : unsaved_) {
      best_.hosts[item] = host_of(item);
      is_unsaved_[item] = false;
    }
    unsaved_.clear();
  }

  // ---- changes

  /// Moves the item, and `other` the opposite way unless it is `no_index`.
  void try_exchange(uint32_t item, uint32_t to, uint32_t other) {
    auto from = host_of(item);
    double hopeless = hopeless_rise * temperature_, rise = state_.penalty(to, item, other) - state_.penalty(to);
    if (rise > burden(from) + burden(to) + hopeless) return;
    rise += state_.host_cost(to, item, other) - state_.host_cost(to) + burden_change(from, other, item) +
            move_price_change(item, to) + move_price_change(other, from);
    if (state_.broken() > 0 && random_.one_in(4)) rise -= group_penalty(); // it may be the repair
    if (rise > hopeless) return;
    double tolerated = tolerated_rise(), ceiling = energy() + tolerated;
    if (rise > tolerated || !allows(item, to) || !allows(other, from)) return;
    move(item, to);
    if (other != no_index) move(other, from);
    end_trial(ceiling);
  }

  /// An item other than `keep` whose departure relieves the host, or `no_index`.
  uint32_t choose_evicted(uint32_t host, uint32_t keep) {
    std::pair best{0.0, no_index};
    for (unsigned i = 0; i < evicted_samples; ++i, ++steps_) {
      auto item = random_.among(state_.items_on(host));
      if (double change = burden_change(host, no_index, item) * random_.share(); item != keep && change < best.first)
        best = {change, item};
    }
    return best.second;
  }

  /// The cheapest of some hosts for the item, or `no_index`, after the rise of the energy by its arrival there.
  std::pair<double, uint32_t> choose_refuge(uint32_t item, uint32_t vacated) {
    std::pair best{HUGE_VAL, no_index};
    for (unsigned i = 0; i < refuge_samples; ++i, ++steps_) {
      auto host = i == 0 ? vacated : i == 1 ? state_.origin(item) : any_host();
      if (host == host_of(item)) continue;
      double rise = burden_change(host, item, no_index) + move_price_change(item, host);
      if (rise < best.first && state_.rival(item, host) == no_index && allows(item, host)) best = {rise, host};
    }
    return best;
  }

  /// Moves one item away from the host of `arrived`. False: it has found no move that helps.
  bool evict(uint32_t arrived, uint32_t vacated) {
    auto host = host_of(arrived), rival = state_.rival(arrived, host);
    auto item = rival != no_index ? rival : choose_evicted(host, arrived);
    if (item == no_index) return false;
    auto [rise, refuge] = choose_refuge(item, vacated);
    if (refuge == no_index || (rival == no_index && rise + burden_change(host, no_index, item) >= 0)) return false;
    auto broken = state_.broken();
    move(item, refuge);
    if (state_.broken() <= broken) return true;
    undo_move();
    return false;
  }

  /// Moves the item to a host that may be too full for it, and then other items away from there.
  void try_eviction(uint32_t item, uint32_t to) {
    if (!allows(item, to)) return;
    auto from = host_of(item);
    auto broken = state_.broken() + (state_.rival(item, to) != no_index);
    double ceiling = energy() + tolerated_rise();
    move(item, to);
    for (unsigned tries = 0, failures = 0; tries < evictions_max && failures < 2; ++tries) {
      if (state_.broken() > broken || energy() - burden(to) - burden(from) - group_penalty() > ceiling) break;
      failures += !evict(item, from);
    }
    end_trial(ceiling);
  }

  uint32_t any_host() { return random_.below(problem_.hosts.size()); }

  /// Prefers items that have moved, are on a costly host, or are large. May return `no_index`.
  uint32_t choose_item() {
    auto kind = random_.below(4);
    if (kind == 0) return random_.among(state_.moved());
    if (kind == 1) {
      auto one = any_host(), other = any_host();
      return random_.among(state_.items_on(burden(one) > burden(other) ? one : other));
    }
    return by_size_[random_.below(random_.below(by_size_.size()) + 1)];
  }

  void try_change() {
    ++steps_;
    auto item = choose_item();
    if (item == no_index) return;
    auto to = host_of(item) != state_.origin(item) && random_.one_in(8) ? state_.origin(item) : any_host();
    if (to == host_of(item)) return;
    if (random_.one_in(eviction_odds)) return try_eviction(item, to);
    try_exchange(item, to, random_.one_in(3) ? no_index : random_.among(state_.items_on(to)));
  }

  const assignment_problem& problem_;
  assignment_state state_;
  random_source random_;
  assignment best_;
  std::vector<uint32_t> by_size_;
  std::vector<std::pair<uint32_t, uint32_t>> trial_; // item and previous host
  std::vector<uint32_t> unsaved_;                    // the items that have moved since `best_`
  std::vector<bool> is_unsaved_;
  double unit_, temperature_ = 0, group_price_ = 0;
  uint64_t steps_ = 0;
  unsigned invalid_rounds_ = 0;
  bool stays_valid_ = false;
};

} // namespace

assignment improve_assignment(const assignment_problem& problem, const search_progress& progress, uint64_t seed) {
  if (!problem.items.empty() && problem.hosts.size() > 1) return annealer{problem, seed}.run(progress);
  assignment_state start{problem};
  return {start.hosts(), start.cost()};
}

} // namespace troupe
