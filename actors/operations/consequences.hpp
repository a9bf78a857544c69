#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/resource_tables.hpp"

namespace troupe {

// What a plan shows, and what binds a run to it. Both derive it from the saga that would run.

/// See schema::Consequence.
struct consequence {
  std::string action;
  resource_address of;
  std::string id = {};
  bool loses_data = false, to_trash = false;
  std::string details = {}; // not shown, but a part of the digest
};
using consequences = std::vector<consequence>;

/// From its commit and its steps.
consequences consequences_of(const snapshot& records, const saga& plan);
/// Of an existing resource, with its snapshots and backups.
consequences consequences_of_deletion(const snapshot& records, const record_key& of, bool to_trash);

/// It depends neither on their order nor on the names of new resources, which the server may choose at random.
std::string digest_of(const consequences& all);
/// fault::precondition if the caller has confirmed other ones.
outcome<void> check_confirmed(const header& head, const consequences& all);

void fill(capnp::List<schema::Consequence>::Builder into, const consequences& from);
message<schema::Operation> with_consequences(const message<schema::Operation>& forecast, const consequences& all);

} // namespace troupe
