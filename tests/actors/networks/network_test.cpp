#include "actors/messaging/ask.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/resources/resources.hpp"
#include "actors/store/store.hpp"
#include "backends/image/image_store.hpp"
#include "messages/profile.capnp.h"
#include "messages/warning.capnp.h"
#include "runtime/loop.hpp"
#include "runtime/process.hpp"
#include "tests/actors/networks/fake_network.hpp"

#include <caf/event_based_actor.hpp>
#include <fstream>
#include <sys/stat.h>

using namespace troupe;

namespace {

fake_network* current = nullptr;
const network_driver* fake_of(std::string_view type) { return type == "fake" ? current : nullptr; }

/// The networks actor with the real store and operations, on a host that is made up.
struct scene {
  spdlog::level::level_enum level = log().level();
  folder disk;
  fake_network host; // longer than the threads that call it
  std::unique_ptr<store> db = open_db(disk.path);
  no_driver containers;
  image_store files{disk.path, disk.path + "/unpack"};
  deterministic_system d;
  loop io{"network-test"};
  blocking_pool blocking{4};
  services with{d.system, io, blocking, *db, containers, containers, files, state_dir{}, "m1", {}};
  caf::actor subject;
  std::vector<caf::actor> actors;
  // A network adopts any process with its command line, so no other test may have this one.
  const std::vector<std::string> lasting_program{"/bin/sleep", "1000." + std::to_string(getpid())};

  scene() {
    log().set_level(spdlog::level::off);
    current = &host;
    with.dir.networks = disk.path + "/networks";
    with.dir.id = "test" + std::to_string(getpid());
    batch first;
    first.writes = {put(table::projects, "default", message<schema::ProjectSpec>{})};
    REQUIRE(db->commit(std::span{&first, 1}).front());
    enter(role::store, d.system.spawn([this](caf::event_based_actor* self) { return store_actor(self, with); }));
    enter(role::events, d.system.spawn([]() -> caf::behavior { return handlers{[](const committed_ptr&) {}}; }));
    enter(role::operations, d.system.spawn([this](caf::event_based_actor* self) { return operations(self, with); }));
    begin();
  }
  ~scene() {
    host.applying.open();
    for (auto& each : actors) caf::anon_send_exit(each, caf::exit_reason::kill);
    d.run();
    with.forget_all();
    actors.clear();
    subject = nullptr;
    d.run();
    blocking.finish();
    while (auto pid = find_process(lasting_program)) ::kill(pid, SIGKILL);
    log().set_level(level);
  }

  void enter(role who, const caf::actor& actor) {
    with.enter(who, actor);
    actors.push_back(actor);
  }
  void begin() {
    with.network_drivers = fake_of;
    enter(role::resources, d.system.spawn([this](caf::event_based_actor* self) { return resources(self, with); }));
    subject = d.system.spawn([this](caf::event_based_actor* self) { return networks(self, with); });
    enter(role::networks, subject);
    d.run();
  }
  /// The part of the daemon fails and is started again.
  void begin_again() {
    caf::anon_send_exit(subject, caf::exit_reason::kill);
    d.run();
    begin();
  }
  void until(const std::function<bool()>& done) { deliver_until(d, done); }

  /// What becomes of a request: empty until its end, then "done" or why not.
  using result = std::shared_ptr<std::string>;
  template <class Request>
  result ask_networks(Request request) {
    auto out = std::make_shared<std::string>();
    auto told = [out](const outcome<operation_record>& end) {
      auto why = end ? end->read([](auto op) { return text(op.getErr()); }) : end.error().message;
      *out = why.empty() ? "done" : why;
    };
    d.system.spawn([=, this](caf::event_based_actor* self) {
      ask<operation_record>(
          self, with.find(role::resources), request, [=, this](const outcome<operation_record>& begun) {
            if (!begun) return told(begun);
            ask<operation_record>(self, with.find(role::operations), await_operation{id_of(*begun)}, told);
          });
    });
    d.run();
    return out;
  }
  result create(const std::string& name, const config_map& config = {}) {
    auto post = message<schema::NetworksPost>::make([&](schema::NetworksPost::Builder p) {
      p.setName(name);
      p.setType("fake");
      fill(p.initConfig(static_cast<unsigned>(config.size())), config);
    });
    return ask_networks(resource_request("network", change_verb::CREATE, {}, post));
  }
  result update(const std::string& name, const config_map& config) {
    auto put = message<schema::NetworkPut>::make(
        [&](auto p) { fill(p.initConfig(static_cast<unsigned>(config.size())), config); });
    return ask_networks(resource_request("network", change_verb::UPDATE, {name}, put));
  }
  result remove(const std::string& name) {
    return ask_networks(resource_request("network", change_verb::REMOVE, {name}, message<schema::NetworkPut>{}));
  }
  std::string end_of(const result& what) {
    until([&] { return !what->empty(); });
    return *what;
  }

  /// The answer to a card that is about to be used.
  result announce(const std::string& network, const dhcp_host& card) {
    auto out = std::make_shared<std::string>();
    d.system.spawn([=, this](caf::event_based_actor* self) {
      ask<void>(self, subject, attach_nic{{"default", network}, card, {}},
                [out](const outcome<void>& done) { *out = done ? "done" : done.error().message; });
    });
    d.run();
    return out;
  }
  void run_instance(const std::string& name, const std::string& network) {
    device_map devices{{"eth0", {{"type", "nic"}, {"network", network}}}};
    batch change;
    change.writes.push_back(
        put(table::statuses, "default/" + name, message<schema::InstanceStatus>::make([&](auto status) {
              status.setMonitor(network.empty() ? 0 : 1);
              fill(status.initDevices(static_cast<unsigned>(devices.size())), devices);
            })));
    REQUIRE(db->commit(std::span{&change, 1}).front());
  }

  bool is_recorded(const std::string& name) { return db->read().get(table::networks, "default/" + name).has_value(); }
  pid_t serving(const std::string& name) const {
    pid_t pid = 0;
    std::ifstream{with.dir.networks + "/" + name + "/running"} >> pid;
    return pid;
  }
  /// Another one each time it is written.
  ino_t note_of(const std::string& name) const {
    struct stat file {};
    REQUIRE(::stat((with.dir.networks + "/" + name + "/running").c_str(), &file) == 0);
    return file.st_ino;
  }
  struct warned {
    int64_t count = 0;
    bool over = false;
    std::string last;
  };
  warned warning() {
    warned out;
    db->read().scan(table::warnings, "Network without DHCP", [&](std::string_view, std::string_view bytes) {
      message<schema::Warning>::from_bytes(bytes).read([&](schema::Warning::Reader w) {
        out = {w.getCount(), w.getStatus() == schema::Warning::Status::RESOLVED, text(w.getLastMessage())};
      });
      return true;
    });
    return out;
  }
};

bool lives(pid_t pid) { return pid > 0 && process_start_time(pid) > 0; }

const dhcp_host card{"c1.eth0", "00:16:3e:00:00:01", "c1", "", ""};

} // namespace

TEST_CASE("a network is on the host when it is on record, and neither if it cannot be served") {
  scene s;
  CHECK(s.end_of(s.create("a")) == "done");
  CHECK(s.host.has("a"));
  CHECK(s.is_recorded("a"));
  s.host.set([&] {
    s.host.program = s.lasting_program;
    s.host.failing = {"check_free"};
  });
  CHECK(s.end_of(s.create("b")) == "No check_free");
  CHECK_FALSE(s.host.has("b"));
  CHECK_FALSE(s.is_recorded("b"));
  CHECK(s.end_of(s.remove("a")) == "done");
  CHECK_FALSE(s.host.has("a"));
}

TEST_CASE("of two networks that want one thing at the same moment one is refused") {
  scene s;
  s.host.applying.close(); // neither is committed before both are judged
  auto a = s.create("a", {{"parent", "up0"}}), b = s.create("b", {{"parent", "up0"}});
  s.until([&] { return s.host.applying.somebody_waits(); });
  s.host.applying.open();
  s.end_of(a);
  s.end_of(b);
  CHECK((*a == "done") != (*b == "done"));
  CHECK((*a == "Both lie on one link" || *b == "Both lie on one link"));
  CHECK(s.is_recorded("a") == (*a == "done"));
  CHECK(s.is_recorded("b") == (*b == "done"));
  CHECK(s.host.has("a") == (*a == "done"));
  CHECK(s.host.has("b") == (*b == "done"));
}

TEST_CASE("a network that is removed while it is being applied does not come back") {
  scene s;
  s.host.program = s.lasting_program;
  REQUIRE(s.end_of(s.create("a")) == "done");
  s.until([&] { return lives(s.serving("a")); });
  auto served = s.serving("a");
  s.host.applying.close();
  s.begin_again(); // applies what is recorded
  s.until([&] { return s.host.applying.somebody_waits(); });
  auto removal = s.remove("a");
  s.until([&] { return !s.is_recorded("a"); });
  CHECK(removal->empty());
  s.host.applying.open();
  CHECK(s.end_of(removal) == "done");
  CHECK_FALSE(s.host.has("a"));
  s.until([&] { return !lives(served); });
  CHECK_FALSE(lives(s.serving("a")));
}

TEST_CASE("what serves a network and ends is started again, each time later, and a warning says so") {
  scene s;
  s.host.program = s.lasting_program;
  REQUIRE(s.end_of(s.create("a")) == "done");
  s.until([&] { return lives(s.serving("a")); });
  s.host.set([&] { s.host.program = {"/bin/false"}; });
  REQUIRE(s.end_of(s.update("a", {{"user.x", "x"}})) == "done");
  s.until([&] { return s.warning().count == 1; });
  s.d.advance({}); // the first time it is tried again at once
  s.until([&] { return s.warning().count == 2; });
  CHECK(s.warning().last == "false exited and is restarted; the reported cause is a bad mood");
  s.d.advance(std::chrono::milliseconds{249});
  CHECK(s.warning().count == 2);
  s.d.advance(std::chrono::milliseconds{1});
  s.until([&] { return s.warning().count == 3; });
  s.host.set([&] { s.host.program = s.lasting_program; });
  REQUIRE(s.end_of(s.update("a", {{"user.x", "y"}})) == "done");
  s.until([&] { return lives(s.serving("a")); });
  CHECK_FALSE(s.warning().over);
  s.until([&] { return s.d.advance(std::chrono::seconds{10}), s.warning().over; });
}

TEST_CASE("a new actor takes over the process that serves its network") {
  scene s;
  s.host.program = s.lasting_program;
  REQUIRE(s.end_of(s.create("a")) == "done");
  s.until([&] { return lives(s.serving("a")); });
  auto first = s.serving("a");
  auto noted = s.note_of("a");
  s.begin_again();
  s.until([&] { return s.note_of("a") != noted; });
  CHECK(s.serving("a") == first);
  REQUIRE(::kill(first, SIGKILL) == 0);
  s.until([&] { return s.d.advance({}), s.serving("a") != first && lives(s.serving("a")); }); // it was watched
}

TEST_CASE("a card is known to its network before that is applied, and until its instance goes") {
  scene s;
  s.host.program = s.lasting_program;
  REQUIRE(s.end_of(s.create("a")) == "done");
  s.host.applying.close();
  s.begin_again();
  CHECK(s.end_of(s.announce("a", card)) == "done");
  CHECK(s.host.knows("a", "c1.eth0"));
  s.host.applying.open();
  auto gone = std::make_shared<std::string>();
  s.d.system.spawn([&](caf::event_based_actor* self) {
    ask<void>(self, s.subject, forget_host{"c1"}, [gone](const outcome<void>&) { *gone = "done"; });
  });
  CHECK(s.end_of(gone) == "done");
  CHECK_FALSE(s.host.knows("a", "c1.eth0"));
}

TEST_CASE("a network with room for one card gives it to one instance that runs") {
  scene s;
  s.host.is.exclusive = true;
  REQUIRE(s.end_of(s.create("a")) == "done");
  CHECK(s.end_of(s.announce("a", card)) == "done");
  s.run_instance("c2", "a");
  CHECK(s.end_of(s.announce("a", card)).find("another running instance uses it") != std::string::npos);
  CHECK(s.end_of(s.announce("a", {"c2.eth0", "", "c2", "", ""})) == "done"); // itself, as it reboots
  s.run_instance("c2", "");
  CHECK(s.end_of(s.announce("a", card)) == "done");
}

TEST_CASE("the driver hears of each NIC, and can refuse it") {
  scene s;
  REQUIRE(s.end_of(s.create("a")) == "done");
  CHECK(s.end_of(s.announce("a", {"c1.eth0", "", "c1", "", ""})) == "done");
  s.host.set([&] { s.host.failing = {"attach"}; });
  CHECK(s.end_of(s.announce("a", {"c2.eth0", "", "c2", "", ""})).find("No attach") != std::string::npos);
  CHECK(s.host.attached == std::set<std::string>{"a/c1.eth0"});
  bool detached = false;
  s.d.system.spawn([&](caf::event_based_actor* self) {
    ask<void>(self, s.subject, detach_nic{{"default", "a"}, "c1.eth0"},
              [&](const outcome<void>& done) { detached = done.has_value(); });
  });
  s.until([&] { return detached; });
  CHECK(s.host.attached.empty());
}
