#include "net/ovn/acl_log_line.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovsdb/json_splitter.hpp"
#include "net/ovsdb/transaction.hpp"
#include "net/ranges.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>
#include <random>

using namespace troupe;
using nlohmann::json;

namespace {

constexpr char switch_uuid[] = "0-switch", own_port_uuid[] = "0-own", foreign_port_uuid[] = "0-foreign";

ovsdb_change row_from_server(const ovsdb_table& table, const char* uuid, const char* row) {
  return {&table, uuid, parse_ovsdb_row(table, json::parse(row))};
}

/// A switch with one port of ours and a foreign one.
ovsdb_replica small_replica() {
  ovsdb_replica out;
  out.apply(
      {row_from_server(
           northbound::logical_switch, switch_uuid,
           R"({"name": "p_s", "ports": ["set", [["uuid", "0-own"], ["uuid", "0-foreign"]]], "external_ids": ["map", [["troupe", "p_s"]]]})"),
       row_from_server(
           northbound::switch_port, own_port_uuid,
           R"({"name": "p_a", "type": "", "addresses": "x", "enabled": ["set", []], "external_ids": ["map", [["troupe", "p_a"]]]})"),
       row_from_server(northbound::switch_port, foreign_port_uuid, R"({"name": "other"})")});
  return out;
}

json operations_for(const char* port, ovsdb_row row) {
  wanted_rows wanted{"p_"};
  auto parent = wanted.add(northbound::logical_switch, "s");
  wanted.insert(parent, "ports", wanted.add(northbound::switch_port, port, std::move(row)));
  ovsdb_transaction change;
  change.reconcile(small_replica(), wanted);
  return json::parse('[' + change.operations() + ']');
}

} // namespace

TEST_CASE("a transaction has only the differences, and leaves foreign rows alone") {
  CHECK(operations_for("a", {{{"addresses", "x"}}}).empty());
  auto changed = operations_for("a", {{{"tag_request", "7"}}});
  REQUIRE(changed.size() == 1);
  CHECK(changed[0]["row"] == json::parse(R"({"addresses": ["set", []], "tag_request": ["set", [7]]})"));
  auto replaced = operations_for("b", {});
  REQUIRE(replaced.size() == 3);
  CHECK(replaced[0] ==
        json::parse(
            R"({"op": "delete", "table": "Logical_Switch_Port", "where": [["_uuid", "==", ["uuid", "0-own"]]]})"));
  CHECK(replaced[1]["uuid-name"] == "row0");
  CHECK(
      replaced[2]["mutations"] ==
      json::parse(
          R"([["ports", "insert", ["set", [["named-uuid", "row0"]]]], ["ports", "delete", ["set", [["uuid", "0-own"]]]]])"));
}

TEST_CASE("JSON objects are found however the stream is cut") {
  std::vector<std::string> sent{R"({"a": "}\"{\\", "b": [{}, []]})", "{}", R"({"\\\\": "\u007b"})"};
  auto stream = sent[0] + "\n " + sent[1] + sent[2];
  std::mt19937 random{1};
  for (int round = 0; round < 200; ++round) {
    json_splitter splitter;
    std::vector<json> found;
    for (size_t at = 0, size = 0; at < stream.size(); at += size) {
      splitter.add(std::string_view{stream}.substr(at, size = 1 + random() % 9));
      while (auto text = splitter.next()) found.push_back(json::parse(*text));
    }
    REQUIRE(found == std::vector{json::parse(sent[0]), json::parse(sent[1]), json::parse(sent[2])});
  }
  for (auto& garbage : {std::string{"HTTP/1.1 400"}, '{' + std::string(99, '[')}) {
    json_splitter splitter;
    splitter.add(garbage);
    CHECK((!splitter.next() && splitter.is_broken()));
  }
}

TEST_CASE("the addresses of OVSDB servers") {
  auto servers =
      parse_ovsdb_addresses(" tcp:10.0.0.1, SSL:[fd00::1]:7,ssl:[::1],tcp:db.example:9,unix:/run/x.sock,", 6641);
  REQUIRE(servers);
  std::vector<std::string> found;
  for (auto& it : *servers) found.push_back(std::to_string(it.method) + ' ' + it.host + ' ' + std::to_string(it.port));
  CHECK(found ==
        std::vector<std::string>{"1 10.0.0.1 6641", "2 fd00::1 7", "2 ::1 6641", "1 db.example 9", "0 /run/x.sock 0"});
  for (auto* bad : {"", "10.0.0.1:6641", "ptcp:6641", "tcp:", "tcp:a:0", "tcp:a:65536", "tcp:fd00::1:6641",
                    "unix:relative", "tcp:a b"})
    CHECK_FALSE(parse_ovsdb_addresses(bad, 6641));
}

TEST_CASE("the subnets of a range have exactly its addresses") {
  std::mt19937 random{2};
  auto address = [](unsigned number) { return nth_address(*parse_ip("10.0.0.0"), static_cast<int>(number)); };
  for (int round = 0; round < 200; ++round) {
    unsigned first = random() % 600, last = first + random() % 600;
    auto subnets = subnets_of({address(first), address(last)});
    for (unsigned number = 0; number < 1300; ++number)
      REQUIRE(std::ranges::count_if(subnets, [&](auto& it) { return contains(it, address(number)); }) ==
              (first <= number && number <= last));
  }
  for (auto* whole : {"0.0.0.0/0", "::/0", "255.255.255.255/32"})
    CHECK(subnets_of(*parse_address_range(whole)) == std::vector{*parse_cidr(whole)});
}

TEST_CASE("the lines of ovn-controller's ACL log") {
  std::string head =
      R"(2026-01-01T00:00:00.000Z|00005|acl_log(ovn_pinctrl0)|INFO|name="n", verdict=drop, severity=info, direction=to-lport: )";
  auto tcp = parse_acl_log_line(
      head + "tcp6,vlan_tci=0x0000,ipv6_src=fd00::1,ipv6_dst=fd00::2,nw_ttl=64,tp_src=5,tp_dst=80,tcp_flags=psh|ack");
  REQUIRE(tcp);
  CHECK(std::tuple{tcp->name, tcp->verdict, ip_text(tcp->what.source), int{tcp->what.protocol},
                   int{tcp->what.destination_port},
                   tcp->is_first} == std::tuple{"n", "drop", "fd00::1", IPPROTO_TCP, 80, false});
  auto icmp = parse_acl_log_line(head + "icmp,nw_src=10.0.0.1,nw_dst=10.0.0.2,icmp_type=8,icmp_code=0");
  CHECK((icmp && icmp->what.protocol == IPPROTO_ICMP && icmp->what.icmp_type == 8 && icmp->is_first));
  for (auto& other :
       {head + "arp,arp_spa=10.0.0.1", head.substr(0, 70), std::string{"2026|00006|binding|INFO|Claiming lport"}})
    CHECK_FALSE(parse_acl_log_line(other));
}
