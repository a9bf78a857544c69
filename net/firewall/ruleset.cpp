#include "net/firewall/ruleset.hpp"

#include "messages/try.hpp"
#include "net/firewall/nft.hpp"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <utility>

namespace troupe {
namespace {

constexpr std::pair<int, const char*> family_names[] = {
    {NFPROTO_IPV4, "ip"}, {NFPROTO_IPV6, "ip6"}, {NFPROTO_INET, "inet"}, {NFPROTO_BRIDGE, "bridge"}};

nlattr* nft_attribute(nlmsghdr* message, int type) { return nlmsg_find_attr(message, sizeof(nfgenmsg), type); }
uint32_t nft_number(nlattr* attribute) { return attribute ? ntohl(nla_get_u32(attribute)) : 0; }

outcome<void> query_nft(int type, int flags, const netlink::message_reader& read) {
  auto socket = TRY(netlink::open_socket(NETLINK_NETFILTER));
  int rc = netlink::request{NFNL_SUBSYS_NFTABLES << 8 | type, flags, nfgenmsg{}}.send(socket.get(), read);
  return rc < 0 ? netlink::fail_nl(rc, "Cannot read the firewall") : outcome<void>{};
}

// Each transaction of any program raises it by one.
uint32_t ruleset_generation() {
  uint32_t out = 0;
  static_cast<void>(
      query_nft(NFT_MSG_GETGEN, 0, [&](nlmsghdr* it) { out = nft_number(nft_attribute(it, NFTA_GEN_ID)); }));
  return out;
}

} // namespace

outcome<std::vector<hooked_chain>> list_base_chains() {
  std::vector<hooked_chain> out;
  TRY(query_nft(NFT_MSG_GETCHAIN, NLM_F_DUMP, [&](nlmsghdr* it) {
    auto* hook = nft_attribute(it, NFTA_CHAIN_HOOK);
    for (auto [number, family] : family_names)
      if (hook && number == static_cast<nfgenmsg*>(nlmsg_data(it))->nfgen_family)
        out.push_back({family, netlink::text_of(nft_attribute(it, NFTA_CHAIN_TABLE)),
                       netlink::text_of(nft_attribute(it, NFTA_CHAIN_NAME)),
                       nft_number(netlink::find_nested(hook, NFTA_HOOK_HOOKNUM)),
                       nft_number(nft_attribute(it, NFTA_CHAIN_POLICY)) == NF_DROP});
  }));
  return out;
}

outcome<std::set<std::string>> list_table_names() {
  std::set<std::string> out;
  TRY(query_nft(NFT_MSG_GETTABLE, NLM_F_DUMP, [&](nlmsghdr* it) {
    if (int family = static_cast<nfgenmsg*>(nlmsg_data(it))->nfgen_family;
        family == NFPROTO_INET || family == NFPROTO_BRIDGE)
      out.insert(netlink::text_of(nft_attribute(it, NFTA_TABLE_NAME)));
  }));
  return out;
}

outcome<firewall_monitor> firewall_monitor::open() {
  firewall_monitor out;
  out.socket_ = TRY(netlink::subscribe(NETLINK_NETFILTER, {NFNLGRP_NFTABLES}));
  static_cast<void>(out.has_missed_transactions());
  return out;
}

// A large transaction of our own can overflow the socket, too. Rewriting all tables for that would never end.
bool firewall_monitor::has_missed_transactions() {
  auto committed = own_nft_transactions().first;
  auto generation = ruleset_generation();
  auto begun = own_nft_transactions().second;
  auto own = generation - foreign_transactions_;
  if (committed <= own && own <= begun) return false;
  foreign_transactions_ = generation - committed;
  return true;
}

firewall_monitor::changes firewall_monitor::read() {
  changes out;
  bool complete = netlink::read_waiting(socket_.get(), [&](nlmsghdr* it) {
    if (NFNL_MSG_TYPE(it->nlmsg_type) != NFT_MSG_NEWGEN) {
      unfinished_.insert(netlink::text_of(nft_attribute(it, NFTA_TABLE_NAME))); // the first attribute of all objects
      return;
    }
    auto tables = std::exchange(unfinished_, {});
    auto program = netlink::text_of(nft_attribute(it, NFTA_GEN_PROC_NAME));
    if (program == own_nft_name()) return void(out.own = true);
    ++foreign_transactions_;
    out.tables.merge(tables);
    out.program = program;
  });
  if (complete) return out;
  unfinished_.clear();
  out.own = true;
  out.lost = has_missed_transactions();
  return out;
}

} // namespace troupe
