#include "actors/cluster/duties.hpp"

#include "tests/support/catch.hpp"

#include <random>

using namespace troupe;

namespace {

using member_list = std::vector<duty_facts>;

size_t count_of(const member_list& all, const std::function<bool(const duty_facts&)>& fits) {
  return static_cast<size_t>(std::count_if(all.begin(), all.end(), fits));
}

bool has_majority(const member_list& all) {
  return 2 * count_of(all, [](auto& one) { return one.votes && one.answers; }) >
         count_of(all, [](auto& one) { return one.votes; });
}

/// Does all steps, beginning with member 1 as the leader.
member_list settled(member_list all, size_t voters_max) {
  member_id leader = 1;
  for (int steps = 0; auto next = next_duty(all, leader, voters_max); ++steps) {
    REQUIRE(steps < 100);
    REQUIRE(next->who != leader);
    auto& one = all[next->who - 1];
    if (next->what == change_duty::kind::lead) {
      REQUIRE((one.votes && one.answers));
      leader = one.id;
      continue;
    }
    one.follows = next->what != change_duty::kind::remove;
    one.votes = next->what == change_duty::kind::vote;
    REQUIRE(has_majority(all));
  }
  return all;
}

member_list random_members(std::mt19937& dice, bool all_well) {
  member_list all{{.id = 1, .domain = "a", .stays = dice() % 5 != 0, .follows = true, .votes = true}};
  for (auto more = dice() % 9; more > 0; --more) {
    duty_facts one{static_cast<member_id>(all.size() + 1), std::string(1, "aabc"[dice() % 4]), dice() % 6 != 0};
    one.answers = all_well || dice() % 4 != 0;
    one.online = one.answers || dice() % 2 == 0;
    one.follows = dice() % 5 != 0;
    one.votes = one.follows && dice() % 2 == 0;
    one.may_vote = one.votes || all_well || dice() % 6 != 0;
    all.push_back(one);
  }
  return all;
}

std::set<std::string> domains_of(const member_list& all, bool duty_facts::*which) {
  std::set<std::string> out;
  for (auto& one : all)
    if (one.*which) out.insert(one.domain);
  return out;
}

} // namespace

TEST_CASE("A member that shuts down gives its vote to a standby") {
  member_list all;
  for (member_id id = 1; id <= 5; ++id) all.push_back({.id = id, .follows = true, .votes = id <= 3});
  member_id leaving = GENERATE(1U, 2U);
  all[leaving - 1].online = false;
  auto after = settled(all, 3);
  CHECK(!after[leaving - 1].votes);
  CHECK(count_of(after, [](auto& one) { return one.votes; }) == 3);
}

TEST_CASE("A witness leads only while no other voter can") {
  member_list all;
  for (member_id id = 1; id <= 3; ++id)
    all.push_back({.id = id, .follows = true, .votes = true, .is_witness = id == 1});
  CHECK(next_duty(all, 1, 3) == change_duty{2, change_duty::kind::lead});
  CHECK(next_duty(all, 2, 3) == std::nullopt);
  all[1].online = false;
  all[2].online = all[2].answers = false;
  CHECK(next_duty(all, 2, 3) == change_duty{1, change_duty::kind::lead});
  CHECK(next_duty(all, 1, 3) == std::nullopt);
}

TEST_CASE("votes are given out in steps that end, and that never cost the majority") {
  auto* given = std::getenv("TROUPE_SEED");
  unsigned first = given ? static_cast<unsigned>(std::stoul(given)) : std::random_device{}() % 1000000;
  for (unsigned seed = first; seed < first + 3000; ++seed) {
    INFO("TROUPE_SEED=" << seed);
    std::mt19937 dice{seed};
    bool all_well = seed % 2 == 0;
    size_t most = 3 + 2 * (dice() % 2);
    auto all = random_members(dice, all_well);
    auto staying = count_of(all, [](auto& one) { return one.stays; });
    if (!has_majority(all) || staying == 0) continue;
    all = settled(all, most);
    if (!all_well) continue;
    auto voters = count_of(all, [](auto& one) { return one.votes; });
    REQUIRE(count_of(all, [](auto& one) { return one.stays != one.follows; }) == 0);
    REQUIRE(voters == std::min(most, staying - (staying + 1) % 2));
    REQUIRE(domains_of(all, &duty_facts::votes).size() == std::min(voters, domains_of(all, &duty_facts::stays).size()));
  }
}

TEST_CASE("a silent voter is replaced when it is offline, and only if there is another member") {
  member_list all{{.id = 1, .follows = true, .votes = true},
                  {.id = 2, .follows = true, .votes = true},
                  {.id = 3, .answers = false, .follows = true, .votes = true},
                  {.id = 4, .follows = true}};
  CHECK(!next_duty(all, 1, 3));
  all[2].online = false;
  CHECK(!next_duty({all.begin(), all.begin() + 3}, 1, 3));
  all = settled(all, 3);
  CHECK((!all[2].votes && all[2].follows && all[3].votes));
}
