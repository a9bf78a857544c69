#include "net/doctor/probe.hpp"

#include "messages/try.hpp"
#include "net/firewall/nft.hpp"
#include "net/firewall/nft_text.hpp"
#include "net/netlink.hpp"
#include "net/socket_address.hpp"
#include "net/tap.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <chrono>
#include <linux/if_ether.h>
#include <poll.h>

namespace troupe {
namespace {

constexpr size_t virtio_header_bytes = 10;

std::string hwaddr_bytes(const std::string& hwaddr) {
  std::string out;
  for (auto octet : split(hwaddr, ':')) out += static_cast<char>(parse_number<uint8_t>(octet, 16).value_or(0));
  return out;
}

// The kernel deletes an owned table with its socket, so a crash leaves nothing.
std::string probe_table(const std::string& name, const std::string& sender, const std::vector<probe>& probes) {
  auto from = "ether saddr " + sender + ' ';
  nft_rules mark;
  mark.add(from + "meta mark set " + std::to_string(probe_mark));
  auto chains = base_chain("marking", "filter hook prerouting priority -1000", mark);
  for (size_t i = 0; i < probes.size(); ++i) {
    auto& [sent, forwarded] = probes[i];
    auto match = from + family_match(sent.source.family) + " th dport " + std::to_string(sent.destination_port);
    std::string hook = forwarded ? "filter hook forward priority " : "filter hook input priority ";
    chains += base_chain("first" + std::to_string(i), hook + "-1000000", {match + " counter\n"}) +
              base_chain("last" + std::to_string(i), hook + "1000000", {match + " counter drop\n"});
  }
  return "table inet " + name + " {\n  flags owner\n" + chains + "}\n";
}

bool has_counted(std::string_view listing, const std::string& chain) {
  constexpr std::string_view word = "counter packets ";
  auto at = listing.find(word, listing.find("chain " + chain + ' '));
  return at != listing.npos && listing[at + word.size()] != '0';
}

// A write to a tap returns after the kernel has processed the frame.
outcome<std::string> send_and_list(const nic_link& port, const std::vector<probe>& probes) {
  auto bridge = TRY(netlink::need_link(TRY(netlink::open_route_socket()).get(), port.parent));
  auto tap = TRY(open_tap(port));
  for (auto& [sent, forwarded] : probes) {
    int type = sent.source.family == AF_INET ? ETH_P_IP : ETH_P_IPV6;
    auto frame = std::string(virtio_header_bytes, '\0') + hwaddr_bytes(netlink::hwaddr_of(bridge.get())) +
                 hwaddr_bytes(port.hwaddr) + static_cast<char>(type >> 8) + static_cast<char>(type) +
                 packet_bytes(sent);
    TRY(write_all(tap.get(), frame, "a probe packet"));
  }
  return list_nft("list table inet " + port.mark);
}

std::string dns_query(const std::string& name) {
  std::string out{"\x74\x70\0\0\0\1\0\0\0\0\0\0", 12}; // an ID, and one question
  for (auto label : split(name, '.')) out.append(1, static_cast<char>(label.size())).append(label);
  return out.append("\0\0\1\0\1", 5); // type A, class IN
}

// The socket is not connected, so that a closed port counts as silence and does not end the wait early.
unique_fd send_dns_query(const cidr& server, const std::string& query) {
  unique_fd socket{::socket(server.family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  ip_socket_address to{server, 53};
  if (::sendto(socket.get(), query.data(), query.size(), 0, to.raw(), to.size) < 0) socket.reset();
  return socket;
}

} // namespace

outcome<std::vector<probe_fate>> send_probes(const std::string& bridge, const std::vector<probe>& probes) {
  auto id = random_hex(4);
  nic_link port{.parent = bridge, .host_name = "probe" + id, .mark = "troupe-probe-" + id, .hwaddr = "02:74"};
  for (size_t at = 0; at < id.size(); at += 2) port.hwaddr += ':' + id.substr(at, 2);
  TRY(run_nft(probe_table(port.mark, port.hwaddr, probes)));
  auto listing = send_and_list(port, probes);
  TRY(run_nft("add table inet " + port.mark + " { flags owner; }\ndelete table inet " + port.mark + '\n'));
  auto counters = TRY(std::move(listing));
  std::vector<probe_fate> out;
  for (size_t i = 0; i < probes.size(); ++i)
    out.push_back(has_counted(counters, "last" + std::to_string(i))    ? probe_fate::passed
                  : has_counted(counters, "first" + std::to_string(i)) ? probe_fate::blocked
                                                                       : probe_fate::lost);
  return out;
}

std::vector<cidr> silent_dns_servers(std::vector<cidr> servers, const std::string& name) {
  using namespace std::chrono;
  auto deadline = steady_clock::now() + milliseconds{500};
  std::vector<unique_fd> sockets;
  sockets.reserve(servers.size());
  for (auto& server : servers) sockets.push_back(send_dns_query(server, dns_query(name)));
  std::vector<cidr> out;
  for (size_t i = 0; i < servers.size(); ++i) {
    pollfd reply{sockets[i].get(), POLLIN, 0};
    auto left = std::max<int64_t>(0, duration_cast<milliseconds>(deadline - steady_clock::now()).count());
    char first = 0;
    if (!sockets[i] || ::poll(&reply, 1, static_cast<int>(left)) <= 0 || ::recv(reply.fd, &first, 1, 0) <= 0)
      out.push_back(servers[i]);
  }
  return out;
}

} // namespace troupe
