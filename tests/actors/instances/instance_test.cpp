#include "actors/events/event_log.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/instance_waves.hpp"
#include "actors/instances/instances.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operations.hpp"
#include "actors/storage/pools.hpp"
#include "actors/store/store.hpp"
#include "backends/image/image_store.hpp"
#include "runtime/loop.hpp"
#include "tests/actors/fakes.hpp"
#include "tests/support/deterministic_system.hpp"

#include <caf/event_based_actor.hpp>
#include <thread>

using namespace troupe;
using state = schema::Operation::State;

namespace {

using names = std::vector<std::string>;

/// One instance "c1" on fake backends: real store, operations and instances actors, stubs for pools and networks.
struct scene {
  spdlog::level::level_enum level = log().level();
  folder disk;
  std::unique_ptr<store> db = open_db(disk.path);
  fake_driver driver;
  image_store files{disk.path, ""};
  deterministic_system d;
  loop io{"instance-test"};
  blocking_pool blocking{2};
  services with{d.system, io, blocking, *db, driver, driver, files, state_dir{}, "m1", {1'000'000, 65536}};
  caf::strong_actor_ptr instance; // who asked for a volume last
  std::vector<caf::actor> actors;

  scene() {
    log().set_level(spdlog::level::off);
    with.dir.logs = disk.path;
    std::filesystem::create_directories(disk.path + "/volume/rootfs");
    batch first;
    auto spec = spec_record::make([](schema::InstanceSpec::Builder s) {
      s.setName("c1");
      s.setProject("default");
      s.setPool("p");
    });
    first.writes = {put(table::instances, "default/c1", spec), put(table::statuses, "default/c1", status_record{})};
    REQUIRE(db->commit(std::span{&first, 1}).front());
    enter(role::store, d.system.spawn([this](caf::event_based_actor* self) { return store_actor(self, with); }));
    enter(role::events, d.system.spawn([]() -> caf::behavior { return handlers{[](const committed_ptr&) {}}; }));
    enter(role::pools, d.system.spawn([this](caf::event_based_actor* self) -> caf::behavior {
      return handlers{[this, self](const borrow_volume&) {
        instance = self->current_sender();
        return mount_reply{std::make_shared<root_mount>(root_mount{disk.path + "/volume"})};
      }};
    }));
    enter(role::networks, d.system.spawn([]() -> caf::behavior { return handlers{[](const forget_host&) {}}; }));
    enter(role::instances, d.system.spawn([this](caf::event_based_actor* self) { return instances(self, with); }));
    enter(role::operations, d.system.spawn([this](caf::event_based_actor* self) { return operations(self, with); }));
    d.run();
  }

  ~scene() {
    driver.starting.open();
    for (auto& each : actors) caf::anon_send_exit(each, caf::exit_reason::kill);
    d.run();
    with.forget_all();
    instance = nullptr;
    actors.clear();
    d.run();
    log().set_level(level);
  }

  void enter(role who, const caf::actor& actor) {
    with.enter(who, actor);
    actors.push_back(actor);
  }

  void until(const std::function<bool()>& done) { deliver_until(d, done); }

  using answer = std::shared_ptr<std::optional<outcome<operation_record>>>;
  answer change(const std::string& action, bool force = false) {
    auto body = message<schema::ChangeInstanceState>::make([&](schema::ChangeInstanceState::Builder put) {
      put.setAction(action);
      put.setForce(force);
    });
    return request({body, std::make_shared<header>()});
  }
  answer request(const envelope<schema::ChangeInstanceState>& change) {
    auto out = std::make_shared<std::optional<outcome<operation_record>>>();
    d.system.spawn([this, change, out](caf::event_based_actor* self) {
      ask<operation_record>(self, with.find(role::instances), letter_to_instance{{"default", "c1"}, change},
                            [out](const outcome<operation_record>& record) { *out = record; });
    });
    until([&] { return out->has_value(); });
    return out;
  }
  state end_of(const answer& of) {
    REQUIRE(**of);
    auto id = id_of(***of);
    state last{};
    until([&] {
      last = state_of(*load<schema::Operation>(db->read(), table::operations, id));
      return is_over(last);
    });
    d.run();
    return last;
  }
  state run(const std::string& action, bool force = false) { return end_of(change(action, force)); }

  /// Sends the step of an operation that does not wait in the instance's queue, such as a creation or a takeover.
  template <class Step>
  std::shared_ptr<std::optional<outcome<void>>> send_step(const Step& step) {
    auto out = std::make_shared<std::optional<outcome<void>>>();
    d.system.spawn([this, step, out](caf::event_based_actor* self) {
      ask<void>(self, with.find(role::instances), step, [out](const outcome<void>& done) { *out = done; });
    });
    return out;
  }

  status_record status() { return *load<schema::InstanceStatus>(db->read(), table::statuses, "default/c1"); }
  instance_state now() {
    return status().read([](auto s) { return s.getState(); });
  }
  pid_t leader() {
    return status().read([](auto s) { return s.getLeader(); });
  }
  bool told(std::string_view action) {
    bool found = false;
    db->read().scan(table::events, "", [&](std::string_view, std::string_view bytes) {
      message<schema::Event>::from_bytes(bytes).read([&](auto event) { found |= view(event.getAction()) == action; });
      return true;
    });
    return found;
  }
};

} // namespace

TEST_CASE("An instance starts and stops, and its record tells so") {
  scene s;
  CHECK(s.run("start") == state::SUCCEEDED);
  CHECK(s.now() == instance_state::RUNNING);
  CHECK(s.leader() == s.driver.leader->pid());
  CHECK((*s.change("start"))->error().code == fault::wrong_state);
  CHECK(s.run("stop") == state::SUCCEEDED);
  CHECK(s.now() == instance_state::STOPPED);
  CHECK(s.leader() == 0);
}

TEST_CASE("A boot that fails leaves a stopped instance that can be started") {
  scene s;
  s.driver.set_failing({"start"});
  CHECK(s.run("start") == state::FAILED);
  CHECK(s.now() == instance_state::STOPPED);
  s.driver.set_failing({});
  CHECK(s.run("start") == state::SUCCEEDED);
}

TEST_CASE("A restart that cannot boot leaves an instance whose record says that it is stopped") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  s.driver.set_failing({"start"});
  CHECK(s.run("restart", true) == state::FAILED);
  s.until([&] { return s.now() == instance_state::STOPPED; });
  CHECK(s.leader() == 0);
}

TEST_CASE("A forced stop does not wait behind a start that hangs") {
  scene s;
  s.driver.starting.close();
  auto start = s.change("start");
  s.until([&] { return s.driver.starting.somebody_waits(); });
  auto stop = s.change("stop", true);
  s.driver.starting.open();
  CHECK(s.end_of(stop) == state::SUCCEEDED);
  s.end_of(start);
  s.until([&] { return s.now() == instance_state::STOPPED; });
  CHECK(s.run("start") == state::SUCCEEDED);
}

TEST_CASE("A guest that ignores its stop signal has the whole grace period") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  s.driver.set_failing({"shutdown"});
  const bool kills = GENERATE(true, false);
  const auto stop = s.request(stop_request("default", kills ? graceful_stop : stop_options{.timeout_s = 30}));
  s.until([&] { return s.driver.stop_signals == 1; });
  s.d.scheduler.clock().advance_time(std::chrono::seconds{29});
  s.d.run();
  CHECK(s.now() == instance_state::STOPPING);

  s.d.scheduler.clock().advance_time(std::chrono::seconds{1});
  CHECK(s.end_of(stop) == (kills ? state::SUCCEEDED : state::FAILED));
  CHECK(s.now() == (kills ? instance_state::STOPPED : instance_state::RUNNING));
  CHECK(s.told("instance-stopped") == kills);
}

TEST_CASE("A forced stop supersedes a clean one") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  s.driver.set_failing({"shutdown"});
  const auto clean = s.change("stop");
  s.until([&] { return s.driver.stop_signals == 1; });
  CHECK(s.run("stop", true) == state::SUCCEEDED);
  CHECK(s.end_of(clean) == state::FAILED);
  CHECK(s.now() == instance_state::STOPPED);
}

TEST_CASE("A stop that comes when the instance has just ended has what it wants") {
  scene s;
  saga_step halt{"instance.halt", {{"project", "default"}, {"name", "c1"}, {"action", "stop"}, {"force", "true"}}};
  bool done = false;
  s.d.system.spawn([&](caf::event_based_actor* self) {
    ask<void>(self, s.with.find(role::instances), step_act{"o", std::make_shared<header>(), halt},
              [&](const outcome<void>& halted) { done = halted.has_value(); });
  });
  s.until([&] { return done; });
  CHECK(s.now() == instance_state::STOPPED);
}

TEST_CASE("The undo of a refused step leaves the boot of another operation alone") {
  scene s;
  auto head = std::make_shared<header>();
  // Nothing commits the result of this boot, so the record does not know its processes.
  auto boot = s.send_step(step_act{"takeover", head, boot_after_commit_step({"default", "c1"})});
  s.until([&] { return boot->has_value(); });
  REQUIRE(**boot);
  s.driver.set_failing({"freeze", "kill"});
  std::string kind = GENERATE("instance.boot", "instance.thaw");
  saga_step second{kind, {{"project", "default"}, {"name", "c1"}, {"action", "start"}}};
  auto refused = s.send_step(step_act{"second", head, second});
  s.until([&] { return refused->has_value(); });
  REQUIRE_FALSE(**refused);
  auto undone = s.send_step(step_undo{"second", second, false});
  s.until([&] { return undone->has_value(); });
  CHECK(**undone);
  CHECK(s.driver.running);
}

TEST_CASE("An instance that ends unasked is stopped, and the events tell it") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  s.driver.end_all();
  s.until([&] { return s.now() == instance_state::STOPPED; });
  CHECK(s.told("instance-shutdown"));
  CHECK(s.run("start") == state::SUCCEEDED);
}

TEST_CASE("An instance that reboots from inside runs on with its new leader") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  auto before = s.leader();
  s.driver.reboots = true;
  ::kill(before, SIGKILL);
  s.until([&] { return s.leader() != before; });
  CHECK(s.now() == instance_state::RUNNING);
  CHECK(s.leader() == s.driver.leader->pid());
  CHECK(s.told("instance-restarted"));
  CHECK(s.run("stop") == state::SUCCEEDED);
}

TEST_CASE("An instance's actor that fails is rebuilt, and goes on watching what runs") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  caf::anon_send_exit(caf::actor_cast<caf::actor>(s.instance), caf::exit_reason::kill);
  s.instance = nullptr;
  s.d.run();
  SECTION("it stops when asked") {
    CHECK(s.run("stop") == state::SUCCEEDED);
    CHECK(s.driver.starts == 1);
  }
  SECTION("it ends unasked") {
    s.driver.end_all();
    s.until([&] { return s.now() == instance_state::STOPPED; });
    CHECK(s.told("instance-shutdown"));
  }
}

TEST_CASE("The source of a live migration does not run again after a crash") {
  scene s;
  auto store = [&](table where, const auto& record) {
    batch change{{}, {put(where, "default/c1", record)}};
    REQUIRE(s.db->commit(std::span{&change, 1}).front());
  };
  auto spec = *load<schema::InstanceSpec>(s.db->read(), table::instances, "default/c1");
  store(table::instances, changed(spec, [](schema::InstanceSpec::Builder b) {
          fill(b.initConfig(1), config_map{{"boot.autorestart", "true"}});
        }));
  REQUIRE(s.run("start") == state::SUCCEEDED);
  auto running = s.status();
  s.driver.set_failing({"kill"}); // as if the crash came before the signal
  saga_step abandon{"instance.halt", {{"project", "default"}, {"name", "c1"}, {"action", "abandon"}}};
  auto done = s.send_step(step_act{"o", std::make_shared<header>(), abandon});
  s.until([&] { return done->has_value(); });
  CHECK_FALSE(**done);
  REQUIRE(has_migrated(s.status()));
  s.driver.set_failing({});

  SECTION("of the host") {
    auto starts_with_host = [&](const status_record& status) {
      store(table::statuses, changed(status, [](schema::InstanceStatus::Builder b) { b.setBootId("earlier"); }));
      return cut_off(s.db->read()).contains("default/c1");
    };
    CHECK_FALSE(starts_with_host(s.status()));
    CHECK(starts_with_host(running));
  }
  SECTION("of its actor, or of its process") {
    if (GENERATE(true, false))
      caf::anon_send_exit(caf::actor_cast<caf::actor>(std::exchange(s.instance, nullptr)), caf::exit_reason::kill);
    else
      s.driver.end_all();
    s.until([&] { return s.told("instance-stopped"); });
    CHECK(s.now() == instance_state::STOPPED);
    CHECK(waves_to_start(s.db->read(), {"default/c1"}).empty());
    CHECK(s.run("start") == state::SUCCEEDED); // refused if it had been restarted
    CHECK(waves_to_start(s.db->read(), {"default/c1"}).size() == 1);
    CHECK(s.driver.starts == 2);
  }
}

TEST_CASE("An instance whose step could not be undone is in error until that was made up for") {
  scene s;
  REQUIRE(s.run("start") == state::SUCCEEDED);
  s.driver.set_failing({"freeze", "unfreeze"});
  CHECK(s.run("freeze") == state::UNKNOWN);
  s.until([&] { return s.now() == instance_state::ERROR; });
  CHECK(s.status().read([](auto r) { return text(r.getReason()); }) == "No unfreeze");
  s.driver.set_failing({});
  CHECK((*s.change("start"))->error().code == fault::busy); // but it was made up for
  s.until([&] { return s.now() == instance_state::RUNNING; });
  CHECK(s.leader() == s.driver.leader->pid());
  CHECK(s.run("stop") == state::SUCCEEDED);
}
