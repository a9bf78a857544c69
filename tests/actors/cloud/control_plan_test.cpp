#include "actors/cloud/control_plan.hpp"
#include "tests/support/catch.hpp"

#include <algorithm>
#include <random>
#include <set>

using namespace troupe::cloud;

namespace {

using members = std::vector<control_facts>;
constexpr auto active = control_role::active, none = control_role::none;

bool runs(const control_facts& one) { return one.is == presence::available || one.is == presence::leaving; }

bool has_quorum(const members& all) {
  auto voters = std::ranges::count(all, active, &control_facts::role);
  return 2 * std::ranges::count_if(all, [](auto& one) { return one.role == active && runs(one); }) > voters;
}

/// Carries out the changes until there are none, and checks after each that the quorum holds.
void settle(members& all) {
  for (int changes = 0; auto next = next_control_change(all); ++changes) {
    REQUIRE(changes < 20);
    auto& one = *std::ranges::find(all, next->id, &control_facts::id);
    REQUIRE((next->role == control_role::retiring || one.is == presence::available));
    one.role = next->role;
    REQUIRE(!next_control_change(all));
    one.role = next->role == control_role::joining ? active : none;
    REQUIRE(has_quorum(all));
  }
}

std::set<std::string> domains_of(const members& all, auto counts) {
  std::set<std::string> out;
  for (auto& one : all)
    if (counts(one)) out.insert(one.domain);
  return out;
}

} // namespace

TEST_CASE("the founders of a cloud are in different failure domains") {
  CHECK(choose_founders({{1, "a"}, {2, "a"}, {3, "b"}, {4, "b"}, {5, "c"}}) == std::vector<uint32_t>{1, 3, 5});
  CHECK(choose_founders({{1, "a"}, {2, "b"}}) == std::vector<uint32_t>{1});
}

TEST_CASE("a dead control member is removed first, and a living one is replaced first") {
  members all{{1, "a", active}, {2, "a", active}, {3, "a", active, presence::lost}, {4, "a"}};
  CHECK(next_control_change(all) == control_change{3, control_role::retiring});
  all[2].is = presence::leaving;
  CHECK(next_control_change(all) == control_change{4, control_role::joining});
  all[2].is = presence::away;
  CHECK(!next_control_change(all));
  all[2].is = presence::lost;
  all.pop_back();
  CHECK(!next_control_change(all)); // it may still return, and no other member can take its place
}

TEST_CASE("the control role keeps its quorum, and settles on three members in the most domains") {
  for (unsigned seed = 0; seed < 3000; ++seed) {
    INFO("seed " << seed);
    std::mt19937 random{seed};
    members all;
    for (uint32_t id = 1, count = 3 + random() % 6; id <= count; ++id)
      all.push_back({id, std::string(1, static_cast<char>('a' + random() % 4)), id <= 3 ? active : none,
                     random() % 3 ? presence::available : static_cast<presence>(random() % 5)});
    if (!has_quorum(all)) continue;
    settle(all);
    for (auto& one : all)
      if (one.is == presence::away || one.is == presence::lost) one.is = presence::available;
    auto stays = [](auto& one) { return one.is == presence::available; };
    if (std::ranges::count_if(all, stays) < 3) continue;
    settle(all);
    auto is_control = [](auto& one) { return one.role == active; };
    CHECK(std::ranges::count_if(all, [&](auto& one) { return is_control(one) && stays(one); }) == 3);
    CHECK(std::ranges::count_if(all, is_control) == 3);
    CHECK(domains_of(all, is_control).size() == std::min<size_t>(3, domains_of(all, stays).size()));
  }
}

TEST_CASE("the layout of Ceph grows with the cloud, and does not shrink") {
  CHECK(layout_for({{"a", 1}}, {}) == ceph_layout{"osd", 1});
  CHECK(layout_for({{"a", 4}}, ceph_layout{"osd", 1}) == ceph_layout{"osd", 3});
  CHECK(layout_for({{"a", 4}, {"a", 1}}, ceph_layout{"osd", 3}) == ceph_layout{"host", 2});
  CHECK(layout_for({{"a", 1}, {"a", 1}, {"b", 1}}, ceph_layout{"host", 2}) == ceph_layout{"host", 3});
  CHECK(layout_for({{"a", 1}, {"b", 1}, {"c", 1}}, ceph_layout{"host", 3}) == ceph_layout{"rack", 3});
  CHECK(layout_for({{"a", 1}, {"b", 1}}, ceph_layout{"rack", 3}) == ceph_layout{"host", 3});
  for (const auto* type : {"host", "rack"})
    CHECK(layout_for({{"a", 1}, {"b", 1}, {"default", 1}}, ceph_layout{type, 3}) == ceph_layout{type, 3});
  CHECK(!holds_all_copies({{"a", 5}, {"b", 5}}, {"host", 3}));
  CHECK(holds_all_copies({{"a", 3}}, {"osd", 3}));
}
