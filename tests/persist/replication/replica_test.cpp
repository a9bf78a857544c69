#include "tests/persist/replication/cluster_world.hpp"

#include <numeric>

using namespace troupe;
using namespace troupe::test;

namespace {

/// How many histories are made up: `TROUPE_ROUNDS`, from the seed `TROUPE_SEED` on.
unsigned from_environment(const char* name, unsigned otherwise) {
  const char* given = std::getenv(name);
  return given ? static_cast<unsigned>(std::strtoul(given, nullptr, 10)) : otherwise;
}

void settle_all(cluster_world& world) {
  world.full.clear();
  world.heal();
  for (uint64_t one = 1; one <= world.count(); ++one) world.start(one);
  for (uint64_t one = 1; one <= world.count(); ++one) world.join(one);
  bool quiet = world.run(120000, [&] {
    for (uint64_t one = 1; one <= world.count(); ++one)
      if (world.at(one).pending() > 0 || world.at(one).applied() != world.at(1).applied()) return false;
    return true;
  });
  REQUIRE(quiet);
}

std::map<uint64_t, std::string> entities_by_number(store& db) {
  std::map<uint64_t, std::string> out;
  for (auto& [key, value] : contents(db, table::events))
    message<schema::Event>::from_bytes(value).read([&](auto e) { out.emplace(e.getSeq(), e.getEntity().cStr()); });
  return out;
}

void change_at_random(cluster_world& world) {
  for (unsigned count = 1 + world.dice() % 20; count > 0; --count) {
    if (auto one = 1 + world.dice() % world.count(); world.is_up(one)) world.propose(one, false);
    world.run(world.dice() % 300);
  }
}

} // namespace

TEST_CASE("a server alone becomes the first member of a cluster with its data", "[replication]") {
  cluster_world world{1, 1};
  auto name = world.propose(1, true);
  CHECK(world.run(5000, [&] { return world.fates[name].accepted.has_value(); }));
  CHECK(world.fates[name].accepted == true);
  world.kill(1);
  world.start(1);
  auto next = world.propose(1, true);
  CHECK(world.run(5000, [&] { return world.fates[next].accepted.has_value(); }));
  world.check();
}

TEST_CASE("members that join get the data, and any of them changes it", "[replication]") {
  cluster_world world{2, 3};
  for (int i = 0; i < 10; ++i) world.propose(1, true), world.run(10);
  world.join(2);
  world.join(3);
  CHECK(world.run(1000, [&] { return world.replicated(3) == world.replicated(1); }));
  for (uint64_t one : {1, 2, 3}) {
    auto begun = world.now;
    auto name = world.propose(one, false);
    REQUIRE(world.run(5000, [&] { return world.fates[name].accepted.has_value(); }));
    CHECK(world.now - begun < 20); // a few ways through the network, not the next heartbeat
  }
  settle_all(world);
  world.check();
}

TEST_CASE("a change that no store takes is refused, and holds up nobody", "[replication]") {
  cluster_world world{3, 2};
  world.join(2);
  std::vector<batch> all{{{}, {{table::instances, std::string(600, 'k'), "x"}}, {}},
                         {{}, {{table::instances, "a", "x"}, {table::statuses, "", "x"}}, {}},
                         {{}, {{table::instances, "b", "x"}, {table::events, "1", "x"}}, {}}};
  for (auto& one : all) {
    std::optional<fault> why;
    world.at(2).change(one, [&](const outcome<committed>& done) { why = done ? fault{} : done.error().code; });
    world.touch(2);
    CHECK(world.run(5000, [&] { return why.has_value(); }));
    CHECK(why == fault::invalid);
  }
  auto name = world.propose(2, true);
  CHECK(world.run(5000, [&] { return world.fates[name].accepted == true; }));
  world.check();
}

TEST_CASE("no acknowledged change is lost and none is made twice, whatever happens", "[replication]") {
  std::vector<unsigned> seeds(from_environment("TROUPE_ROUNDS", 12));
  std::iota(seeds.begin(), seeds.end(), from_environment("TROUPE_SEED", std::random_device{}() % 1000000));
  seeds.push_back(17051); // a new leader sends entries that most members have trimmed already
  for (unsigned seed : seeds) {
    INFO("TROUPE_SEED=" << seed);
    uint64_t count = 3 + 2 * (seed % 2);
    cluster_world world{seed, count, {.trim_after = 5 + seed % 40, .trailing = seed % 60}};
    for (uint64_t one = 2; one <= count; ++one) world.join(one);
    auto any = [&] { return 1 + world.dice() % count; };
    for (int round = 0; round < 300; ++round) {
      switch (world.dice() % 40) {
        case 0:
          world.kill(any());
          break;
        case 1:
          world.cut(any(), any());
          break;
        case 2:
          world.heal();
          break;
        case 3:
          world.net = {.lost = 0.1, .doubled = 0.1, .late_ms = 200};
          break;
        case 4:
          world.full[any()] = 1 + static_cast<int>(world.dice() % 4);
          break;
        case 5:
          world.full.clear();
          break;
        case 6:
          if (auto one = any(); world.is_up(one)) (void)world.db(one).checkpoint();
          break;
        case 7:
          if (auto one = world.leader()) (void)world.at(one).hand_over(world.now, any());
          break;
        case 10:
          if (auto one = world.leader()) {
            auto as = static_cast<replication::duty>(world.dice() % 3);
            (void)world.at(one).set_member(world.now, {any(), as});
          }
          break;
        case 8:
        case 9:
          world.start(any());
          break;
        case 11:
        case 12:
        case 13:
        case 14:
          if (auto one = any(); world.is_up(one)) world.tie(one);
          break;
        default:
          if (auto one = any(); world.is_up(one)) world.propose(one, world.dice() % 3 == 0);
      }
      world.run(world.dice() % 300);
    }
    settle_all(world);
    world.check();
    for (uint64_t one = 1; one <= count; ++one) {
      CHECK(world.overwritten[one] == 0);
      CHECK(!world.at(one).was_outdated());
    }
  }
}

TEST_CASE("a member that starts from an old copy catches up, and its changes are its own", "[replication]") {
  unsigned first = from_environment("TROUPE_SEED", std::random_device{}() % 1000000);
  for (unsigned seed = first; seed < first + from_environment("TROUPE_ROUNDS", 12); ++seed) {
    INFO("TROUPE_SEED=" << seed);
    cluster_world world{seed, 3, {.trim_after = 5 + seed % 40, .trailing = seed % 60}};
    for (uint64_t one : {2, 3}) world.join(one);
    uint64_t restored = 1 + world.dice() % 3;
    change_at_random(world);
    world.back_up(restored);
    for (unsigned restarts = world.dice() % 4; change_at_random(world), restarts > 0; --restarts) {
      world.kill(restored);
      world.start(restored);
    }
    settle_all(world);
    auto before = contents(world.db(1), table::instances);
    auto emitted = entities_by_number(world.db(restored));
    world.restore(restored);
    world.start(restored);
    auto name = world.propose(restored, false);
    REQUIRE(world.run(20000, [&] { return world.fates[name].accepted == true; }));
    settle_all(world);
    // Until it knows that it is outdated, it emits old events again. Under their old numbers they are no duplicates.
    size_t renumbered = 0;
    for (auto& [number, entity] : entities_by_number(world.db(restored)))
      renumbered += entity != name && entity != emitted[number];
    if (world.at(restored).was_outdated()) REQUIRE(renumbered == 0);
    before.emplace(name, name);
    for (uint64_t one : {1, 2, 3}) REQUIRE(contents(world.db(one), table::instances) == before);
  }
}

TEST_CASE("members that all start from copies of different ages come to the same tables", "[replication]") {
  unsigned first = from_environment("TROUPE_SEED", std::random_device{}() % 1000000);
  for (unsigned seed = first; seed < first + from_environment("TROUPE_ROUNDS", 12); ++seed) {
    INFO("TROUPE_SEED=" << seed);
    cluster_world world{seed, 3, {.trim_after = 5 + seed % 40, .trailing = seed % 60}};
    for (uint64_t one : {2, 3}) world.join(one);
    for (uint64_t one : {1, 2, 3}) change_at_random(world), world.back_up(one);
    for (uint64_t one : {1, 2, 3}) world.restore(one);
    for (uint64_t one : {1, 2}) world.start(one);
    for (unsigned rounds = world.dice() % 4; rounds > 0; --rounds) change_at_random(world);
    world.start(3);
    world.run(30000);
    for (uint64_t one : {1, 2, 3}) {
      auto name = world.propose(one, false);
      REQUIRE(world.run(20000, [&] { return world.fates[name].accepted == true; }));
    }
    settle_all(world);
    for (uint64_t one : {2, 3}) REQUIRE(world.replicated(one) == world.replicated(1));
  }
}

TEST_CASE("a member with damaged tables gets those of the majority, also if it is the leader", "[replication]") {
  for (uint64_t damaged : {1, 2}) {
    cluster_world world{4, 3, {.compare_ms = 5000}};
    for (uint64_t one : {2, 3}) world.join(one);
    change_at_random(world);
    settle_all(world);
    REQUIRE(world.leader() == 1);
    auto sound = contents(world.db(3), table::instances);
    REQUIRE(world.db(damaged).commit(std::vector{batch{{}, {{table::instances, "stray", "x"}}, {}}}).front());
    world.run(20000);
    for (uint64_t one : {1, 2, 3}) {
      CHECK(contents(world.db(one), table::instances) == sound);
      CHECK(world.overwritten[one] == (one == damaged ? 1 : 0));
    }
  }
}
