#pragma once

#include "actors/cluster/addresses.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

// How a server enters a cluster and leaves it: each is one commit of its own store.

using pair_record = message<schema::KeyPair>;

/// The newest format of the cluster's records that this daemon understands.
uint32_t own_format();
member_record new_member(member_id id, schema::JoinRequest::Reader server, member_state state);

/// The server becomes the first member, with all that it has. Clients go on seeing `for_clients`.
outcome<batch> founding_batch(const snapshot& records, const header& head, schema::JoinRequest::Reader server,
                              const pair_record& own, const pair_record& for_clients);

/// A server that joins gets the cluster's records in place of its own, so it must have nothing that they would lose.
outcome<void> check_may_join(const snapshot& records, bool as_witness);
outcome<batch> joining_batch(const snapshot& records, schema::JoinAnswer::Reader answer, const pair_record& own,
                             bool as_witness);

/// Key of table::counters, on a server that has left a cluster. If its value is not empty, backups name the server by
/// it instead of by the ID that the cluster still has. Release 1.0.553 and earlier do not set it.
inline constexpr const char* installation_id_key = "installation ID";

/// The server keeps its own instances and volumes and what they need. It trusts nobody any more, and has neither the
/// cluster's jobs nor their passwords.
batch leaving_batch(const snapshot& records);
/// The same for the only member, which also keeps the config, the trusted clients and its certificate.
batch dissolving_batch(const snapshot& records);
/// An instance or a custom volume with its snapshots and backups.
void erase_with_parts(batch& into, const snapshot& records, const record_key& thing);

/// The server that shows that certificate is no member for the others, and is told so when it asks.
write shut_out(const std::string& fingerprint);
bool is_shut_out(const snapshot& records, const std::string& fingerprint);
/// How many servers have been shut out.
size_t removed_members(const snapshot& records);

/// The members as the tables say them, or as another member has, if that is newer.
message<schema::Peers> known_peers(const services& with);

struct peer_facts {
  std::string name, address, fingerprint;

  bool operator==(const peer_facts&) const = default;
};
/// One of `known_peers`.
std::optional<peer_facts> known_peer(const services& with, member_id id);

/// fault::corrupt: the cluster's records are there, and this server's own, which say who it is, are not.
outcome<void> check_own_place(const snapshot& records);

message<schema::Event> cluster_event(header head, std::string_view action);

} // namespace troupe
