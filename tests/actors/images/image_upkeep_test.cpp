#include "actors/daemon/scheduler.hpp"
#include "actors/events/event_log.hpp"
#include "actors/images/image_copy.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/store/store.hpp"
#include "runtime/loop.hpp"
#include "tests/actors/fakes.hpp"

#include <array>
#include <caf/event_based_actor.hpp>

using namespace troupe;

namespace {

const std::string old_one(64, 'a'), followed(64, 'b'), kept(64, 'c');

/// The scheduler over a store with three images; the IMAGES actor writes down what it is asked.
struct stage {
  folder home;
  std::unique_ptr<store> db = open_db(home.path);
  no_driver instances;
  image_store files{home.path, ""};
  deterministic_system d;
  loop io{"upkeep-test"};
  blocking_pool blocking{1};
  services with{d.system, io, blocking, *db, instances, instances, files, state_dir{}, "m1", {}};
  std::vector<std::string> asked;
  std::vector<caf::actor> actors;

  stage() {
    batch images;
    auto add = [&](const std::string& fingerprint, auto more) {
      auto record = message<schema::ImageSpec>::make([&](schema::ImageSpec::Builder i) {
        i.setFingerprint(fingerprint);
        i.setUploadedAt(now_ns() - 20 * day_ns);
        more(i);
      });
      images.writes.push_back(put(table::images, in_project("default", fingerprint), record));
    };
    add(old_one, [](auto i) { i.setCached(true); });
    add(followed, [](auto i) {
      i.setAutoUpdate(true);
      i.initUpdateSource().setServer("https://a.example");
    });
    add(kept, [](auto) {});
    REQUIRE(db->commit(std::array{images}).front().has_value());
    enter(role::store, [this](auto* self) { return store_actor(self, with); });
    enter(role::events, [this](auto* self) { return event_log(self, with); });
    enter(role::images, [this](auto*) { return images_actor(); });
    enter(role::scheduler, [this](auto* self) { return scheduler(self, with); });
    d.run();
  }
  ~stage() {
    for (auto at = actors.rbegin(); at != actors.rend(); ++at) caf::anon_send_exit(*at, caf::exit_reason::kill);
    d.run();
    with.forget_all();
    actors.clear();
  }

  void change_a_profile() {
    batch change;
    change.events.push_back(lifecycle_event(header{}, "profile", "p", "profile-updated", "/1.0/profiles/p"));
    post(with.find(role::store), propose{change});
    auto is_told = [this] {
      bool found = false;
      db->read().scan(table::events, "", [&](auto, auto) { return !(found = true); });
      return found;
    };
    deliver_until(d, is_told);
    d.advance(std::chrono::seconds{2});
  }

  template <class Behavior>
  void enter(role who, Behavior behavior) {
    actors.push_back(
        d.system.spawn([behavior](caf::event_based_actor* self) -> caf::behavior { return behavior(self); }));
    with.enter(who, actors.back());
  }
  caf::behavior images_actor() {
    auto note = [this](const char* what, const std::string& image) -> answers<operation_record> {
      asked.push_back(what + image.substr(0, 1));
      return error{fault::busy, "This test does nothing"};
    };
    return handlers{[note](const delete_image& request) { return note("delete ", request.fingerprint); },
                    [note](const refresh_image& request) { return note("refresh ", request.fingerprint); }};
  }
};

} // namespace

TEST_CASE("the scheduler has images removed and refreshed when that is due, and waits before it tries again") {
  stage s;
  s.d.advance(std::chrono::seconds{1});
  std::sort(s.asked.begin(), s.asked.end());
  CHECK(s.asked == std::vector<std::string>{"delete a", "refresh b"});
  s.change_a_profile(); // which has the scheduler look at everything anew
  CHECK(s.asked.size() == 2);
}
