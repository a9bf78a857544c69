#include "net/firewall/conntrack.hpp"

#include "messages/try.hpp"
#include "net/netlink.hpp"

#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <netlink/netfilter/ct.h>

namespace troupe {
namespace {

using conntrack_ptr = std::unique_ptr<nfnl_ct, netlink::freed_by<nfnl_ct_put>>;
constexpr int original_tuple = 0, reply_tuple = 1;

cidr bare_address(const nl_addr* address) {
  auto out = netlink::from_nl(address).value_or(cidr{});
  out.prefix = out.width();
  return out;
}

tracked_flow flow_of(const nfnl_ct* entry) {
  packet sent{bare_address(nfnl_ct_get_src(entry, original_tuple)),
              bare_address(nfnl_ct_get_dst(entry, original_tuple)), nfnl_ct_get_proto(entry)};
  if (sent.is_icmp()) {
    sent.icmp_type = nfnl_ct_get_icmp_type(entry, original_tuple);
    sent.icmp_code = nfnl_ct_get_icmp_code(entry, original_tuple);
  }
  auto delivered = sent;
  delivered.destination = bare_address(nfnl_ct_get_src(entry, reply_tuple));
  if (!sent.has_ports()) return {sent, delivered, nfnl_ct_get_mark(entry)};
  delivered.source_port = sent.source_port = nfnl_ct_get_src_port(entry, original_tuple);
  sent.destination_port = nfnl_ct_get_dst_port(entry, original_tuple);
  delivered.destination_port = nfnl_ct_get_src_port(entry, reply_tuple);
  return {sent, delivered, nfnl_ct_get_mark(entry)};
}

} // namespace

outcome<void> forget_flows(const std::function<bool(const tracked_flow&)>& is_stale) {
  auto socket = TRY(netlink::open_socket(NETLINK_NETFILTER));
  std::vector<conntrack_ptr> stale;
  netlink::request dump{NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET, NLM_F_DUMP, nfgenmsg{}};
  int rc = dump.send(socket.get(), [&](nlmsghdr* message) {
    nfnl_ct* parsed = nullptr;
    if (nfnlmsg_ct_parse(message, &parsed) < 0) return;
    conntrack_ptr entry{parsed};
    if (is_stale(flow_of(parsed))) stale.push_back(std::move(entry));
  });
  if (rc < 0) return netlink::fail_nl(rc, "Cannot list the tracked connections");
  for (auto& entry : stale)
    if (rc = nfnl_ct_del(socket.get(), entry.get(), 0); rc < 0 && !netlink::is_gone(rc))
      return netlink::fail_nl(rc, "Cannot delete a tracked connection");
  return {};
}

} // namespace troupe
