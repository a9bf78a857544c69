#pragma once

#include "messages/error.hpp"

#include <string>
#include <vector>

namespace troupe {

// The nftables tables of this process: one name for each network, and for each instance that has rules. All functions
// are thread-safe.

/// The sets and chains of the tables `inet NAME` and `bridge NAME`, in nft's language. Empty: there is no such table.
struct firewall_table {
  std::string inet, bridge;

  bool operator==(const firewall_table&) const = default;
};

/// Gives the tables of that name this content atomically. Only what differs is written, unless they are damaged. All
/// other tables that wait to be written share the transaction. True: the tables were damaged. Blocks.
outcome<bool> apply_firewall(const std::string& name, const firewall_table& content);
/// Deletes the tables of that name, unless `apply_firewall` has given them a content. True: they were deleted. Blocks.
outcome<bool> delete_unclaimed_firewall(const std::string& name);
/// Another program has changed the tables of that name. False: they are not ours. Does not block.
bool note_firewall_damage(const std::string& name);
/// Writes the damaged tables again at once. Their owners still learn of it from `apply_firewall`, as of a failure.
void restore_firewall();
std::vector<std::string> firewall_table_names();

} // namespace troupe
