#include "actors/config/config_keys.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/projects/device_conflicts.hpp"
#include "actors/records/network_records.hpp"
#include "tests/actors/fakes.hpp"

using namespace troupe;

namespace {

/// Networks on a link of the host, and cards that want to be on them.
struct ports_scene {
  folder at;
  std::unique_ptr<store> db = open_db(at.path);
  device_map devices{{"root", {{"type", "disk"}, {"path", "/"}, {"pool", "p"}}}};

  ports_scene() {
    batch first;
    first.writes = {put(table::pools, "p", message<schema::PoolSpec>{}),
                    network("up", "macvlan", {{"parent", "eth7"}, {"vlan", "5"}, {"mtu", "1400"}}),
                    network("lab", "physical", {{"parent", "eth8"}}), network("br0", "bridge", {})};
    REQUIRE(db->commit(std::span{&first, 1}).front());
  }
  static troupe::write network(const std::string& name, const char* type, const config_map& config) {
    return put(table::networks, "default/" + name,
               message<schema::NetworkSpec>::make([&](schema::NetworkSpec::Builder n) {
                 n.setName(name);
                 n.setType(type);
                 fill(n.initConfig(static_cast<unsigned>(config.size())), config);
               }));
  }
  expansion with_card(config_map card) {
    card.emplace("type", "nic");
    devices["eth0"] = std::move(card);
    return {{}, devices};
  }
  std::string refusal_of(const config_map& card, schema::InstanceType type = schema::InstanceType::CONTAINER) {
    auto now = db->read();
    auto good = check_expanded(now, find_project(now, "default"), type, with_card(card));
    return good ? std::string{} : good.error().message;
  }
};

bool has(const std::string& text, std::string_view part) { return text.find(part) != text.npos; }

} // namespace

TEST_CASE("a card is what its network decides, on the host and not in what people see") {
  ports_scene s;
  auto said = s.with_card({{"network", "up"}, {"hwaddr", "00:16:3e:00:00:01"}});
  auto nic = nics_of(with_ports(s.db->read(), said)).at(0);
  CHECK(nic.kind == nic_kind::macvlan);
  CHECK(nic.mtu == 1400);
  CHECK(nic.network == "up");
  auto link = link_of(nic, "table");
  CHECK(link.parent == "eth7.5");
  CHECK(link.vlan.of == "eth7");
  CHECK(said.devices.at("eth0").size() == 3);
  // Of a bridge's card nothing is recorded but what it says, as by older daemons: it is not put in anew by an upgrade.
  auto bridged = s.with_card({{"network", "br0"}});
  CHECK(with_ports(s.db->read(), bridged).devices == bridged.devices);
}

TEST_CASE("a card says nothing that its network decides, or that its kind does not have") {
  ports_scene s;
  CHECK(s.refusal_of({{"network", "up"}, {"name", "wan"}}).empty());
  for (auto [option, value] : {std::pair{"vlan", "6"}, {"mtu", "1300"}})
    CHECK(has(s.refusal_of({{"network", "up"}, {option, value}}), "it comes from network \"up\""));
  CHECK(has(s.refusal_of({{"network", "up"}, {"ipv4.address", "10.0.0.2"}}),
            "Unknown configuration key of a nic-macvlan device"));
  CHECK(s.refusal_of({{"network", "br0"}, {"mtu", "1300"}}).empty());
  constexpr auto machine = schema::InstanceType::VIRTUAL_MACHINE;
  CHECK(s.refusal_of({{"network", "up"}}, machine).empty());
  CHECK(has(s.refusal_of({{"network", "lab"}, {"hwaddr", "00:16:3e:00:00:01"}}, machine), "passed through"));
}

TEST_CASE("an instance has a link of the host once") {
  ports_scene s;
  s.devices["wan"] = {{"type", "nic"}, {"nictype", "physical"}, {"parent", "eth8"}};
  auto good = check_together(s.db->read(), s.with_card({{"network", "lab"}}), nullptr);
  REQUIRE_FALSE(good);
  CHECK(good.error().code == fault::in_use);
  CHECK(check_together(s.db->read(), s.with_card({{"network", "up"}}), nullptr));
}
