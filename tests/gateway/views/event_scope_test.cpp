#include "gateway/views/event_scope.hpp"
#include "tests/support/catch.hpp"

#include "messages/rights.hpp"
#include "tests/persist/store_fixture.hpp"

using namespace troupe;

namespace {

principal with(std::vector<permission> given) {
  principal out{"alice", "tls", "127.0.0.1:1", ~0u, trust::granted};
  out.given = std::make_shared<const rights>(std::move(given));
  return out;
}

bool may(const principal& who, const std::string& subject) {
  return judge_event_scope(who, false, {subject}).has_value();
}

} // namespace

TEST_CASE("a star in the place of the project is for who may follow the server's own events, too") {
  auto viewer = with({{the_server(), "viewer"}}), guard = with({{the_server(), "can_view_privileged_events"}}),
       both = with({{the_server(), "viewer"}, {the_server(), "can_view_privileged_events"}});
  CHECK(may(viewer, "p.>"));
  CHECK_FALSE(may(viewer, "_.>"));
  CHECK(may(guard, "_.>"));
  for (auto subject : {">", "*.>", "*.certificate.>", "*.*.*.refused"}) {
    CAPTURE(subject);
    CHECK_FALSE(may(viewer, subject));
    CHECK_FALSE(may(guard, subject));
    CHECK(may(both, subject));
  }
}

TEST_CASE("a restricted client sees the changes of its own networks, but not those of the host") {
  test::scratch_folder home;
  auto db = test::open_store(home.path);
  principal tenant{"shop", "tls", "127.0.0.1:1", ~0U, trust::restricted, {"shop", "default"}};
  auto sees = [&](const char* project) {
    auto event = message<schema::Event>::make([&](schema::Event::Builder e) {
      e.setProject(project);
      e.setSource("/1.0/networks/net");
    });
    return event.read([&](auto e) { return may_see_changes(*db, tenant, e); });
  };
  CHECK(sees("shop"));
  CHECK_FALSE(sees("bank"));
  CHECK_FALSE(sees("default"));
}
