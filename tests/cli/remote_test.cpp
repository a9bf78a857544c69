#include "cli/remote/remote.hpp"

#include "cli/remote/configuration.hpp"
#include "cli/remote/join_token.hpp"
#include "cli/usage/parser.hpp"
#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "runtime/base/encoding.hpp"
#include "whole_program.hpp"

#include <sys/stat.h>
#include <thread>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

constexpr const char* written_by_lxc = R"(default-remote: office
remotes:
  images:
    addr: https://images.example.org
    protocol: simplestreams
    public: true
  local:
    addr: unix://
    public: false
  office:
    addr: https://10.0.0.5:8443
    auth_type: tls
    project: web
    protocol: lxd
    public: false
  six:
    addr: https://[fd00::1]:8443
  socket:
    addr: unix:///run/other.socket
aliases:
  ll: list -c ns
)";

invocation here(const std::string& dir, bool named) {
  invocation call;
  call.dir = dir;
  call.dir_is_named = named;
  return call;
}

} // namespace

TEST_CASE("a name says where it is", "[cli][remote]") {
  struct row {
    const char *typed, *remote, *name;
    bool has_remote;
  };
  auto one = GENERATE(
      row{"web", "", "web", false}, row{"office:web", "office", "web", true}, row{"office:", "office", "", true},
      row{"", "", "", false}, row{":", "", "", true}, row{"web/srv/a:b", "", "web/srv/a:b", false},
      row{"office:web/srv/a:b", "office", "web/srv/a:b", true}, row{"images:debian/12", "images", "debian/12", true});
  auto split = split_name(one.typed);
  CHECK(split.remote == one.remote);
  CHECK(split.name == one.name);
  CHECK(split.has_remote == one.has_remote);
}

TEST_CASE("the stock client's configuration is read", "[cli][remote]") {
  configured conf{written_by_lxc};
  auto call = here("/run/troupe", false);
  auto office = find_remote(call, "web");
  REQUIRE(office);
  CHECK(office->on.at.http().where().text() == "https://10.0.0.5:8443");
  CHECK(office->on.url("/1.0/instances", "recursion=1") == "/1.0/instances?project=web&recursion=1");
  CHECK(find_remote(call, "local:web")->on.at.http().where().socket == "/run/troupe/unix.socket");
  CHECK(find_remote(call, "socket:web")->on.at.http().where().socket == "/run/other.socket");
  auto six = find_remote(call, "six:")->on.at.http().where();
  CHECK(six.host == "fd00::1");
  CHECK(six.port == "8443");
  CHECK_FALSE(find_remote(call, "images:debian/12"));
  auto unknown = find_remote(call, "offcie:web");
  REQUIRE_FALSE(unknown);
  CHECK_THAT(unknown.error().message, has_text("offcie"));
  call.values["--project"] = "other";
  CHECK(find_remote(call, "web")->on.project == "other");
}

TEST_CASE("a folder that is named goes before the default remote", "[cli][remote]") {
  configured conf{written_by_lxc};
  auto found = find_remote(here("/run/troupe", true), "web");
  REQUIRE(found);
  CHECK(found->on.at.http().where().socket == "/run/troupe/unix.socket");
  CHECK(find_remote(here("/run/troupe", true), "office:web")->on.name == "office");
}

TEST_CASE("the oldest commands mean this host, whatever the configuration says", "[cli][remote]") {
  configured conf{"remotes: [not a map]\n"};
  for (auto& words : std::vector<std::vector<std::string>>{
           {"monitor"}, {"history", "web"}, {"retention", "show", "web"}, {"config", "trust", "list"}, {"info"}}) {
    CAPTURE(words);
    auto call = parse_line(words).call;
    call.dir = "/run/troupe";
    auto found = find_remote(call, words.back() == "web" ? "web" : "");
    REQUIRE(found);
    CHECK(found->on.at.http().where().socket == "/run/troupe/unix.socket");
    CHECK(found->on.project == "default");
    CHECK_FALSE(find_remote(call, "office:")); // this one has to be looked up
  }
  for (auto& words : std::vector<std::vector<std::string>>{{"start", "web"}, {"info", "web"}})
    CHECK_FALSE(find_remote(parse_line(words).call, "web"));
}

TEST_CASE("a remote's name may have dots where keys have them", "[cli][remote]") {
  fake_server fake{[](const seen_request& r) {
    return sync(r.method == "GET" ? json{{"name", "web"}, {"config", json::object()}} : json{});
  }};
  configured conf{"remotes:\n  10.0.0.5:\n    addr: unix://" + fake.dir() + "/unix.socket\n"};
  CHECK(run_troupe({"config", "set", "10.0.0.5:web", "limits.cpu=2"}).code == 0);
  REQUIRE_FALSE(fake.seen().empty());
  CHECK(fake.seen().back().target.starts_with("/1.0/instances/web"));
  CHECK_THAT(fake.seen().back().body, has_text("limits.cpu"));
}

TEST_CASE("a configuration that cannot be read is not replaced", "[cli][remote]") {
  configured conf{""};
  std::filesystem::remove(conf.folder / "config.yml");
  std::filesystem::create_directory(conf.folder / "config.yml");
  auto done = client_configuration::update([](client_configuration&) { return outcome<void>{}; });
  REQUIRE_FALSE(done);
  CHECK_THAT(done.error().message, has_text("config.yml"));
}

TEST_CASE("changes of the configuration at one moment all count, and its mode stays", "[cli][remote]") {
  configured conf{written_by_lxc};
  auto file = std::string{conf.folder / "config.yml"};
  REQUIRE(::chmod(file.c_str(), 0640) == 0);
  std::vector<std::thread> all;
  all.reserve(8);
  for (int i = 0; i < 8; ++i)
    all.emplace_back([name = "r" + std::to_string(i)] {
      static_cast<void>(client_configuration::update([&](client_configuration& known) {
        known.put({name, "https://a:8443"});
        return outcome<void>{};
      }));
    });
  for (auto& each : all) each.join();
  auto known = client_configuration::load();
  REQUIRE(known);
  for (int i = 0; i < 8; ++i) CHECK(known->find("r" + std::to_string(i)));
  struct stat info {};
  REQUIRE(::stat(file.c_str(), &info) == 0);
  CHECK((info.st_mode & 07777) == 0640);
}

TEST_CASE("odd configurations are read, or named with their line", "[cli][remote]") {
  const std::string marked = std::string{"\xef\xbb\xbf"} + "default-remote: local\r\nremotes:\r\n"; // by Windows
  for (auto& good : {std::string{}, std::string{"# nothing\n"}, std::string{"remotes:\n"}, marked,
                     std::string{"remotes: {a: }\n"}}) {
    CAPTURE(good);
    auto read = client_configuration::read(good, "/c");
    REQUIRE(read);
    CHECK(read->find("local"));
    CHECK(read->default_remote() == "local");
  }
  for (auto* bad : {"- a\n", "remotes: [a]\n", "remotes:\n  a: b\n", "remotes: {\n", "\tremotes:\n"}) {
    CAPTURE(bad);
    auto read = client_configuration::read(bad, "/c");
    REQUIRE_FALSE(read);
    CHECK_THAT(read.error().message, has_text("/c/config.yml"));
  }
  CHECK(client_configuration::read("a: \"\xf6\"\n", "/c")); // Latin-1
}

TEST_CASE("what is not understood stays when the configuration is written", "[cli][remote]") {
  configured conf{written_by_lxc};
  REQUIRE(client_configuration::update([](client_configuration& known) {
    known.put({"new", "https://a:8443", "lxd", "default", "tls", false, false});
    known.set_default("new");
    known.remove("six");
    known.rename("socket", "plug");
    return outcome<void>{};
  }));
  auto again = client_configuration::load();
  REQUIRE(again);
  CHECK(again->default_remote() == "new");
  CHECK(again->find("plug")->address == "unix:///run/other.socket");
  CHECK_FALSE(again->find("six"));
  CHECK(again->find("office")->project == "web");
  CHECK_THAT(again->text(), has_text("ll: list -c ns"));
  CHECK_THAT(again->text(), has_text("public: false")); // a boolean, as Go wants it
}

TEST_CASE("a token of `config trust add` is known from an address", "[cli][remote]") {
  json content{{"client_name", "laptop"}, {"fingerprint", "ab"}, {"addresses", {"10.0.0.5:8443"}}, {"secret", "s"}};
  auto token = read_join_token(to_base64(content.dump()));
  REQUIRE(token);
  CHECK(token->addresses == std::vector<std::string>{"10.0.0.5:8443"});
  for (auto* text : {"", "office", "10.0.0.5", "https://a:8443", "abcd", "e30=", "===="})
    CHECK_FALSE(read_join_token(text));
}
