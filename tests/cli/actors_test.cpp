#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

#include "tests/support/catch.hpp"

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

json actor_entry(const char* id, const char* parent, const char* waiting_for = "") {
  return {{"id", id},      {"parent", parent},          {"mailbox", 1}, {"handled", 12}, {"busy_ns", 2'500'000'000},
          {"restarts", 0}, {"waiting_for", waiting_for}};
}

/// The response to a websocket handshake, followed by a text frame for each message.
std::string websocket_with(const std::vector<json>& messages) {
  std::string out = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n";
  for (auto& message : messages) {
    auto text = message.dump();
    REQUIRE(text.size() > 125); // or the length would have a shorter form
    out += {'\x81', '\x7e', static_cast<char>(text.size() >> 8), static_cast<char>(text.size() & 255)};
    out += text;
  }
  return out;
}

std::vector<std::string> output_lines(const program_end& ended) {
  std::vector<std::string> out;
  std::istringstream in{ended.out};
  for (std::string line; std::getline(in, line);) out.push_back(line);
  return out;
}

} // namespace

TEST_CASE("actors are shown below their supervisors", "[cli][actors]") {
  configured conf{""};
  json actors{actor_entry("root", ""), actor_entry("instances", "root"), actor_entry("pools", "root"),
              actor_entry("instance/default/c1", "instances", "pool/default")};
  fake_server daemon{[&](const seen_request&) { return sync(actors); }};
  auto show = [&](const char* format) {
    return run_troupe({"--dir", daemon.dir(), "actors", "--target", "m2", "-f", format});
  };

  auto lines = output_lines(show("compact"));
  CHECK(daemon.seen().back().target == "/1.0/actors?project=default&target=m2");
  REQUIRE(lines.size() == 5);
  CHECK_THAT(lines[0], Catch::Matchers::Matches(" *ACTOR +MAILBOX +HANDLED +BUSY +RESTARTS +WAITING FOR *"));
  auto margin = lines[1].find("root");
  CHECK(lines[2].find("instances") == margin + 2);
  CHECK(lines[3].find("instance/default/c1") == margin + 4);
  CHECK(lines[4].find("pools") == margin + 2);
  CHECK(output_lines(show("csv")).back() == "instance/default/c1,1,12,2.500s,0,pool/default");
  CHECK(json::parse(show("json").out) == actors);
}

TEST_CASE("a trace prints one line for each message", "[cli][actors]") {
  configured conf{""};
  json request{{"time", "2026-01-02T03:04:05.5Z"},
               {"from", "rest"},
               {"to", "instance/default/c1"},
               {"kind", "request"},
               {"message", "ChangeInstanceState"},
               {"wait_ns", 42'000},
               {"handling_ns", 3'000'000},
               {"body", {{"action", "stop"}}},
               {"error", ""},
               {"dropped", 0}};
  auto response = request;
  response.update({{"from", request["to"]},
                   {"to", "rest"},
                   {"kind", "reply"},
                   {"body", nullptr},
                   {"error", "not_found"},
                   {"dropped", 7}});
  auto stream = websocket_with({request, response});
  fake_server daemon{[&](const seen_request&) { return stream; }};
  auto trace = [&](std::vector<std::string> words) {
    words.insert(words.begin(), {"--dir", daemon.dir(), "trace"});
    return output_lines(run_troupe(words));
  };

  auto lines = trace({"c1"});
  CHECK(daemon.seen().back().target == "/1.0/actors/trace?project=default&resource=instance%2Fdefault%2Fc1");
  REQUIRE(lines.size() == 3);
  CHECK_THAT(
      lines[0],
      Catch::Matchers::Matches(
          R"(\d\d:\d\d:05\.500  rest +-> instance/default/c1 +ChangeInstanceState +wait +0\.042ms  handling +3\.000ms)"));
  CHECK(lines[1] == "-- messages dropped because this client was too slow: 7");
  CHECK_THAT(lines[2], has_text("(reply)") && Catch::Matchers::EndsWith("error: not_found"));
  CHECK(lines[0].find("wait") == lines[2].find("wait"));

  CHECK(trace({"network/br0", "--body"}).at(1) == R"(    {"action":"stop"})");
  CHECK(daemon.seen().back().target.ends_with("resource=network%2Fdefault%2Fbr0"));
  CHECK(trace({"-f", "json", "--target", "m2"}) == std::vector{request.dump(), response.dump()});
  CHECK(daemon.seen().back().target == "/1.0/actors/trace?project=default&target=m2");
}

TEST_CASE("a refused trace reports the server's reason", "[cli][actors]") {
  configured conf{""};
  fake_server daemon{[](const seen_request&) { return refused(403, "Forbidden"); }};
  auto ended = run_troupe({"--dir", daemon.dir(), "trace"});
  CHECK(ended.code == 1);
  CHECK(ended.err == "Error: Forbidden\n");
}
