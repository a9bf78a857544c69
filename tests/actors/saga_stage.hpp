#pragma once

#include "actors/messaging/commit.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/messaging/warning_update.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/records.hpp"
#include "actors/store/store.hpp"
#include "backends/image/image_store.hpp"
#include "runtime/loop.hpp"
#include "tests/actors/fakes.hpp"
#include "tests/support/deterministic_system.hpp"

#include <caf/event_based_actor.hpp>
#include <climits>
#include <deque>
#include <map>
#include <set>

namespace troupe {

using names = std::vector<std::string>;

/// What survives a crash beside the store: what the steps have made. And the power switch: everything that happens
/// passes a point before and after, and from the point on that is chosen nothing happens any more.
struct world {
  std::set<std::string> made;
  int points_left = INT_MAX;
  bool dead = false;

  bool pass() {
    if (!dead && points_left-- == 0) dead = true;
    return !dead;
  }
};

/// The operations actor over a real store, with performers that write down what they are asked.
struct stage {
  std::unique_ptr<folder> own_disk;
  world own_world;
  std::string path;
  world& around;
  names history;
  std::set<std::string> failing; // "do volume.clone", "undo volume.clone"
  std::string hanging;           // the same: never answered
  std::vector<sure_promise> hung;

  spdlog::level::level_enum level = log().level();
  std::unique_ptr<store> db = open_db(path);
  no_driver containers;
  image_store files{path, ""};
  deterministic_system d;
  loop io{"saga-test"};
  blocking_pool blocking{1};
  services with{d.system, io, blocking, *db, containers, containers, files, state_dir{}, "m1", {}};
  caf::actor owner, real_store;
  caf::strong_actor_ptr last_asker; // the operation's actor that asked for the last act
  std::vector<caf::actor> actors;

  bool store_held = false;
  struct proposal {
    propose what;
    sure_promise answer;
  };
  std::deque<proposal> proposals; // while it is held

  stage() : own_disk{std::make_unique<folder>()}, path{own_disk->path}, around{own_world} { set_up(); }
  /// Over a store and a world that were there before.
  stage(std::string where, world& w, std::set<std::string> fails = {})
      : path{std::move(where)}, around{w}, failing{std::move(fails)} {
    set_up();
  }
  stage(const stage&) = delete;

  void set_up() {
    log().set_level(spdlog::level::off); // failures are what is tested
    real_store = d.system.spawn([this](caf::event_based_actor* self) { return store_actor(self, with); });
    actors.push_back(real_store);
    enter(role::store, d.system.spawn([this](caf::event_based_actor* self) { return store_gate(self); }));
    enter(role::events, d.system.spawn([]() -> caf::behavior { return handlers{[](const committed_ptr&) {}}; }));
    for (auto who : {role::pools, role::networks, role::images, role::instances})
      enter(who, d.system.spawn([this](caf::event_based_actor* self) { return performer(self); }));
    owner = d.system.spawn([this]() -> caf::behavior {
      return handlers{[this](const operation_ended& end) {
        history.push_back(end->getSucceeded() ? "succeeded" : "failed: " + text(end->getError()));
      }};
    });
    actors.push_back(owner);
    open_operations();
  }

  ~stage() {
    for (auto& each : actors) caf::anon_send_exit(each, caf::exit_reason::kill);
    d.run();
    hung.clear();
    proposals.clear();
    with.forget_all();
    actors.clear();
    last_asker = nullptr;
    owner = nullptr;
    real_store = nullptr;
    d.run();
    log().set_level(level);
  }

  void enter(role who, const caf::actor& actor) {
    with.enter(who, actor);
    actors.push_back(actor);
  }

  void open_operations() {
    enter(role::operations, d.system.spawn([this](caf::event_based_actor* self) { return operations(self, with); }));
    d.run();
  }

  /// The daemon dies and comes back: nothing but the store is left.
  void crash() {
    caf::anon_send_exit(with.find(role::operations), caf::exit_reason::kill);
    d.run();
    hung.clear();
    hanging.clear();
    d.run();
    history.push_back("crash");
    with.owners = make_saga_owners();
    open_operations();
  }

  void pass_on(caf::event_based_actor* self, const propose& what, const sure_promise& promise) {
    if (!around.pass()) return hung.push_back(promise);
    troupe::ask<void>(self, real_store, what, [this, promise](const outcome<void>& done) {
      if (done && !around.pass()) return hung.push_back(promise);
      answer(promise, done);
    });
  }

  caf::behavior store_gate(caf::event_based_actor* self) {
    return handlers{
        [this, self](const propose& what) -> reply_promise<void> {
          auto answer = promise_of(self);
          if (store_held)
            proposals.push_back({what, answer});
          else
            pass_on(self, what, answer);
          return answer;
        },
        [this, self](const validate_change& what) -> reply_promise<void> {
          reply_promise<void> promise = promise_of(self);
          troupe::ask<void>(self, real_store, what,
                            [promise](const outcome<void>& valid) { troupe::answer(promise, valid); });
          return promise;
        },
        [this, self](const warning_update& update) { send(self, real_store, update); },
        [](const resume& next) { next.run(); },
        // Lets the first proposal that waits go on, or the last.
        [this, self](bool first) {
          auto next = first ? proposals.front() : proposals.back();
          first ? proposals.pop_front() : proposals.pop_back();
          pass_on(self, next.what, next.answer);
        },
    };
  }

  void let_one_proposal_go(bool first = true) {
    REQUIRE_FALSE(proposals.empty());
    post(with.find(role::store), first);
    d.run();
  }
  void let_the_store_go() {
    store_held = false;
    while (!proposals.empty()) let_one_proposal_go();
  }

  template <class Reply>
  answers<Reply> perform(caf::event_based_actor* self, const std::string& act, answers<Reply> good) {
    auto hang = [&] { // made only then: a promise takes the place of the returned reply
      hung.push_back(promise_of(self));
      return hung.back();
    };
    if (!around.pass()) return hang();
    history.push_back(act);
    bool fails = failing.count(act);
    auto space = act.find(' ');
    if (act.starts_with("do "))
      around.made.insert(act.substr(space + 1)); // also when it fails: half of it
    else if (!fails)
      around.made.erase(act.substr(space + 1));
    if (act == hanging || !around.pass()) return hang();
    if (fails) return error{fault::backend_failed, "No " + act};
    return good;
  }

  caf::behavior performer(caf::event_based_actor* self) {
    return handlers{
        [this, self](const step_act& request) {
          last_asker = self->current_sender();
          step_result result;
          result.more.writes.push_back({table::config, request.kind(), request.step().args.at("arg")});
          result.metadata.emplace(request.kind(), "\"" + request.step().args.at("arg") + "\"");
          return perform<step_done>(self, "do " + request.kind(), step_done{result});
        },
        [this, self](const step_undo& request) { return perform<void>(self, "undo " + request.kind(), {}); },
        [this](const step_interrupt& request) {
          history.push_back("interrupt " + request.kind());
          fail_hung({fault::cancelled, "Interrupted"});
        },
        [](const resume& next) { next.run(); },
    };
  }

  /// In a performer's context: what hangs is answered.
  void fail_hung(const error& why) {
    auto all = std::exchange(hung, {});
    for (auto& each : all) each.deliver(why);
  }
  void let_hung_fail(role whose) {
    hanging.clear();
    post(with.find(whose), resume{[this] { fail_hung({fault::backend_failed, "Broken"}); }});
    d.run();
  }
  void let_hung_succeed(role whose) {
    hanging.clear();
    post(with.find(whose), resume{[this] {
           auto all = std::exchange(hung, {});
           for (auto& each : all) each.deliver(step_done{});
         }});
    d.run();
  }

  saga make(names before, names after = {}) {
    saga s;
    s.kind = "profile.update";
    s.description = "A test";
    s.head = std::make_shared<header>();
    s.entity = "test/default/t";
    s.owner = owner;
    for (auto& kind : before) s.before.push_back({kind, {{"arg", kind}}});
    for (auto& kind : after) s.after.push_back({kind, {{"arg", kind}}});
    s.commit.writes.push_back({table::config, "committed", "yes"});
    return s;
  }

  /// Asks the operations actor; `never` if it does not answer now.
  template <class Reply, class Request>
  outcome<Reply> ask(Request request) {
    auto out = std::make_shared<outcome<Reply>>(never);
    auto asker = d.system.spawn([&](caf::event_based_actor* self) {
      troupe::ask<Reply>(self, with.find(role::operations), request, [out](const outcome<Reply>& got) { *out = got; });
    });
    d.run();
    return *out;
  }

  outcome<operation_record> begin(saga what) {
    return ask<operation_record>(begin_saga{std::make_shared<const saga>(std::move(what))});
  }
  operation_record now(const operation_record& accepted) {
    auto found = ask<operation_record>(find_operation{id_of(accepted)});
    REQUIRE(found);
    return *found;
  }
  outcome<void> cancel(const operation_record& accepted) {
    return ask<void>(cancel_operation{id_of(accepted), std::make_shared<header>()});
  }

  operation_record stored(const operation_record& accepted) {
    auto found = load<schema::Operation>(db->read(), table::operations, id_of(accepted));
    REQUIRE(found);
    return *found;
  }
  schema::Operation::State end_of(const operation_record& accepted) {
    return stored(accepted).read([](auto op) { return op.getState(); });
  }
  std::string err_of(const operation_record& accepted) {
    return stored(accepted).read([](auto op) { return text(op.getErr()); });
  }
  names left_behind(const operation_record& accepted) {
    names out;
    stored(accepted).read([&](schema::Operation::Reader op) {
      for (auto step : op.getSteps())
        if (step.getState() == schema::Step::State::LEFT)
          out.push_back(text(step.getKind()) + ": " + text(step.getProblem()));
    });
    return out;
  }
  std::map<std::string, std::string> rows(table where) {
    std::map<std::string, std::string> found;
    db->read().scan(where, "", [&](auto key, auto value) { return found.emplace(key, value), true; });
    return found;
  }
  bool committed_now() { return rows(table::config).count("committed"); }
};

} // namespace troupe
