#pragma once

#include "actors/messaging/member_calls.hpp"

#include <chrono>
#include <map>
#include <mutex>

namespace troupe {

/// What a link between two members carries. The numbers are on the wire.
enum class link_channel : uint8_t { replication, news, measures };

/// From the links: to the STORE actor what is for replication, to the NEWS actor its own.
struct from_member {
  member_id sender = 0;
  std::string bytes;
};
/// From the links to the NEWS actor: there is a new connection, and what was sent before may be lost.
struct link_opened {
  member_id to = 0;
};

/// The connections to the other members, which the gateway has. Any thread.
class member_network {
public:
  virtual ~member_network() = default;
  /// May be lost.
  virtual void send(member_id to, link_channel channel, std::string bytes) = 0;
  /// See call_member.
  virtual void call(member_id whom, member_request what, member_then then) = 0;
  virtual void call_by_rest(member_id whom, member_rest_request what,
                            std::function<void(outcome<std::string>)> then) = 0;
  /// Asks that member for the number of its last own event.
  virtual void count_events(member_id whom, const std::function<void(outcome<uint64_t>)>& then) = 0;
  /// Tells a member that it has been removed, if it can be reached.
  virtual void bid_farewell(const member_facts& gone, std::function<void()> then) = 0;
  /// The body of a GET, in a file without a name.
  virtual void download(member_id whom, std::string target, std::function<void(outcome<unique_fd>)> then) = 0;
  /// The members, the leader or a certificate may be others now.
  virtual void members_changed() = 0;
};

/// What this member knows of its cluster beyond the records. The STORE actor keeps it up to date. Thread-safe.
class cluster_view {
public:
  using clock = std::chrono::steady_clock;

  struct standing {
    member_id self = 0;
    member_id leader = 0;                 // 0: this member hears from none
    bool current = false;                 // all that it had proposed before it started is in its tables
    std::map<member_id, bool> votes = {}; // the members that get the log, and whether they vote

    bool leads() const { return self != 0 && leader == self; }
    bool operator==(const standing&) const = default;
  };
  standing now() const;
  void set(standing next);

  /// When the last message of that member came. Only the leader hears from all.
  clock::time_point heard_from(member_id who) const;
  void hear(member_id who);

  /// How far this member has come: in the cluster's log (`log_line`), or in the events of the member of that id.
  static constexpr member_id log_line = 0;
  uint64_t reached(member_id line) const;
  void reach(member_id line, uint64_t number);
  /// `then` runs at once or on the thread that gets there, and must not block.
  void when_reached(member_id line, uint64_t number, std::function<void()> then);

  /// Of the members that this one hears from.
  struct progress {
    uint64_t applied = 0;       // the last entry of the cluster's log in its tables
    int64_t skew_ms = 0;        // its clock minus this member's
    std::string differing = {}; // its tables that differ from the leader's
    uint64_t boot = 0;          // differs after each start of its daemon
  };
  std::map<member_id, progress> progress_of_members() const;
  void set_progress(std::map<member_id, progress> all);

  /// For how long this member has had no leader; the maximum if it has had none since the daemon started.
  clock::duration time_without_leader() const;
  /// The error for a change that needs the quorum, while there is no leader.
  error why_no_quorum() const;
  /// Why this member cannot store the cluster's log; empty: it can.
  void set_disk_trouble(std::string why);

  /// `watcher` hears of events that take access away, before or without the event log. It must not block.
  void watch_access(std::function<void(const message<schema::Event>&)> watcher);
  void tell_of_access(const message<schema::Event>& event) const;

  /// Null while the gateway has none.
  std::shared_ptr<member_network> network() const;
  void use(std::shared_ptr<member_network> network);

private:
  mutable std::mutex lock_;
  standing now_;
  std::map<member_id, clock::time_point> heard_;
  std::map<member_id, uint64_t> reached_;
  std::multimap<std::pair<member_id, uint64_t>, std::function<void()>> waiting_;
  std::shared_ptr<member_network> network_;
  std::map<member_id, progress> progress_;
  std::optional<clock::time_point> lost_leader_at_;
  std::string disk_trouble_;
  std::function<void(const message<schema::Event>&)> access_watcher_;
};

/// From the STORE actor to the actors of actors/cluster: cluster_view::now is another one.
struct standing_changed {};

} // namespace troupe
