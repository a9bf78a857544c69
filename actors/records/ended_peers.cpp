#include "actors/records/ended_peers.hpp"

#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"

namespace troupe {

std::string ended_peer_key(std::string_view peer_key) { return "ended-peer/" + std::string{peer_key}; }

bool has_peer_ended(const snapshot& records, std::string_view peer_key) {
  return records.get(table::counters, ended_peer_key(peer_key)).has_value();
}

void end_peers_to(batch& into, const snapshot& records, std::string_view project) {
  auto targets_it = [&](schema::NetworkPeer::Reader peer) { return view(peer.getTargetProject()) == project; };
  records.scan(network_tables().peers, "", [&](std::string_view key, std::string_view bytes) {
    if (message<schema::NetworkPeer>::from_bytes(bytes).read(targets_it))
      into.writes.push_back({table::counters, ended_peer_key(key), std::string{project}});
    return true;
  });
}

} // namespace troupe
