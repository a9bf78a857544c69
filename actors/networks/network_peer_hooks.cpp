#include "actors/networks/dependent_kinds.hpp"
#include "actors/networks/ovn_steps.hpp"
#include "actors/networks/ovn_validation.hpp"
#include "actors/records/ended_peers.hpp"
#include "actors/records/names.hpp"
#include "messages/json.hpp"

namespace troupe {
namespace {

constexpr size_t peers_max = 256; // of one network

network_id target_of_peer(capnp::DynamicStruct::Reader spec) {
  auto peer = spec.as<schema::NetworkPeer>();
  return {text(peer.getTargetProject()), text(peer.getTargetNetwork())};
}

outcome<void> check_peer_name(const resource_change& change) {
  if (is_acl_name(change.new_name())) return {};
  return fail(fault::invalid,
              "The name of a network peer has 1 to 63 letters, digits and hyphens, and starts with a letter");
}

// The target need not exist: an error would show a tenant the networks of others.
outcome<void> validate_peer(resource_change& change) {
  auto peer = change.after.as<schema::NetworkPeer>();
  if (peer.getTargetProject().size() == 0) peer.setTargetProject(change.id.project);
  auto target = target_of_peer(change.after.asReader());
  if (target.name.empty()) return fail(fault::invalid, "A network peer needs a target network");
  TRY(check_plain_name("Project", target.project));
  TRY(check_plain_name("Network", target.name));
  if (target == network_id::of_key(change.id.key())) return fail(fault::invalid, "A network cannot be its own peer");
  return check_user_config(change);
}

outcome<batch> admit_peer(const snapshot& now, const network_id& id, const network_id& target) {
  auto network = ovn_network(now, id);
  if (!network) return fail(fault::unsupported, "Only OVN networks have peers");
  if (accepts_peer(now, id, target))
    return fail(fault::already_exists, "The network already has a peer with that target");
  if (keys_of(now, network_tables().peers, id.key() + '/').size() >= peers_max)
    return fail(fault::too_large, "A network can have at most " + std::to_string(peers_max) + " peers");
  if (auto other = accepts_peer(now, target, id) ? ovn_network(now, target) : std::nullopt) {
    TRY(check_peer_subnets(now, *network, *other));
    TRY(check_peer_subnets(now, *other, *network));
  }
  return in_turn_with_networks(now);
}

// The status of the opposite peer changes, perhaps in another project. That project does not learn who has asked.
void add_opposite_event(resource_change& change, const network_id& id, const network_id& target) {
  header head;
  head.project = target.project;
  for (auto& [name, theirs] : peer_targets(change.records, target))
    if (theirs == id)
      change.plan.commit.events.push_back(lifecycle_event(head, "network-peer", target.name + '/' + name,
                                                          "network-peer-updated", target.url() + "/peers/" + name,
                                                          {{"status", change.creates() ? "Created" : "Pending"}}));
}

// The rows of both networks change in one transaction.
outcome<void> apply_peer_change(resource_change& change) {
  if (change.updates()) return {};
  auto id = network_id::of_key(change.id.key());
  auto target = target_of_peer(change.creates() ? change.after.asReader() : change.before);
  if (change.creates()) change.plan.admit = [id, target](const snapshot& now) { return admit_peer(now, id, target); };
  change.plan.commit.writes.push_back(erase(table::counters, ended_peer_key(change.id.key())));
  add_opposite_event(change, id, target);
  add_ovn_steps(change.plan, accepts_peer(change.records, target, id) ? std::vector{id, target} : std::vector{id});
  return {};
}

const char* peer_status(const resource_view& view) {
  if (has_peer_ended(view.records, view.id.key())) return "Errored";
  return accepts_peer(view.records, target_of_peer(view.spec), network_id::of_key(view.id.key())) ? "Created"
                                                                                                  : "Pending";
}

void show_peer(const resource_view& view, std::string& json) {
  write_json_name(json, "status");
  write_json_string(json, peer_status(view));
}

} // namespace

resource_hooks network_peer_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkPeer>(),
          .post = capnp::Schema::from<schema::NetworkPeer>(),
          .put = capnp::Schema::from<schema::NetworkPeerPut>(),
          .example = R"({"name": "backend", "target_project": "default", "target_network": "databases"})",
          .validate_name = check_peer_name,
          .validate = validate_peer,
          .apply = apply_peer_change,
          .show = show_peer,
          .show_on_bus = [](auto& view, auto to) { to.set("status", peer_status(view)); }};
}

} // namespace troupe
