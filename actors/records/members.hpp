#pragma once

#include "actors/records/records.hpp"
#include "messages/cluster.capnp.h"

namespace troupe {

// The members of a cluster, as the records say them.
//
// A record says where its thing is by a location, which stays when the member is renamed. The location of the first
// member is that of a server without a cluster, so that founding a cluster changes no record.

using member_id = uint32_t; // 0: none
using member_record = message<schema::MemberSpec>;
using member_state = schema::MemberSpec::State;

inline constexpr member_id first_member = 1;

/// Keys of table::meta.
inline constexpr const char* own_member_key = "cluster/member"; // this server's id; absent: it is in no cluster
inline constexpr const char* own_pair_key = "cluster/key";      // KeyPair: who it is towards other members
inline constexpr const char* peers_key = "cluster/peers";       // Peers
inline constexpr const char* witness_key = "cluster/witness";   // present: this server has joined as a witness
inline constexpr const char* former_certificate_key = "certificate of the former cluster"; // PEM
/// Key of table::cluster_facts. KeyPair: who all members are towards clients.
inline constexpr const char* cluster_pair_key = "certificate";
/// Key of table::cluster_facts. A random word that tells the event numbers of this cluster from those of others.
inline constexpr const char* cluster_id_key = "id";
/// Prefixes of keys of table::counters.
inline constexpr const char* shared_subscription_prefix = "subscription/"; // NAME -> DurableSubscription
inline constexpr const char* sink_progress_prefix = "sink progress/";      // SINK/MEMBER -> SinkProgress

/// 0: this server is in no cluster.
member_id own_member(const snapshot& records);
inline bool is_clustered(const snapshot& records) { return own_member(records) != 0; }

inline bool is_witness_here(const snapshot& records) { return records.get(table::meta, witness_key).has_value(); }

std::string location_of_member(member_id id);
member_id member_at(std::string_view location);
/// What the records of things on this server say.
std::string own_location(const snapshot& records);
/// What clients see: the member's name, or "none" without a cluster.
std::string shown_location(const snapshot& records, std::string_view location);
/// The member's name, or `host_name` without a cluster.
std::string own_name(const snapshot& records, const std::string& host_name);

/// The fields of a member's record that most readers need.
struct member_facts {
  member_id id = 0;
  std::string name, address, fingerprint;
  member_state state = member_state::JOINING;
  bool online = true;
  member_record record;
  bool is_witness = false;

  std::string location() const { return location_of_member(id); }
};
inline bool is_evacuated(const member_facts& member) {
  return member.state == member_state::EVACUATING || member.state == member_state::EVACUATED;
}
std::optional<member_facts> find_member(const snapshot& records, member_id id);
/// fault::not_found; fault::invalid without a cluster.
outcome<member_facts> member_named(const snapshot& records, std::string_view name);
/// In the order in which they joined.
std::vector<member_facts> all_members(const snapshot& records);
/// fault::invalid without a cluster.
outcome<void> check_clustered(const snapshot& records);

std::string member_url(std::string_view name);
/// `action`: "cluster-member-updated".
message<schema::Event> member_event(header head, std::string_view name, std::string_view action,
                                    const config_map& context = {});

/// The PEM text of the certificate that every member shows to clients; empty without a cluster.
std::string cluster_certificate(const snapshot& records);

/// A record with its location as clients see it.
template <class Schema>
message<Schema> as_located(const snapshot& records, const message<Schema>& record) {
  if (!is_clustered(records)) return record;
  return changed(record, [&](auto r) { r.setLocation(shown_location(records, view(r.asReader().getLocation()))); });
}

} // namespace troupe
