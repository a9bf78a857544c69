#include "backends/instance/application/guest/dns_relay.hpp"

#include "messages/unique_fd.hpp"

#include <arpa/inet.h>
#include <chrono>
#include <list>
#include <poll.h>
#include <thread>

namespace troupe::launch {
namespace {

constexpr size_t lookups_max = 256, dns_header = 12;
constexpr std::chrono::milliseconds server_patience{2000};

unique_fd dns_socket(uint32_t address, int (*attach)(int, const sockaddr*, socklen_t)) {
  unique_fd out{socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const sockaddr_in port{AF_INET, htons(53), {htonl(address)}};
  return attach(out.get(), reinterpret_cast<const sockaddr*>(&port), sizeof port) == 0 ? std::move(out) : unique_fd{};
}

/// Empty: nothing that could be DNS.
std::string receive_dns(int socket, sockaddr* from = nullptr) {
  char bytes[8192];
  socklen_t length = sizeof *from;
  auto size = recvfrom(socket, bytes, sizeof bytes, 0, from, from != nullptr ? &length : nullptr);
  return size < static_cast<ssize_t>(dns_header) ? "" : std::string{bytes, static_cast<size_t>(size)};
}

struct dns_relay {
  struct lookup {
    sockaddr client{};
    std::string query, answer;
    size_t asked = 0; // servers
    unique_fd server;
    std::chrono::steady_clock::time_point deadline;
  };

  /// Takes the server's answer, and asks the next one if that is an error. True: the lookup has ended.
  bool advance(lookup& one) const {
    auto answer = receive_dns(one.server.get());
    const bool is_found = !answer.empty() && (answer[3] & 15) == 0;
    if (is_found || one.answer.empty()) one.answer = answer;
    while (!is_found && one.asked < servers.size()) {
      one.server = dns_socket(servers[one.asked++], connect);
      one.deadline = std::chrono::steady_clock::now() + server_patience;
      if (send(one.server.get(), one.query.data(), one.query.size(), 0) > 0) return false;
    }
    if (!one.answer.empty())
      sendto(clients.get(), one.answer.data(), one.answer.size(), 0, &one.client, sizeof one.client);
    return true;
  }

  [[noreturn]] void operator()() const {
    for (std::list<lookup> open;;) {
      std::vector<pollfd> waits{{clients.get(), POLLIN, 0}};
      for (auto& one : open) waits.push_back({one.server.get(), POLLIN, 0});
      poll(waits.data(), waits.size(), open.empty() ? -1 : static_cast<int>(server_patience.count()));
      auto wait = waits.begin();
      open.remove_if([&](lookup& one) {
        return ((++wait)->revents != 0 || std::chrono::steady_clock::now() >= one.deadline) && advance(one);
      });
      lookup next;
      next.query = receive_dns(clients.get(), &next.client);
      if (!next.query.empty() && open.size() < lookups_max && !advance(next)) open.push_back(std::move(next));
    }
  }

  unique_fd clients;
  std::vector<uint32_t> servers;
};

} // namespace

outcome<void> start_dns_relay(std::vector<uint32_t> servers) {
  auto clients = dns_socket(dns_relay_address, bind);
  const int yes = 1; // the application may be a DNS server itself
  if (setsockopt(clients.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) != 0)
    return fail_errno(errno, "Cannot listen for DNS on 127.0.0.11");
  std::thread{dns_relay{std::move(clients), std::move(servers)}}.detach();
  return {};
}

} // namespace troupe::launch
