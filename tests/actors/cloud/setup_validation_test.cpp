#include "actors/cloud/disk_filter.hpp"
#include "actors/cloud/disk_removal.hpp"
#include "actors/cloud/setup_validation.hpp"
#include "runtime/base/text.hpp"
#include "tests/support/catch.hpp"

#include <random>

using namespace troupe;
using namespace troupe::cloud;

namespace {

host_disk disk(const std::string& name, uint64_t gib, std::string contents = {}, std::string problem = {}) {
  return {"/dev/" + name,
          {"/dev/disk/by-id/" + name},
          "serial of " + name,
          gib << 30,
          std::move(contents),
          std::move(problem),
          {{"id", name},
           {"size", std::to_string(gib << 30)},
           {"type", name.starts_with("nvme") ? "nvme" : "sata"},
           {"model", "Fast && Big"}}};
}

struct site {
  site() {
    for (std::string number : {"1", "2", "3"}) {
      inventory has{"m" + number, "1.0"};
      has.kernel_datapath = true;
      has.components = {{"ceph", "16.2.15"}, {"cephfs"}, {"ovn", "23.03.1"}, {"zfs", "", "ZFS is not installed"},
                        {"btrfs"},           {"busybox"}};
      has.disks = {disk("sda", 100, "", "is mounted at /"), disk("sdb", 200), disk("nvme0n1", 900),
                   disk("nvme1n1", 900, "ext4")};
      has.interfaces = {{"eth0", "", true, {"10.0.0." + number + "/24"}},
                        {"eth1", "", true},
                        {"br0", "bridge", true, {"10.0.1." + number + "/24"}}};
      servers.push_back({{"m" + number, "10.0.0." + number + ":8443"}, has});
    }
    setup.network.type = "ovn";
  }

  void uplink(const std::string& name) {
    for (auto& one : servers) one.asked.uplink = name;
    if (setup.network.type == "ovn") setup.network = {"ovn", "", "192.0.2.1/24", "192.0.2.100-192.0.2.199"};
  }

  /// Returns the problems.
  std::string plan() {
    found = {};
    setup.servers.clear();
    for (auto& one : servers) setup.servers.push_back(one.asked);
    spec = {.setup = setup};
    design_cloud(spec, servers, found);
    planned = plan_servers(spec, setup, servers, servers.front().has, true, found);
    return joined(found.problems, "\n");
  }

  std::vector<known_server> servers;
  cloud_setup setup;
  cloud_spec spec;
  assignments planned;
  findings found;
};

bool matches(const std::string& filter, const host_disk& one) {
  return disk_matcher::parse(filter).value().matches(one);
}

} // namespace

TEST_CASE("a disk filter reads MicroCloud's syntax") {
  auto one = disk("nvme0n1", 20);
  CHECK(matches("size > 10GiB && size < 50GiB && type == nvme", one));
  CHECK(matches("size>=20GiB&&Type==NVMe", one));
  CHECK(matches("model == \"Fast && Big\"", one));
  CHECK(matches("!id == sda", one));
  CHECK(!matches("size > 20GiB", one));
  CHECK(!matches("type == nvme || type == sata && size > 1TiB", one)); // from left to right
  for (auto* wrong : {"", "size", "size >", "size > big", "colour == red", "type > nvme", "size = 1", "size > 1 &&"})
    CHECK(!disk_matcher::parse(wrong));
}

TEST_CASE("the text of a disk filter is a pattern, and any name of a disk excludes it") {
  host_disk one{.path = "/dev/sdb",
                .aliases = {"/dev/disk/by-id/usb-BACKUP_lxd_disk1", "/dev/disk/by-id/wwn-0x5"},
                .properties = {{"type", "sas"}, {"lxd_type", "scsi"}, {"model", "Disk (2TB)"}, {"removable", "true"}}};
  for (std::string test : {"device_id ? usb-.*", "device_id ? *lxd_disk1", "device_id ? ^USB", "device_id ? wwn-0x5",
                           "device_id ? usb|nvme", "type ? scsi", "type ? sas", "model ? 'Disk (2TB)'", "removable ? 1",
                           "removable ? True"}) {
    INFO(test);
    auto with = [&](const char* comparison) { return std::string{test}.replace(test.find('?'), 1, comparison); };
    CHECK(matches(with("=="), one));
    CHECK(!matches(with("!="), one));
    CHECK(!matches("! " + with("=="), one));
  }
  for (auto* other : {"device_id == usb", "device_id == BACKUP.*", "model == Disk", "model == ("})
    CHECK(!matches(other, one));
  for (auto* wrong :
       {"removable != yes", "type != usb and size > 1GiB", "model != 'a", "model != 'a' 'b'", "model != a b"})
    CHECK(!disk_matcher::parse(wrong));
}

TEST_CASE("the path of a disk to remove is resolved by the label that is there now") {
  assignment member{.disks = {{"first", "/dev/sdb", "old"}, {"second", "/dev/sdc", "old"}}};
  member_status status{.osds = {{"first", 0}, {"second", 1}}};
  inventory has{.name = "m1", .disks = {disk("sdb", 8), disk("sdc", 8)}};
  auto resolved = [&](const char* name) {
    auto found = resolve_disk(name, member, status, has);
    return found ? found->uuid : found.error().message;
  };
  has.disks[0].properties["osd_uuid"] = "second";
  CHECK(resolved("/dev/sdb") ==
        "/dev/sdb can mean osd.0, which is missing, or osd.1, which is there now; name the OSD instead");
  CHECK(resolved("/dev/sdc").starts_with("m1 has no Ceph disk"));
  CHECK(resolved("osd.0") == "first");
  has.disks[1].properties["osd_uuid"] = "first";
  CHECK(resolved("/dev/sdb") == "second");
  CHECK(resolved("/dev/sdc") == "first");
}

TEST_CASE("a failure domain holds at most one copy") {
  CHECK(has_space_for_copies({{"a", 10}, {"b", 10}, {"c", 5}, {"d", 5}}, 30, 3));
  CHECK(!has_space_for_copies({{"a", 100}, {"b", 100}, {"c", 9}}, 30, 3));
  CHECK(!has_space_for_copies({{"a", 100}, {"b", 100}, {"c", 0}}, 0, 3));
}

TEST_CASE("filters choose the local disk first, and leave disks with data alone") {
  site it;
  it.setup.local_filters = {{"size > 1GiB"}};
  it.setup.ceph_filters = {{"size > 1GiB", 3, 3}};
  REQUIRE(it.plan().empty());
  CHECK(it.spec.local_driver == "btrfs");
  CHECK(it.spec.has_ceph);
  CHECK(it.planned[2].local_disk.path == "/dev/disk/by-id/sdb");
  REQUIRE(it.planned[2].disks.size() == 1);
  CHECK(it.planned[2].disks[0].identity == "serial of nvme0n1");
  it.setup.ceph_filters = {{"size > 1GiB", 4}};
  CHECK(
      it.plan() ==
      "The filter \"size > 1GiB\" finds 3 usable disks on all servers, which is outside of its find_min and find_max");
}

TEST_CASE("no plan takes a disk with data unless it is named for wiping") {
  const std::string contents[] = {"", "", "ext4", "unknown data", "PMBR, gpt"};
  for (unsigned seed = 0; seed < 500; ++seed) {
    INFO("seed " << seed);
    std::mt19937 random{seed};
    site it;
    it.setup.ceph_filters = {{"size > 1GiB", 0, 0, random() % 2 == 0}};
    for (auto& [asked, has, is_member] : it.servers) {
      for (auto& one : has.disks) one.contents = contents[random() % std::size(contents)];
      if (random() % 2) asked.ceph_disks = {{has.disks[random() % has.disks.size()].path, random() % 2 == 0}};
    }
    if (!it.plan().empty()) continue;
    for (size_t i = 0; i < it.planned.size(); ++i)
      for (auto& taken : it.planned[i].disks) {
        auto& [asked, has, is_member] = it.servers[i];
        auto& one = *std::ranges::find(has.disks, taken.identity, &host_disk::identity);
        bool may_wipe = asked.ceph_disks.empty() ? it.setup.ceph_filters[0].wipe && one.contents != "PMBR, gpt"
                                                 : asked.ceph_disks[0].wipe;
        CHECK(one.problem.empty());
        CHECK((one.contents.empty() || may_wipe));
      }
  }
}

TEST_CASE("every problem of a server names the server and the cause") {
  site it;
  it.servers[0].asked.ceph_disks = {{"/dev/sda"}, {"/dev/nvme1n1"}, {"/dev/sdb", false, true}, {"/dev/disk/by-id/sdb"}};
  it.servers[0].has.components.push_back({"encryption", "", "no cryptsetup"});
  it.servers[1].has.components[0].version = "18.2.7";
  it.servers[1].has.version = "0.9";
  it.servers[2].has.components[2].problem = "the package ovn-host is not installed";
  it.servers[2].asked.underlay = "10.9.9.9";
  CHECK(it.plan() == "m1: The disk /dev/sda is mounted at /\n"
                     "m1: The disk /dev/nvme1n1 holds data (ext4); name it for wiping, or choose another\n"
                     "m1: The disk /dev/sdb cannot be encrypted: no cryptsetup\n"
                     "m1: The disk /dev/disk/by-id/sdb is named twice\n"
                     "m2: It has Troupe 0.9, and m1 has 1.0\n"
                     "m2: It has Ceph 18.2.7, and m1 has 16.2.15\n"
                     "m3: Cannot run OVN: the package ovn-host is not installed\n"
                     "m3: It does not have the address 10.9.9.9");
}

TEST_CASE("an uplink never takes the address of a host") {
  site it;
  it.uplink("eth0");
  CHECK(it.plan().starts_with(
      "m1: The interface eth0 would lose its address 10.0.0.1/24; use a VLAN on it, a bridge, or no uplink"));
  it.setup.network.vlan = "7";
  CHECK(it.plan().empty());
  for (auto* name : {"eth1", "br0"}) {
    it.uplink(name);
    CHECK(it.plan().empty());
  }
  it.setup.network = {"ovn", "", "10.0.1.254/24", "10.0.1.3-10.0.1.99"};
  CHECK(it.plan() == "m3: Its address 10.0.1.3/24 is in the IPv4 range of the uplink");
  it.setup.network = {"ovn", "", "10.0.1.254/24", "10.0.1.200-10.0.2.9"};
  CHECK(it.plan() == "The IPv4 range 10.0.1.200-10.0.2.9 is outside of 10.0.1.254/24\nThe IPv4 range "
                     "10.0.1.200-10.0.2.9 contains the gateway");
}

TEST_CASE("servers without an uplink get a free interface if it has a gateway") {
  site it;
  it.uplink("");
  it.servers[2].has.interfaces[1].addresses = {"10.0.2.3/24"};
  choose_uplinks(it.setup.network, it.servers, it.found);
  CHECK(it.plan() == "m3: It needs an interface for the network");
  CHECK(it.planned[0].uplink == "eth1");
}

TEST_CASE("the disks of a filter get its class and encryption") {
  site it;
  for (auto& one : it.servers) one.has.components.push_back({"encryption"});
  it.setup.ceph_filters = {{.find = "type == nvme", .encrypt = true, .device_class = "fast"}};
  REQUIRE(it.plan().empty());
  CHECK(it.planned[1].disks.at(0).encrypt);
  CHECK(it.planned[1].disks.at(0).device_class == "fast");
  it.setup.local_filters = {{.find = "type == sata", .encrypt = true}};
  CHECK(it.plan().starts_with("m1: The disk /dev/sdb cannot be encrypted: only disks for Ceph can"));
}

TEST_CASE("a direct network uses a bridge that all hosts have, and else macvlan") {
  site it;
  it.setup.network.type = "direct";
  it.uplink("br0");
  CHECK(it.plan().empty());
  CHECK(it.spec.host_bridge == "br0");
  it.servers[1].asked.uplink = "eth0";
  CHECK(it.plan().empty());
  CHECK(it.spec.host_bridge.empty());
  it.servers[1].asked.uplink = "";
  CHECK(it.plan() == "m2: It needs an interface for the network");
}
