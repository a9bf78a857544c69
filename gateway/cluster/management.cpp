#include "gateway/cluster/management.hpp"

#include "actors/access/certificates.hpp"
#include "actors/cluster/health.hpp"
#include "actors/cluster/invitations.hpp"
#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/daemon/server.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/pools.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/cluster_restore.hpp"
#include "gateway/cluster/entering.hpp"
#include "gateway/cluster/member_removal.hpp"
#include "gateway/trust/door.hpp"
#include "messages/json_read.hpp"
#include "messages/message_copy.hpp"
#include "messages/try.hpp"
#include "net/network_driver.hpp"

#include <cmath>

namespace troupe {
namespace {

void fill_scores(schema::Placement::Candidate::Builder into, const load_scores& scores) {
  auto tenths = [](double value) { return std::round(value * 10) / 10; };
  into.setScored(true);
  into.setScore(tenths(scores.total()));
  into.setMemory(tenths(scores.memory));
  into.setCpu(tenths(scores.cpu));
  into.setDisk(tenths(scores.disk));
}

// Keys that all members share are refused when the part is stored, with a message of their own.
outcome<void> check_member_keys(table where, const std::string& type, const config_map& config) {
  std::vector<config_key> known;
  auto take = [&](std::span<const config_key> keys) { known.assign(keys.begin(), keys.end()); };
  where == table::pools ? take(pool_keys(*find_storage_driver(type))) : take(find_network_driver(type)->keys().known);
  for (auto& [key, value] : member_keys(where, config)) {
    auto row = std::ranges::find(known, key, &config_key::key);
    if (row == known.end() && !key.starts_with("volatile."))
      return fail(fault::invalid, "Config key \"" + key + "\" is not valid for the type " + type);
    if (row != known.end() && !value.empty()) TRY(check_value(*row, key, value));
  }
  return {};
}

outcome<void> check_pending(const services& with, const record_key& thing, const std::string& type) {
  auto name = thing.second.substr(thing.first == table::pools ? 0 : thing.second.find('/') + 1);
  if (thing.first == table::pools)
    return check_plain_name("Storage pool", name).and_then([&]() -> outcome<void> {
      if (make_driver(with, name, type, {})) return {};
      return fail(fault::invalid, "Unknown storage driver: \"" + type + '"');
    });
  if (!thing.second.starts_with("default/") || type == "ovn")
    return fail(fault::invalid, "An OVN network has no keys of single members; create it without --target");
  if (!find_network_driver(type)) return fail(fault::invalid, "Unknown type of network: \"" + type + '"');
  return check_plain_name("Network", name);
}

/// Asks each member that is online, this one too. `then` gets the replies by the members' names.
template <class Reply, class Ask, class Then>
void ask_all(const services& with, Ask ask, Then then) {
  auto all = all_members(with.db.read());
  std::erase_if(all, [](auto& one) { return !one.online || one.state == member_state::JOINING; });
  auto got = std::make_shared<std::map<std::string, outcome<Reply>>>();
  if (all.empty()) return then(*got);
  for (auto& one : all)
    ask(one.id, [got, name = one.name, count = all.size(), then](const outcome<Reply>& reply) {
      got->emplace(name, reply);
      if (got->size() == count) then(*got);
    });
}

} // namespace

void cluster_management::enter(tls_listeners& listeners, const message<schema::ClusterPut>& request,
                               const std::function<void(const outcome<operation_record>&)>& then) const {
  if (!request.read([](auto put) { return put.getEnabled(); }))
    return then(fail(fault::invalid, "Clustering cannot be disabled on a member; use \"troupe cluster remove\""));
  auto entry = read_entry(with, request);
  if (!entry) return then(tl::unexpected{entry.error()});
  bool founds = entry->members.empty();
  begin_live live{.type = schema::Operation::Class::TASK,
                  .kind = founds ? "cluster.found" : "cluster.join",
                  .description = founds ? "Creating cluster" : "Joining cluster",
                  .entity = "cluster-member/" + entry->name,
                  .head = head};
  auto run = [&listeners, entry = *entry](job_context& job) { return enter_cluster(job, listeners, entry); };
  ask_through<operation_record>(door, with, role::moves, then, job_request{live, {}, run});
}

void cluster_management::change(change_plan plan, const done& then) const {
  ask_through<void>(door, with, role::members, then, change_members{std::move(plan)});
}

void cluster_management::remove_member(const std::string& name, bool force, const done& then) const {
  run_on_api_fiber(door, with, [request = *this, name, force, then](caf::event_based_actor* actor) {
    then(member_removal{actor, request.with, request.head, name, force}.run());
  });
}

void cluster_management::health(const std::function<void(const outcome<message<schema::ClusterHealth>>&)>& then) const {
  if (auto good = check_clustered(with.db.read()); !good) return then(tl::unexpected{good.error()});
  auto own_view = [&with = with] { return cluster_health(with.db.read(), *with.cluster); };
  auto now = with.cluster->now();
  if (now.leader == 0 || now.leads()) return then(own_view());
  call_member(with, now.leader, member_wide_request(internal_header(), [](request_builder ask) { ask.setHealth(); }),
              [own_view, then](const outcome<member_reply>& of_leader) {
                then(of_leader
                         ? of_leader->read([](auto got) { return copy_of<schema::ClusterHealth>(got.getHealth()); })
                         : own_view());
              });
}

void cluster_management::set_addresses(const config_map& addresses, const done& then) const {
  auto plan = plan_addresses(with.db.read(), addresses);
  if (!plan) return then(tl::unexpected{plan.error()});
  change([others = plan->others](const snapshot&) { return others; },
         [it = *this, own = plan->own, then](const outcome<void>& told) {
           cluster_door::of(it.with)->members_changed();
           if (!told || own.empty()) return then(told);
           run_through(it.door, it.with, role::server, change_server_config{it.head, own, true}, then);
         });
}

void cluster_management::restore(std::string_view backup, bool dry_run,
                                 const std::function<void(const outcome<operation_record>&)>& then) const {
  if (!is_clustered(with.db.read()))
    return then(
        fail(fault::invalid, "This server is not part of a cluster; create one with the members' old names first"));
  auto decoded = decode_cluster_backup(backup);
  if (!decoded) return then(tl::unexpected{decoded.error()});
  begin_live live{.type = schema::Operation::Class::TASK,
                  .kind = "cluster.restore-backup",
                  .description = dry_run ? "Comparing cluster with backup" : "Restoring cluster from backup",
                  .entity = "cluster",
                  .head = head};
  auto run = [saved = std::make_shared<const cluster_backup>(std::move(*decoded)), dry_run](job_context& job) {
    return restore_cluster(job, *saved, dry_run);
  };
  ask_through<operation_record>(door, with, role::moves, then, job_request{live, {}, run});
}

void cluster_management::accept_password(const std::string& secret, const std::string& name,
                                         const std::string& fingerprint, const done& then) const {
  if (secret.empty() || is_invited(with.db.read(), secret, fingerprint)) return then({});
  auto checked = [it = *this, secret, name, fingerprint, then](const outcome<void>& good) {
    if (!good) return then(is_token_secret(secret) ? outcome<void>{} : good); // the token's refusal says more
    it.change(
        [name, fingerprint](const snapshot& records) { return plan_password_invitation(records, name, fingerprint); },
        then);
  };
  ask_through<void>(door, with, role::certificates, checked, check_trust_password{head, secret});
}

void cluster_management::update_certificate(schema::ClusterCertificatePut::Reader request, const done& then) const {
  auto usable =
      tls_identity::make(view(request.getClusterCertificate()), view(request.getClusterCertificateKey()), nullptr);
  if (!usable) return then(tl::unexpected{usable.error()});
  auto pair = pair_record::make([&](schema::KeyPair::Builder p) {
    p.setCertificate(request.getClusterCertificate());
    p.setKey(request.getClusterCertificateKey());
  });
  auto plan = [pair, asked = head](const snapshot& records) {
    return check_clustered(records).map([&] {
      return batch{{},
                   {put(table::cluster_facts, cluster_pair_key, pair)},
                   {cluster_event(*asked, "cluster-certificate-updated")}};
    });
  };
  change(plan, [it = *this, then](const outcome<void>& result) {
    result ? it.await_followers("/1.0/cluster", then) : then(result);
  });
}

void cluster_management::list_all(const std::string& path,
                                  const std::function<void(const outcome<std::string>&)>& then) const {
  auto ask = [&](member_id whom, auto answered) { call_member_by_rest(with, whom, {"GET", path, {}, head}, answered); };
  ask_all<std::string>(with, ask, [then](const auto& all) {
    std::string items;
    for (auto& [name, got] : all) {
      if (!got && got.error().code != fault::unavailable) return then(got);
      if (got && got->size() > 2) items.append(items.empty() ? "" : ",").append(*got, 1, got->size() - 2);
    }
    then('[' + items + ']');
  });
}

// A member that does not answer follows when it is back.
void cluster_management::await_followers(const std::string& url, const done& then) const {
  auto request = member_wide_request(head, [&](request_builder to) { to.setCatchUp(url); });
  auto ask = [&](member_id whom, auto answered) { call_member(with, whom, request, answered); };
  ask_all<member_reply>(with, ask, [only = target, then](const auto& all) {
    for (auto& [name, got] : all)
      if (!got && got.error().code != fault::unavailable && (only.empty() || only == name))
        return then(fail(got.error().code, "The change is saved, but has failed on cluster member \"" + name +
                                               "\": " + got.error().message));
    then({});
  });
}

void cluster_management::prepare(const record_key& thing, const std::string& type, const config_map& config,
                                 const done& then) const {
  if (target.empty() || target.starts_with('@'))
    return then(fail(fault::invalid, "The target must be a single cluster member"));
  if (auto good = check_pending(with, thing, type); !good) return then(good);
  if (auto good = check_member_keys(thing.first, type, config); !good) return then(good);
  change([thing, type, config](const snapshot& records) { return plan_part(records, thing, type, config); },
         [it = *this, thing, then](const outcome<void>& noted) {
           bool is_made = it.with.db.read().get(thing.first, thing.second).has_value();
           noted&& is_made ? it.await_followers(url_of_shared(thing), then) : then(noted);
         });
}

bool cluster_management::correct(const record_key& thing, config_map config, bool patch, const done& then) const {
  auto missing = missing_here(with.db.read(), thing);
  bool is_pending = missing && !with.db.read().get(thing.first, thing.second);
  if (!missing || (target.empty() && !is_pending)) return false;
  if (target.empty()) {
    then(fail(fault::wrong_state,
              "The pool or network is pending; only the keys of a member can be set, with --target MEMBER"));
    return true;
  }
  // Clients send back the shared keys that they were shown.
  auto shared = shared_keys(thing.first, config_to_follow(with.db.read(), thing));
  std::erase_if(config,
                [&](auto& entry) { return shared.contains(entry.first) && shared.at(entry.first) == entry.second; });
  if (patch) config.merge(missing->second);
  std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
  prepare(thing, missing->first, config, then);
  return true;
}

void cluster_management::abandon(const record_key& thing, const done& then) const {
  change([thing](const snapshot& records) { return plan_abandonment(records, thing); }, then);
}

outcome<message<schema::Placement>> cluster_management::explain_placement(const std::string& project,
                                                                          schema::CreateInstance::Reader post) const {
  auto records = with.db.read();
  auto wish = wish_of(records, project, post);
  wish.target = target;
  wish.explains = true;
  auto all = cluster_door::of(with)->placements().place(records, head->who, wish, {}, false);
  if (!all) return tl::unexpected{all.error()};
  auto chosen = all->chosen().value_or(member_facts{}).name;
  return message<schema::Placement>::make([&](schema::Placement::Builder out) {
    out.setChosen(chosen);
    auto list = out.initMembers(static_cast<unsigned>(all->members.size()));
    for (unsigned i = 0; auto& one : all->ratings) {
      list[i].setName(all->members[i].name);
      list[i].setEligible(one.refusal.empty());
      list[i].setInstances(static_cast<uint32_t>(one.instances));
      list[i].setReason(all->reasons[i]);
      if (one.scores && head->who.may("can_view_resources", the_server())) fill_scores(list[i], *one.scores);
      ++i;
    }
  });
}

} // namespace troupe
