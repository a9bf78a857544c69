#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/stall_watch.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/location.hpp"
#include "tests/actors/saga_stage.hpp"
#include "tests/support/invariant_check.hpp"

#include <random>

using namespace troupe;
using namespace std::chrono_literals;

namespace {

struct ping {};
struct break_invariant {};

// A parent with one child "w", which it restarts whenever it fails.
struct family : stage {
  std::shared_ptr<child_set> children;
  int starts = 0, answered = 0;
  bool answers_pings = true;

  family() {
    actors.push_back(d.system.spawn([this](caf::event_based_actor* self) -> caf::behavior {
      children = std::make_shared<child_set>(self, with, "worker");
      children->supervise([this, set = children](const std::string&, bool) { start(); });
      start();
      return handlers{[](const resume& work) { work.run(); }};
    }));
    d.run();
  }
  ~family() { children = nullptr; }

  void start() {
    children->start("w", [this](caf::event_based_actor* self) -> caf::behavior {
      ++starts;
      const auto fibers = std::make_shared<actor_fibers>(self);
      return handlers{[this, self](ping) -> answers<void> {
                        ++answered;
                        if (answers_pings) return {};
                        return hung.emplace_back(promise_of(self));
                      },
                      [fibers](break_invariant) {
                        fibers->run([] {
                          pause_for(1s);
                          check_invariant(false, "one is two");
                        });
                      },
                      [](const resume& work) { work.run(); }};
    });
  }
  void in_parent(std::function<void()> work) {
    post(actors.back(), resume{std::move(work)});
    d.run();
  }
  void kill() {
    caf::anon_send_exit(children->find("w"), caf::exit_reason::kill);
    d.run();
  }
  void pass(std::chrono::milliseconds time) {
    d.scheduler.clock().advance_time(time);
    d.run();
  }
  names warnings_in_force(const warning_kind& kind) {
    names out;
    for (auto warnings = all_warnings(db->read()); auto& each : warnings)
      each.record.read([&](schema::Warning::Reader warning) {
        if (view(warning.getType()) == kind.type && warning.getStatus() != schema::Warning::Status::RESOLVED)
          out.push_back(text(warning.getEntityUrl()));
      });
    return out;
  }
};

} // namespace

TEST_CASE("a child's restarts back off, and its messages wait meanwhile") {
  family f;
  f.kill();
  CHECK(f.starts == 2);
  for (auto delay : {25ms, 50ms, 100ms}) {
    auto starts = f.starts, answered = f.answered;
    f.kill();
    post(f.children->find("w"), ping{});
    f.pass(delay - 1ms);
    CHECK(f.starts == starts);
    f.pass(1ms);
    CHECK(f.starts == starts + 1);
    CHECK(f.answered == answered + 1);
  }
  CHECK(f.with.actors->all().back()->restarts == 4);
  f.pass(child_set::restart_period);
  f.kill();
  CHECK(f.starts == 6);
}

TEST_CASE("a failed assertion on a fiber restarts its actor, with a warning") {
  family f;
  expect_invariant_violation();
  post(f.children->find("w"), break_invariant{});
  f.d.run();
  CHECK(f.starts == 1);
  f.pass(1s);
  CHECK(f.starts == 2);
  CHECK(f.warnings_in_force({"Internal error in an actor"}) == names{"/1.0/actors/worker/w"});
}

TEST_CASE("the fibers, timers and callbacks of a group end with it") {
  family f;
  std::optional<actor_fibers> group;
  std::function<void()> callback;
  int runs = 0;
  f.in_parent([&] {
    group.emplace(caf::actor_cast<caf::event_based_actor*>(f.actors.back()));
    group->start_after(1s, [&] { ++runs; });
    group->run([&] {
      pause_for(1s);
      ++runs;
    });
    callback = group->callback([&] { ++runs; });
  });
  const bool ends = GENERATE(true, false);
  if (ends) f.in_parent([&] { group.reset(); });
  callback();
  f.pass(1s);
  CHECK(runs == (ends ? 0 : 3));
}

TEST_CASE("a child that exceeds its restart budget is paused, with a warning") {
  family f;
  for (size_t i = 0; i < child_set::restart_budget; ++i) {
    f.kill();
    f.pass(2s);
  }
  CHECK(f.warnings_in_force(warnings::actor_fails).empty());
  auto starts = f.starts;
  f.kill();
  f.pass(child_set::restart_period - 1s);
  CHECK(f.starts == starts);
  CHECK(f.warnings_in_force(warnings::actor_fails) == names{"/1.0/actors/worker/w"});
  f.pass(1s);
  CHECK(f.starts == starts + 1);
  f.pass(child_set::restart_period);
  CHECK(f.warnings_in_force(warnings::actor_fails).empty());
}

TEST_CASE("an overdue request raises a warning that names the actor which has it") {
  family f;
  f.answers_pings = false;
  stall_watch watch{f.with};
  caf::actor forwarder;
  f.in_parent([&] {
    forwarder = f.children->start("forwarder", [&](caf::event_based_actor* self) -> caf::behavior {
      return handlers{[&, self](ping) { return hand_over(self, f.children->find("w"), ping{}); }};
    });
    f.children->start("asker", [&](caf::event_based_actor* self) -> caf::behavior {
      tell(self, forwarder, ping{});
      return handlers{[](ping) {}};
    });
  });
  auto check_after = [&](std::chrono::minutes time) {
    watch.check(std::chrono::steady_clock::now() + time);
    f.d.run();
    return f.warnings_in_force(warnings::actor_stalled);
  };
  CHECK(check_after(4min).empty());
  CHECK(check_after(6min) == names{"/1.0/actors/worker/w"});
  f.hung.clear();
  CHECK(check_after(7min).empty());
}

TEST_CASE("a new stall watch resolves the warnings of an earlier daemon") {
  family f;
  raise_warning(f.with, warnings::actor_stalled, "", "/1.0/actors/worker/w", "late");
  f.d.run();
  REQUIRE(f.warnings_in_force(warnings::actor_stalled).size() == 1);
  stall_watch watch{f.with};
  f.d.run();
  CHECK(f.warnings_in_force(warnings::actor_stalled).empty());
}

TEST_CASE("the last update of a warning counts, also if earlier ones are not committed yet") {
  family f;
  std::mt19937 random{35};
  const names urls{"/1.0/actors/a", "/1.0/actors/b", "/1.0/other"};
  std::set<std::string> open;
  std::map<std::string, int64_t> raised;
  for (int round = 0; round < 100; ++round) {
    for (auto left = random() % 6; left > 0; --left) {
      const auto& url = urls[random() % urls.size()];
      if (auto action = random() % 5; action < 2) {
        raise_warning(f.with, warnings::actor_stalled, "", url, "late");
        open.insert(url);
        ++raised[url];
      } else if (action < 4) {
        resolve_warning(f.with, warnings::actor_stalled, "", url);
        open.erase(url);
      } else {
        resolve_warnings(f.with, warnings::actor_stalled, "/1.0/actors/");
        std::erase_if(open, [](auto& each) { return each.starts_with("/1.0/actors/"); });
      }
    }
    f.d.run();
    REQUIRE(open_warnings(f.with.db.read(), warnings::actor_stalled) == names{open.begin(), open.end()});
  }
  std::map<std::string, int64_t> counted;
  for (auto warnings = all_warnings(f.with.db.read()); auto& one : warnings)
    one.record.read([&](auto w) { counted[text(w.getEntityUrl())] = w.getCount(); });
  CHECK(counted == raised);
}

TEST_CASE("a damaged warning does not stop the store") {
  family f;
  auto key = std::string{warnings::actor_stalled.type} + "//1.0/damaged";
  post(f.real_store, propose{batch{{}, {{table::warnings, key, std::string(16, '\xff')}}}});
  f.d.run();
  raise_warning(f.with, warnings::actor_stalled, "", "/1.0/damaged", "late");
  raise_warning(f.with, warnings::actor_stalled, "", "/1.0/sound", "late");
  f.d.run();
  CHECK(has_open_warning(f.with.db.read(), own_location(f.with.db.read()), warnings::actor_stalled, "/1.0/sound"));
}

TEST_CASE("a trace shows an unknown enum value as its number") {
  envelope<schema::CreateInstance> request;
  request.body =
      message<schema::CreateInstance>::make([](auto post) { post.setType(static_cast<schema::InstanceType>(7)); });
  CHECK(redacted_json(*letter{request}.content()) == R"({"type":7})");
}

TEST_CASE("a batch passes through a mailbox unchanged") {
  auto size = GENERATE(size_t{0}, size_t{1}, size_t{100'000});
  batch sent{{{table::config, std::string{"a\0b", 3}, std::nullopt}, {table::meta, "c", ""}},
             {{table::profiles, "d", std::string(size, '\0')}, erase(table::networks, "e")},
             {restart_event("f", "g")},
             {{table::projects, "h", "i"}}};
  auto got = decode(*propose{sent});
  auto same = [](auto& a, auto& b) { return a.where == b.where && a.key == b.key && a.value == b.value; };
  CHECK(std::ranges::equal(got.conditions, sent.conditions, same));
  CHECK(std::ranges::equal(got.writes, sent.writes, same));
  CHECK(got.events.at(0).bytes() == sent.events[0].bytes());
  CHECK(std::tie(got.renames.at(0).where, got.renames[0].from, got.renames[0].to) ==
        std::tuple{table::projects, "h", "i"});
}

TEST_CASE("a message that outgrows its first segment stays readable") {
  std::string large(50'000, 'x');
  step_act act{"op", internal_header(), {"kind", {{"a", large}, {"b", large + 'y'}}}};
  CHECK(act.arg("b") == large + 'y');
  CHECK(act.step().args.at("a") == large);
}

TEST_CASE("new kinds of steps have a schema for their arguments") {
  // Do not raise this number. Lower it when an older kind gets a schema.
  CHECK(std::ranges::count(step_kinds(), uint64_t{0}, &step_kind::arguments) == 32);
  auto step = typed_step<mail::NetworkStep>("network.apply", [](auto args) { args.setNetwork("br0"); });
  CHECK(step.args == config_map{{"network", "br0"}, {"project", "default"}, {"type", "bridge"}});
  CHECK(view(arguments_of<mail::NetworkStep>({"network.apply", {{"network", "old"}}})->getType()) == "bridge");
}

TEST_CASE("a slow reader of a trace learns how many messages it has missed") {
  message_trace trace;
  CHECK_FALSE(trace.is_on());
  auto reader = trace.open("");
  traced_message one{.to = "a", .to_entity = "", .content = ping{}};
  for (int i = 0; i < 4100; ++i) trace.add(one);
  message_trace::messages got;
  auto take = [&](message_trace::messages found) { got = std::move(found); };
  reader->next(take);
  CHECK(got.size() == 4096);
  reader->next(take);
  trace.add(one);
  CHECK(got.at(0).read([](auto m) {
    return std::pair{text(m.getMessage()), m.getDropped()};
  }) == std::pair<std::string, uint64_t>{"ping", 4});
  reader = nullptr;
  trace.add(one);
  CHECK_FALSE(trace.is_on());
}
