#include "gateway/bus/binding.hpp"
#include "gateway/bus/methods.hpp"
#include "tests/support/catch.hpp"

#include <set>

using namespace troupe;

// What has no row of its own in REST is for those who may do everything; a new method begins there.
TEST_CASE("every method of the bus has the access of a route, but for these") {
  const std::set<std::string> closed{"Bus.sessions"};
  std::set<std::string> found;
  size_t served = 0;
  for (auto& type : on_bus::interfaces())
    for (auto method : type.getMethods()) {
      auto* facts = on_bus::find_method(type.getProto().getId(), method.getOrdinal());
      REQUIRE(facts);
      if (!facts->run) continue;
      ++served;
      if (!facts->same_as) found.insert(facts->name);
    }
  CHECK(served > 70);
  CHECK(found == closed);
}

TEST_CASE("whatever REST can do, the bus can") {
  // Beside these: PATCH is PUT with a guard or the fields that are given, lists hold what single ones show, and some
  // routes are there for LXD's own clients only.
  const std::set<std::string> without{"GET /",
                                      "GET /ui",
                                      "GET /ui/{path...}",
                                      "GET /1.0/operations/{id}/websocket",
                                      "GET /1.0/storage-volumes/{type}",
                                      "GET /1.0/auth/identities/{method}",
                                      "GET /1.0/events/subscriptions/{name}",
                                      "GET /1.0/instances/{name}/backups/{backup}",
                                      "GET /1.0/instances/{name}/snapshots/{snapshot}",
                                      "GET /1.0/storage-pools/{name}/volumes/{type}",
                                      "POST /1.0/storage-pools/{name}/volumes/{type}",
                                      "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}",
                                      "GET /1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}"};
  std::set<const route*> served;
  for (auto& type : on_bus::interfaces())
    for (auto method : type.getMethods())
      served.insert(on_bus::find_method(type.getProto().getId(), method.getOrdinal())->same_as);
  std::set<std::string> missing;
  for (auto& each : routes())
    if (!served.contains(&each) && each.method != "PATCH" && each.method != "HEAD" &&
        !each.pattern.starts_with("/internal/"))
      missing.insert(std::string{each.method} + " " + std::string{each.pattern});
  CHECK(missing == without);
}

TEST_CASE("a method of the bus that only reads has the access of a GET") {
  for (auto& type : on_bus::interfaces())
    for (auto method : type.getMethods())
      if (auto& facts = *on_bus::find_method(type.getProto().getId(), method.getOrdinal());
          facts.same_as && facts.reads) {
        CAPTURE(facts.name);
        CHECK(facts.same_as->method == "GET");
      }
}

TEST_CASE("what REST can plan or repeat safely, the bus can") {
  std::set<std::string> lacking;
  for (const auto& type : on_bus::interfaces())
    for (auto method : type.getMethods()) {
      const auto& facts = *on_bus::find_method(type.getProto().getId(), method.getOrdinal());
      if (facts.same_as == nullptr || facts.same_as->method == "GET" || facts.same_as->change == starts::other)
        continue;
      if (!on_bus::takes_key(facts, method) ||
          on_bus::can_be_planned(facts, method) != (facts.same_as->change == starts::operation))
        lacking.insert(facts.name);
    }
  // The first four change nothing. REST refuses a plan for the others too, which are no operations.
  CHECK(lacking == std::set<std::string>{"Bus.planApply", "Bus.planRevert", "Instance.export", "Volume.export",
                                         "EventStream.deleteDurable", "Network.abandon", "Networks.prepare",
                                         "Pool.abandon", "Pools.prepare"});
}
