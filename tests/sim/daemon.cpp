#include "tests/sim/daemon.hpp"

#include "actors/instances/instances.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/store/database.hpp"
#include "backends/image/image_store.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/migration/transfers.hpp"
#include "gateway/rest_door.hpp"
#include "gateway/supervision_tree.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/json.hpp"
#include "net/network_driver.hpp"
#include "runtime/loop.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/network.hpp"
#include "tests/sim/transfers.hpp"

#include <caf/actor_system.hpp>
#include <caf/actor_system_config.hpp>
#include <caf/scheduler/test_coordinator.hpp>
#include <deque>
#include <filesystem>
#include <set>
#include <utility>

namespace troupe::sim {
namespace {

/// Each message that an actor handles is a task of the simulation.
class actor_scheduler final : public caf::scheduler::test_coordinator {
public:
  using test_coordinator::test_coordinator;

  void enqueue(caf::resumable* actor) override {
    schedule(in_, latency(100us, 20ms), [this, actor] {
      jobs.push_back(actor);
      run_once();
      for (; !jobs.empty(); jobs.pop_back()) enqueue(jobs.back());
    });
  }

  /// Runs a task of the daemon, which may set timers.
  void run_task(const std::function<void()>& task) {
    clock().current_time = std::chrono::steady_clock::now();
    task();
    if (!clock().has_pending_timeout()) return;
    auto due = clock().schedule().begin()->first;
    if (!alarms_.insert(due).second) return;
    schedule(in_, std::max<duration>(due - clock().current_time, {}), [this, due] {
      alarms_.erase(due);
      clock().trigger_expired_timeouts();
    });
  }

private:
  process* in_ = current_process();
  std::set<caf::actor_clock::time_point> alarms_;
};

struct actor_config : caf::actor_system_config {
  actor_config() {
    module_factories.emplace_back([](caf::actor_system& system) { return new actor_scheduler{system}; });
  }
};

std::unique_ptr<store> open_store(const host& on) {
  auto opened = open_database(on.directory, on.name, {.map_bytes = 256 << 20});
  require(opened.has_value(),
          "The database of " + on.name + " does not open: " + (opened ? "" : opened.error().message));
  require(make_first_records(**opened));
  return std::move(*opened);
}

caf::behavior idle_actor(caf::event_based_actor*) {
  return handlers{[](standing_changed) {}, [](const records_changed&) {}};
}

void print_messages(const std::shared_ptr<message_trace::reader>& from) {
  from->next([from](const message_trace::messages& all) {
    for (auto& one : all) trace(to_json(one));
    print_messages(from);
  });
}

/// What `main` of trouped constructs.
struct daemon_parts {
  daemon& self;
  state_dir dir = prepare_state_dir(self.on.directory).value();
  std::unique_ptr<store> db = open_store(self.on);
  std::unique_ptr<instance_driver> guests = make_guest_driver(self.on);
  image_store images{dir.images, ""};
  blocking_pool threads{24};
  loop io{"io"};
  actor_config config = {};
  caf::actor_system system{config};
  services with{system,  io,     threads,        *db,          *guests,
                *guests, images, std::move(dir), self.on.name, {1'000'000, 1'000'000'000}};
  tls_listeners listeners{with};
  transfers unused_transfers{with};
  supervision_tree tree{
      with, {[this](auto* actor) { return listeners_actor(actor, with, listeners); }, idle_actor, nullptr, false}};
  std::optional<rest_door> rest = {};
  caf::actor root = {};

  void start() {
    self.with = &with;
    self.run = std::bind_front(&actor_scheduler::run_task, &dynamic_cast<actor_scheduler&>(system.scheduler()));
    self.on.running = &self;
    with.network_drivers = find_network_driver;
    cluster_door::open(with, [] { return measured_states{}; })->use_bus(std::bind_front(send_bus_call, std::ref(self)));
    if (is_tracing()) print_messages(with.actors->trace.open(""));
    root = tree.start();
    root->attach_functor([] { require(false, "The top-level actors fail too often"); });
    start_fiber(&self, [this] { listen(); });
  }

  void listen() {
    with.ready->wait_until([this] { return with.find(role::bus_door) != nullptr; });
    rest.emplace(with, listeners, unused_transfers).open(tree.api);
    listeners.apply();
    require(rest->listen(with.dir.unix_socket));
    post(with.find(role::instances), start_waves{});
  }
};

} // namespace

void start_daemon(host& on) {
  static std::deque<daemon> daemons;
  static std::vector<daemon_parts*> parts;
  note("the daemon of " + on.name + " starts");
  on.is_disk_full = on.crashes_in_write = false;
  on.points_until_crash = 0;
  auto& started = daemons.emplace_back(daemon{{.on = on, .run = [](const auto& task) { task(); }}});
  schedule(&started, {}, [&started] { parts.emplace_back(new daemon_parts{started})->start(); });
  wait_until([&] { return started.has_crashed || started.unix_socket; }, 10min);
}

// The crashed daemon keeps its descriptors and their locks, so the next one gets copies of those files.
void crash_daemon(host& on) {
  if (!on.running) return;
  note("the daemon of " + on.name + " crashes");
  auto& dir = on.running->with->dir;
  connection::reset_all(*on.running);
  release_file_locks(*on.running);
  std::exchange(on.running, nullptr)->has_crashed = true;
  dir.held.reset();
  auto former = dir.database + ".crashed";
  std::filesystem::rename(dir.database, former);
  std::filesystem::copy(former, dir.database);
  std::filesystem::remove_all(former);
}

} // namespace troupe::sim
