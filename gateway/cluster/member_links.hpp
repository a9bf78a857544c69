#pragma once

#include "gateway/cluster/member_client.hpp"

#include <deque>

namespace troupe {

struct link_message {
  member_id from = 0, to = 0;
  link_channel channel = link_channel::replication;
  std::string bytes = {};
};

/// Messages between members, on websockets. A link is made when there is something to say, and closed when nothing has
/// come on it for some seconds; so what stays is a star around the leader. Messages may be lost. Loop's thread only.
class member_links {
public:
  struct ways_out {
    std::function<void(link_message)> deliver;
    std::function<void(member_id)> opened;
  };
  member_links(const services& with, member_client& client, ways_out out)
      : with_{with}, client_{client}, out_{std::move(out)} {}

  /// On the link to `via`, which passes it on if it is for another member.
  void send(member_id via, const link_message& what);
  void accept(member_id from, std::shared_ptr<websocket> socket);
  /// Once a second, and when the members have changed.
  void sweep();
  void stop();

private:
  using clock = cluster_view::clock;
  struct link {
    member_id with = 0;
    std::shared_ptr<websocket> socket;
    std::deque<std::string> unsent = {};
    size_t unsent_bytes = 0;
    std::string incoming = {}; // the parts of a long message so far
    clock::time_point moved_at = clock::now();
  };
  struct peer {
    std::weak_ptr<link> sends_on;
    std::deque<link_message> waiting; // while it is being dialed
    bool dialing = false;
    clock::time_point dialed_at;
  };

  void dial(member_id whom);
  void write(const std::shared_ptr<link>& on, const link_message& what);
  void hear(const std::shared_ptr<link>& on, std::string_view frame);
  void drop(const std::shared_ptr<link>& one);
  static void push(link& on);

  const services& with_;
  member_client& client_;
  const ways_out out_;
  std::vector<std::shared_ptr<link>> links_;
  std::map<member_id, peer> peers_;
  std::shared_ptr<bool> running_ = std::make_shared<bool>(true);
};

} // namespace troupe
