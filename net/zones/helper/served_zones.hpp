#pragma once

#include "net/cidr.hpp"

#include <stdbool.h> // NOLINT(modernize-deprecated-headers): without it, ldns defines `bool` as a macro

#include <istream>
#include <ldns/ldns.h>
#include <map>
#include <memory>
#include <vector>

namespace troupe::dns {

template <auto Free>
struct freed_by {
  void operator()(auto* object) const { Free(object); }
};
using record_ptr = std::unique_ptr<ldns_rr, freed_by<ldns_rr_free>>;
using packet_ptr = std::unique_ptr<ldns_pkt, freed_by<ldns_pkt_free>>;

/// A secondary server. It must match its address and its key, as far as it has them.
struct peer {
  std::string key_name;
  std::optional<cidr> address;
  uint16_t port = 53; // 0: it gets no NOTIFY
  std::string secret; // in Base64; empty: none

  bool operator==(const peer&) const = default;
};

struct zone {
  std::vector<peer> peers;
  std::vector<record_ptr> records; // the SOA first

  uint32_t serial() const { return ldns_rdf2native_int32(ldns_rr_rdf(records.front().get(), 2)); }
};
/// By name, in lower case and with the final dot.
using zone_map = std::map<std::string, zone>;

/// Null if the line is not a record that a zone can hold; `why` then says the reason.
record_ptr parse_record(const std::string& line, std::string& why);
/// Reads what `zone_text` has written. A zone with an invalid record is left out.
zone_map read_zones(std::istream& in);

} // namespace troupe::dns
