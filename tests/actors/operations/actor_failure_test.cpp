// The actor of an operation, or its parent, fails while the daemon keeps running.
#include "actors/messaging/actor_directory.hpp"
#include "tests/actors/saga_stage.hpp"

using namespace troupe;
using state = schema::Operation::State;

TEST_CASE("A commit that reaches the store before the recovery's mark is completed, not undone") {
  stage s;
  s.hanging = "do volume.clone";
  auto accepted = s.begin(s.make({"volume.clone"}, {"network.apply"}));
  REQUIRE(accepted);
  s.store_held = true;
  s.let_hung_succeed(role::pools); // the commit is on its way
  REQUIRE(s.proposals.size() == 1);
  s.crash(); // the operations actor only
  REQUIRE(s.proposals.size() == 2);
  s.let_the_store_go();
  CHECK(s.committed_now());
  CHECK(s.end_of(*accepted) == state::SUCCEEDED);
  CHECK(s.history == names{"do volume.clone", "crash", "do network.apply"});
  CHECK(s.rows(table::journal).empty());
}

TEST_CASE("A commit that reaches the store behind the recovery's mark is refused") {
  stage s;
  s.hanging = "do volume.clone";
  auto accepted = s.begin(s.make({"volume.clone"}, {"network.apply"}));
  REQUIRE(accepted);
  s.store_held = true;
  s.let_hung_succeed(role::pools);
  s.crash();
  REQUIRE(s.proposals.size() == 2);
  s.let_one_proposal_go(false); // the mark overtakes the commit
  s.let_the_store_go();
  CHECK_FALSE(s.committed_now());
  CHECK(s.end_of(*accepted) == state::ROLLED_BACK);
  CHECK(s.history == names{"do volume.clone", "crash", "undo volume.clone"});
  CHECK(s.rows(table::journal).empty());
}

TEST_CASE("Progress from before a failure does not overwrite the result of the recovery") {
  stage s;
  s.hanging = "do volume.clone";
  auto accepted = s.begin(s.make({"volume.clone"}));
  REQUIRE(accepted);
  s.store_held = true;
  s.d.advance(std::chrono::seconds{1});
  REQUIRE(s.proposals.size() == 1);
  s.crash();
  while (s.proposals.size() > 1) s.let_one_proposal_go(false);
  REQUIRE(s.rows(table::journal).empty());
  s.let_the_store_go();
  CHECK(s.end_of(*accepted) == state::ROLLED_BACK);
}

TEST_CASE("A rollback whose mark reaches the store before the recovery's is completed") {
  stage s;
  s.hanging = "do pool.create";
  auto accepted = s.begin(s.make({"pool.create"}));
  REQUIRE(accepted);
  s.store_held = true;
  s.let_hung_fail(role::pools);
  s.crash();
  REQUIRE(s.proposals.size() == 2);
  s.let_the_store_go();
  CHECK(s.end_of(*accepted) == state::ROLLED_BACK);
  CHECK(s.around.made.empty());
  CHECK(s.rows(table::journal).empty());
}

TEST_CASE("An operation's actor that fails is replaced by one that finishes what it had begun") {
  stage s;
  s.hanging = "do volume.clone";
  auto accepted = s.begin(s.make({"pool.create", "volume.clone"}));
  REQUIRE(accepted);
  caf::anon_send_exit(caf::actor_cast<caf::actor>(s.last_asker), caf::exit_reason::kill);
  s.d.run();
  CHECK(s.end_of(*accepted) == state::ROLLED_BACK);
  CHECK(s.around.made.empty());
  CHECK(s.rows(table::journal).empty());
}

TEST_CASE("A recovery whose actor fails is taken up again") {
  stage s;
  s.hanging = "do pool.create";
  auto accepted = s.begin(s.make({"pool.create"}));
  REQUIRE(accepted);
  s.store_held = true;
  s.crash();
  REQUIRE(s.proposals.size() == 1); // its mark
  for (auto& info : s.with.actors->all())
    if (info->id == "operation/" + id_of(*accepted)) caf::anon_send_exit(info->address, caf::exit_reason::kill);
  s.store_held = false;
  s.d.run();
  CHECK(s.end_of(*accepted) == state::ROLLED_BACK);
  CHECK(s.around.made.empty());
}

TEST_CASE("A recovery waits until a full disk takes its mark") {
  stage s;
  s.hanging = "do pool.create";
  auto accepted = s.begin(s.make({"pool.create"}));
  REQUIRE(accepted);
  s.store_held = true;
  s.crash();
  REQUIRE(s.proposals.size() == 1);
  post(s.with.find(role::store), resume{[&] {
         s.proposals.front().answer.deliver(error{fault::backend_failed, "Full"});
       }});
  s.d.run();
  s.proposals.clear();
  s.store_held = false;
  CHECK(s.end_of(*accepted) == state::RUNNING);
  s.d.advance(failed_commit_pause);
  CHECK(s.end_of(*accepted) == state::ROLLED_BACK);
  CHECK(s.around.made.empty());
}

TEST_CASE("The owner hears of the end once, whichever actor fails") {
  bool parent_fails = GENERATE(false, true), has_committed = GENERATE(false, true);
  CAPTURE(parent_fails, has_committed);
  stage s;
  s.hanging = "do pool.create";
  auto accepted = s.begin(s.make({"pool.create"}));
  REQUIRE(accepted);
  if (has_committed) {
    s.around.points_left = 1; // the store makes the commit, and does not answer
    s.let_hung_succeed(role::pools);
    REQUIRE(s.end_of(*accepted) == state::SUCCEEDED);
    s.around = {};
  }
  s.history.clear();
  auto failing = parent_fails ? s.with.find(role::operations) : caf::actor_cast<caf::actor>(s.last_asker);
  caf::anon_send_exit(failing, caf::exit_reason::kill);
  s.d.run();
  if (parent_fails) s.open_operations();
  CHECK(s.history ==
        (has_committed ? names{"succeeded"}
                       : names{"undo pool.create", "failed: The daemon was restarted; the operation was rolled back"}));
}
