#include "net/proxy/helper/forwarder.hpp"

#include "messages/descriptors.hpp"
#include "net/proxy/helper/socket_address.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <bit>
#include <cerrno>
#include <memory>
#include <net/if.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

namespace troupe::proxy {
namespace {

constexpr size_t buffer_bytes = 32 << 10, datagram_bytes = 64 << 10, sessions_max = 1024, streams_max = 2048;
constexpr uint64_t leader_tag = 2048, signal_tag = 2049; // behind those of listeners, of which there are at most 1,024
constexpr auto session_idle = std::chrono::seconds{60};
constexpr auto answer_wait = std::chrono::seconds{5}; // for datagrams, to a client that has sent all it had to say

/// What one side has sent and the other has not taken.
struct flow {
  std::unique_ptr<char[]> bytes; // while there is something
  size_t begin = 0, end = 0, size = buffer_bytes;
  bool finished = false; // no more comes
  bool shut = false;     // and the other side knows

  bool full() const { return end == size; }
  bool empty() const { return begin == end; }
  char* room() {
    if (!bytes) bytes = std::make_unique_for_overwrite<char[]>(size);
    return bytes.get() + end;
  }
  void release_if_empty() {
    if (!empty()) return;
    bytes.reset();
    begin = end = 0;
  }
};

/// False: the connection is broken.
bool fill(flow& it, int from) {
  if (it.finished || it.full()) return true;
  auto n = ::recv(from, it.room(), it.size - it.end, 0);
  if (n > 0) it.end += static_cast<size_t>(n);
  if (n == 0) it.finished = true;
  return n >= 0 || errno == EAGAIN || errno == EINTR;
}

bool drain(flow& it, int to) {
  if (!it.empty()) {
    auto n = ::send(to, it.bytes.get() + it.begin, it.end - it.begin, MSG_NOSIGNAL);
    if (n < 0) return errno == EAGAIN || errno == EINTR;
    it.begin += static_cast<size_t>(n);
  }
  it.release_if_empty();
  if (it.empty() && it.finished && !it.shut) {
    it.shut = true;
    ::shutdown(to, SHUT_WR);
  }
  return true;
}

/// The same with a side that takes and gives datagrams: each part of the stream is one, and none is no end. That nobody
/// listens there now is no end either; perhaps later.
void fill_by_datagram(flow& it, int from) {
  if (!it.empty()) return; // one at a time, which needs all of the room
  auto n = ::recv(from, it.room(), it.size, 0);
  it.end = n > 0 ? static_cast<size_t>(n) : 0;
  it.release_if_empty();
}

void drain_by_datagram(flow& it, int to) {
  if (!it.empty() && ::send(to, it.bytes.get() + it.begin, it.end - it.begin, MSG_NOSIGNAL) < 0 && errno == EAGAIN)
    return;
  it.begin = it.end;
  it.release_if_empty();
  it.shut = it.finished;
}

std::string address_words(const sockaddr_storage& from, const sockaddr_storage& to) {
  char a[INET6_ADDRSTRLEN] = {}, b[INET6_ADDRSTRLEN] = {};
  if (from.ss_family == AF_INET) {
    auto &x = reinterpret_cast<const sockaddr_in&>(from), &y = reinterpret_cast<const sockaddr_in&>(to);
    ::inet_ntop(AF_INET, &x.sin_addr, a, sizeof a);
    ::inet_ntop(AF_INET, &y.sin_addr, b, sizeof b);
    return std::string{"TCP4 "} + a + " " + b + " " + std::to_string(ntohs(x.sin_port)) + " " +
           std::to_string(ntohs(y.sin_port));
  }
  if (from.ss_family == AF_INET6) {
    auto &x = reinterpret_cast<const sockaddr_in6&>(from), &y = reinterpret_cast<const sockaddr_in6&>(to);
    ::inet_ntop(AF_INET6, &x.sin6_addr, a, sizeof a);
    ::inet_ntop(AF_INET6, &y.sin6_addr, b, sizeof b);
    return std::string{"TCP6 "} + a + " " + b + " " + std::to_string(ntohs(x.sin6_port)) + " " +
           std::to_string(ntohs(y.sin6_port));
  }
  return "UNKNOWN";
}

/// Version 1 of the PROXY header, for who connects to this socket.
std::string header_of(int client) {
  sockaddr_storage from{}, to{};
  socklen_t size = sizeof from;
  ::getpeername(client, reinterpret_cast<sockaddr*>(&from), &size);
  size = sizeof to;
  ::getsockname(client, reinterpret_cast<sockaddr*>(&to), &size);
  return "PROXY " + address_words(from, to) + "\r\n";
}

/// Of the NICs with an IPv4 address, the one whose name sorts first.
std::optional<guest_nic> first_nic() {
  std::vector<ifreq> all(64);
  ifconf list{static_cast<int>(all.size() * sizeof(ifreq)), {reinterpret_cast<char*>(all.data())}};
  const unique_fd any{::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  all.resize(::ioctl(any.get(), SIOCGIFCONF, &list) == 0 ? static_cast<size_t>(list.ifc_len) / sizeof(ifreq) : 0);
  auto name = [](const ifreq& nic) { return std::string_view{nic.ifr_name}; };
  std::erase_if(all, [&](const ifreq& nic) { return name(nic) == "lo"; });
  if (all.empty()) return std::nullopt;
  const auto& first = *std::ranges::min_element(all, {}, name);
  const auto address = parse_ip(::inet_ntoa(std::bit_cast<sockaddr_in>(first.ifr_addr).sin_addr));
  return guest_nic{::if_nametoindex(first.ifr_name), address.value_or(cidr{})};
}

} // namespace

struct forwarder::stream {
  uint64_t tag = 0;
  unique_fd client, server;
  std::shared_ptr<const void> reply_route;
  bool connecting = true, datagrams = false; // towards the server
  bool client_watched = true, server_watched = true;
  flow up, down; // towards the server, towards the client
  clock::time_point last = clock::now();
};

struct forwarder::session {
  uint64_t tag = 0;
  unique_fd server;
  std::shared_ptr<const void> reply_route;
  listener* from = nullptr;
  std::string key;
  socket_address client;
  clock::time_point last;
  bool stream = false; // towards the server: what does not fit in there is dropped, as datagrams are
  flow up = {};
};

forwarder::forwarder(std::vector<listener> listeners, proxy_address to, bool header, bool is_guest_path)
    : listeners_{std::move(listeners)}, to_{std::move(to)}, header_{header},
      is_guest_path_{is_guest_path}, poll_{::epoll_create1(EPOLL_CLOEXEC)} {
  for (size_t i = 0; i < listeners_.size(); ++i) watch(listeners_[i].socket.get(), EPOLLIN, i, true);
}

forwarder::~forwarder() {
  for (auto& one : listeners_)
    if (one.folder) ::unlinkat(one.folder.get(), one.file.c_str(), 0);
}

void forwarder::watch(int fd, uint32_t events, uint64_t tag, bool fresh) {
  epoll_event event{};
  event.events = events;
  event.data.u64 = tag;
  ::epoll_ctl(poll_.get(), fresh ? EPOLL_CTL_ADD : EPOLL_CTL_MOD, fd, &event);
}

/// One that has nothing to say and takes nothing is not looked at: the kernel would tell of its end again and again.
void forwarder::watch_if_needed(int fd, uint32_t events, uint64_t tag, bool& watched) {
  if (events != 0)
    watch(fd, events, tag, !watched);
  else if (watched)
    ::epoll_ctl(poll_.get(), EPOLL_CTL_DEL, fd, nullptr);
  watched = events != 0;
}

/// Without descriptors nobody can be let in; looking again and again would only burn time.
void forwarder::pause_listeners(bool pause) {
  if (paused_ == pause) return;
  paused_ = pause;
  for (size_t i = 0; i < listeners_.size(); ++i)
    watch(listeners_[i].socket.get(), pause ? 0u : uint32_t{EPOLLIN}, i, false);
}

unique_fd forwarder::connect_to(size_t index, const sockaddr_storage& client,
                                std::shared_ptr<const void>& reply_route) {
  auto target = to_;
  const auto nic = to_first_nic_ ? first_nic() : std::nullopt;
  if (to_first_nic_ && !nic) return {};
  if (nic) target.host = ip_text(nic->address);
  unique_fd file;
  if (is_guest_path_) { // connect would follow the guest's links through /proc, with the host's privileges
    file = open_without_magic_links(to_.host.c_str(), O_PATH);
    if (!file) return {};
    target.host = std::to_string(file.get());
  }
  auto address = to_socket_address(target, index);
  int type = (takes_datagrams() ? SOCK_DGRAM : SOCK_STREAM) | SOCK_CLOEXEC | SOCK_NONBLOCK;
  unique_fd socket{::socket(address.get()->sa_family, type, 0)};
  const auto shown = client_addresses_ ? shown_address_of(client) : std::nullopt;
  if (!socket || (shown && !client_addresses_->bind_as(socket.get(), *shown, *nic))) return {};
  if (::connect(socket.get(), address.get(), address.size) < 0 && errno != EINPROGRESS) return {};
  if (!shown || !takes_datagrams()) return socket;
  reply_route = client_addresses_->route_replies(socket.get());
  return reply_route ? std::move(socket) : unique_fd{};
}

void forwarder::accept_stream(listener& from) {
  sockaddr_storage peer{};
  socklen_t size = sizeof peer;
  unique_fd client{
      ::accept4(from.socket.get(), reinterpret_cast<sockaddr*>(&peer), &size, SOCK_CLOEXEC | SOCK_NONBLOCK)};
  if (!client) {
    if (errno == EMFILE || errno == ENFILE) pause_listeners(true);
    return;
  }
  if (streams_.size() >= streams_max) make_room();
  auto it = std::make_unique<stream>();
  it->server = connect_to(from.index, peer, it->reply_route);
  if (!it->server) return;
  it->datagrams = takes_datagrams();
  if (it->datagrams) it->down.size = datagram_bytes;
  it->tag = next_;
  next_ += 2; // of the client, and of the server behind it
  if (header_) {
    auto text = header_of(client.get());
    std::copy(text.begin(), text.end(), it->up.room());
    it->up.end = text.size();
  }
  it->client = std::move(client);
  watch(it->client.get(), 0, it->tag, true);
  watch(it->server.get(), EPOLLOUT, it->tag + 1, true);
  streams_.emplace(it->tag, std::move(it));
}

void forwarder::close_stream(stream& it) {
  streams_.erase(it.tag);
  pause_listeners(false);
}

void forwarder::make_room() {
  auto oldest = std::min_element(streams_.begin(), streams_.end(),
                                 [](auto& a, auto& b) { return a.second->last < b.second->last; });
  close_stream(*oldest->second);
}

void forwarder::move_stream(stream& it) {
  it.last = clock::now();
  if (it.connecting) {
    int problem = 0;
    socklen_t size = sizeof problem;
    ::getsockopt(it.server.get(), SOL_SOCKET, SO_ERROR, &problem, &size);
    if (problem != 0) return close_stream(it);
    it.connecting = false;
  }
  int client = it.client.get(), server = it.server.get();
  bool good = fill(it.up, client);
  if (it.datagrams) {
    drain_by_datagram(it.up, server);
    fill_by_datagram(it.down, server);
  } else {
    good = good && drain(it.up, server) && fill(it.down, server);
  }
  good = good && drain(it.down, client);
  if (!good || (it.up.shut && it.down.shut)) return close_stream(it);
  auto events = [](const flow& in, const flow& out) {
    return (in.finished || in.full() ? 0u : uint32_t{EPOLLIN}) | (out.empty() ? 0u : uint32_t{EPOLLOUT});
  };
  watch_if_needed(client, events(it.up, it.down), it.tag, it.client_watched);
  watch_if_needed(server, events(it.down, it.up), it.tag + 1, it.server_watched);
}

void forwarder::accept_datagrams(listener& from) {
  std::array<char, datagram_bytes> part;
  socket_address client;
  client.size = sizeof client.storage;
  auto n = ::recvfrom(from.socket.get(), part.data(), part.size(), 0, reinterpret_cast<sockaddr*>(&client.storage),
                      &client.size);
  if (n < 0) return;
  auto key =
      std::to_string(from.index) + "/" + std::string{reinterpret_cast<const char*>(&client.storage), client.size};
  auto at = clients_.find(key);
  if (at == clients_.end()) {
    auto it = std::make_unique<session>();
    if (sessions_.size() < sessions_max) it->server = connect_to(from.index, client.storage, it->reply_route);
    if (!it->server) return;
    it->tag = next_;
    next_ += 2;
    it->from = &from;
    it->key = key;
    it->client = client;
    it->stream = !takes_datagrams();
    watch(it->server.get(), EPOLLIN, it->tag, true);
    at = clients_.emplace(key, it->tag).first;
    sessions_.emplace(it->tag, std::move(it));
  }
  auto& it = *sessions_.at(at->second);
  it.last = clock::now();
  if (!it.stream) {
    static_cast<void>(::send(it.server.get(), part.data(), static_cast<size_t>(n), MSG_NOSIGNAL));
    return;
  }
  auto size = static_cast<size_t>(n);
  if (size > it.up.size - it.up.end) return;
  std::copy(part.begin(), part.begin() + n, it.up.room());
  it.up.end += size;
  push_session(it);
}

/// What has come for a server that takes a stream, once it has accepted.
void forwarder::push_session(session& it) {
  if (!drain(it.up, it.server.get())) return close_session(it);
  watch(it.server.get(), EPOLLIN | (it.up.empty() ? 0u : uint32_t{EPOLLOUT}), it.tag, false);
}

void forwarder::close_session(session& it) {
  clients_.erase(it.key);
  sessions_.erase(it.tag);
}

void forwarder::move_session(session& it) {
  std::array<char, datagram_bytes> part;
  auto n = ::recv(it.server.get(), part.data(), part.size(), 0);
  bool waits = n < 0 && (errno == EAGAIN || errno == EINTR);
  if (it.stream && n <= 0) return waits ? push_session(it) : close_session(it); // the next datagram connects anew
  if (n < 0) return; // nobody listens there now; perhaps later
  it.last = clock::now();
  static_cast<void>(::sendto(it.from->socket.get(), part.data(), static_cast<size_t>(n), MSG_NOSIGNAL, it.client.get(),
                             it.client.size));
}

/// Milliseconds until the next one has been idle for too long; -1: there is none.
int forwarder::expire() {
  auto now = clock::now();
  auto next = clock::duration::max();
  for (auto at = streams_.begin(); takes_datagrams() && at != streams_.end();) {
    auto& it = *(at++)->second;
    auto left = it.last + answer_wait - now;
    if (!it.up.shut) continue;
    if (left > clock::duration::zero())
      next = std::min(next, left);
    else
      close_stream(it);
  }
  for (auto at = sessions_.begin(); at != sessions_.end();) {
    auto left = at->second->last + session_idle - now;
    if (left > clock::duration::zero()) {
      next = std::min(next, left);
      ++at;
      continue;
    }
    clients_.erase(at->second->key);
    at = sessions_.erase(at);
  }
  if (next == clock::duration::max()) return -1;
  return static_cast<int>(std::chrono::duration_cast<std::chrono::milliseconds>(next).count()) + 1;
}

void forwarder::run(int leader, int signals) {
  watch(leader, EPOLLIN, leader_tag, true);
  watch(signals, EPOLLIN, signal_tag, true);
  std::array<epoll_event, 64> events;
  for (;;) {
    int n = ::epoll_wait(poll_.get(), events.data(), static_cast<int>(events.size()), expire());
    if (n < 0 && errno != EINTR) return;
    for (int i = 0; i < n; ++i) {
      auto tag = events[static_cast<size_t>(i)].data.u64;
      if (tag == leader_tag || tag == signal_tag) return;
      if (tag < listeners_.size()) {
        auto& from = listeners_[tag];
        from.datagrams ? accept_datagrams(from) : accept_stream(from);
      } else if (auto at = streams_.find(tag & ~uint64_t{1}); at != streams_.end()) {
        move_stream(*at->second);
      } else if (auto one = sessions_.find(tag); one != sessions_.end()) {
        move_session(*one->second);
      }
    }
  }
}

} // namespace troupe::proxy
