#include "actors/operations/job_kinds.hpp"
#include "actors/operations/job_set.hpp"
#include "actors/operations/summed_progress.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "tests/actors/saga_stage.hpp"

#include <nlohmann/json.hpp>

using namespace troupe;
using namespace std::chrono_literals;

namespace {

using job_state = schema::Operation::State;

/// An actor with jobs, beside the real OPERATIONS actor.
struct job_stage : stage {
  std::shared_ptr<job_set> jobs;
  int resumptions = 0;

  job_stage() { start_runner(); }

  void start_runner() {
    enter(role::backups, d.system.spawn([this](caf::event_based_actor* self) -> caf::behavior {
      jobs = job_set::make(self, with, role::backups, [this](job_context& job) {
        ++resumptions;
        return job.is_cancelled() ? job_cancelled() : outcome<void>{};
      });
      return jobs->messages();
    }));
    d.run();
  }

  void kill_runner() {
    caf::anon_send_exit(with.find(role::backups), caf::exit_reason::kill);
    d.run();
  }

  operation_record begin_job(const job_body& body) {
    outcome<operation_record> begun = never;
    post(with.find(role::backups), resume{[&] {
           jobs->begin({.kind = "backup_job.run", .head = internal_header()}, body,
                       [&](auto& record) { begun = record; });
         }});
    d.run();
    REQUIRE(begun);
    return *begun;
  }

  /// Its step hangs while `hanging` says so.
  outcome<void> run_child(job_context& job) {
    auto child = make({"volume.copy"});
    child.head = job.head;
    return job.run(role::operations, begin_saga{child}, on_cancel::cancel);
  }

  nlohmann::json shown(const operation_record& job) {
    auto record = now(job);
    return nlohmann::json::parse(operation_json(with_summed_progress(record, db->read())));
  }
};

} // namespace

TEST_CASE("a job counts its tasks, and sums up the bytes of its children") {
  job_stage s;
  s.hanging = "do volume.copy";
  auto job = s.begin_job([&](job_context& it) {
    job_task copy{[&] { static_cast<void>(s.run_child(it)); }};
    return it.step({"store", "Store"}, [&] { return it.for_each("backups", {{[] {}}, copy, copy, copy}, 2); });
  });
  REQUIRE(s.hung.size() == 2);
  for (auto& [id, phase] : s.rows(table::journal))
    if (id != id_of(job)) post(s.with.find(role::operations), operation_progress{id, "", "", "bytes", 100, 400});
  s.d.run();
  s.d.advance(1s);
  auto progress = s.shown(job)["progress"];
  CHECK(std::tuple{progress["unit"].get<std::string>(), progress["done"].get<int>(), progress["total"].get<int>()} ==
        std::tuple{std::string{"backups"}, 1, 4});
  CHECK(progress["bytes"] == 200);
  CHECK(progress.contains("seconds_left"));
  s.let_hung_succeed(role::pools);
  CHECK(s.end_of(job) == job_state::SUCCEEDED);
  CHECK(!s.shown(job).contains("progress"));
}

TEST_CASE("a cancelled job cancels its child, and begins no other") {
  job_stage s;
  s.hanging = "do volume.copy";
  auto job = s.begin_job([&](job_context& it) {
    job_task copy{[&] { static_cast<void>(s.run_child(it)); }};
    return it.for_each("backups", {copy, copy});
  });
  REQUIRE(s.cancel(job));
  CHECK(s.history ==
        std::vector<std::string>{"do volume.copy", "interrupt volume.copy", "undo volume.copy", "failed: Interrupted"});
  CHECK(s.end_of(job) == job_state::CANCELLED);
  CHECK(s.shown(job)["failure"]["retryable"] == false);
}

TEST_CASE("the failure of a job has its code, and says whether a retry can help") {
  job_stage s;
  auto code = GENERATE(fault::busy, fault::unavailable, fault::invalid);
  auto failure = s.shown(s.begin_job([&](job_context&) { return fail(code, "No"); }))["failure"];
  CHECK(failure["code"] == std::string{to_string(code)});
  CHECK(failure["retryable"] == (code != fault::invalid));
}

TEST_CASE("a job is resumed once, with a cancellation that came while its actor was down") {
  job_stage s;
  auto job = s.begin_job([](job_context& it) { return it.delay(1h); });
  s.kill_runner();
  bool cancels = GENERATE(false, true);
  if (cancels) REQUIRE(s.cancel(job));
  s.start_runner();
  CHECK(s.resumptions == 1);
  CHECK(s.end_of(job) == (cancels ? job_state::CANCELLED : job_state::SUCCEEDED));
}

TEST_CASE("a resumed job waits for the blocking work of its predecessor") {
  job_stage s;
  barrier work;
  work.close();
  bool was_stopped = false, went_on = false;
  auto job = s.begin_job([&](job_context& it) {
    auto done = it.blocking([&] {
      work.pass();
      was_stopped = it.is_cancelled();
      return outcome<void>{};
    });
    went_on = true;
    return done;
  });
  deliver_until(s.d, [&] { return work.somebody_waits(); });
  s.kill_runner();
  s.start_runner();
  CHECK(s.resumptions == 0);
  work.open();
  deliver_until(s.d, [&] { return s.end_of(job) == job_state::SUCCEEDED; });
  CHECK(was_stopped);
  CHECK(!went_on);
}

TEST_CASE("a job that ends while the OPERATIONS actor is down keeps its result") {
  job_stage s;
  auto job = s.begin_job([](job_context& it) { return it.delay(1s); });
  caf::anon_send_exit(s.with.find(role::operations), caf::exit_reason::kill);
  s.d.run();
  s.d.advance(2s);
  s.open_operations();
  CHECK(s.end_of(job) == job_state::SUCCEEDED);
  CHECK(s.resumptions == 0);
}

TEST_CASE("the manual has each kind of job, and says which can be cancelled") {
  auto page = read_whole_file(TROUPE_SOURCE "/docs/reference/operations.md").value();
  for (auto& job : job_kinds()) {
    INFO(job.kind);
    auto row = page.find("\n| `" + std::string{job.kind} + "` |");
    REQUIRE(row != page.npos);
    auto cells = split(std::string_view{page}.substr(row), '|');
    CHECK((cells.at(4) == " no ") == (job.cancel_effect == schema::CancelEffect::NO));
    CHECK(!saga_kinds().contains(job.kind));
  }
}
