#pragma once

#include "actors/operations/pins.hpp"
#include "gateway/migration/partial_store.hpp"
#include "gateway/migration/source_views.hpp"
#include "gateway/migration/transfer.hpp"

#include <atomic>
#include <map>

namespace troupe {

/// What is to be sent. It is pinned only when the other server has connected, so that a request which that server
/// refuses blocks nothing.
struct send_order {
  std::string project, name;
  bool reads_root = true;                                        // else one snapshot
  bool is_pinned = false;                                        // by the operation that asks for this one
  std::function<outcome<outgoing>(const services&)> gather = {}; // called while the pins are held
  std::optional<volume_record> custom = {};                      // instead of an instance
};

class transfer_reporter;

/// The migrations under way in this daemon, by operation. Thread-safe.
class transfers {
public:
  explicit transfers(services& with);
  ~transfers();
  void stop(); // ends all; nothing begins any more

  /// The streams that the operation's step will use. False: it has some already (a repeated request).
  bool offer(const std::string& operation, std::shared_ptr<transfer_link> by);
  /// Sends on a blocking thread, and ends the operation.
  void send(const std::string& operation, std::shared_ptr<transfer_link> to, send_order order);
  void cancel(const std::string& operation);
  void forget(const std::string& operation); // with its streams

  /// Steps of the receiving saga, on the pool that they name; they block.
  outcome<step_result> receive(const step_act& act, storage_driver& driver);
  outcome<void> undo(const step_undo& undo, storage_driver& driver);
  outcome<void> settle(const step_act& act, storage_driver& driver);
  /// See `partial_store::sweep`.
  std::optional<std::chrono::seconds> sweep_partials();

  source_views views;

private:
  class place; // among those that may run at once
  std::shared_ptr<void> enter();
  std::shared_ptr<transfer_link> await_link(const std::string& operation);
  std::shared_ptr<transfer_link> find(const std::string& operation);
  std::shared_ptr<transfer_reporter> reporter_of(const std::string& operation);
  outcome<pins_ptr> pin_source(const send_order& order) const;
  outcome<void> send_now(const std::string& operation, transfer_link& to, const send_order& order);
  outcome<void> send_pinned(const std::string& operation, transfer_link& to, const outgoing& what, const pins_ptr& pins,
                            handover_terms& terms);
  void expect(const step_act& act, const std::shared_ptr<transfer_link>& from, std::string machine);
  outcome<void> check_heard(const step_act& act, bool heard) const;

  services& with_;
  const std::string rsync_;
  websocket_dialer dialer_;
  partial_store partials_{with_};
  std::mutex lock_; // guards all below
  std::condition_variable offered_, left_;
  std::map<std::string, std::shared_ptr<transfer_link>> links_;
  std::map<std::string, std::shared_ptr<transfer_reporter>> reporters_; // of those links
  size_t running_ = 0, inside_ = 0;                                     // transfers; calls under way, which we outlive
  bool stopped_ = false;
};

} // namespace troupe
