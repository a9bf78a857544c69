#pragma once

#include "net/link_monitor.hpp"
#include "runtime/blocking_pool.hpp"
#include "runtime/loop.hpp"

namespace troupe {

/// Passes the kernel's reports about interfaces and nftables to the subscribers that they concern. It also has damaged
/// firewall tables written again, so that this waits for no actor. Thread-safe.
class host_watch {
public:
  struct interest {
    std::vector<std::string> links = {};
    uint8_t link_events = link_changed; // a mask of link_event_kind
    std::string table = {};             // one of our firewall tables
    bool foreign_rules = false;         // any table that is not Troupe's
    bool unclaimed_tables = false;      // any table of a Troupe daemon that this process has not written

    bool operator==(const interest&) const = default;
  };
  struct notice {
    enum : uint8_t { damage, new_port, foreign_rules, unclaimed_table } what;
    /// Of the new port, of the program that has changed the firewall, or of the unclaimed table (empty: any).
    std::string name = {};
  };
  /// The subscription ends with its last copy.
  using subscription = std::shared_ptr<void>;

  /// Both must outlive the watch.
  host_watch(loop& io, blocking_pool& threads);
  ~host_watch();
  host_watch(const host_watch&) = delete;
  host_watch& operator=(const host_watch&) = delete;

  /// Why some changes are not reported; empty: all are.
  const std::string& problem() const { return problem_; }
  /// `notify` runs on the loop's thread, and must neither block nor use the watch.
  subscription subscribe(const interest& what, std::function<void(const notice&)> notify);

private:
  struct data;
  std::shared_ptr<data> data_;
  std::string problem_;
};

} // namespace troupe
