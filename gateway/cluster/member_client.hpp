#pragma once

#include "actors/messaging/cluster_view.hpp"
#include "gateway/http/http_exchange.hpp"
#include "gateway/http/tls_dial.hpp"
#include "runtime/loop.hpp"

#include <list>

namespace troupe {

/// A server, and who this one is towards it.
struct member_way {
  std::string name, address, fingerprint;
  std::shared_ptr<const tls_identity> as = {};     // null: as a member
  std::function<void()> on_other_certificate = {}; // called before the call fails
};

/// What becomes of a member's answer. As http_exchange::listener.
class member_answer {
public:
  virtual ~member_answer() = default;
  virtual void on_head(answer_head head, http_exchange& from) = 0;
  virtual void on_body(std::string_view bytes) = 0;
  virtual void on_done() = 0;
  /// Returns who has the stream now, if anybody does.
  using stream_user = std::shared_ptr<http_stream::user>;
  virtual stream_user on_upgrade(std::unique_ptr<http_stream>, const std::string& /*early*/) {
    on_failed({fault::internal, "The member uses an incompatible protocol"});
    return nullptr;
  }
  virtual void on_failed(const error& why) = 0;
  /// False: the request is given up.
  virtual bool is_awaited() const { return true; }
};

/// Sends requests to members. A connection is made when there is something to ask, and kept for some seconds. Loop's
/// thread only, but for its making and its end.
class member_client {
public:
  using clock = cluster_view::clock;

  explicit member_client(const services& with) : with_{with}, context_{with.io, with.dir.spool} {}

  /// Reads anew who the members are.
  void refresh();
  member_id self() const { return self_; }
  const member_way* way_to(member_id whom) const;
  /// 0: none.
  member_id member_with(const std::string& fingerprint) const;

  void connect(const member_way& way, std::function<void(std::unique_ptr<http_stream>)> done);
  /// `whom` is 0 for a server that is no fellow member.
  void ask(member_id whom, const member_way& way, outgoing_request request, std::shared_ptr<member_answer> answer);
  /// `then` runs once: when what is returned is called, on whichever thread, or after that time.
  std::function<void()> at_the_latest(std::chrono::milliseconds patience, std::function<void()> then);
  /// Calls `then` when this member has come so far (cluster_view::reached), or after some seconds.
  void after_reaching(member_id line, uint64_t number, std::function<void()> then);
  /// The same for an entry of the cluster's log, and then for that many events of the member `whom`.
  void after_reaching(member_id whom, uint64_t applied, uint64_t events, std::function<void()> then);

  /// Once a second: gives up requests and streams to members that are gone. True: there are others.
  bool sweep();
  /// All requests fail, also later ones.
  void stop();
  const std::shared_ptr<http_context>& context() const { return context_.get(); }

private:
  class call;
  class idle_connection;
  struct wait {
    std::function<void()> then;
    loop::handle_ptr timer;
  };

  bool is_lost(const call& one, const snapshot& records) const;
  void end_wait(uint64_t id);

  const services& with_;
  member_id self_ = 0;
  std::map<member_id, member_way> ways_;
  std::shared_ptr<const tls_identity> identity_;
  std::string identity_record_;
  std::map<std::string, std::vector<std::weak_ptr<idle_connection>>> idle_; // by fingerprint
  std::list<std::weak_ptr<call>> calls_;
  std::list<std::pair<member_id, std::weak_ptr<http_stream::user>>> streams_; // that were upgraded
  std::map<uint64_t, wait> waits_;
  uint64_t last_wait_ = 0;
  clock::time_point had_leader_at_ = clock::now();
  bool stopped_ = false;
  dial_context context_; // ends first: until then the loop may call us
};

} // namespace troupe
