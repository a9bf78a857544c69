#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

#include <fcntl.h>
#include <map>
#include <unistd.h>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;
using words = std::vector<std::string>;

namespace {

/// Makes standard input a terminal, or something else, until it is destroyed.
class standard_input {
public:
  explicit standard_input(bool terminal) {
    unique_fd file{::open(terminal ? "/dev/ptmx" : "/dev/null", O_RDWR | O_NOCTTY | O_CLOEXEC)};
    REQUIRE(::dup2(file.get(), STDIN_FILENO) == STDIN_FILENO);
  }
  ~standard_input() { ::dup2(saved_.get(), STDIN_FILENO); }

private:
  unique_fd saved_{::dup(STDIN_FILENO)};
};

/// A server without pools or networks. It accepts all changes, except pools of a driver that it lacks.
struct fresh_server {
  explicit fresh_server(words supported = {"btrfs", "dir", "lvm", "zfs"}) : drivers{std::move(supported)} {
    for (auto& name : drivers) answers["/1.0"]["environment"]["storage_supported_drivers"].push_back({{"Name", name}});
  }

  std::string answer(const seen_request& request) const {
    auto path = request.target.substr(0, request.target.find('?'));
    if (request.method == "GET") return answers.contains(path) ? sync(answers.at(path)) : refused(404, "Not found");
    bool lacks_driver =
        path == "/1.0/storage-pools" && std::ranges::count(drivers, json::parse(request.body).value("driver", "")) == 0;
    return lacks_driver ? refused(400, "Unsupported driver") : sync(nullptr);
  }

  program_end init(words flags, const std::string& typed = "", bool terminal = false) const {
    flags.insert(flags.begin(), {"--dir", daemon.dir(), "init"});
    standard_input input{terminal};
    std::istringstream in{typed};
    auto* before = std::cin.rdbuf(in.rdbuf());
    auto ended = run_troupe(flags);
    std::cin.rdbuf(before);
    return ended;
  }

  /// `typed` answers the questions about the pool from the driver on. All later questions are declined.
  program_end ask(const std::string& typed, bool terminal) const {
    return init({}, (terminal ? "no\nyes\n\n" : "yes\n\n") + typed + "no\nno\nno\n", terminal);
  }

  /// The body of the first change of `target`; null if there was none.
  json sent(const std::string& target) const {
    for (auto& request : daemon.seen())
      if (request.method != "GET" && request.target == target) return json::parse(request.body);
    return nullptr;
  }

  /// "NAME DRIVER KEY=VALUE..."
  std::string created_pool() const {
    auto pool = sent("/1.0/storage-pools");
    REQUIRE(pool.is_object());
    auto out = pool.value("name", "") + ' ' + pool.value("driver", "");
    for (auto& [key, value] : pool["config"].items()) out += ' ' + key + '=' + value.get<std::string>();
    return out;
  }

  words drivers;
  std::map<std::string, json> answers{{"/1.0/storage-pools", json::array()}, {"/1.0/networks", json::array()}};
  configured conf{""};
  fake_server daemon{[this](const seen_request& request) { return answer(request); }};
};

} // namespace

TEST_CASE("init asks for the location that fits the driver", "[cli][init]") {
  auto [typed, pool] = GENERATE(table<std::string, std::string>({
      {"\n\n7\n", "zfs size=7GiB"},
      {"zfs\nyes\n\ntank/troupe\n", "zfs source=tank/troupe"},
      {"zfs\nyes\n/dev/sdb\n\n", "zfs source=/dev/sdb"},
      {"btrfs\nyes\nsdb\n/dev/sdb\nyes\n", "btrfs source=/dev/sdb source.wipe=true"},
      {"btrfs\nyes\n/srv/pool\n", "btrfs source=/srv/pool"},
      {"lvm\nno\n00\n8\n\n", "lvm size=8GiB"},
      {"lvm\nyes\nvg0\nyes\nno\n", "lvm lvm.use_thinpool=false lvm.vg.force_reuse=true source=vg0"},
      {"dir\n\n\n", "dir"},
      {"dir\nyes\n/srv/pool\n", "dir source=/srv/pool"},
      {"dir\nno\nyes\n9\n", "dir size=9GiB"},
  }));
  CAPTURE(typed);
  fresh_server server;
  REQUIRE(server.ask(typed, true).code == 0);
  CHECK(server.created_pool() == "default " + pool);
}

TEST_CASE("piped answers to init keep their order, and never wipe a disk", "[cli][init]") {
  fresh_server server;
  SECTION("a disk") {
    REQUIRE(server.init({}, "yes\n\nbtrfs\nyes\n/dev/sdb\nyes\nbr9\n\n\nno\nno\n").code == 0);
    CHECK(server.created_pool() == "default btrfs source=/dev/sdb");
    CHECK(server.sent("/1.0/networks")["name"] == "br9");
  }
  SECTION("dir") {
    REQUIRE(server.ask("dir\n", false).code == 0);
    CHECK(server.created_pool() == "default dir");
  }
}

TEST_CASE("init prefers zfs, then btrfs, then dir, and names missing packages", "[cli][init]") {
  auto [drivers, preferred] =
      GENERATE(table<words, std::string>({{{"btrfs", "dir", "lvm"}, "btrfs"}, {{"dir", "lvm"}, "dir"}}));
  fresh_server server{drivers};
  auto out = server.init({}, "yes\n\nzfs\n").out;
  CHECK_THAT(out, has_text("lvm) [default=" + preferred + "]"));
  CHECK_THAT(out, has_text("not available on this host: install zfsutils-linux and zfs-dkms from contrib"));
  CHECK_THAT(out, has_text("Invalid input: install zfsutils-linux"));
  CHECK_THAT(out, !has_text("lvm2"));
}

TEST_CASE("init lists only the disks that are free", "[cli][init]") {
  fresh_server server;
  SECTION("with model and size") {
    server.answers["/1.0/resources"] = json::parse(R"({"storage": {"disks": [
      {"id": "vdb", "size": 1073741824, "partitions": []},
      {"id": "sda", "size": 1073741824, "partitions": [{"id": "sda1"}]},
      {"id": "sdb", "size": 2147483648, "partitions": [], "model": "Fast SSD"},
      {"id": "sdc", "size": 1073741824, "read_only": true},
      {"id": "sdd", "size": 1073741824, "mounted": true},
      {"id": "sde", "size": 0},
      {"id": "sr0", "size": 1073741824, "type": "cdrom"}]}})");
    CHECK_THAT(server.ask("zfs\nyes\n/dev/sda1\n", false).out,
               has_text("partitions:\n  /dev/sdb (Fast SSD, 2.0 GiB)\n  /dev/vdb (1.0 GiB)\nPath"));
  }
  SECTION("or says why it cannot") {
    CHECK_THAT(server.ask("zfs\nyes\n/dev/sda1\n", false).out, has_text("Cannot list the disks: Not found"));
  }
  CHECK(server.created_pool() == "default zfs source=/dev/sda1");
}

TEST_CASE("init --auto takes the storage flags of lxd init", "[cli][init]") {
  auto [flags, pool] = GENERATE(table<words, std::string>({
      {{"--auto"}, "default btrfs"},
      {{"--minimal"}, "default dir"},
      {{"--auto", "--storage-pool=p"}, "p btrfs"},
      {{"--auto", "--storage-backend=zfs"}, "default zfs"},
      {{"--auto", "--storage-backend=zfs", "--storage-pool=tank/a"}, "default zfs source=tank/a"},
      {{"--auto", "--storage-backend=zfs", "--storage-pool=p", "--storage-create-loop=6"}, "p zfs size=6GiB"},
      {{"--auto", "--storage-backend=lvm", "--storage-pool=vg0"}, "default lvm source=vg0"},
      {{"--auto", "--storage-backend=lvm", "--storage-pool=p", "--storage-create-device=/dev/sdb"},
       "p lvm source=/dev/sdb"},
      {{"--auto", "--storage-backend=btrfs", "--storage-pool=/srv/pool"}, "default btrfs source=/srv/pool"},
      {{"--auto", "--storage-backend=btrfs", "--storage-pool=p"}, "p btrfs"},
  }));
  CAPTURE(flags);
  fresh_server server;
  REQUIRE(server.init(flags).code == 0);
  CHECK(server.created_pool() == pool);
  CHECK(server.sent("/1.0/profiles")["devices"]["root"]["pool"] == pool.substr(0, pool.find(' ')));
}

TEST_CASE("init names the packages of a driver that the server refuses", "[cli][init]") {
  fresh_server server{words{"dir"}};
  for (auto& ended : {server.init({"--auto", "--storage-backend=lvm"}),
                      server.init({"--preseed"}, "storage_pools: [{name: p, driver: lvm}]")}) {
    CHECK(ended.code == 1);
    CHECK_THAT(ended.err, has_text("Unsupported driver (for lvm, install lvm2 and thin-provisioning-tools)"));
  }
}

TEST_CASE("init --auto sets the HTTPS address", "[cli][init]") {
  auto [flags, address] = GENERATE(table<words, std::string>({
      {{"--auto", "--network-address=127.0.0.1", "--network-port=8445"}, "127.0.0.1:8445"},
      {{"--auto", "--network-address=::1"}, "[::1]:8443"},
      {{"--minimal", "--network-address=[::]"}, "[::]:8443"},
  }));
  fresh_server server;
  REQUIRE(server.init(flags).code == 0);
  CHECK(server.sent("/1.0")["config"]["core.https_address"] == address);
}

TEST_CASE("init refuses flags that do not fit before it changes anything", "[cli][init]") {
  auto flags = GENERATE(words{"--auto", "--network-port=8445"}, words{"--network-address=::1", "--dump"},
                        words{"--auto", "--network-address=::1", "--network-port=65536"},
                        words{"--auto", "--network-address=::1", "--storage-backend=dir", "--storage-create-loop=5"},
                        words{"--auto", "--storage-create-loop=5", "--storage-create-device=/dev/sdb"});
  CAPTURE(flags);
  fresh_server server;
  CHECK(server.init(flags).code != 0);
  for (auto& request : server.daemon.seen()) CHECK(request.method == "GET");
}

TEST_CASE("source.wipe is neither applied to an existing pool nor dumped", "[cli][init]") {
  fresh_server server;
  json pool{{"name", "p"}, {"driver", "zfs"}, {"config", {{"source", "p"}, {"volatile.initial_source", "/dev/sdb"}}}};
  server.answers["/1.0/storage-pools/p"] = pool;
  auto preseed = "storage_pools: [{name: p, driver: zfs, config: {source: /dev/sdb, source.wipe: true}}]";
  REQUIRE(server.init({"--preseed"}, preseed).code == 0);
  CHECK(server.sent("/1.0/storage-pools/p").is_null());

  pool["config"]["source.wipe"] = "true";
  server.answers["/1.0/storage-pools"].push_back(pool);
  server.answers["/1.0/projects"] = server.answers["/1.0/profiles"] = json::array();
  CHECK_THAT(server.init({"--dump"}).out, has_text("source: p") && !has_text("wipe"));
}
