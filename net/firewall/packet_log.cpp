#include "net/firewall/packet_log.hpp"

#include "messages/try.hpp"

#include <netlink/netfilter/log.h>
#include <netlink/netfilter/log_msg.h>

namespace troupe {

outcome<packet_log> packet_log::open(std::string_view owner) {
  constexpr size_t first_group = 32768, attempts = 64; // other programs use small numbers
  constexpr uint32_t header_bytes = 256;
  packet_log out;
  out.socket_ = TRY(netlink::open_socket(NETLINK_NETFILTER));
  std::unique_ptr<nfnl_log, netlink::freed_by<nfnl_log_put>> settings{nfnl_log_alloc()};
  nfnl_log_set_copy_mode(settings.get(), NFNL_LOG_COPY_PACKET);
  nfnl_log_set_copy_range(settings.get(), header_bytes);
  nfnl_log_set_queue_threshold(settings.get(), 1);
  nl_socket_disable_seq_check(out.socket_.get()); // a packet may arrive before the acknowledgement
  int rc = 0;
  for (size_t i = 0; i < attempts; ++i) {
    out.group_ = static_cast<uint16_t>(first_group + (std::hash<std::string_view>{}(owner) + i) % first_group);
    nfnl_log_set_group(settings.get(), out.group_);
    if (rc = nfnl_log_create(out.socket_.get(), settings.get()); rc >= 0) return out;
  }
  return netlink::fail_nl(rc, "Cannot receive logged packets");
}

std::vector<packet_log::entry> packet_log::read() {
  std::vector<entry> out;
  netlink::read_waiting(socket_.get(), [&](nlmsghdr* message) {
    nfnl_log_msg* parsed = nullptr;
    if (nfnlmsg_log_msg_parse(message, &parsed) < 0) return;
    std::unique_ptr<nfnl_log_msg, netlink::freed_by<nfnl_log_msg_put>> owned{parsed};
    int size = 0;
    auto* bytes = static_cast<const char*>(nfnl_log_msg_get_payload(parsed, &size));
    auto* prefix = nfnl_log_msg_get_prefix(parsed);
    if (auto matched = bytes && prefix ? parse_packet({bytes, static_cast<size_t>(size)}) : std::nullopt)
      out.push_back({prefix, *matched});
  });
  return out;
}

} // namespace troupe
