#include "actors/projects/device_conflicts.hpp"
#include "tests/actors/fakes.hpp"

using namespace troupe;

namespace {

message<schema::NetworkSpec> network(const char* name, const config_map& config) {
  return message<schema::NetworkSpec>::make([&](schema::NetworkSpec::Builder n) {
    n.setName(name);
    n.setProject("default");
    n.setType("bridge");
    fill(n.initConfig(static_cast<unsigned>(config.size())), config);
  });
}

message<schema::InstanceSpec> instance(const char* name, const config_map& config, const device_map& devices) {
  return message<schema::InstanceSpec>::make([&](schema::InstanceSpec::Builder s) {
    s.setName(name);
    s.setProject("default");
    fill(s.initConfig(static_cast<unsigned>(config.size())), config);
    fill(s.initDevices(static_cast<unsigned>(devices.size())), devices);
  });
}

/// Network br0 (10.1.2.1/24) and instance old, which has 10.1.2.50 there.
struct conflict_stage {
  folder at;
  std::unique_ptr<store> db = open_db(at.path);

  conflict_stage() {
    enter(put(table::networks, "default/br0",
              network("br0", {{"ipv4.address", "10.1.2.1/24"}, {"ipv6.address", "none"}})));
    enter(put(table::instances, "default/old",
              instance("old", {{"volatile.uuid", "old-one"}}, {{"eth0", card("10.1.2.50")}})));
  }
  void enter(troupe::write what) {
    batch change;
    change.writes.push_back(std::move(what));
    REQUIRE(db->commit(std::span{&change, 1}).at(0));
  }
  static config_map card(std::string address) {
    return {{"type", "nic"}, {"network", "br0"}, {"ipv4.address", std::move(address)}};
  }
  /// `name`: of the instance that gets these devices, if it is there already.
  std::string refused(const device_map& devices, const config_map& config = {}, const char* name = nullptr) const {
    auto now = db->read();
    std::optional<expansion> before;
    if (name)
      before = load<schema::InstanceSpec>(now, table::instances, in_project("default", name))->read([&](auto spec) {
        return expand(now, spec);
      });
    auto good = check_together(now, {before ? before->config : config, devices}, before ? &*before : nullptr);
    return good ? std::string{} : good.error().message;
  }
};

bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

} // namespace

TEST_CASE("two devices do not share a path or a name") {
  conflict_stage s;
  config_map a{{"type", "disk"}, {"source", "/a"}, {"path", "/opt"}},
      b{{"type", "disk"}, {"source", "/b"}, {"path", "opt/"}};
  CHECK(has(s.refused({{"a", a}, {"b", b}}), "\"b\": its path /opt is already used by device \"a\""));
  config_map n{{"type", "nic"}, {"nictype", "p2p"}, {"name", "eth7"}};
  CHECK(has(s.refused({{"m", n}, {"n", n}}), "its name eth7"));
  config_map nameless{{"type", "nic"}, {"nictype", "p2p"}};
  CHECK(s.refused({{"m", nameless}, {"n", nameless}}).empty());
  nameless["hwaddr"] = "00:16:3e:00:00:07";
  CHECK(s.refused({{"m", nameless}, {"n", nameless}}).empty()); // each is alone on its link
  // What an older daemon has taken stays as it is, and nothing else is added.
  s.enter(put(table::instances, "default/both", instance("both", {{"volatile.uuid", "both"}}, {{"a", a}, {"b", b}})));
  CHECK(s.refused({{"a", a}, {"b", b}}, {}, "both").empty());
  CHECK_FALSE(s.refused({{"a", a}, {"b", a}, {"c", a}}, {}, "old").empty());
}

TEST_CASE("a fixed address is one that its network can give, and nobody else's") {
  conflict_stage s;
  CHECK(s.refused({{"eth0", s.card("10.1.2.40")}}).empty());
  CHECK(has(s.refused({{"eth0", s.card("10.9.2.40")}}), "outside of the subnet 10.1.2.0/24"));
  CHECK(has(s.refused({{"eth0", s.card("10.1.2.1")}}), "of network br0 itself"));
  CHECK(has(s.refused({{"eth0", s.card("10.1.2.255")}}), "not a host address"));
  CHECK(has(s.refused({{"eth0", s.card("10.1.2.50")}}), "in use"));
  // The same bridge by its older name.
  config_map parent{{"type", "nic"}, {"nictype", "bridged"}, {"parent", "br0"}, {"ipv4.address", "10.1.2.50"}};
  CHECK(has(s.refused({{"eth0", parent}}), "in use"));
  parent["parent"] = "host0";
  CHECK(has(s.refused({{"eth0", parent}}), "not a managed network"));
  parent["security.ipv4_filtering"] = "true";
  CHECK(s.refused({{"eth0", parent}}).empty());
  auto v6 = s.card("");
  v6["ipv6.address"] = "fd00::7";
  CHECK(has(s.refused({{"eth0", v6}}), "assigns no IPv6 addresses"));
  v6["security.ipv6_filtering"] = "True";
  CHECK(s.refused({{"eth0", v6}}).empty());
}

TEST_CASE("who has an address keeps it, and so does a copy that stands by") {
  conflict_stage s;
  CHECK(s.refused({{"eth0", s.card("10.1.2.50")}}, {}, "old").empty());
  CHECK(s.refused({{"eth0", s.card("10.1.2.50")}}, {{"volatile.eth0.hwaddr", "00:16:3e:00:00:01"}}).empty());
  auto card = s.card("");
  card["hwaddr"] = "00:16:3E:00:00:0A";
  s.enter(put(table::instances, "default/mac",
              instance("mac", {{"volatile.eth0.hwaddr", "00:16:3e:00:00:0a"}}, {{"eth0", s.card("")}})));
  CHECK(has(s.refused({{"eth0", card}}), "hwaddr 00:16:3e:00:00:0a is in use"));
}

TEST_CASE("a proxy by the firewall leads to the instance's own address") {
  conflict_stage s;
  config_map proxy{{"type", "proxy"}, {"nat", "true"}, {"listen", "tcp:10.1.2.1:80"}, {"connect", "tcp:0.0.0.0:80"}};
  CHECK(s.refused({{"eth0", s.card("10.1.2.40")}, {"web", proxy}}).empty());
  CHECK(has(s.refused({{"eth0", s.card("")}, {"web", proxy}}), "needs a NIC with a static IP address"));
}
