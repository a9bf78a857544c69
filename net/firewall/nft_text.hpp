#pragma once

#include "net/ranges.hpp"

namespace troupe {

// Pieces of nft's language.

/// The lines of a chain.
struct nft_rules {
  std::string text;

  void add(std::string_view rule) { text.append("    ").append(rule) += '\n'; }
};

/// `hook`: "filter hook input priority filter". A base chain without rules is left out.
std::string base_chain(std::string_view name, std::string_view hook, const nft_rules& rules);
std::string plain_chain(std::string_view name, const nft_rules& rules);
/// A set of addresses with at least one element.
std::string named_set(const std::string& name, int family, bool has_ranges, const std::vector<std::string>& elements);

/// The commands that turn the body `before` of `table` ("inet NAME") into `after`, by writing only the chains and set
/// elements that differ. Nullopt: a hook differs, so the table must be replaced.
std::optional<std::string> changed_chains(const std::string& table, std::string_view before, std::string_view after);

/// "ip" or "ip6"
inline std::string nft_family(int family) { return family == AF_INET ? "ip" : "ip6"; }
/// "meta nfproto ipv4"
inline std::string family_match(int family) { return family == AF_INET ? "meta nfproto ipv4" : "meta nfproto ipv6"; }
/// `name` must be an interface name.
inline std::string nft_quoted(std::string_view name) { return '"' + std::string{name} + '"'; }

/// One element as it is, several in braces, and an empty text for none.
std::string nft_set(const std::vector<std::string>& elements);
std::vector<std::string> nft_elements(const address_list& list, int family);
std::string nft_ports(port_list ports);

} // namespace troupe
