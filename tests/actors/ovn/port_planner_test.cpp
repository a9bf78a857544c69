#include "actors/ovn/port_planner.hpp"
#include "actors/ovn/port_upkeep.hpp"
#include "actors/records/member_parts.hpp"
#include "tests/actors/fakes.hpp"

#include <random>

using namespace troupe;

namespace {

const network_id small_network{"default", "net"};

/// A database with one OVN network, which has four dynamic addresses.
struct port_stage {
  folder at;
  std::unique_ptr<store> db = open_db(at.path);

  port_stage() {
    config_map config{{"ipv4.address", "10.0.0.1/29"}, {"ipv6.address", "fd00::1/64"}, {"network", "none"}};
    commit({{},
            {put(table::networks, small_network.key(),
                 with_config(message<schema::NetworkSpec>::make([](auto to) {
                               to.setName(small_network.name);
                               to.setType("ovn");
                             }),
                             config))}});
  }
  bool try_commit(const batch& change) { return db->commit_later(std::span{&change, 1}).at(0).has_value(); }
  void commit(const batch& change) { REQUIRE(try_commit(change)); }

  template <class Change>
  batch plan(const Change& change) {
    auto records = db->read();
    port_planner planner{records, *ovn_network(records, small_network)};
    change(planner);
    batch out;
    planner.finish(out);
    return out;
  }
  ovn_ports ports() const { return ports_of(db->read(), small_network); }
};

ovn_port port_with(unsigned hwaddr, const std::string& address = {}) {
  return wanted_port({{"ipv4.address", address}}, "02:00:00:00:00:0" + std::to_string(hwaddr));
}

void change_at_random(port_planner& planner, std::mt19937& random) {
  auto nic = "default/c" + std::to_string(random() % 7) + "/eth0";
  auto wanted = port_with(random() % 9, random() % 3 == 0 ? "10.0.0." + std::to_string(random() % 8) : "");
  auto before = planner.ports();
  auto action = random() % 5;
  if (action == 0) return planner.remove(nic);
  if (action == 1) return planner.detach(nic, first_member);
  if (action == 2 && !(before.contains(nic) && before[nic].active))
    planner.reserve(nic, wanted);
  else if (!planner.attach(nic, wanted, {first_member, "veth"}))
    REQUIRE(planner.ports() == before);
  for (auto& [other, port] : before)
    if (other != nic && port.active) REQUIRE(planner.ports().at(other) == port);
}

} // namespace

TEST_CASE("no two ports ever share an address, and a running NIC keeps its own") {
  port_stage stage;
  std::mt19937 random{1};
  size_t most = 0;
  for (int round = 0; round < 2000; ++round) {
    auto change = [&](port_planner& planner) {
      for (auto left = 1 + random() % 3; left-- > 0;) change_at_random(planner, random);
    };
    auto first = stage.plan(change), rival = stage.plan(change); // of two members at once
    stage.commit(first);
    REQUIRE(stage.try_commit(rival) == (first.writes.empty() || rival.writes.empty()));
    std::set<std::string> taken;
    auto ports = stage.ports();
    for (auto& [nic, port] : ports) {
      REQUIRE(port.addresses.size() == 2);
      REQUIRE(taken.insert(port.hwaddr).second);
      for (auto& address : port.addresses) REQUIRE(taken.insert(ip_text(address)).second);
      auto last_byte = port.addresses[0].bytes[3];
      REQUIRE((last_byte >= 2 && (port.options.empty() ? last_byte <= 5 : port.is_static(port.addresses[0]))));
    }
    most = std::max(most, ports.size());
  }
  CHECK(most == 5);
}

TEST_CASE("a copy takes the addresses of its stopped original, but no other project does") {
  port_stage stage;
  auto attach = [&](const std::string& nic, const ovn_port& wanted) {
    outcome<void> out;
    stage.commit(stage.plan([&](port_planner& it) { out = it.attach(nic, wanted, {first_member, "veth"}); }));
    return out;
  };
  REQUIRE(attach("default/first/eth0", port_with(1)));
  REQUIRE(attach("default/original/eth0", port_with(2)));
  auto addresses = stage.ports().at("default/original/eth0").addresses;
  CHECK(attach("default/copy/eth0", port_with(2)).error().code == fault::in_use);
  stage.commit(stage.plan([](port_planner& it) {
    it.remove("default/first/eth0");
    it.detach("default/original/eth0", first_member);
  }));
  CHECK_FALSE(attach("tenant/thief/eth0", port_with(3, ip_text(addresses[0]))));
  REQUIRE(attach("default/copy/eth0", port_with(2)));
  CHECK(stage.ports().at("default/copy/eth0").addresses == addresses);
  CHECK(stage.ports().size() == 1);
}

TEST_CASE("upkeep removes the ports of instances that are gone, once they have stopped") {
  port_stage stage;
  stage.commit(stage.plan([](port_planner& it) {
    REQUIRE(it.attach("default/arriving/eth0", port_with(1), {first_member, "veth"}));
    REQUIRE(it.attach("default/of-removed-member/eth0", port_with(2), {7, "veth"}));
    it.reserve("default/deleted/eth0", port_with(3));
  }));
  stage.commit({{}, {{table::ovn, ovn_key("revision", {"default", "gone"}), "1"}, put_chassis(7, {"gone"})}});
  auto change = plan_port_upkeep(stage.db->read(), {""});
  stage.commit(change);
  CHECK(keys_of(stage.db->read(), table::ovn) ==
        std::vector{ovn_key("port", small_network, "default/arriving/eth0"), ovn_key("revision", small_network)});
}
