#include "cli/base/interrupt.hpp"
#include "cli/tasks/task.hpp"

#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

/// This host and `office`, each with an instance "web".
struct two_servers {
  json web{{"name", "web"}, {"status", "Stopped"}, {"config", json::object()}, {"expanded_devices", json::object()}};
  fake_server::answerer answer = [this](const seen_request& r) { return sync(r.method == "GET" ? web : json{}); };
  fake_server here{answer}, office{answer};
  configured conf{"remotes:\n  office:\n    addr: unix://" + office.dir() + "/unix.socket\n"};

  program_end troupe(std::vector<std::string> words) {
    words.insert(words.begin(), {"--dir", here.dir()});
    return run_troupe(words);
  }
};

} // namespace

TEST_CASE("a move without a target stays on the source's server", "[cli][move]") {
  two_servers both;
  REQUIRE(both.troupe({"move", "office:web", "--storage", "fast"}).code == 0);
  CHECK(both.here.seen().empty());
  auto seen = both.office.seen();
  REQUIRE(seen.size() == 2); // the first one asks whether it can move live
  CHECK(json::parse(seen[1].body)["pool"] == "fast");
  REQUIRE(both.troupe({"move", "office:web", "--target-project", "p"}).code == 0);
  CHECK(both.here.seen().empty());
  CHECK(json::parse(both.office.seen().at(2).body)["project"] == "p");
}

TEST_CASE("what would leave two instances is refused before anything is copied", "[cli][move]") {
  two_servers both;
  SECTION("running") { both.web["status"] = "Running"; }
  SECTION("protected") { both.web["expanded_config"] = {{"security.protection.delete", "true"}}; }
  CHECK(both.troupe({"move", "web", "office:"}).code == 1);
  CHECK(both.office.seen().empty());
  for (auto& each : both.here.seen()) CHECK(each.method == "GET");
}

TEST_CASE("options and targets that a move would pass over are refused", "[cli][move]") {
  two_servers both;
  for (auto& words : std::vector<std::vector<std::string>>{{"web", "web2", "-c", "user.a=b"},
                                                           {"web", "web2", "-d", "root,size=1GiB"},
                                                           {"web", "web2", "-p", "default"},
                                                           {"web", "web2", "--no-profiles"},
                                                           {"web/snap0", "office:"},
                                                           {"web/snap0", "office:web"},
                                                           {"web/snap0", "web/snap1", "--storage", "fast"}}) {
    CAPTURE(words);
    words.insert(words.begin(), "move");
    CHECK(both.troupe(words).code == 2);
  }
  CHECK(both.here.seen().empty());
  CHECK(both.office.seen().empty());
  CHECK(both.troupe({"move", "web/snap0", "web/snap1"}).code == 0);
}

TEST_CASE("who is interrupted hears what is known of the operation, and may end at once", "[cli][task]") {
  std::string answer, said;
  fake_server fake{[&](const seen_request& r) {
    return r.method == "POST" ? reply(202, {{"type", "async"}, {"operation", "/1.0/operations/1"}, {"metadata", {}}})
                              : answer;
  }};
  SECTION("no answer") { said = "unknown whether"; }
  SECTION("gone") { answer = refused(404, "no"), said = "had already finished"; }
  SECTION("continues on the server") { answer = sync({{"status_code", 103}}), said = "continues on the server"; }
  remote on{server{fake.dir()}, "default"};
  interrupt stop;
  auto begun = task::begin(on, stop, "Working", "POST", "/1.0/x", {{"a", 1}});
  REQUIRE(begun);
  ::raise(SIGINT);
  auto done = begun->finish();
  REQUIRE_FALSE(done);
  CHECK(done.error().code == fault::cancelled);
  CHECK_THAT(done.error().message, has_text(said));
  CHECK_FALSE(stop.check()); // others that wait by it are interrupted, too
  sigset_t blocked;
  sigprocmask(SIG_BLOCK, nullptr, &blocked);
  CHECK(sigismember(&blocked, SIGINT) == 0);
}
