#include "cli/init/preseed.hpp"
#include "tests/support/catch.hpp"

#include "cli/http/server.hpp"
#include "cli/init/lxd_dump.hpp"
#include "cli/list/output.hpp"
#include "fake_server.hpp"

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

constexpr const char* full = R"(
config:
  images.auto_update_interval: 15
networks:
- name: br9
  type: bridge
  config:
    ipv4.address: auto
    ipv4.nat: true
storage_pools:
- name: p1
  driver: dir
profiles:
- name: default
  devices:
    root: {path: /, pool: p1, type: disk}
cluster: null
)";

void nobody_hears(const std::string&) {}

outcome<json> parse(const std::string& yaml) { return parse_preseed(yaml, nobody_hears); }

} // namespace

TEST_CASE("every value of a preseed is text", "[cli][preseed]") {
  auto setup = parse(full);
  REQUIRE(setup);
  CHECK((*setup)["config"]["images.auto_update_interval"] == "15");
  CHECK((*setup)["networks"][0]["config"]["ipv4.nat"] == "true");
  CHECK((*setup)["profiles"][0]["devices"]["root"]["path"] == "/");
}

TEST_CASE("a preseed with anything unknown is refused and names it", "[cli][preseed]") {
  struct row {
    const char* yaml;
    const char* named;
  };
  auto bad = GENERATE(row{"storage: []", "storage"}, row{"networks:\n- name: a\n  nat: true", "nat"},
                      row{"networks: {}", "networks"}, row{"profiles:\n- description: x", "no name"},
                      row{"config:\n  a: [1]", "a"}, row{"config: {a: 1, a: 2}", "Duplicate key"},
                      row{"storage_volumes:\n- size: v", "storage_volumes"},
                      row{"cluster: {enabled: true, token: t}", "token"},
                      row{"networks:\n- name: a\n  project: p2", "default"}, row{"config: [", "line"},
                      row{"- 1", "map"}, row{"config:\n  a: B\xfcro", "line 2: The text in config.a is not in UTF-8"},
                      row{"storage_pools:\n- name: p\n  config: {source: {x: y}}", "source"});
  CAPTURE(bad.yaml);
  auto setup = parse(bad.yaml);
  REQUIRE_FALSE(setup);
  CHECK_THAT(setup.error().message, has_text(bad.named));
}

TEST_CASE("a preseed may come from Windows, and from newer servers", "[cli][preseed]") {
  const std::string plain =
      "profiles:\n- name: p\n  project: p2\n  description: x\nstorage_volumes: []\ncertificates:\n"
      "cluster:\n  enabled: False\nprojects:\n- name: p2\n";
  std::string dos = "\xef\xbb\xbf", little = "\xff\xfe", big = "\xfe\xff";
  for (char c : plain) {
    c == '\n' ? dos += "\r\n" : dos += c;
    little.append({c, '\0'});
    big.append({'\0', c});
  }
  for (auto& yaml : {plain, dos, little, big}) {
    auto setup = parse(yaml);
    INFO((setup ? "" : setup.error().message));
    REQUIRE(setup);
    CHECK(*setup == json{{"profiles", {{{"name", "p"}, {"project", "p2"}, {"description", "x"}}}},
                         {"projects", {{{"name", "p2"}}}}});
  }
}

TEST_CASE("what is printed as YAML is read back byte for byte", "[cli][preseed]") {
  for (std::string text : {"one\ntwo\n", "one\ntwo", "one\r\ntwo\r\n", "\n\nx\n\n", "  indented\n", "a\tb\n", "\x01",
                           "x: y", "- a", "~", "12", "Büro", "#cloud-config\npackages: [git]\n"}) {
    auto yaml = to_yaml({{"config", {{"user.text", text}, {"user.x", "after"}}}});
    CAPTURE(yaml);
    auto back = parse(yaml);
    REQUIRE(back);
    CHECK((*back)["config"]["user.text"] == text);
    CHECK((*back)["config"]["user.x"] == "after");
  }
}

TEST_CASE("an empty preseed wants nothing", "[cli][preseed]") { CHECK(parse("").value().empty()); }

TEST_CASE("a dump of LXD is made one for this server, and what goes is named", "[cli][preseed]") {
  json setup{
      {"config", {{"core.https_address", ":8443"}, {"core.shutdown_timeout", "5"}, {"core.htps", "x"}}},
      {"storage_pools",
       {{{"name", "a"}, {"config", {{"source", "/snap/lxd/disks/a.img"}, {"size", "5GiB"}, {"volatile.x", "1"}}}},
        {{"name", "b"}, {"config", {{"source", "/dev/sdb"}}}}}}};
  std::string said;
  adapt_lxd_dump(setup, {"core.https_address"}, [&](const std::string& line) { said += line + "\n"; });
  CHECK(setup["config"] == json{{"core.https_address", ":8443"}, {"core.htps", "x"}}); // a typing mistake stays one
  CHECK(setup["storage_pools"][0]["config"] == json{{"size", "5GiB"}});
  CHECK(setup["storage_pools"][1]["config"] == json{{"source", "/dev/sdb"}});
  CHECK_THAT(said, has_text("core.shutdown_timeout") && has_text("/snap/lxd/disks/a.img"));
}

TEST_CASE("a set-up that is as wanted is not touched", "[cli][preseed]") {
  std::map<std::string, json> objects = {{"/1.0", {{"config", json::object()}}}};
  std::vector<std::string> changes;
  fake_server fake{[&](const seen_request& r) {
    auto body = json::parse(r.body, nullptr, false);
    if (r.method == "GET") return objects.contains(r.target) ? sync(objects[r.target]) : refused(404, "not found");
    changes.push_back(r.method + " " + r.target);
    if (r.method == "POST") {
      if (r.target == "/1.0/networks") body["config"]["ipv4.address"] = "10.1.2.1/24"; // the server chose for "auto"
      objects[r.target + "/" + body["name"].get<std::string>()] = body;
    } else {
      objects[r.target].merge_patch(body);
    }
    return sync(json::object());
  }};
  server daemon{fake.dir()};
  auto setup = parse(full).value();
  REQUIRE(apply_setup(daemon, setup, nobody_hears));
  CHECK(changes ==
        std::vector<std::string>{"PATCH /1.0", "POST /1.0/networks", "POST /1.0/storage-pools", "POST /1.0/profiles"});
  changes.clear();
  REQUIRE(apply_setup(daemon, setup, nobody_hears));
  CHECK(changes.empty());
  setup["storage_pools"][0]["driver"] = "btrfs";
  CHECK_FALSE(apply_setup(daemon, setup, nobody_hears));
  setup["storage_pools"][0].erase("driver");
  setup["profiles"][0]["devices"]["eth0"] = {{"type", "nic"}, {"network", "br9"}};
  REQUIRE(apply_setup(daemon, setup, nobody_hears));
  CHECK(changes == std::vector<std::string>{"PUT /1.0/profiles/default"});
  CHECK(objects["/1.0/profiles/default"]["devices"].size() == 2);
}

TEST_CASE("a set-up that fails half-way is taken back", "[cli][preseed]") {
  std::vector<std::string> changes;
  fake_server fake{[&](const seen_request& r) {
    if (r.method == "GET" && r.target == "/1.0") return sync({{"config", json::object()}});
    if (r.method == "GET") return refused(404, "not found");
    changes.push_back(r.method + " " + r.target);
    return r.target == "/1.0/profiles" ? refused(400, "No such pool") : sync(json::object());
  }};
  auto done = apply_setup(server{fake.dir()}, parse(full).value(), nobody_hears);
  REQUIRE_FALSE(done);
  CHECK(done.error().message == "Cannot create profile default: No such pool");
  REQUIRE(changes.size() == 6);
  CHECK(changes[4] == "DELETE /1.0/storage-pools/p1");
  CHECK(changes[5] == "DELETE /1.0/networks/br9");
}
