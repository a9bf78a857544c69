#include "tests/scheduling/simulated_cluster.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;
using test::gib;

namespace {

struct three_members : test::simulated_cluster {
  three_members() : simulated_cluster{0} {
    for (uint32_t id = 1; id <= 3; ++id)
      model.members.push_back({.id = id,
                               .name = "m" + std::to_string(id),
                               .groups = {id == 3 ? "fast" : "default"},
                               .load = {{24 * gib, 0}, {8000, 0}, {{"local", {100 * gib, 0}}}, "avx sse", {"kvm"}}});
  }

  host_load& load(uint32_t id) { return model.member(id)->load; }
  std::string reason(const instance_model& instance, uint32_t id) const {
    auto ratings = rate_members(model, instance);
    return explain_rating(model, instance, ratings[id - 1], best_rated(ratings));
  }
  /// The members that instances like this one get in turn; 0: none.
  std::vector<uint32_t> launch(const instance_model& instance, size_t count) {
    std::vector<uint32_t> out;
    while (out.size() < count)
      if (out.emplace_back(choose(instance)) != 0) add(instance, out.back());
    return out;
  }
};

using member_ids = std::vector<uint32_t>;

} // namespace

TEST_CASE_METHOD(three_members, "members with similar loads get instances in turn") {
  load(1).memory.used = 2 * gib;
  CHECK(launch({}, 4) == member_ids{1, 2, 3, 1});
}

TEST_CASE_METHOD(three_members, "a busy member is avoided, although it has the fewest instances") {
  add({}, 2);
  add({}, 3);
  instance_model instance{.pool = "local"};
  SECTION("memory") { load(1).memory.used = 20 * gib; }
  SECTION("CPU") { load(1).cpu.used = 8000; }
  SECTION("reserved memory") { model.member(1)->reserved.memory_percent = 80; }
  SECTION("pool") {
    load(1).pools["local"].used = 95 * gib;
    model.member(1)->reserved.disks["local"] = 95 * gib;
  }
  CHECK(choose(instance) == 2);
}

TEST_CASE_METHOD(three_members, "without a ratio, a large instance goes where it fits, or else anywhere") {
  instance_model large{.needs = {.memory = 200 * gib}};
  CHECK_THAT(reason(large, 1), has_text("suits best, but has less free memory"));
  load(3).memory.total = 256 * gib;
  add({}, 3);
  CHECK(choose(large) == 3);
}

TEST_CASE_METHOD(three_members, "each overcommit ratio limits its own resource") {
  instance_model instance{.needs = {16 * gib, 0, 8, {{"local", 60 * gib}}}, .pool = "local"};
  auto [ratio, value, key] = GENERATE(std::tuple{&placement_policy::memory_ratio, 1.5, "cluster.overcommit.memory"},
                                      std::tuple{&placement_policy::cpu_ratio, 2.0, "cluster.overcommit.cpu"},
                                      std::tuple{&placement_policy::disk_ratio, 1.2, "cluster.overcommit.disk"});
  model.policy.*ratio = value;
  CHECK(launch(instance, 7) == member_ids{1, 2, 3, 1, 2, 3, 0});
  CHECK_THAT(reason(instance, 1), has_text(key));
  CHECK(choose({}) == 1);
}

TEST_CASE_METHOD(three_members, "the failover reserve refuses new instances, and is there for those of a lost member") {
  model.policy = {.memory_ratio = 1, .has_failover_reserve = true};
  CHECK(launch({.needs = {.memory = 8 * gib}}, 7) == member_ids{1, 2, 3, 1, 2, 3, 0});
  CHECK(vacate(2) == 0);
  CHECK(broken_rules() == 0);
}

TEST_CASE_METHOD(three_members, "members with the devices and CPU features of an instance come first") {
  load(2).devices = {"gpu 10de:20b0", "kvm"};
  load(3).devices = {"gpu 1002:740f"};
  CHECK(choose({.devices = {"gpu ????"
                            ":????"}}) == 2);
  CHECK(choose({.devices = {"gpu 1002:????"}}) == 3);
  CHECK(launch({.devices = {"kvm"}}, 3) == member_ids{1, 2, 1});
  model.member(1)->is_available = false;
  load(3).cpu_features = "avx2 sse";
  load(2).cpu_features = "aes avx avx2 sse";
  CHECK(choose({.member = 1, .moves_live = true}) == 2);
  CHECK(choose({.member = 1, .moves_live = false}) == 3);
}

TEST_CASE_METHOD(three_members, "placement groups follow their policy and rigor") {
  model.policy.memory_ratio = 1;
  auto [is_spread, is_strict, expected] =
      GENERATE(std::tuple{true, true, member_ids{1, 2, 3, 0}}, std::tuple{true, false, member_ids{1, 2, 3, 1}},
               std::tuple{false, true, member_ids{1, 1, 0, 0}}, std::tuple{false, false, member_ids{1, 1, 2, 2}});
  model.groups["g"] = {"g", is_spread, is_strict};
  CHECK(launch({.needs = {.memory = 10 * gib}, .group = "g"}, 4) == expected);
}

TEST_CASE_METHOD(three_members, "a strict compact group leaves its member only as a whole, and only when it must") {
  model.groups["g"] = {"g", false, true};
  launch({.group = "g"}, 3);
  CHECK_THAT(reason(instances.at(0), 2), has_text("lacks the other instances of placement group \"g\""));
  model.member(1)->is_available = false;
  CHECK(choose({.group = "g"}) == 0);
  CHECK(vacate(1) == 0);
  CHECK(model.groups["g"].instances == std::map<uint32_t, uint32_t>{{2, 3}});
}

TEST_CASE_METHOD(three_members, "placement.members chooses and excludes members and cluster groups") {
  CHECK(launch({.members = {"@fast", "m2"}}, 3) == member_ids{2, 3, 2});
  CHECK(choose({.members = {"@default", "!m1"}}) == 2);
  CHECK(choose({.members = {"!@default"}}) == 3);
  model.member(3)->is_available = false;
  CHECK(choose({.members = {"@fast"}}) == 0);
  CHECK(choose({.members = {"@fast"}, .has_strict_members = false}) == 1);
}
