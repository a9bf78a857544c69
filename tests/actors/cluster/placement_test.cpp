#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/own_load.hpp"
#include "actors/cluster/rebalance_plans.hpp"
#include "actors/store/placement_changes.hpp"
#include "messages/cloud.capnp.h"
#include "tests/actors/cluster/placement_stage.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/scratch.hpp"

#include <random>

using namespace troupe;

namespace {

constexpr int64_t member_memory = int64_t{16} << 30;

struct placement_home {
  test::scratch home;
};

struct three_hosts : placement_home, test::placement_stage {
  three_hosts() : placement_stage{home.path, 3, member_memory} {}

  std::string refusal(std::vector<troupe::write> writes) {
    auto done = commit(std::move(writes));
    return done ? "" : done.error().message;
  }
};

const config_map in_group{{"placement.group", "g"}};

} // namespace

TEST_CASE_METHOD(three_hosts, "the placement index follows any changes, and the leader lets none break a rule") {
  std::mt19937 dice{test_seed()};
  auto pick = [&](std::initializer_list<const char*> all) { return std::string{all.begin()[dice() % all.size()]}; };
  auto random_config = [&] {
    config_map out;
    if (dice() % 2) out["limits.memory"] = pick({"1GiB", "6GiB", "25%"});
    if (dice() % 2) out["limits.cpu"] = pick({"2", "0-3,7"});
    if (dice() % 2) out["placement.group"] = pick({"g", "h", ""});
    if (dice() % 6 == 0) out["placement.members"] = "!m1";
    return out;
  };
  REQUIRE(commit({group("g", "spread", "strict"),
                  group("h", "compact", "strict"),
                  {table::config, "cluster.overcommit.memory", "1"}}));
  int refused = 0;
  for (int step = 0; step < 400; ++step) {
    auto name = "c" + std::to_string(dice() % 10);
    auto what = dice() % 10;
    refused +=
        !commit({what == 0   ? profile(random_config())
                 : what == 1 ? group(pick({"g", "h"}), pick({"spread", "compact"}), pick({"strict", "permissive"}))
                 : what == 2 ? erase(table::instances, "default/" + name)
                             : instance(name, 1 + dice() % 3, random_config())});
    auto records = db->read();
    auto cluster = cluster_model_of(records, all_members(records));
    std::map<member_id, reservation> reserved;
    std::map<std::string, std::map<uint32_t, uint32_t>> grouped;
    for (auto& one : all_placed_instances(records)) {
      reserved[one.model.member].add(one.model.needs);
      ++grouped[one.model.group][one.model.member];
      REQUIRE((one.model.members.empty() || one.model.member != 1));
    }
    for (auto& member : cluster.members) {
      REQUIRE(member.reserved == reserved[member.id]);
      REQUIRE(member.reserved.memory_on(member_memory) <= member_memory);
    }
    for (std::string key : {"default/g", "default/h"}) {
      add_group(cluster, records, key);
      auto& it = cluster.groups.at(key);
      REQUIRE(it.instances == grouped[key]);
      for (auto [member, count] : it.instances)
        REQUIRE((!it.is_strict || (it.is_spread ? count : it.instances.size()) == 1));
    }
  }
  CHECK(refused > 20);
  CHECK(refused < 300);
}

TEST_CASE_METHOD(three_hosts, "a group that spreads over failure domains has one instance in each") {
  for (member_id id : {1u, 2u}) {
    auto record = changed(find_member(db->read(), id)->record, [](auto m) { m.setFailureDomain("rack"); });
    REQUIRE(commit({put(table::members, location_of_member(id), record)}));
  }
  REQUIRE(commit({group("g", "spread", "strict"), instance("a", 1, in_group), instance("b", 2, in_group)}));
  CHECK(!commit({group("g", "spread", "strict", "failure-domain")}));
  REQUIRE(commit({instance("b", 3, in_group)}));
  REQUIRE(commit({group("g", "spread", "strict", "failure-domain")}));
  CHECK_THAT(refusal({instance("c", 2, in_group)}), has_text("in its failure domain"));
  CHECK(commit({instance("a", 2, in_group)}));
}

TEST_CASE_METHOD(three_hosts, "instances cannot reserve the memory of OSDs") {
  REQUIRE(commit({{table::config, "cluster.overcommit.memory", "1"},
                  {table::config, "cloud.osd_memory", "3GiB"},
                  put(table::cloud, "member/1", message<schema::CloudMember>::make([](auto m) { m.initDisks(2); }))}));
  CHECK(!commit({instance("a", 1, {{"limits.memory", "11GiB"}})}));
  CHECK(commit({instance("a", 1, {{"limits.memory", "10GiB"}})}));
  CHECK(commit({instance("b", 2, {{"limits.memory", "16GiB"}})}));
}

TEST_CASE_METHOD(three_hosts, "the placement index is built when the last member is upgraded") {
  auto old = batch{{}, {member(2, "m2", "default", member_state::ACTIVE, 12)}};
  REQUIRE(db->commit_later({&old, 1}).front());
  REQUIRE(commit({instance("c", 2, {{"limits.cpu", "0-3,7"}})}));
  CHECK(keys_of(db->read(), table::counters, placement_index_prefix).empty());
  REQUIRE(commit({member(2, "m2")}));
  REQUIRE(commit({instance("d", 2, {{"limits.cpu", "2"}})}));
  CHECK(reserved_on(db->read(), location_of_member(2)).cpus == 7);
}

TEST_CASE_METHOD(three_hosts, "an instance above a ratio may shrink and be renamed, but not grow") {
  REQUIRE(
      commit({instance("c", 1, {{"limits.memory", "200GiB"}}, 7), {table::config, "cluster.overcommit.memory", "1"}}));
  CHECK_THAT(refusal({instance("c", 1, {{"limits.memory", "201GiB"}}, 7)}), has_text("cluster.overcommit.memory"));
  CHECK(commit({instance("c", 1, {{"limits.memory", "100GiB"}}, 7)}));
  CHECK(commit({erase(table::instances, "default/c"), instance("d", 1, {{"limits.memory", "100GiB"}}, 7)}));
}

TEST_CASE_METHOD(three_hosts, "the rescue of an instance from a removed member may break its rules") {
  REQUIRE(commit({group("g", "spread", "strict"), instance("a", 1, in_group), instance("b", 2, in_group)}));
  CHECK_FALSE(commit({instance("b", 1, in_group)}));
  CHECK(commit({instance("b", 1, in_group), placement_waiver()}));
  CHECK(commit({instance("b", 3, in_group)}));
}

TEST_CASE_METHOD(three_hosts, "a member keeps the name and the cluster group that a rule needs") {
  CHECK_THAT(refusal({instance("c", 1, {{"placement.members", "m1,!m9"}})}),
             has_text("\"m9\", which is no cluster member"));
  REQUIRE(commit({instance("c", 1, {{"placement.members", "@default, !m2"}})}));
  CHECK_THAT(refusal({member(2, "other")}), has_text("names \"m2\""));
  CHECK_THAT(refusal({member(1, "m1", "fast")}), has_text("would exclude its cluster member"));
  CHECK(commit({member(3, "other", "fast")}));
}

TEST_CASE_METHOD(three_hosts,
                 "an evacuation keeps a compact group together, and fails where a spread group has no member") {
  config_map apart{{"placement.group", "h"}};
  REQUIRE(
      commit({group("g", "compact", "strict"), group("h", "spread", "strict"), instance("a", 1, in_group),
              instance("b", 1, in_group), instance("x", 1, apart), instance("y", 2, apart), instance("z", 3, apart)}));
  auto plan = plan_evacuation(db->read(), 1, "migrate");
  REQUIRE(plan.size() == 3);
  CHECK(plan[0].to.at(0).id == plan[1].to.at(0).id);
  CHECK_THAT(plan[2].refusal.value().message, has_text("m2 has another instance of placement group \"h\""));
}

TEST_CASE_METHOD(three_hosts, "a strict compact group returns after an evacuation only as a whole") {
  auto note = [](const troupe::write& one) {
    return troupe::write{table::meta, evacuation_note(spec_record::from_bytes(*one.value)), "false"};
  };
  auto a = instance("a", 2, in_group), b = instance("b", 2, in_group);
  REQUIRE(commit({group("g", "compact", "strict"), a, b, note(a), note(b)}));
  auto returning = [&] {
    return std::ranges::count_if(plan_return(db->read()), [](auto& one) { return !one.to.empty(); });
  };
  CHECK(returning() == 2);
  REQUIRE(commit({instance("c", 2, in_group)}));
  CHECK(returning() == 0);
}

TEST_CASE_METHOD(three_hosts, "only a live migration avoids a member that lacks CPU features") {
  auto older = changed(load(member_memory), [](schema::MemberLoad::Builder out) { out.setCpuFeatures("fpu"); });
  REQUIRE(commit({put(table::reports, load_report_key(location_of_member(2)), older), instance("busy", 3, {})}));
  auto records = db->read();
  auto target = [&](bool moves_live) {
    placement_wish wish{.project = "default", .model = {.member = 1, .moves_live = moves_live}};
    return placer{records}.place({}, wish).and_then(&placement_result::chosen).value().name;
  };
  CHECK(target(false) == "m2");
  CHECK(target(true) == "m3");
}

TEST_CASE_METHOD(three_hosts, "rebalancing moves only containers that allow a restart and have not moved recently") {
  config_map willing{{"cluster.rebalance", "restart"}};
  REQUIRE(commit({instance("fixed", 1, {}), instance("free", 1, willing), instance("recent", 2, willing)}));
  REQUIRE(commit({instance("recent", 1, willing), running("fixed", 1), running("free", 1), running("recent", 1)}));
  std::map<member_id, load_record> loads{{1, load_with(member_memory, {"fixed", "free", "recent"}, member_memory / 4)},
                                         {2, load(member_memory)}};
  auto input = read_rebalance_input(db->read(), loads, {}, now_seconds());
  CHECK(input.keys == std::vector<std::string>{"default/free"});
  CHECK(input.unmovable.size() == 2);
  plan_rebalancing(input).read([](schema::RebalancePlan::Reader plan) {
    REQUIRE(plan.getMoves().size() == 1);
    CHECK(text(plan.getMoves()[0].getTo()) == "m2");
    CHECK_FALSE(plan.getMoves()[0].getLive());
  });
  CHECK(read_rebalance_input(db->read(), loads, {}, now_seconds() + day_ns / second_ns).keys.size() == 2);
}

TEST_CASE("the CPU load of an instance is its time between two samples, also after a restart") {
  usage_sample first{{}, second_ns, {{"p/a", {1, 4 * second_ns}}, {"p/b", {1, 9 * second_ns}}}};
  usage_sample last{
      first.time + std::chrono::seconds{2}, 6 * second_ns, {{"p/a", {1, 7 * second_ns}}, {"p/b", {1, second_ns}}}};
  load_between(first, last).read([](schema::MemberLoad::Reader load) {
    CHECK(load.getCpu().getUsed() == 2500);
    CHECK(load.getInstances()[0].getCpu() == 1500);
    CHECK(load.getInstances()[1].getCpu() == 500);
  });
  CHECK_FALSE(differs_notably({{1000, 100}, {1000, 0}}, {{1000, 140}, {1000, 40}}));
  CHECK(differs_notably({{1000, 100}, {1000, 0}}, {{1000, 160}, {1000, 0}}));
}
