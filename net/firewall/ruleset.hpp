#pragma once

#include "net/netlink.hpp"

#include <set>
#include <vector>

namespace troupe {

// What the kernel reports about nftables, for all programs of the host.

struct hooked_chain {
  std::string family, table, name; // "inet", "filter", "forward"
  uint32_t hook = 0;               // NF_INET_FORWARD and so on
  bool drops = false;              // its policy
};
/// The base chains of the families ip, ip6, inet and bridge. Blocks briefly.
outcome<std::vector<hooked_chain>> list_base_chains();

/// Of the families inet and bridge. Blocks briefly.
outcome<std::set<std::string>> list_table_names();

/// Whether the table belongs to a Troupe daemon, not necessarily to this one.
inline bool is_troupe_table(std::string_view name) { return name.starts_with("troupe-"); }

/// Reports the nftables transactions of other programs.
class firewall_monitor {
public:
  struct changes {
    std::set<std::string> tables; // that other programs have changed
    std::string program;          // the last one that did
    bool lost = false;            // any table may have changed
    bool own = false;             // this process has run a transaction
  };

  static outcome<firewall_monitor> open();
  int descriptor() const { return nl_socket_get_fd(socket_.get()); }
  /// All that is waiting. Does not block.
  changes read();

private:
  bool has_missed_transactions();

  netlink::socket_ptr socket_;
  std::set<std::string> unfinished_; // the tables of a transaction whose last message has not arrived
  uint32_t foreign_transactions_ = 0;
};

} // namespace troupe
