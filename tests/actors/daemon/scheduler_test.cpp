#include "actors/daemon/scheduler.hpp"
#include "actors/instances/instances.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/event_stage.hpp"

#include <algorithm>
#include <condition_variable>
#include <mutex>

using namespace troupe;

namespace {

/// What the scheduler has asked for.
class requests {
public:
  operation_record take(const std::string& what) {
    std::lock_guard guard{mutex_};
    all_.push_back(what);
    changed_.notify_all();
    return {};
  }
  std::vector<std::string> wait_for(size_t count) {
    std::unique_lock lock{mutex_};
    changed_.wait_for(lock, std::chrono::seconds{30}, [&] { return all_.size() >= count; });
    std::sort(all_.begin(), all_.end());
    return all_;
  }

private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::string> all_;
};

void add_instance(batch& to, const std::string& name, const char* location) {
  to.writes.push_back(
      put(table::instances, in_project("default", name), spec_record::make([&](schema::InstanceSpec::Builder s) {
            s.setProject("default");
            s.setName(name);
            s.setLocation(location);
          })));
  to.writes.push_back(put(table::snapshots, snapshot_key("default", name, "old"),
                          snapshot_record::make([](schema::SnapshotSpec::Builder s) {
                            s.setName("old");
                            s.setExpiresAt(1);
                          })));
}

void add_volume(batch& to, const std::string& name, const char* location) {
  volume_place where{"default", "pool", name};
  to.writes.push_back(put(table::custom_volumes, where.key(), volume_record::make([&](schema::VolumeSpec::Builder v) {
                            v.setProject("default");
                            v.setPool("pool");
                            v.setName(name);
                            v.setLocation(location);
                          })));
  to.writes.push_back(put(volume_snapshots_table, volume_snapshot_key(where, "old"),
                          volume_snapshot::make([](schema::VolumeSnapshotSpec::Builder s) {
                            s.setName("old");
                            s.setExpiresAt(1);
                          })));
}

} // namespace

TEST_CASE("the scheduler removes what has expired of this server's instances and volumes only") {
  requests asked; // outlives the actors
  test::stage s;
  batch first;
  // Those of another server would come first: by their names.
  add_instance(first, "a-elsewhere", "2");
  add_instance(first, "b-here", "none");
  add_volume(first, "a-elsewhere", "2");
  add_volume(first, "b-here", "none");
  REQUIRE(s.db->commit({&first, 1}).front());

  std::vector<caf::actor> actors;
  auto enter = [&](role who, auto behavior) {
    actors.push_back(s.system.spawn(behavior));
    s.with->enter(who, actors.back());
  };
  enter(role::instances, [&](caf::event_based_actor*) -> caf::behavior {
    return handlers{[&](const instance_request& what) { return asked.take(what.to.name); }};
  });
  enter(role::pools, [&](caf::event_based_actor*) -> caf::behavior {
    return handlers{[&](const change_volume_snapshot& what) { return asked.take("volume " + what.name); }};
  });
  enter(role::scheduler, [&](caf::event_based_actor* self) { return scheduler(self, *s.with); });

  CHECK(asked.wait_for(2) == std::vector<std::string>{"b-here", "volume b-here"});
  caf::scoped_actor self{s.system};
  for (auto& one : actors) {
    self->send_exit(one, caf::exit_reason::user_shutdown);
    self->wait_for(one);
  }
}
