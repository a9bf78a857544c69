#pragma once

#include "net/cidr.hpp"

#include <optional>
#include <string_view>
#include <vector>

namespace troupe {

struct address_range {
  cidr first, last;
};

/// The parts of a comma separated list, without the spaces around them; an empty part stays an (invalid) empty part.
std::vector<std::string_view> split_list(std::string_view text);
/// "10.0.0.2-10.0.0.9,10.0.0.20-10.0.0.30"; nothing if any part is malformed or runs backwards; at most 64 ranges.
std::optional<std::vector<address_range>> parse_ranges(std::string_view text, int family);

/// Sorted, IPv4 first, and without overlaps: the result of `merged`.
using address_list = std::vector<address_range>;
address_list merged(std::vector<address_range> ranges);
bool contains(const address_list& list, const cidr& address);
/// All addresses of a subnet.
address_range range_of(const cidr& subnet);
/// The fewest subnets that have exactly the addresses of the range.
std::vector<cidr> subnets_of(const address_range& range);
/// An address, a subnet or FIRST-LAST, of either family.
std::optional<address_range> parse_address_range(std::string_view text);
/// The addresses of those texts that `parse_address_range` accepts.
address_list address_list_of(const std::vector<std::string>& texts);

struct port_range {
  uint16_t first = 0, last = 0;
  bool operator==(const port_range&) const = default;
};
/// In the order in which the user wrote them.
using port_list = std::vector<port_range>;
/// "80,8000-8010"; an empty text is an empty list.
std::optional<port_list> parse_ports(std::string_view text);
size_t count_ports(const port_list& list);
/// The position of the port among all ports of the list; nullopt if the list does not have it.
std::optional<size_t> position_of(const port_list& list, uint16_t port);
/// `position` must be less than `count_ports`.
uint16_t port_at(const port_list& list, size_t position);

} // namespace troupe
