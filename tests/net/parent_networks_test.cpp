#include "net/links.hpp"
#include "net/network_driver.hpp"
#include "net/nic.hpp"
#include "tests/net/playground.hpp"
#include "tests/support/catch.hpp"

#include <filesystem>
#include <sched.h>
#include <set>
#include <unistd.h>

using namespace troupe;
using namespace troupe::test;

namespace {

const network_driver& driver_of(const managed_network& network) {
  auto* driver = find_network_driver(network.type);
  REQUIRE(driver);
  return *driver;
}

outcome<config_map> complete(const managed_network& wanted, const managed_network* before = nullptr) {
  return driver_of(wanted).complete(wanted, before, {});
}

std::string refusal_of(const managed_network& wanted, const managed_network* before = nullptr) {
  auto done = complete(wanted, before);
  REQUIRE_FALSE(done);
  return done.error().message;
}

/// A pair of links, to be a parent.
struct spare_links {
  spare_links() {
    enter_own_network();
    ip("link add trnup0 type veth peer name trnup1");
  }
  ~spare_links() { run({"ip", "link", "delete", "trnup1"}); } // the other end may be away
};

} // namespace

TEST_CASE("each kind of network has one driver, whose keys have meanings and good defaults") {
  std::set<std::string_view> types;
  for (auto* driver : network_drivers()) {
    auto type = driver->traits().type;
    CAPTURE(type);
    CHECK(types.insert(type).second);
    CHECK(find_network_driver(type) == driver);
    for (auto& key : driver->keys().known) {
      CAPTURE(key.key);
      CHECK_FALSE(key.meaning.empty());
      CHECK(driver->keys().check({{std::string{key.key}, std::string{key.fallback}}}));
    }
    CHECK(driver->keys().check({{"user.note", "any"}}));
    CHECK(driver->keys().check({{"no.such", "key"}}).error().code == fault::invalid);
    CHECK(driver->keys().check({{type == "ovn" ? "acceleration.parent" : "maas.subnet.ipv4", "x"}}).error().code ==
          fault::unsupported);
  }
  CHECK(find_network_driver("") == nullptr);
}

TEST_CASE("a parent must be a link that nobody else needs") {
  spare_links links;
  ip("link add trnbr0 type bridge");
  ip("link set trnup1 master trnbr0");
  ip("link add trnnet0 type bridge");
  ip("link set trnnet0 alias troupe-network");
  for (auto* type : {"macvlan", "physical"}) {
    CAPTURE(type);
    auto with = [&](config_map config) { return managed_network{type, "up", std::move(config), {}}; };
    CHECK(complete(with({{"parent", "trnup0"}, {"user.x", "y"}})).value().at("user.x") == "y");
    CHECK(has(refusal_of(with({})), "\"parent\" is required"));
    CHECK(has(refusal_of(with({{"parent", "trnnone"}})), "trnnone"));
    CHECK(has(refusal_of(with({{"parent", "lo"}})), "lo"));
    CHECK(has(refusal_of(with({{"parent", "trnup1"}})), "port of trnbr0"));
    CHECK(has(refusal_of(with({{"parent", "trnnet0"}})), "network=trnnet0"));
    CHECK(has(refusal_of(with({{"parent", "trnup0"}, {"gvrp", "true"}})), "needs \"vlan\""));
    CHECK(has(refusal_of(with({{"parent", "trnup0"}, {"vlan", "4095"}})), "1 to 4094"));
    CHECK(has(refusal_of(with({{"parent", "trnup0"}, {"vlan", "5"}, {"mtu", "9000"}})), "1500"));
    auto before = with({{"parent", "trngone"}}); // it is with an instance
    CHECK(complete(with({{"parent", "trngone"}, {"user.x", "y"}}), &before));
    CHECK(has(refusal_of(with({{"parent", "trngone"}, {"mtu", "1400"}}), &before), "trngone"));
  }
  CHECK(complete({"physical", "up", {{"parent", "trnbr0"}}, {}})); // as an uplink
  CHECK(has(prepare_nic({.what = nic_kind::physical, .parent = "trnbr0"}).error().message, "cannot be moved"));
  config_map ranges_elsewhere{
      {"parent", "trnup0"}, {"ipv4.gateway", "10.0.0.1/24"}, {"ipv4.ovn.ranges", "10.0.1.2-10.0.1.9"}};
  CHECK(has(refusal_of({"physical", "up", ranges_elsewhere, {}}), "within the subnet"));
  ip("link delete trnbr0");
  ip("link delete trnnet0");
}

TEST_CASE("a physical network shares its parent with other VLANs only") {
  auto on = [](const char* type, const char* vlan) {
    return managed_network{type, std::string{type} + vlan, {{"parent", "eth7"}, {"vlan", vlan}}, {}};
  };
  auto fits = [](const managed_network& one, const managed_network& other) {
    return driver_of(one).check_beside(one, other) && driver_of(other).check_beside(other, one);
  };
  CHECK(fits(on("macvlan", ""), on("macvlan", "")));
  CHECK(fits(on("physical", "1"), on("macvlan", "2")));
  CHECK_FALSE(fits(on("physical", "1"), on("physical", "1")));
  CHECK_FALSE(fits(on("physical", "1"), on("macvlan", "")));
  CHECK_FALSE(fits(on("macvlan", "1"), on("physical", "")));
}

TEST_CASE("a physical network gives its parent an MTU, and the former one back") {
  spare_links links;
  folder dir;
  auto mtu = [] { return get_link("trnup0")->mtu; };
  managed_network network{"physical", "up", {{"parent", "trnup0"}, {"mtu", "1400"}}, dir.path() + "/up"};
  auto& driver = driver_of(network);
  ip("link set trnup0 mtu 1450");
  for (int again = 0; again < 2; ++again) {
    REQUIRE(driver.apply({network}));
    CHECK(mtu() == 1400);
  }
  network.config["mtu"] = "1300";
  REQUIRE(driver.apply({network}));
  CHECK(mtu() == 1300);
  network.config.erase("mtu");
  REQUIRE(driver.apply({network}));
  CHECK(mtu() == 1450);
  ip("link set trnup0 mtu 1500"); // the host's own business from now on
  REQUIRE(driver.apply({network}));
  CHECK(mtu() == 1500);
  network.config["mtu"] = "1400";
  REQUIRE(driver.apply({network}));
  network.config.clear(); // its record is gone
  for (int again = 0; again < 2; ++again) REQUIRE(driver.remove(network));
  CHECK(mtu() == 1500);
  CHECK_FALSE(std::filesystem::exists(network.dir));
}

TEST_CASE("a link that is away is no error for its network, but for the card that wants it") {
  spare_links links;
  folder dir;
  process instance{[] {
    if (unshare(CLONE_NEWNET) == 0) pause();
  }};
  managed_network network{"physical", "up", {{"parent", "trnup0"}, {"mtu", "1400"}}, dir.path() + "/up"};
  nic_link card;
  card.what = nic_kind::physical;
  card.parent = "trnup0";
  CHECK(prepare_nic(card));
  REQUIRE(eventually([&] { // its namespace may not be made yet
    run({"ip", "link", "set", "trnup0", "netns", std::to_string(instance.pid())});
    return !get_link("trnup0");
  }));
  CHECK(driver_of(network).apply({network}));
  CHECK(prepare_nic(card).error().message == "There is no interface trnup0");
}

TEST_CASE("a card gets what its network decides") {
  managed_network network{"macvlan", "up", {{"parent", "eth7"}, {"vlan", "5"}, {"mtu", "1400"}}, {}};
  auto& driver = driver_of(network);
  CHECK(driver.link(network) == "eth7.5");
  CHECK(driver.port(network) ==
        config_map{{"nictype", "macvlan"}, {"parent", "eth7"}, {"vlan", "5"}, {"mtu", "1400"}, {"gvrp", ""}});
  CHECK(find_network_driver("bridge")->port({"bridge", "br", {}, {}}).empty());
}
