#pragma once

#include "messages/config_key.hpp"
#include "net/cidr.hpp"

namespace troupe {

// DNS zones as troupe-dns serves them. Names are in lower case and have no final dot.

std::span<const config_key> zone_keys();

/// "@", or labels of which the first may be "*".
bool is_record_name(std::string_view name);
/// One resource record in the syntax of zone files. troupe-dns validates its data. `ttl` 0: the default.
outcome<std::string> record_line(std::string_view zone, std::string_view name, uint64_t ttl, std::string_view type,
                                 std::string_view value);
/// The A or AAAA record.
std::string address_line(std::string_view zone, std::string_view name, const cidr& address);
/// "4.3.2.1.in-addr.arpa"
std::string reverse_name(const cidr& address);
/// The PTR record; empty if the address is outside of the reverse zone.
std::string pointer_line(std::string_view zone, const cidr& address, std::string_view target);

/// The zone's section of the file that troupe-dns reads: "zone NAME", then lines "peer KEYNAME ADDRESS PORT SECRET"
/// with
/// "-" for none, then the records with the SOA first.
std::string zone_text(const std::string& name, const config_map& config, uint32_t serial, const std::string& records);

} // namespace troupe
