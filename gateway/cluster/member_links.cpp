#include "gateway/cluster/member_links.hpp"

#include <algorithm>
#include <endian.h>

namespace troupe {
namespace {

// TCP alone would try a cut connection ever more rarely, and so find out late that the network has healed.
constexpr std::chrono::seconds link_silence{4};
constexpr std::chrono::milliseconds redial_pause{90}; // a heartbeat
constexpr size_t frame_bytes = 256 << 10, socket_bytes = 1 << 20, backlog_bytes = 64 << 20, waiting_messages = 64;

/// Before the bytes of each frame, little-endian.
struct frame_head {
  uint32_t from, to;
  link_channel channel;
  uint8_t more; // the next frame continues the message
  uint16_t unused;
};
static_assert(sizeof(frame_head) == 12);

} // namespace

void member_links::send(member_id via, const link_message& what) {
  if (!*running_ || !client_.way_to(via)) return;
  auto& to = peers_[via];
  if (auto on = to.sends_on.lock(); std::ranges::contains(links_, on)) return write(on, what);
  if (!to.dialing && clock::now() - to.dialed_at < redial_pause) return;
  if (to.waiting.size() == waiting_messages) to.waiting.pop_front();
  to.waiting.push_back(what);
  if (!to.dialing) dial(via);
}

void member_links::dial(member_id whom) {
  peers_[whom].dialing = true;
  peers_[whom].dialed_at = clock::now();
  auto opened = [this, running = running_, whom](std::shared_ptr<websocket> socket) {
    if (!*running) return;
    peers_[whom].dialing = false;
    socket ? accept(whom, std::move(socket)) : peers_[whom].waiting.clear();
  };
  client_.connect(*client_.way_to(whom), [opened](std::unique_ptr<http_stream> stream) {
    open_websocket(std::move(stream), member_server_name, "/internal/cluster/link", link_silence, opened);
  });
}

void member_links::accept(member_id from, std::shared_ptr<websocket> socket) {
  if (!*running_) return socket->close();
  auto made = std::make_shared<link>(link{from, std::move(socket)});
  links_.push_back(made);
  peers_[from].sends_on = made;
  std::weak_ptr weak{made};
  made->socket->on_message([this, weak](const std::string& frame, bool) {
    if (auto on = weak.lock()) hear(on, frame);
  });
  made->socket->on_drain([weak] {
    auto on = weak.lock();
    if (on) on->moved_at = clock::now(); // a long message gets no answer for a while
    if (on) push(*on);
  });
  made->socket->on_close([this, weak] {
    if (auto on = weak.lock()) std::erase(links_, on);
  });
  for (auto& what : std::exchange(peers_[from].waiting, {})) write(made, what);
  out_.opened(from);
}

void member_links::write(const std::shared_ptr<link>& on, const link_message& what) {
  if (on->unsent_bytes > backlog_bytes) return;
  std::string_view rest = what.bytes;
  do {
    auto part = rest.substr(0, frame_bytes);
    rest.remove_prefix(part.size());
    frame_head head{htole32(what.from), htole32(what.to), what.channel, !rest.empty(), 0};
    on->unsent_bytes += on->unsent.emplace_back(reinterpret_cast<const char*>(&head), sizeof head).append(part).size();
  } while (!rest.empty());
  push(*on);
}

void member_links::push(link& on) {
  while (!on.unsent.empty() && on.socket->queued_bytes() < socket_bytes) {
    auto frame = std::move(on.unsent.front());
    on.unsent.pop_front();
    on.unsent_bytes -= frame.size();
    on.socket->send_binary(std::move(frame));
  }
}

void member_links::hear(const std::shared_ptr<link>& on, std::string_view frame) {
  frame_head head{};
  if (frame.size() < sizeof head) return drop(on);
  std::memcpy(&head, frame.data(), sizeof head);
  on->moved_at = clock::now();
  on->incoming += frame.substr(sizeof head);
  with_.cluster->hear(on->with);
  // Two members may have dialed each other at once: the older one's choice holds, and the other link falls silent.
  auto self = client_.self();
  if (auto& sends_on = peers_[on->with].sends_on; on->with < self || sends_on.expired()) sends_on = on;
  if (head.more != 0) return;
  link_message what{le32toh(head.from), le32toh(head.to), head.channel, std::exchange(on->incoming, {})};
  what.to == self ? out_.deliver(std::move(what)) : send(what.to, what);
}

void member_links::drop(const std::shared_ptr<link>& one) {
  std::erase(links_, one);
  one->socket->close();
}

void member_links::sweep() {
  for (auto& one : std::vector{links_})
    if (!*running_ || !client_.way_to(one->with) || clock::now() - one->moved_at > link_silence) drop(one);
}

void member_links::stop() {
  *running_ = false;
  sweep();
}

} // namespace troupe
