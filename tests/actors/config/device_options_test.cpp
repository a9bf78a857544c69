#include "actors/config/config_keys.hpp"
#include "actors/config/device_options.hpp"
#include "tests/actors/config/refusal.hpp"
#include "tests/support/catch.hpp"

#include <algorithm>
#include <optional>

using namespace troupe;

namespace {

std::optional<fault> device(config_map keys) { return refused(check_devices({{"d", std::move(keys)}})); }

config_map nic(config_map more) {
  more["type"] = "nic";
  return more;
}
config_map disk(config_map more) {
  more["type"] = "disk";
  return more;
}
config_map proxy(config_map more) {
  more["type"] = "proxy";
  return more;
}

} // namespace

TEST_CASE("Every option names known kinds, has one row for each, and is explained") {
  for (auto& kind : device_kinds()) {
    for (auto& row : kind.options) {
      INFO(row.key << " of " << kind.kind);
      CHECK_FALSE(row.meaning.empty());
      CHECK(find_key(kind.options, row.key) == &row);
      if (!row.fallback.empty()) CHECK(check_value(row, row.key, row.fallback));
    }
    auto& type = *kind.type;
    for (auto& row : type.options) {
      INFO(row.key << " of " << row.kinds);
      auto named =
          std::count_if(type.kinds.begin(), type.kinds.end(), [&](auto& one) { return has_word(row.kinds, one.kind); });
      CHECK(named == (row.kinds.empty() ? 0 : 1 + std::count(row.kinds.begin(), row.kinds.end(), ' ')));
    }
  }
}

TEST_CASE("Options are typed: control characters and shell's words do not pass where something is parsed") {
  for (auto& kind : device_kinds())
    for (auto& row : kind.options) {
      if (row.form == &forms::text || row.form == &forms::line || !row.refused.empty()) continue;
      INFO(row.key << " of " << kind.kind);
      for (auto evil : {"a\nb", "$(id)", "`id`", "a;b", "a b", "../x", "a\x01", "\"", "a\\"})
        CHECK_FALSE(check_value(row, row.key, evil));
    }
}

TEST_CASE("Each device type says whether its instance can move to another host") {
  struct row {
    config_map device;
    bool stopped, live;
  };
  for (auto& [config, stopped, live] : std::vector<row>{
           {{{"type", "none"}}, true, true},
           {disk({{"path", "/"}, {"pool", "p"}}), true, true},
           {disk({{"source", "cloud-init:config"}}), true, true},
           {disk({{"path", "/mnt"}, {"source", "/srv"}}), false, false},
           {nic({{"network", "br0"}}), true, true},
           {nic({{"nictype", "physical"}, {"parent", "eth0"}}), false, true},
           {proxy({{"nat", "true"}}), false, true},
           {{{"type", "usb"}}, false, true},
           {{{"type", "tpm"}}, true, true},
       }) {
    INFO(get(config, "type") << ' ' << get(config, "source") << get(config, "nictype"));
    CHECK(device_type_of(config).can_migrate(config) == stopped);
    CHECK(device_type_of(config).can_migrate_live(config) == live);
  }
}

TEST_CASE("Disks: the root disk, folders of the host, a tmpfs") {
  CHECK(device({{"type", "none"}}) == fine);
  CHECK(device(disk({{"path", "/"}, {"pool", "p"}})) == fine);
  CHECK(device(disk({{"path", "/"}, {"pool", "p"}, {"limits.read", "10MB"}, {"limits.write", "50iops"}})) == fine);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "/srv"}, {"readonly", "true"}, {"user.note", "x"}})) == fine);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "tmpfs:"}, {"size", "1MiB"}})) == fine);
  CHECK(device(disk({{"path", "/"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/"}, {"pool", "p"}, {"source", "/etc"}})) == fault::unsupported);
  CHECK(device(disk({{"path", "/"}, {"pool", "p"}, {"size", "1GiB"}})) == fine);
  CHECK(device(disk({{"path", "/mnt"}, {"pool", "p"}, {"source", "v"}})) == fine);
  CHECK(device(disk({{"path", "/mnt"}, {"pool", "p"}, {"source", "/etc"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"pool", "p"}, {"source", "v"}, {"size", "1GiB"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}})) == fault::invalid);
  CHECK(device(disk({{"path", "data"}, {"source", "/srv"}})) == fine); // below the root, as LXD takes it
  CHECK(device(disk({{"path", "../mnt"}, {"source", "/srv"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "/srv"}, {"optional", "true"}, {"required", "false"}})) == fine);
  CHECK(device(disk({{"path", "/"}, {"pool", "p"}, {"required", "false"}, {"readonly", "false"}})) == fine);
  CHECK(device(disk({{"path", "/"}, {"pool", "p"}, {"readonly", "true"}})) == fault::unsupported);
  CHECK(device(disk({{"path", "/a/../b"}, {"source", "/srv"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "srv"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "/srv"}, {"size", "1MiB"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "/srv"}, {"propagation", "sometimes"}})) == fault::invalid);
  for (auto source : {"ceph:pool/image", "cephfs:files", "cephfs:files/", "cephfs:files/a b/c"})
    CHECK(device(disk({{"path", "/mnt"}, {"source", source}, {"ceph.user_name", "guests"}})) == fine);
  for (auto source : {"ceph:", "ceph:pool", "ceph:pool/", "ceph:/image", "ceph:pool/image@snapshot", "ceph:pool/-x",
                      "cephfs:", "cephfs:/a", "cephfs:files/../a", "cephfs:a,b/c"})
    CHECK(device(disk({{"path", "/mnt"}, {"source", source}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "/srv"}, {"ceph.user_name", "guests"}})) == fault::invalid);
  CHECK(device(disk({{"path", "/mnt"}, {"source", "cephfs:files"}, {"ceph.user_name", "a,secret=b"}})) ==
        fault::invalid);
}

TEST_CASE("A disk's path has one spelling, and one that need not be there says so in two ways") {
  auto at = [](const char* path) { return path_inside(disk({{"path", path}})); };
  CHECK(at("data") == "/data");
  CHECK(at("/data//x/./") == "/data/x");
  CHECK(at("/") == "/");
  CHECK(at("").empty());
  CHECK(is_required(disk({})));
  CHECK_FALSE(is_required(disk({{"required", "False"}})));
  CHECK_FALSE(is_required(disk({{"optional", "True"}})));
}

TEST_CASE("Nics: each kind has options of its own") {
  CHECK(device(nic({{"network", "br0"}, {"name", "eth0"}, {"hwaddr", "00:16:3e:00:00:01"}})) == fine);
  CHECK(device(nic({{"nictype", "bridged"}, {"parent", "br0"}, {"limits.ingress", "1Mbit"}})) == fine);
  CHECK(device(nic({{"nictype", "macvlan"}, {"parent", "eth0"}})) == fine);
  CHECK(device(nic({{"nictype", "routed"}, {"ipv4.address", "10.0.0.2, 10.0.0.3"}})) == fine);
  CHECK(device(nic({{"nictype", "p2p"}, {"ipv4.routes", "10.0.0.0/24,10.1.0.0/16"}})) == fine);
  CHECK(device(nic({})) == fault::invalid);
  CHECK(device(nic({{"nictype", "telepathic"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "sriov"}, {"parent", "eth0"}})) == fine);
  CHECK(device(nic({{"network", "br0"}, {"parent", "br0"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "bridged"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "macvlan"}})) == fault::invalid);
  CHECK_FALSE(device(nic({{"nictype", "routed"}})));
  CHECK(device(nic({{"nictype", "p2p"}, {"ipv4.routes", "10.0.0.1/24"}})) == fault::invalid); // host bits
  CHECK(device(nic({{"nictype", "macvlan"}, {"parent", "eth0"}, {"limits.max", "1Mbit"}})) == fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"limits.max", "1Mbit"}, {"limits.egress", "1Mbit"}})) == fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"vlan", "5"}, {"vlan.tagged", "7,10-12"}})) == fine);
  CHECK(device(nic({{"network", "br0"}, {"vlan", "4095"}})) == fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"vlan.tagged", "9-5"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "macvlan"}, {"parent", "eth0"}, {"vlan", "none"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "macvlan"}, {"parent", "eth0"}, {"gvrp", "true"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "p2p"}, {"vlan", "5"}})) == fault::unsupported);
  CHECK(device(nic({{"nictype", "ipvlan"}, {"parent", "eth0"}, {"ipv4.address", "10.0.0.2"}})) == fine);
  CHECK(device(nic({{"nictype", "ipvlan"}, {"parent", "eth0"}, {"ipv4.address", "10.0.0.2/24"}})) == fault::invalid);
  CHECK(device(nic({{"nictype", "ipvlan"}, {"parent", "eth0"}, {"mode", "l2"}, {"ipv4.gateway", "auto"}})) ==
        fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"name", "a/b"}})) == fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"name", "sixteen-letters-"}})) == fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"hwaddr", "00:16:3e"}})) == fault::invalid);
  CHECK(device(nic({{"network", "br0"}, {"mtu", "big"}})) == fault::invalid);
  CHECK(device(nic({{"network", "a\x01"}})) == fault::invalid);
}

TEST_CASE("Proxies: both sides must fit") {
  CHECK(device(proxy({{"listen", "tcp:0.0.0.0:80,90-91"}, {"connect", "tcp:127.0.0.1:80-82"}})) == fine);
  CHECK(device(proxy({{"listen", "tcp:[::]:80"}, {"connect", "unix:/run/x"}, {"bind", "guest"}})) == fine);
  CHECK(device(proxy({{"listen", "unix:/run/x"}, {"connect", "tcp:127.0.0.1:80"}, {"mode", "0600"}})) == fine);
  CHECK(device(proxy({{"listen", "tcp:0.0.0.0:80"}, {"connect", "tcp:10.0.0.2:80"}, {"nat", "true"}})) == fine);
  CHECK(device(proxy({{"listen", "tcp:0.0.0.0:80"}})) == fault::invalid);
  CHECK(device(proxy({{"listen", "tcp:0.0.0.0:80-81"}, {"connect", "tcp:1.2.3.4:1-3"}})) == fault::invalid);
  CHECK(device(proxy({{"listen", "udp:0.0.0.0:80"}, {"connect", "tcp:1.2.3.4:1"}})) == fine);
  CHECK(device(proxy({{"listen", "unix:/run/x"}, {"connect", "udp:1.2.3.4:1"}, {"bind", "container"}})) == fine);
  CHECK(device(proxy({{"listen", "udp:0.0.0.0:80"}, {"connect", "tcp:1.2.3.4:1"}, {"proxy_protocol", "true"}})) ==
        fault::invalid);
  CHECK(device(proxy(
            {{"listen", "tcp:0.0.0.0:80"}, {"connect", "tcp:0.0.0.0:80"}, {"nat", "true"}, {"bind", "container"}})) ==
        fault::invalid);
  CHECK(device(proxy({{"listen", "tcp:localhost:80"}, {"connect", "tcp:1.2.3.4:1"}})) == fault::invalid);
  CHECK(device(proxy({{"listen", "tcp:0.0.0.0:0"}, {"connect", "tcp:1.2.3.4:1"}})) == fault::invalid);
  CHECK(device(proxy({{"listen", "unix:x"}, {"connect", "tcp:1.2.3.4:1"}})) == fault::invalid);
  CHECK(device(proxy({{"listen", "unix:/x"}, {"connect", "tcp:1.2.3.4:1"}, {"nat", "true"}})) == fault::invalid);
  CHECK(device(proxy({{"listen", "tcp:0.0.0.0:1"}, {"connect", "tcp:1.2.3.4:1"}, {"mode", "0600"}})) == fault::invalid);
}

TEST_CASE("Nodes of the host, and what is no device at all") {
  CHECK(device({{"type", "unix-char"}, {"path", "/dev/fuse"}, {"mode", "0666"}}) == fine);
  CHECK(device({{"type", "unix-block"}, {"path", "/dev/x"}, {"major", "7"}, {"minor", "0"}}) == fine);
  CHECK(device({{"type", "unix-char"}}) == fault::invalid);
  CHECK(device({{"type", "unix-char"}, {"path", "/dev/x"}, {"major", "7"}}) == fault::invalid);
  CHECK(device({{"type", "unix-char"}, {"path", "/dev/x"}, {"mode", "rw"}}) == fault::invalid);
  CHECK(device({}) == fault::invalid);
  CHECK(device({{"type", "dsik"}}) == fault::invalid);
  CHECK(device({{"type", "tpm"}}) ==
        fine); // of a virtual machine; a container's needs a path (instance_kinds_test.cpp)
  CHECK(device({{"type", "tpm"}, {"path", "/dev/tpm0"}}) == fine);
  CHECK(device({{"type", "infiniband"}}) == fault::unsupported);
  CHECK(refused(check_devices({{"../d", {{"type", "none"}}}})) == fault::invalid);
}

TEST_CASE("A running instance takes changes in place, by replugging, or not at all") {
  auto card = nic({{"network", "br0"}, {"limits.max", "1Mbit"}});
  auto with = [](config_map base, const char* key, const char* value) {
    base[key] = value;
    return base;
  };
  CHECK(compare_device(card, card) == device_change::none);
  CHECK(compare_device(card, with(card, "limits.max", "2Mbit")) == device_change::in_place);
  CHECK(compare_device(card, with(card, "mtu", "1400")) == device_change::replug);
  CHECK(compare_device(card, with(card, "network", "br1")) == device_change::replug);
  CHECK(compare_device(card, with(card, "user.note", "x")) == device_change::none);
  CHECK(compare_device(card, {{"type", "none"}}) == device_change::replug);
  auto root = disk({{"path", "/"}, {"pool", "p"}});
  CHECK(check_live_devices({{"root", root}}, {{"root", with(root, "limits.read", "1MB")}}));
  CHECK(refused(check_live_devices({{"root", root}}, {})) == fault::wrong_state);
  CHECK(refused(check_live_devices({{"root", root}}, {{"root", with(root, "pool", "q")}})) == fault::wrong_state);
  CHECK(check_live_devices({{"root", root}}, {{"root", root}, {"eth0", card}}));
}
