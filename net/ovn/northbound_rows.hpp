#pragma once

#include "net/ovn/ovn_setup.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovsdb/transaction.hpp"

namespace troupe {

/// All rows of a network in the northbound database. A pure function; docs/internals/ovn.md explains the layout.
wanted_rows northbound_rows(const ovn_setup& setup);
/// The rows of an address set, which all networks share. Their names are those of a network "$NAME".
wanted_rows address_set_rows(const ovn_names& names, const address_list& addresses);

/// What the name of a logged ACL row stands for.
struct ovn_acl_name {
  std::string prefix;   // of the network
  std::string acl_hash; // `of_acl`; empty: a default action
  acl_direction direction;
  uint32_t index;

  static std::string of_acl(std::string_view name) { return ovn_names::hash(name).substr(0, 12); }
  std::string text() const;
  static std::optional<ovn_acl_name> parse(std::string_view owner, std::string_view text);
};

// For the files that implement northbound_rows.

struct network_rows : wanted_rows {
  const ovn_setup& setup;
  ovn_names names;
  std::vector<ovn_family> families;
  std::string inner_switch = {}, router = {}, router_link = {}; // keys; the last is the router's port on the switch

  /// Adds a row that only `column` of the row `parent` refers to.
  std::string add_to(const std::string& parent, const char* column, const ovsdb_table& table, const std::string& name,
                     ovsdb_row row);
};
void add_switch_rows(network_rows& to);
void add_router_rows(network_rows& to);
void add_acl_rows(network_rows& to);
void add_listener_rows(network_rows& to);

/// "ip4" or "ip6"
inline std::string match_family(int family) { return family == AF_INET ? "ip4" : "ip6"; }
/// A subnet, or a bare address without its prefix length.
inline std::string prefix_text(const cidr& it) { return it.prefix == it.width() ? ip_text(it) : cidr_text(it); }
/// "{a, b}"
std::string ovn_set(const std::vector<cidr>& items);
inline std::string in_quotes(std::string_view text) { return '"' + std::string{text} + '"'; }

} // namespace troupe
