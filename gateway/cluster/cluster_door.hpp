#pragma once

#include "gateway/cluster/bus_call.hpp"
#include "gateway/cluster/member_links.hpp"
#include "gateway/cluster/member_measures.hpp"
#include "gateway/cluster/recent_placements.hpp"

namespace troupe {

/// This server's way to the other members of its cluster, and theirs to it. Any thread, except where said.
class cluster_door final : public member_network, public std::enable_shared_from_this<cluster_door> {
public:
  /// Makes itself known to the actors. `measure`: the instances that run here.
  static std::shared_ptr<cluster_door> open(services& with, std::function<measured_states()> measure);
  /// Null if there is none.
  static std::shared_ptr<cluster_door> of(const services& with);
  explicit cluster_door(services& with) : with_{with} {}
  /// What waits for a member fails. Off the loop's thread, before the doors for clients go.
  void close();

  void send(member_id to, link_channel channel, std::string bytes) override;
  void call(member_id whom, member_request what, member_then then) override;
  void call_by_rest(member_id whom, member_rest_request what, std::function<void(outcome<std::string>)> then) override;
  void count_events(member_id whom, const std::function<void(outcome<uint64_t>)>& then) override;
  void bid_farewell(const member_facts& gone, std::function<void()> then) override;
  void download(member_id whom, std::string target, std::function<void(outcome<unique_fd>)> then) override;
  void members_changed() override;

  /// To a server that is not a member of this cluster.
  void call_by_rest(member_way way, member_rest_request what, std::function<void(outcome<std::string>)> then);
  /// Passes a client's request on, and the answer back.
  void forward(member_id whom, http_request& request, const std::shared_ptr<const header>& head,
               const responder& answer);
  /// Joins the socket to a session of that member's bus, in that caller's name.
  void join_bus(member_id whom, const std::shared_ptr<const header>& head, unique_fd socket);
  /// `then` runs on the loop's thread when the tables have that entry of the cluster's log, or some seconds later.
  void after_applying(uint64_t index, std::function<void()> then);
  /// The same with all that the leader has now.
  void after_catching_up(std::function<void()> then);
  /// The same when there is a leader. Loop's thread only.
  void after_election(std::function<void()> then);

  /// The member that has shown its certificate; 0: it is none. Loop's thread only, as is the next.
  member_id member_of(const http_peer& peer);
  void accept_link(member_id from, std::shared_ptr<websocket> socket);

  member_measures& measures() { return *measures_; }
  recent_placements& placements() { return placements_; }
  std::atomic<bool> is_entering = false; // this server founds or joins a cluster
  /// Serves a bus session of the member `via` on the socket, for the client `who`. Event loop thread only.
  std::function<void(member_id via, const http_peer& peer, principal who, unique_fd socket)> serve_bus;
  /// `send` takes the calls to the bus thread. Earlier calls have waited for it.
  void use_bus(std::function<void(bus_call_ptr)> send);

private:
  struct parts;
  using make_answer = std::function<std::shared_ptr<member_answer>(member_client&, const outgoing_request&)>;

  parts* running();
  void on_loop(std::function<void(parts*)> work);
  void ask(member_id whom, const std::shared_ptr<const header>& head, outgoing_request request, make_answer answer,
           std::function<void(const error&)> refused);
  void end_call(member_id whom, const member_request& what, const outcome<bus_call::result>& got,
                const member_then& then);
  void deliver(link_message what);
  void keep_sweeping();

  services& with_;
  std::shared_ptr<member_measures> measures_;
  recent_placements placements_;
  std::shared_ptr<parts> parts_;             // the loop's; made at its first use
  std::function<void(bus_call_ptr)> to_bus_; // the loop's
  std::vector<bus_call_ptr> early_calls_;    // the loop's
  bool closed_ = false;                      // the loop's
};

} // namespace troupe
