#include "actors/cluster/peer_discovery.hpp"

#include "actors/cluster/leader_duties.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/store_requests.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/warnings.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

void peer_discovery::ask(member_id whom) {
  const auto own_identity = [this] { return unchanged(with_.db.read(), table::meta, own_pair_key).value; };
  const auto identity_before = own_identity();
  const auto target = "/internal/cluster/peers?address=" + percent_encoded(own_address(with_.db.read()));

  asked_.insert(whom);
  const awaited<outcome<std::string>> reply;
  call_member_by_rest(with_, whom, {"GET", target}, reply);
  const auto peers = reply.get().and_then(parse_json_text).and_then(message_from<schema::Peers>);
  asked_.erase(whom);

  if (!peers || own_identity() != identity_before) return; // the answer may be about an earlier membership
  if (peers->view()->getRemoved())
    leave_cluster();
  else
    store_if_newer(*peers);
}

void peer_discovery::ask_next_silent(const cluster_view::standing& standing) {
  std::vector<member_id> silent;
  const auto peers = known_peers(with_);
  const auto list = peers.view();
  for (const auto peer : list->getMembers()) {
    const auto id = peer.getId();
    const bool is_heard = id == standing.self || (standing.leads() && has_just_answered(*with_.cluster, id));
    if (!is_heard && !asked_.contains(id)) silent.push_back(id);
  }
  if (silent.empty()) return;
  fibers_.run([this, whom = silent[next_silent_++ % silent.size()]] { ask(whom); });
}

void peer_discovery::store_if_newer(const message<schema::Peers>& peers) {
  const auto known = known_peers(with_);
  if (peers.view()->getApplied() <= known.view()->getApplied()) return;
  // After a failure the list is still the older one, so the next answer stores it.
  static_cast<void>(await_commit(fibers_.self, with_, {{}, {put(table::meta, peers_key, peers)}}));
  if (const auto network = with_.cluster->network()) network->members_changed();
}

void peer_discovery::leave_cluster() {
  log().warn("This server is no longer a member of its cluster");
  const auto left = await_reply<void>(fibers_.self, with_.find(role::store), end_membership{leaving_batch});
  if (!left) return log().error("The server cannot leave its cluster: {}", left.error().message);
  if (!keys_of(with_.db.read(), table::instances).empty())
    raise_warning(with_, warnings::left_cluster, "", "/1.0",
                  "Its instances are still on this server, but not in the cluster's database");
}

} // namespace troupe
