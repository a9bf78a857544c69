#include "cli/resources/standard_commands.hpp"
#include "cli/usage/help_text.hpp"

#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

#include <algorithm>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

constexpr resource_kind relay_row{.type = "network_relay",
                                  .title = "Network relay",
                                  .url = "/1.0/networks/{name}/relays/{relay}",
                                  .table = "relays",
                                  .parent = "network",
                                  .command = "network relay",
                                  .name_field = "listen_address",
                                  .fields = "config description ports mode",
                                  .columns = "listen_address description ports tags used_by"};
constexpr const resource_kind* relay_kinds[] = {&relay_row};

const json stored_relay{{"listen_address", "fd00::1"},
                        {"description", "web"},
                        {"config", json::object()},
                        {"mode", "nat"},
                        {"ports", json::array({{{"listen_port", "80"}}})},
                        {"tags", {"a"}},
                        {"used_by", {"x", "y"}}};

/// Runs the commands of `relay_row` against a server that has one relay.
struct relay_commands {
  std::vector<command> rows = with_standard_commands({}, relay_kinds);
  configured conf{""};
  fake_server daemon{[](const seen_request& r) {
    return sync(r.target.ends_with("recursion=1") ? json::array({stored_relay}) : stored_relay);
  }};

  const command& row(const std::string& verb) const {
    auto at = std::ranges::find(rows, "network relay " + verb, &command::name);
    REQUIRE(at != rows.end());
    return *at;
  }

  /// Returns the output, or else the error.
  std::string run(const std::string& verb, std::map<std::string, std::string, std::less<>> values = {},
                  std::vector<std::string> words = {}, const std::string& input = "") {
    values.insert({{"NETWORK", "local:br0"}, {"NAME", "fd00::1"}});
    invocation call{
        .dir = daemon.dir(), .dir_is_named = true, .values = values, .words = words, .kind = row(verb).kind};
    std::istringstream in{input};
    std::ostringstream out;
    auto *before_in = std::cin.rdbuf(in.rdbuf()), *before_out = std::cout.rdbuf(out.rdbuf());
    auto done = row(verb).run(call);
    std::cin.rdbuf(before_in);
    std::cout.rdbuf(before_out);
    return done ? out.str() : done.error().message;
  }

  std::string last_request() const { return daemon.seen().back().method + " " + daemon.seen().back().target; }
  json last_body() const { return json::parse(daemon.seen().back().body); }
};

} // namespace

TEST_CASE("a nested kind takes its ancestors' names first", "[cli][standard]") {
  relay_commands relay;
  CHECK(relay.rows.size() == 8); // it is not renamable
  CHECK(usage_line(relay.row("list")) == "troupe network relay list [OPTIONS] NETWORK");
  CHECK(usage_line(relay.row("get")) == "troupe network relay get [OPTIONS] NETWORK NAME KEY");
  CHECK(std::string{relay.row("create").summary} == "Create a network relay");

  CHECK(relay.run("list", {{"--format", "csv"}}) == "fd00::1,web,1,a,2\n");
  CHECK(relay.last_request() == "GET /1.0/networks/br0/relays?project=default&recursion=1");
  CHECK(relay.run("list", {{"--format", "csv"}, {"--columns", "ul"}}) == "2,fd00::1\n");
  CHECK(relay.run("show", {{"--target", "m2"}}).find("description: web") != std::string::npos);
  CHECK(relay.last_request() == "GET /1.0/networks/br0/relays/fd00%3A%3A1?project=default&target=m2");
  CHECK(relay.run("show", {{"NETWORK", "local:"}}) == "The name of the network is missing");

  CHECK(relay.run("create", {{"--description", "new"}}, {"user.a=1"}).empty());
  CHECK(relay.last_request() == "POST /1.0/networks/br0/relays?project=default");
  CHECK(relay.last_body() ==
        json{{"listen_address", "fd00::1"}, {"description", "new"}, {"config", {{"user.a", "1"}}}});

  CHECK(relay.run("delete", {}, {"10.0.0.1", "10.0.0.2"}).empty());
  CHECK(relay.last_request() == "DELETE /1.0/networks/br0/relays/10.0.0.2?project=default");
}

TEST_CASE("standard commands change only the row's fields", "[cli][standard]") {
  relay_commands relay;
  CHECK(relay.run("set", {}, {"user.a=1"}).empty());
  CHECK(relay.last_body() ==
        json{{"config", {{"user.a", "1"}}}, {"description", "web"}, {"mode", "nat"}, {"ports", stored_relay["ports"]}});
  CHECK(relay.run("set", {{"--property", "true"}}, {"mode=proxy"}).empty());
  CHECK(relay.last_body()["mode"] == "proxy");
  CHECK(relay.run("set", {{"--property", "true"}}, {"ports=1"}).ends_with("the properties are description, mode"));

  CHECK(relay.run("edit", {}, {}, "used_by: []\nports:\n- {listen_port: 443, backends: [a]}\n").empty());
  CHECK(relay.last_body() == json::parse(R"({"ports": [{"listen_port": "443", "backends": ["a"]}]})"));
  CHECK(relay.run("edit", {}, {}, "ports: &a [*a]\n").ends_with("is nested too deeply"));
}

TEST_CASE("a hand-written command replaces the standard one", "[cli][standard]") {
  const command written[] = {{"network relay list", "Its own", {}, nullptr},
                             {"network relay test", "Another", {}, nullptr}};
  auto rows = with_standard_commands(written, relay_kinds);
  REQUIRE(rows.size() == 9);
  CHECK(std::string{rows.front().summary} == "Its own");
  CHECK(std::string{rows.back().summary} == "Another");
}

TEST_CASE("only networks and storage pools have member-specific keys", "[cli][standard]") {
  for (std::string group : {"network", "storage", "profile", "project"})
    CHECK((run_troupe({group, "set", "--help"}).out.find("--target") != std::string::npos) ==
          (group == "network" || group == "storage"));
}

TEST_CASE("the name of a group or sink may contain a colon", "[cli][standard]") {
  fake_server daemon{[](const seen_request&) { return sync(nullptr); }};
  CHECK(run_troupe({"--dir", daemon.dir(), "auth", "group", "delete", "a:b"}).code == 0);
  CHECK(run_troupe({"--dir", daemon.dir(), "sink", "delete", "a:b"}).code == 0);
  CHECK(daemon.seen().at(0).target.starts_with("/1.0/auth/groups/a%3Ab"));
  CHECK(daemon.seen().at(1).target.starts_with("/1.0/sinks/a%3Ab"));
}
