#include "actors/cluster/news_messages.hpp"

#include "actors/cluster/news.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/records.hpp"
#include "actors/store/database.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/event_stage.hpp"
#include "tests/support/scratch.hpp"

#include <deque>
#include <future>
#include <random>

using namespace troupe;

namespace {

struct member_log {
  explicit member_log(member_id id) : db{std::move(*open_database(home.path, "host"))} {
    happen("before it joined");
    commit({{}, {{table::meta, own_member_key, std::to_string(id)}}});
    db->set_origin(id, "m" + std::to_string(id));
  }

  void commit(const batch& what) { REQUIRE(db->commit_later({&what, 1}).front()); }
  void happen(const std::string& action) { commit({{}, {}, {member_event({}, "x", action)}}); }

  std::optional<news_message> news_for(const member_log& other) const {
    auto has = wish_for_news(other.db->read(), 0, 0).read([](auto m) { return read_counts(m.getWant().getHas()); });
    auto after = position_after(db->read(), has).seq;
    return read_news(db->read(), has, after, db->last_seq());
  }
  batch taking(const member_log& sender, const news_message& what) const {
    return what.read([&](auto m) { return take_news(db->read(), own_member(sender.db->read()), m.getNews()); });
  }

  std::map<member_id, std::vector<std::string>> actions() const {
    std::map<member_id, std::vector<std::string>> out;
    db->read().scan(table::events, "", [&](std::string_view, std::string_view bytes) {
      message<schema::Event>::from_bytes(bytes).read(
          [&](auto e) { out[e.getOrigin()].push_back(text(e.getAction())); });
      return true;
    });
    return out;
  }

  test::scratch home;
  std::unique_ptr<store> db;
};

/// Tells how many events the first answer has.
struct news_listener final : member_network {
  void send(member_id, link_channel, std::string bytes) override {
    news_message::from_bytes(bytes).read([&](schema::NewsMessage::Reader m) {
      if (m.isNews()) std::call_once(once, [&] { events.set_value(m.getNews().getEvents().size()); });
    });
  }
  void call(member_id, member_request, member_then) override {}
  void call_by_rest(member_id, member_rest_request, std::function<void(outcome<std::string>)>) override {}
  void count_events(member_id, const std::function<void(outcome<uint64_t>)>&) override {}
  void bid_farewell(const member_facts&, std::function<void()>) override {}
  void download(member_id, std::string, std::function<void(outcome<unique_fd>)>) override {}
  void members_changed() override {}

  std::once_flag once;
  std::promise<unsigned> events;
};

} // namespace

TEST_CASE("a position in the log that a member had before its restore skips none of its events") {
  test::stage restored;
  restored.db->set_origin(1, "m1");
  restored.commit(5);
  auto listener = std::make_shared<news_listener>();
  restored.with->cluster->use(listener);
  restored.with->cluster->set({.self = 1, .leader = 2, .current = true});
  auto actor = restored.system.spawn([&](caf::event_based_actor* self) { return news(self, *restored.with); });
  post(actor, from_member{2, std::string{wish_for_news(member_log{2}.db->read(), 3, 0).bytes()}});
  auto events = listener->events.get_future().get();
  caf::anon_send_exit(actor, caf::exit_reason::user_shutdown);
  CHECK(events == 5);
}

TEST_CASE("every log has each event once and in order, by whichever ways and however late and often news come") {
  auto* given = std::getenv("TROUPE_SEED");
  unsigned seed = given ? static_cast<unsigned>(std::stoul(given)) : std::random_device{}() % 1000000;
  INFO("TROUPE_SEED=" << seed);
  std::mt19937 dice{seed};
  std::deque<member_log> all;
  for (member_id id = 1; id <= 4; ++id) all.emplace_back(id);
  std::map<member_id, std::vector<std::string>> happened{{0, {"before it joined"}}};
  std::vector<std::pair<member_log*, batch>> on_the_way;
  for (int step = 0; step < 1000; ++step) {
    auto who = static_cast<member_id>(dice() % 4);
    if (auto what = dice() % 3; what == 0) {
      all[who].happen(happened[who + 1].emplace_back(std::to_string(step)));
    } else if (what == 1) {
      auto& sender = all[dice() % 4];
      if (auto news = sender.news_for(all[who])) on_the_way.emplace_back(&all[who], all[who].taking(sender, *news));
    } else if (!on_the_way.empty()) {
      auto& [to, change] = on_the_way[on_the_way.size() - 1 - dice() % std::min<size_t>(on_the_way.size(), 10)];
      to->commit(change);
    }
  }
  for (auto& one : all)
    while (auto news = one.news_for(all[0])) all[0].commit(all[0].taking(one, *news));
  for (auto& one : all) {
    while (auto news = all[0].news_for(one)) one.commit(one.taking(all[0], *news));
    CHECK(one.actions() == happened);
  }
}

TEST_CASE("events that no log has any more are said to be missed") {
  member_log one{1}, two{2};
  for (auto action : {"a", "b", "c"}) one.happen(action);
  REQUIRE(one.db->sync());
  REQUIRE(one.db->trim_events(0, 1));
  two.commit(two.taking(one, *one.news_for(two)));
  CHECK(two.actions()[1] == std::vector<std::string>{"c"});
  CHECK(two.actions()[2] == std::vector<std::string>{"cluster-member-events-missed"});
}

TEST_CASE("an answer that skips events of a third member is told from one whose sender has lost its own") {
  member_log origin{1}, newcomer{2}, absent{3};
  for (auto action : {"a", "b", "c"}) origin.happen(action);
  auto skips = [&](const member_log& sender) {
    return sender.news_for(absent)->read(
        [&](auto m) { return skips_relayed_events(absent.db->read(), own_member(sender.db->read()), m.getNews()); });
  };
  auto whole = *origin.news_for(absent);
  REQUIRE(origin.db->sync());
  REQUIRE(origin.db->trim_events(0, 1));
  newcomer.commit(newcomer.taking(origin, *origin.news_for(newcomer)));
  CHECK_FALSE(skips(origin));
  CHECK(skips(newcomer));
  absent.commit(absent.taking(origin, whole));
  CHECK_FALSE(skips(newcomer));
}

TEST_CASE("an older copy of an operation does not replace its end, which another member has sent at the same time") {
  using state = schema::Operation::State;
  member_log one{1}, two{2}, leader{3};
  auto record = make_record(saga{.kind = "profile.update", .head = internal_header()}, make_operation_id(1), "m1");
  auto report = [&](state now) {
    batch change{.events = {operation_event(in_state(record, now))}};
    add_writes(change, in_state(record, now), {});
    one.commit(change);
  };
  report(state::RUNNING);
  two.commit(two.taking(one, *one.news_for(two)));
  report(state::SUCCEEDED);
  auto older = leader.taking(two, *two.news_for(leader));
  leader.commit(leader.taking(one, *one.news_for(leader)));
  CHECK_FALSE(leader.db->commit_later({&older, 1}).front());
  CHECK(state_of(*load<schema::Operation>(leader.db->read(), table::operations, id_of(record))) == state::SUCCEEDED);
}
