#include "net/bridge/bridge.hpp"
#include "net/firewall/nft.hpp"
#include "net/netlink.hpp"
#include "tests/net/playground.hpp"
#include "tests/support/catch.hpp"

#include <arpa/inet.h>
#include <atomic>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <thread>

using namespace troupe;
using namespace troupe::test;

namespace {

const std::string table = "trn" + std::to_string(getpid());

bridge_plan plan_of(const std::string& name, const std::string& third, config_map more = {}) {
  more.try_emplace("ipv4.address", "10.190." + third + ".1/24");
  more.try_emplace("ipv6.address", "fd42:190:" + third + "::1/64");
  more.try_emplace("ipv4.nat", "true");
  return plan_bridge(name, more).value();
}

firewall_table rules(const bridge_plan& plan) { return bridge_firewall(plan).value(); }

struct clean_table {
  clean_table() { enter_own_network(); }
  ~clean_table() { CHECK(apply_firewall(table, {})); }
};

using attributes = std::vector<std::pair<int, std::string>>;

std::string netfilter_message(int type, int flags, nfgenmsg header, const attributes& all = {}) {
  std::unique_ptr<nl_msg, decltype(&nlmsg_free)> out{nlmsg_alloc_simple(type, NLM_F_REQUEST | flags), nlmsg_free};
  REQUIRE(nlmsg_append(out.get(), &header, sizeof header, NLMSG_ALIGNTO) == 0);
  for (auto& [name, bytes] : all) REQUIRE(nla_put(out.get(), name, static_cast<int>(bytes.size()), bytes.data()) == 0);
  return {reinterpret_cast<char*>(nlmsg_hdr(out.get())), nlmsg_hdr(out.get())->nlmsg_len};
}

// What nft 1.1.7 writes for `add set inet other ports { type inet_service; }`: the key's typeof is a constant.
void add_set_of_newer_nft() {
  using namespace std::string_literals;
  const nfgenmsg batch{AF_UNSPEC, NFNETLINK_V0, htons(NFNL_SUBSYS_NFTABLES)};
  auto bytes =
      netfilter_message(NFNL_MSG_BATCH_BEGIN, 0, batch) +
      netfilter_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWSET, NLM_F_CREATE, {NFPROTO_INET, NFNETLINK_V0, 0},
                        {{NFTA_SET_TABLE, "other\0"s},
                         {NFTA_SET_NAME, "ports\0"s},
                         {NFTA_SET_KEY_TYPE, "\0\0\0\15"s},
                         {NFTA_SET_KEY_LEN, "\0\0\0\2"s},
                         {NFTA_SET_ID, "\0\0\0\1"s},
                         {NFTA_SET_USERDATA, "\0\4\2\0\0\0"
                                             "\3\10"
                                             "\0\4\4\0\0\0"
                                             "\1\0"s}}) +
      netfilter_message(NFNL_MSG_BATCH_END, 0, batch);
  auto socket = netlink::open_socket(NETLINK_NETFILTER).value();
  REQUIRE(nl_sendto(socket.get(), bytes.data(), bytes.size()) > 0);
}

} // namespace

TEST_CASE("the firewall is written beside a set of a newer nft") {
  clean_table cleaner;
  REQUIRE(run({"nft", "add table inet other"}).code == 0);
  add_set_of_newer_nft();
  REQUIRE(apply_firewall(table, rules(plan_of("trnfw0", "20"))));
  CHECK(has(ruleset(), "trnfw0"));
  CHECK(has(ruleset(), "set ports {\n\t\ttype inet_service"));
  CHECK(run_nft("delete table inet other"));
}

TEST_CASE("the table of a bridge has its NAT, services and forwarding") {
  clean_table cleaner;
  REQUIRE(apply_firewall(table, rules(plan_of("trnfw0", "20"))));
  auto text = ruleset();
  CHECK(has(text, "table inet " + table));
  CHECK(has(text, "ip saddr 10.190.20.0/24 ip daddr != 10.190.20.0/24 oifname != \"trnfw0\" masquerade"));
  CHECK_FALSE(has(text, "ip6 saddr"));
  for (std::string rule : {"ipv4 udp dport 67", "ipv6 udp dport 547", "ipv4 tcp dport 53"})
    CHECK(has(text, "iifname \"trnfw0\" meta nfproto " + rule + " accept"));
  CHECK(has(text, "oifname \"trnfw0\" meta nfproto ipv6 accept"));
  CHECK_FALSE(has(rules(plan_of("trnfw1", "21", {{"ipv4.nat", "false"}})).inet, "masquerade"));
}

TEST_CASE("new rules replace the old ones, equal ones do nothing unless damaged, none remove the table") {
  clean_table cleaner;
  auto first = rules(plan_of("trnfw0", "20")), second = rules(plan_of("trnfw1", "21"));
  REQUIRE(apply_firewall(table, first));
  listener changes{listener::of::firewall};
  CHECK(apply_firewall(table, first) == false);
  CHECK(changes.count() == 0);
  REQUIRE(apply_firewall(table, second));
  CHECK(changes.count() > 0);
  CHECK_FALSE(has(ruleset(), "trnfw0"));
  REQUIRE(run({"nft", "flush", "ruleset"}).code == 0);
  REQUIRE(note_firewall_damage(table));
  CHECK(apply_firewall(table, second) == true);
  CHECK(has(ruleset(), "trnfw1"));
  REQUIRE(apply_firewall(table, {}));
  CHECK_FALSE(has(ruleset(), table));
  CHECK(apply_firewall(table, {}));
}

TEST_CASE("a change writes only the chains that differ, and also succeeds after damage") {
  clean_table cleaner;
  auto with = [](const std::string& chain, const std::string& port) {
    return firewall_table{"  chain kept {\n    tcp dport 1 accept\n  }\n  chain " + chain + " {\n    tcp dport " +
                              port + " drop\n  }\n",
                          {}};
  };
  auto kept = [] { return run({"nft", "--handle", "list", "chain", "inet", table, "kept"}).output; };
  REQUIRE(apply_firewall(table, with("a", "2")));
  REQUIRE(run({"nft", "add", "rule", "inet", table, "kept", "counter"}).code == 0);
  auto before = kept();
  REQUIRE(apply_firewall(table, with("a", "3")));
  CHECK((has(ruleset(), "dport 3") && !has(ruleset(), "dport 2")));
  REQUIRE(apply_firewall(table, with("b", "3")));
  CHECK((has(ruleset(), "chain b") && !has(ruleset(), "chain a")));
  CHECK(kept() == before);
  REQUIRE(run({"nft", "flush", "ruleset"}).code == 0);
  REQUIRE(apply_firewall(table, with("b", "4")));
  CHECK((has(ruleset(), "dport 1") && has(ruleset(), "dport 4")));
}

TEST_CASE("tables of two daemons do not touch each other") {
  clean_table cleaner;
  REQUIRE(apply_firewall(table, rules(plan_of("trnfw0", "20"))));
  REQUIRE(apply_firewall(table + "-b", rules(plan_of("trnfw1", "21"))));
  REQUIRE(apply_firewall(table, {}));
  CHECK(has(ruleset(), "trnfw1"));
  REQUIRE(apply_firewall(table + "-b", {}));
  CHECK_FALSE(has(ruleset(), "trnfw"));
}

TEST_CASE("switches take their rules away") {
  auto text =
      rules(plan_of(
                "trnfw0", "20",
                {{"ipv4.firewall", "false"}, {"ipv6.routing", "false"}, {"ipv6.dhcp", "false"}, {"dns.mode", "none"}}))
          .inet;
  CHECK_FALSE(has(text, "ipv4"));
  CHECK(has(text, "masquerade")); // NAT is its own switch
  CHECK(has(text, "iifname \"trnfw0\" meta nfproto ipv6 oifname != \"trnfw0\" reject"));
  CHECK_FALSE(has(text, "dport"));
}

TEST_CASE("names that are no names do not become rules") {
  auto plan = plan_of("trnfw0", "20");
  plan.name = "a\" accept; x";
  CHECK(bridge_firewall(plan).error().code == fault::invalid);
  CHECK(apply_firewall("a; flush ruleset", {}).error().code == fault::invalid);
  CHECK(apply_firewall("", {}).error().code == fault::invalid);
  auto other = plan_of("trnfw0", "20");
  other.ipv4 = "10.0.0.1/24 accept";
  CHECK(bridge_firewall(other).error().code == fault::invalid);
}

TEST_CASE("threads may apply at the same time") {
  clean_table cleaner;
  auto one = plan_of("trnfw0", "20"), two = plan_of("trnfw1", "21");
  std::vector<std::thread> threads;
  threads.reserve(4);
  std::atomic<int> failures{0};
  for (int t = 0; t < 4; ++t)
    threads.emplace_back([&, t] {
      for (int i = 0; i < 4; ++i)
        if (!apply_firewall(table, rules(t % 2 ? one : two))) ++failures;
    });
  for (auto& thread : threads) thread.join();
  CHECK(failures == 0);
  auto text = ruleset();
  CHECK(has(text, "trnfw0") != has(text, "trnfw1"));
}

TEST_CASE("an instance reaches another network through NAT") {
  clean_table cleaner;
  auto plan = plan_of("trnnat", "22");
  REQUIRE(apply_bridge(plan));
  REQUIRE(apply_firewall(table, rules(plan)));
  { // The far side has no route back to the instance's subnet.
    ip("link add trnfar type bridge");
    ip("addr add 10.190.33.1/24 dev trnfar");
    ip("link set trnfar up");
    guest far{"trnfar", "trnfar0", "00:16:3e:00:33:02"}, instance{"trnnat", "trnnat0", "00:16:3e:00:22:02"};
    ip("addr add 10.190.33.2/24 dev eth0", far.pid());
    ip("addr add 10.190.22.2/24 dev eth0", instance.pid());
    ip("route add default via 10.190.22.1", instance.pid());
    std::vector<std::string> ping{"busybox", "ping", "-c", "1", "-W", "5", "10.190.33.2"};
    CHECK(instance.run(ping).code == 0);
    plan.ipv4_nat = false;
    REQUIRE(apply_firewall(table, rules(plan)));
    ping[5] = "1";
    CHECK(instance.run(ping).code != 0);
    plan.ipv4_nat = true;
    plan.ipv4_routing = false;
    REQUIRE(apply_firewall(table, rules(plan)));
    CHECK(instance.run(ping).code != 0);
  }
  run({"ip", "link", "del", "trnfar"});
  CHECK(remove_bridge("trnnat"));
}
