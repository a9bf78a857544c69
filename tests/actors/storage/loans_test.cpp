#include "actors/instances/instances.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/storage/pools.hpp"
#include "actors/store/store.hpp"
#include "backends/image/image_store.hpp"
#include "runtime/loop.hpp"
#include "tests/actors/fakes.hpp"

#include <caf/event_based_actor.hpp>
#include <fstream>

using namespace troupe;
using state = schema::Operation::State;

namespace {

const std::string fingerprint(64, 'a'), c1 = "containers/c1", image = "images/" + fingerprint;

/// Counts who uses its volumes.
struct lending_storage : fake_storage {
  using fake_storage::fake_storage;
  std::map<std::string, int> lent;
  std::set<std::string> ever; // lent

  storage_traits traits() const noexcept override { return {.name = "fake", .mounts = true}; }
  outcome<root_mount> use(const volume_id& id) override {
    if (!has(name_of(id))) return fail(fault::not_found, "No volume " + name_of(id));
    count(name_of(id), 1);
    root_mount out{path(id)};
    out.loan = {this, [this, name = name_of(id)](const void*) { count(name, -1); }};
    return out;
  }
  void count(const std::string& name, int more) {
    std::lock_guard held{mutex};
    lent[name] += more;
    ever.insert(name);
  }
  int loans(const std::string& name) {
    std::lock_guard held{mutex};
    return lent[name];
  }
  bool was_lent(const std::string& name) {
    std::lock_guard held{mutex};
    return ever.contains(name);
  }
};

/// The pools "p" and "q" on such drivers, and an instance "c1" on "p", whose processes are fakes.
struct loan_scene {
  spdlog::level::level_enum level = log().level();
  folder disk;
  std::unique_ptr<store> db = open_db(disk.path);
  fake_driver containers;
  image_store files{disk.path, disk.path + "/unpack"};
  std::shared_ptr<lending_storage> p = std::make_shared<lending_storage>(disk.path + "/p"),
                                   q = std::make_shared<lending_storage>(disk.path + "/q");
  deterministic_system d;
  loop io{"loans-test"};
  blocking_pool blocking{4};
  services with{d.system, io, blocking, *db, containers, containers, files, state_dir{}, "m1", {1'000'000, 65536}};
  std::vector<caf::actor> actors;

  loan_scene() {
    log().set_level(spdlog::level::off);
    with.dir.logs = disk.path;
    std::ofstream{disk.path + "/" + fingerprint} << "an image";
    auto pool = [](const char* name) {
      return put(table::pools, name, message<schema::PoolSpec>::make([=](auto spec) { spec.setName(name); }));
    };
    auto spec = spec_record::make([](schema::InstanceSpec::Builder s) {
      s.setName("c1");
      s.setProject("default");
      s.setPool("p");
    });
    batch first;
    first.writes = {pool("p"),
                    pool("q"),
                    put(table::projects, "default", message<schema::ProjectSpec>{}),
                    put(table::images, in_project("default", fingerprint), message<schema::ImageSpec>{}),
                    put(table::instances, "default/c1", spec),
                    put(table::statuses, "default/c1", status_record{})};
    REQUIRE(db->commit(std::span{&first, 1}).front());
    REQUIRE(p->create_volume({"containers", "c1"}));
    with.pools->enter("p", p);
    with.pools->enter("q", q);
    enter(role::store, d.system.spawn([this](caf::event_based_actor* self) { return store_actor(self, with); }));
    enter(role::events, d.system.spawn([]() -> caf::behavior { return handlers{[](const committed_ptr&) {}}; }));
    enter(role::networks, d.system.spawn([]() -> caf::behavior { return handlers{[](const forget_host&) {}}; }));
    start_pools();
    enter(role::instances, d.system.spawn([this](caf::event_based_actor* self) { return instances(self, with); }));
    enter(role::operations, d.system.spawn([this](caf::event_based_actor* self) { return operations(self, with); }));
    d.run();
  }
  ~loan_scene() {
    containers.starting.open();
    for (auto& each : actors) caf::anon_send_exit(each, caf::exit_reason::kill);
    d.run();
    with.forget_all();
    actors.clear();
    d.run();
    log().set_level(level);
  }

  void start_pools() {
    enter(role::pools, d.system.spawn([this](caf::event_based_actor* self) { return pools(self, with); }));
  }
  void enter(role who, const caf::actor& actor) {
    with.enter(who, actor);
    actors.push_back(actor);
  }
  void fail_actor(const caf::actor& which) {
    caf::anon_send_exit(which, caf::exit_reason::kill);
    d.run();
  }
  void until(const std::function<bool()>& done) { deliver_until(d, done); }

  /// An actor that has borrowed the volume, and keeps it for as long as it lives. The driver counts a loan earlier,
  /// while its answer can still be lost.
  caf::actor borrower() {
    bool answered = false;
    auto actor = d.system.spawn([this, &answered](caf::event_based_actor* self) -> caf::behavior {
      auto kept = std::make_shared<root_mount_ptr>();
      ask<mount_reply>(self, with.find(role::pools), borrow_volume{"p", {"containers", "c1"}},
                       [kept, &answered](const outcome<root_mount_ptr>& lent) {
                         *kept = lent.value_or(nullptr);
                         answered = true;
                       });
      return handlers{[kept](const resume& back) { back.run(); }};
    });
    until([&] { return answered; });
    return actor;
  }

  /// Whether the pool `in` has done the step.
  bool act(const std::string& kind, config_map args) {
    std::optional<bool> done;
    d.system.spawn([&](caf::event_based_actor* self) {
      step_act act{"an operation", std::make_shared<header>(), {kind, std::move(args)}};
      ask<step_done>(self, with.find(role::pools), std::move(act),
                     [&](const outcome<step_done>& result) { done = result.has_value(); });
    });
    until([&] { return done.has_value(); });
    return *done;
  }

  state change(const std::string& action, bool force = false) {
    auto body = message<schema::ChangeInstanceState>::make([&](schema::ChangeInstanceState::Builder put) {
      put.setAction(action);
      put.setForce(force);
    });
    std::string id;
    d.system.spawn([&](caf::event_based_actor* self) {
      envelope<schema::ChangeInstanceState> change{body, std::make_shared<header>()};
      ask<operation_record>(self, with.find(role::instances), letter_to_instance{{"default", "c1"}, change},
                            [&](const outcome<operation_record>& record) { id = record ? id_of(*record) : "refused"; });
    });
    until([&] { return !id.empty(); });
    REQUIRE(id != "refused");
    state last{};
    until([&] {
      last = state_of(*load<schema::Operation>(db->read(), table::operations, id));
      return is_over(last);
    });
    return last;
  }
};

} // namespace

TEST_CASE("A volume is lent for as long as an actor keeps the answer") {
  loan_scene s;
  auto one = s.borrower(), two = s.borrower();
  s.until([&] { return s.p->loans(c1) == 2; });
  s.fail_actor(one);
  s.until([&] { return s.p->loans(c1) == 1; });
  caf::anon_send_exit(two, caf::exit_reason::user_shutdown);
  s.until([&] { return s.p->loans(c1) == 0; });
}

TEST_CASE("A volume stays lent when the actors of its pool fail, and there is one driver for all") {
  loan_scene s;
  auto one = s.borrower();
  s.until([&] { return s.p->loans(c1) == 1; });
  s.fail_actor(s.with.find(role::pools)); // with the pools' own
  s.start_pools();
  auto two = s.borrower();
  s.until([&] { return s.p->loans(c1) == 2; });
  s.fail_actor(one);
  s.fail_actor(two);
  s.until([&] { return s.p->loans(c1) == 0; });
}

TEST_CASE("An image's volume is given back when its unpacking has failed") {
  loan_scene s;
  std::ofstream{s.disk.path + "/unpack"} << "#!/bin/sh\nexit 1\n";
  std::filesystem::permissions(s.disk.path + "/unpack", std::filesystem::perms::owner_all);
  CHECK_FALSE(s.act("volume.clone", {{"pool", "p"}, {"image", fingerprint}, {"volume", "c2"}}));
  CHECK(s.p->begun == 1);
  CHECK(s.p->ended == 1);
  CHECK_FALSE(s.p->has(image));
}

TEST_CASE("A volume that is copied to another pool is borrowed for the copy") {
  loan_scene s;
  config_map copy{{"pool", "q"}, {"volume", "c1"}, {"from_pool", "p"}, {"from", "c1"}};
  CHECK(s.act("volume.copy", copy));
  CHECK(s.q->has(c1));
  CHECK(s.p->was_lent(c1));
  CHECK(s.p->loans(c1) == 0);
  copy["volume"] = "c2";
  std::filesystem::remove_all(s.disk.path + "/p/containers/c1"); // there is nothing to read any more
  CHECK_FALSE(s.act("volume.copy", copy));
  CHECK(s.p->loans(c1) == 0);
}

TEST_CASE("An instance has its volume from its start to its end") {
  loan_scene s;
  REQUIRE(s.change("start") == state::SUCCEEDED);
  CHECK(s.p->loans(c1) == 1);
  SECTION("when it is stopped") { REQUIRE(s.change("stop") == state::SUCCEEDED); }
  SECTION("when it ends by itself") { s.containers.end_all(); }
  SECTION("when it is started anew") {
    REQUIRE(s.change("restart", true) == state::SUCCEEDED);
    s.until([&] { return s.p->loans(c1) == 1; });
    REQUIRE(s.change("stop") == state::SUCCEEDED);
  }
  SECTION("when its actor has failed meanwhile") {
    auto found = s.with.find(role::instances);
    s.fail_actor(found);
    s.until([&] { return s.p->loans(c1) == 0; });
    s.enter(role::instances, s.d.system.spawn([&](caf::event_based_actor* self) { return instances(self, s.with); }));
    s.until([&] { return s.p->loans(c1) == 1; });
    REQUIRE(s.change("stop") == state::SUCCEEDED);
  }
  s.until([&] { return s.p->loans(c1) == 0; });
}

TEST_CASE("An instance that does not start has no volume") {
  loan_scene s;
  s.containers.set_failing({"start"});
  CHECK(s.change("start") == state::FAILED);
  CHECK(s.p->was_lent(c1));
  s.until([&] { return s.p->loans(c1) == 0; });
}

TEST_CASE("An instance that ended while no daemon ran is let go") {
  loan_scene s;
  REQUIRE(s.change("start") == state::SUCCEEDED);
  s.fail_actor(s.with.find(role::instances));
  s.until([&] { return s.p->loans(c1) == 0; });
  s.containers.end_all();
  s.p->ever.clear();
  s.enter(role::instances, s.d.system.spawn([&](caf::event_based_actor* self) { return instances(self, s.with); }));
  s.until([&] { return s.p->was_lent(c1) && s.p->loans(c1) == 0; });
}
