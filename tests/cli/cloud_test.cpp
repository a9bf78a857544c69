#include "cli/cloud/cloud_preseed.hpp"
#include "cli/cloud/cloud_questions.hpp"
#include "tests/support/catch.hpp"

#include <sstream>

using namespace troupe;
using nlohmann::json;

namespace {

const std::string preseed_head = "initiator: m1\nlookup_subnet: 10.0.0.0/24\nsession_passphrase: secret\n";

std::string preseed_error(const std::string& text) { return parse_cloud_preseed(text).error().message; }

outcome<json> two_disks(const std::string&, const std::vector<std::string>& named) {
  auto out =
      R"({"components": [{"name": "ceph"}, {"name": "cephfs", "problem": "the package ceph-mds is not installed"}, {"name": "ovn"}],
    "disks": [{"path": "/dev/sda", "problem": "is mounted at /"}, {"path": "/dev/sdb"}, {"path": "/dev/sdc", "contents": "xfs"}],
    "interfaces": [{"name": "eth0", "addresses": ["10.0.0.1/24"], "carrier": true}, {"name": "eth1"}, {"name": "eth2", "problem": "is a port of br0"}]})"_json;
  for (auto& path : named) out["disks"].push_back({{"path", path}});
  return out;
}

json answered(const std::string& answers, std::string& shown) {
  std::istringstream in{answers};
  std::ostringstream out;
  questions ask{in, out};
  auto setup = ask_new_cloud(ask, out, {"m1", "m2"}, two_disks);
  shown = out.str();
  INFO(shown);
  REQUIRE(setup);
  return *setup;
}

} // namespace

TEST_CASE("MicroCloud's preseed becomes the setup of a cloud") {
  auto read = parse_cloud_preseed(preseed_head + R"(session_timeout: 900
systems:
- name: m1
  ovn_uplink_interface: eth1
  ovn_underlay_ip: 10.0.2.1
  storage: {local: {path: /dev/sdb, wipe: yes}, ceph: [{path: /dev/sdc}]}
- name: 007
ceph: {cephfs: true, internal_network: 10.0.1.0/24}
ovn: {ipv4_gateway: 192.0.2.1/24, ipv4_range: 192.0.2.100-192.0.2.199, dns_servers: [192.0.2.53, 192.0.2.54]}
storage:
  ceph:
  - {find: size > 10GiB && type == nvme, find_min: 1, wipe: false}
)");
  REQUIRE(read);
  CHECK(read->timeout.count() == 900);
  CHECK(read->setup == R"({"servers": [
    {"name": "m1", "address": "", "uplink": "eth1", "underlay": "10.0.2.1", "local_disk": {"path": "/dev/sdb", "wipe": true}, "ceph_disks": [{"path": "/dev/sdc"}]},
    {"name": "007", "address": "", "uplink": "", "underlay": "", "local_disk": {}, "ceph_disks": []}],
    "local_filters": [], "ceph_filters": [{"find": "size > 10GiB && type == nvme", "find_min": 1, "wipe": false}],
    "ceph": {"cephfs": true, "internal_network": "10.0.1.0/24"},
    "network": {"ipv4_gateway": "192.0.2.1/24", "ipv4_range": "192.0.2.100-192.0.2.199", "dns_servers": "192.0.2.53,192.0.2.54"}})"_json);
}

TEST_CASE("a preseed of MicroCloud 1 is run by its first system") {
  auto read = parse_cloud_preseed("lookup_subnet: 10.0.0.1/24\nlookup_interface: eth0\nreuse_existing_clusters: true\n"
                                  "systems: [{name: a}, {name: b}]\nstorage: {cephfs: true}",
                                  "secret");
  REQUIRE(read);
  CHECK(read->initiator == "a");
  CHECK(read->passphrase == "secret");
  CHECK(read->setup["ceph"]["cephfs"] == true);
}

TEST_CASE("a wrong preseed of a cloud names the cause") {
  CHECK(preseed_error("") == "The preseed has no systems");
  CHECK(preseed_error("systems: [{name: m1}]") == "The preseed needs either initiator or initiator_address");
  CHECK(preseed_error("initiator: m1\nsystems: [{name: m1}, {name: m2}]") ==
        "The preseed needs a session_passphrase, or TROUPE_PASSPHRASE in the environment");
  CHECK(preseed_error("initiator_address: 10.0.0.1\nsystems: [{name: m1}]") ==
        "The preseed has an initiator_address, so the system m1 needs an address");
  CHECK(preseed_error(preseed_head + "systems:\n- {name: m1, uplink: eth1}") ==
        "Preseed line 5: Unknown key \"uplink\" in systems");
  CHECK(preseed_error(preseed_head + "session_timeout: 10m") ==
        "Preseed line 4: The value of session_timeout must be a whole number");
}

TEST_CASE("the default answers take the free disks for Ceph, and need no second interface") {
  std::string shown;
  CHECK(answered(std::string(6, '\n'), shown) == R"({"servers": [
    {"name": "m1", "ceph_disks": [{"path": "/dev/sdb", "wipe": false}]}, {"name": "m2", "ceph_disks": [{"path": "/dev/sdb", "wipe": false}]}],
    "ceph": {"cephfs": false}, "network": {"type": "ovn"}})"_json);
  for (auto* reason : {"is mounted at /", "holds data (xfs)", "is a port of br0", "free, no carrier",
                       "CephFS is not available on m2: the package ceph-mds"})
    CHECK(shown.find(reason) != std::string::npos);
}

TEST_CASE("a disk with data is wiped only after its own question") {
  std::string shown;
  auto setup = answered("2\n2 5\n"
                        "1\n2\n3\n\n3, m2:/dev/vg/lv\nyes\n"
                        "\n\n"
                        "ovn\neth2\neth1 m2:eth0\n7\n192.0.2.1/24\n\n192.0.2.5-192.0.2.9\n\n\n",
                        shown);
  CHECK(setup == R"({"servers": [
    {"name": "m1", "uplink": "eth1", "local_disk": {"path": "/dev/sdb", "wipe": false}, "ceph_disks": [{"path": "/dev/sdc", "wipe": true}]},
    {"name": "m2", "uplink": "eth0", "local_disk": {"path": "/dev/sdb", "wipe": false}, "ceph_disks": [{"path": "/dev/vg/lv", "wipe": false}]}],
    "ceph": {"cephfs": false}, "network": {"type": "ovn", "vlan": "7", "ipv4_gateway": "192.0.2.1/24", "ipv4_range": "192.0.2.5-192.0.2.9"}})"_json);
  for (auto* refusal : {"choose exactly one disk on each server", "m1:/dev/sda is mounted at /",
                        "m1:/dev/sdb is chosen already", "name a usable interface of m1"})
    CHECK(shown.find(refusal) != std::string::npos);
}
