#include "cli/cluster/member_address.hpp"
#include "runtime/base/encoding.hpp"

#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

#include <map>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

/// A daemon that answers from a table of paths, and agrees to all changes.
struct fake_member {
  std::map<std::string, json> answers{{"/1.0", json::object()}};
  configured conf{""};
  fake_server daemon{[this](const seen_request& r) {
    auto at = answers.find(r.target.substr(0, r.target.find('?')));
    return at != answers.end() ? sync(at->second) : r.method == "GET" ? refused(404, "Not found") : sync(nullptr);
  }};

  program_end troupe(std::vector<std::string> words, const std::string& typed = "") {
    words.insert(words.begin(), {"--dir", daemon.dir()});
    std::istringstream in{typed};
    auto* before = std::cin.rdbuf(in.rdbuf());
    auto ended = run_troupe(words);
    std::cin.rdbuf(before);
    return ended;
  }

  std::vector<std::string> changes() const {
    std::vector<std::string> out;
    for (auto& each : daemon.seen())
      if (each.method != "GET") out.push_back(each.method + " " + each.target);
    return out;
  }

  json last_body() const {
    auto seen = daemon.seen();
    std::erase_if(seen, [](auto& one) { return one.method == "GET"; });
    return json::parse(seen.back().body);
  }
};

std::string token_with(const char* name_key) {
  return to_base64(
      json{{name_key, "m2"}, {"secret", "s"}, {"fingerprint", "f"}, {"addresses", {"127.0.0.1:1"}}}.dump());
}

} // namespace

TEST_CASE("a member's address is the typed one, the configured one, or that of the route", "[cli][cluster]") {
  struct row {
    const char *typed, *for_members, *for_clients, *chosen;
  };
  auto one = GENERATE(row{"fd00::1", "", "", "[fd00::1]:8443"}, row{"10.0.0.1:7", "10.0.0.2:8", "", "10.0.0.1:7"},
                      row{"", "10.0.0.2:8", "10.0.0.3:9", "10.0.0.2:8"}, row{"", "", "10.0.0.3", "10.0.0.3:8443"},
                      row{"", "", "[::]:9", "127.0.0.1:9"}, row{"0.0.0.0", "", "", "refused"},
                      row{"10.0.0.1:x", "", "", "refused"});
  fake_member member;
  member.answers["/1.0"]["config"] = {{"cluster.https_address", one.for_members},
                                      {"core.https_address", one.for_clients}};
  CHECK(member_address(server{member.daemon.dir()}, one.typed, {"127.0.0.1:1"}).value_or("refused") == one.chosen);
}

TEST_CASE("a join sends the member's own keys, and nothing if its input is wrong", "[cli][cluster]") {
  fake_member member;
  auto token = token_with("server_name");
  CHECK_THAT(member.troupe({"cluster", "join", token_with("client_name")}).err, has_text("a client token"));
  CHECK(member.troupe({"cluster", "join", "-"}).code == 1);
  CHECK(member.troupe({"cluster", "join"}).code == 2);
  CHECK(member.troupe({"cluster", "join", token, "--storage", "source=/a,b"}).code == 2);
  CHECK(member.changes().empty());
  REQUIRE(member.troupe({"cluster", "join", "-", "--storage", "fast,source=/a=b"}, token + "\n").code == 0);
  CHECK(member.last_body()["cluster_token"] == token);
  CHECK(member.last_body()["member_config"] ==
        R"([{"entity":"storage-pool","name":"fast","key":"source","value":"/a=b"}])"_json);
}

TEST_CASE("what cannot be undone needs a yes", "[cli][cluster]") {
  fake_member member;
  member.answers["/1.0/cluster/members/m2"] = json::object();
  member.answers["/internal/cluster/recover"] = R"({"reachable":["m1"],"lost":["m2","m3"]})"_json;
  std::string typed = GENERATE("", "\n", "no\n", "yes\n");
  bool agreed = typed == "yes\n";
  CHECK(member.troupe({"cluster", "remove", "--force", "m2"}, typed).code == (agreed ? 0 : 1));
  CHECK(member.changes().size() == (agreed ? 1 : 0));
  CHECK_THAT(member.troupe({"cluster", "recover"}, typed).out, has_text("m2, m3"));
  CHECK(member.last_body() == (agreed ? R"({"confirm":true,"lost":["m2","m3"]})"_json : R"({"confirm":false})"_json));
}

TEST_CASE("only a machine that can keep its state moves live", "[cli][cluster]") {
  fake_member member;
  auto& web = member.answers["/1.0/instances/web"];
  web = R"({"type":"virtual-machine","status":"Running","expanded_config":{"migration.stateful":"true"}})"_json;
  std::vector<std::string> words{"move", "web", "--target", "@fast"};
  bool live = false;
  SECTION("such a machine") { live = true; }
  SECTION("a paused one") {
    web["status"] = "Frozen";
    live = true;
  }
  SECTION("a container") { web["type"] = "container"; }
  SECTION("another machine") { web.erase("expanded_config"); }
  SECTION("--stateless") { words.emplace_back("--stateless"); }
  REQUIRE(member.troupe(words).code == 0);
  CHECK(member.daemon.seen().front().target == "/1.0/instances/web?project=default");
  CHECK(member.changes().at(0) == "POST /1.0/instances/web?project=default&target=%40fast");
  CHECK(member.last_body()["live"] == live);
}

TEST_CASE("locations are shown in a cluster only", "[cli][cluster]") {
  fake_member member;
  bool clustered = GENERATE(true, false);
  json web{{"name", "web"}, {"location", clustered ? "m2" : "none"}};
  member.answers["/1.0/cluster"] = {{"enabled", clustered}};
  member.answers["/1.0/instances/web"] = web;
  member.answers["/1.0/instances"] = GENERATE(true, false) ? json::array({web}) : json::array();
  CHECK((member.troupe({"list"}).out.find("LOCATION") != std::string::npos) == clustered);
  CHECK((member.troupe({"info", "web"}).out.find("Location") != std::string::npos) == clustered);
}

TEST_CASE("a first member makes its pools before the cluster, a joining one makes none", "[cli][cluster]") {
  fake_member member;
  std::string preseed =
      "storage_pools: [{name: p, driver: dir}]\ncluster:\n  enabled: true\n  server_address: 10.0.0.1\n";
  std::vector<std::string> wanted{"PUT /1.0/cluster"};
  SECTION("first") { wanted.insert(wanted.begin(), "POST /1.0/storage-pools"); }
  SECTION("joining") { preseed += "  cluster_token: " + token_with("server_name"); }
  REQUIRE(member.troupe({"init", "--preseed"}, preseed).code == 0);
  CHECK(member.changes() == wanted);
}
