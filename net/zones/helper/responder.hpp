#pragma once

#include "net/zones/helper/served_zones.hpp"

namespace troupe::dns {

/// The messages that answer an untrusted query: SOA, and over TCP AXFR or IXFR, which gets the whole zone. None if the
/// bytes are not a query.
std::vector<std::string> respond(const zone_map& zones, std::string_view query, const cidr& client, bool over_tcp);

/// A NOTIFY of the zone's SOA (RFC 1996), signed if the peer has a key.
std::string notify_message(const zone& about, const peer& to, uint16_t id);
/// The ID of a reply to a NOTIFY; nullopt for any other message.
std::optional<uint16_t> acknowledged_id(std::string_view message);

} // namespace troupe::dns
