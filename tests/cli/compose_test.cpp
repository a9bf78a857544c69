#include "cli/compose/compose.hpp"
#include "tests/support/scratch.hpp"

#include <fstream>

using namespace troupe;
using nlohmann::json;

namespace {

struct compose_scene {
  test::scratch directory;
  compose::options given{.name = "shop"};
  compose::destination to{.pool = "fast", .profile_nics = {"lan"}};

  void write(const std::string& name, const std::string& text) const { std::ofstream{directory / name} << text; }

  outcome<compose::converted_stack> read(const std::string& text, const std::string& later = "services: {}") const {
    return compose::convert({{directory / "compose.yaml", text}, {directory / "later.yaml", later}}, given, to);
  }

  /// A stack of the service `web` with these keys.
  outcome<compose::converted_stack> with(const std::string& keys, const std::string& rest = "") const {
    return read("services: {web: {image: nginx, " + keys + "}}\n" + rest);
  }

  json web(const std::string& keys, const std::string& rest = "") const {
    auto stack = with(keys, rest).value();
    CHECK(stack.found.unsupported.empty());
    return stack.document["instances"][0];
  }
};

std::string keys_named_in(const std::set<std::string>& lines) {
  std::string out;
  for (const auto& line : lines) out += line.substr(0, line.find(':')) + ' ';
  return out;
}

} // namespace

TEST_CASE_METHOD(compose_scene, "The keys of a service become config keys", "[compose]") {
  auto entry = web(R"(entrypoint: [], command: 'sh -c "echo $$A"', restart: 'on-failure:3', mem_limit: 1.5g, cpus: 0.5,
    cpuset: 2, stop_grace_period: 1m30s, ulimits: {nofile: {soft: 9, hard: -1}}, extra_hosts: ['a:[::1]'],
    healthcheck: {test: [CMD, cat, a b], interval: 500ms})");
  CHECK(entry["name"] == "shop-web");
  CHECK(entry["config"] == json::parse(R"({"oci.entrypoint": "''", "oci.command": "sh -c 'echo $A'",
    "boot.autorestart": "true", "boot.autorestart.condition": "failure", "boot.autorestart.retries": "3",
    "boot.autostart": "false", "limits.memory": "1536MiB", "limits.cpu.allowance": "50ms/100ms", "limits.cpu": "2-2",
    "oci.stop_timeout": "90", "limits.kernel.nofile": "9:unlimited", "oci.hosts": "a=::1", "oci.stdin": "false",
    "oci.dns.aliases": "web", "health.exec": "cat 'a b'", "health.interval": "1", "health.timeout": "30",
    "health.retries": "3", "health.start_period": "0"})"));
}

TEST_CASE_METHOD(compose_scene, "A command ends at a shell operator, as with Docker", "[compose]") {
  auto stack = with(R"(command: sh -c 'a; '"\b" 2>log && c)").value();
  CHECK(stack.document["instances"][0]["config"]["oci.command"] == "sh -c 'a; b'");
  CHECK(keys_named_in(stack.found.warnings) == "services.web.command ");
}

TEST_CASE_METHOD(compose_scene, "Values from outside the Compose file are secrets", "[compose]") {
  write(".env", "PASSWORD=file\nB=b");
  write("web.env", "C=c\nD=overridden");
  given.environment["PASSWORD"] = "shell";
  auto config = web("env_file: web.env, environment: [A=$PASSWORD, B, D=d, E=, F], command: run $PASSWORD")["config"];
  CHECK(config["environment.A"]["secret"] == "shell");
  CHECK(config["environment.B"]["secret"] == "b");
  CHECK(config["environment.C"]["secret"] == "c");
  CHECK(config["environment.D"] == "d");
  CHECK(config["oci.empty_environment"] == "E");
  CHECK(config["oci.command"]["secret"] == "run shell");
}

TEST_CASE_METHOD(compose_scene, "Later files and extending services override earlier ones", "[compose]") {
  std::filesystem::create_directory(directory / "lib");
  write("lib/base.yaml", "services: {base: {image: nginx, command: [a, b], volumes: ['./a:/a', './b:/b']}}");
  auto stack = read(R"(
x-common: &common {environment: [A=1, B=2], user: www, ports: ['80:80']}
services: {web: {<<: *common, extends: {file: lib/base.yaml, service: base}}, tool: {image: x, profiles: [debug]}})",
                    R"(
services:
  web: {command: [c], environment: {B: 3}, user: !reset null, ports: !override ['[::]:81:80', 81:80], volumes: ['./c:/b']})")
                   .value();
  REQUIRE(stack.document["instances"].size() == 1);
  auto entry = stack.document["instances"][0];
  CHECK(entry["config"]["oci.command"] == "c");
  CHECK(entry["config"]["environment.A"] == "1");
  CHECK(entry["config"]["environment.B"] == "3");
  CHECK(!entry["config"].contains("oci.user"));
  CHECK(!entry["devices"].contains("tcp-80"));
  CHECK(entry["devices"]["tcp-81-__"]["listen"] == "tcp:[::]:81");
  CHECK(!entry["devices"].contains("tcp-81"));
  CHECK(stack.missing_directories == std::set{directory / "lib/a", directory / "c"});
}

TEST_CASE_METHOD(compose_scene, "Bridges have short names that other stacks can find", "[compose]") {
  given.name = "a-rather-long-name";
  auto devices = web("networks: [back, front]", "networks: {back: {internal: true}, front: {}}")["devices"];
  CHECK(devices["lan"]["type"] == "none");
  CHECK(devices["eth0"]["network"].get<std::string>().size() == 15);
  CHECK(devices["eth0"]["network"] != devices["eth1"]["network"]);
  given.name = "other";
  CHECK(web("", "networks: {default: {external: true, name: a-rather-long-name_front}}")["devices"]["eth0"] ==
        devices["eth0"]);
}

TEST_CASE_METHOD(compose_scene, "A remote server gets no paths of the client", "[compose]") {
  to.is_local = false;
  auto stack = with("volumes: ['./a:/a', '/srv/b:/b'], secrets: [key]", "secrets: {key: {file: key.txt}}").value();
  CHECK(keys_named_in(stack.found.unsupported) == "services.web.secrets[0] services.web.volumes[0] ");
  CHECK(stack.missing_directories.empty());
}

TEST_CASE_METHOD(compose_scene, "Each key that is not converted is named", "[compose]") {
  auto found = with("privileged: true, imgae: x, healthcheck: {retry: 1}, logging: {driver: none}, scale: 1, x-a: b",
                    "volumes: {v: {driver: nfs}}")
                   .value()
                   .found;
  CHECK(keys_named_in(found.unsupported) ==
        "services.web.healthcheck.retry services.web.imgae services.web.privileged volumes.v.driver ");
  CHECK(keys_named_in(found.warnings) == "services.web.logging ");
}

TEST_CASE_METHOD(compose_scene, "A capability for the host is refused, unless the host can stand in", "[compose]") {
  auto found = with("cap_add: [NET_ADMIN, cap_sys_module, SYS_TIME]").value().found;
  CHECK(keys_named_in(found.warnings) == "services.web.cap_add[1] ");
  CHECK(keys_named_in(found.unsupported) == "services.web.cap_add[2] ");
}

TEST_CASE_METHOD(compose_scene, "An invalid value of a service is refused with its key", "[compose]") {
  for (std::string keys : {"ports: ['1-2:1-3']", "ports: 80", "volumes: ['v:/v']", "volumes: [':/v']", "networks: [n]",
                           "depends_on: [db]", "mem_limit: much", "restart: maybe", "env_file: none", "extends: web",
                           "user: [a]", "environment: [{A: b}]", "secrets: [s]", "healthcheck: {test: [ls]}"}) {
    INFO(keys);
    auto stack = with(keys);
    REQUIRE(!stack);
    CHECK(stack.error().message.starts_with("services.web." + keys.substr(0, keys.find(':'))));
  }
  CHECK(!read("services: &all {web: *all}"));
}
