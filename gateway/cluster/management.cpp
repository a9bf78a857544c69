#include "gateway/cluster/management.hpp"

#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/pools.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/entering.hpp"
#include "gateway/trust/door.hpp"
#include "messages/percent.hpp"
#include "net/network_driver.hpp"

namespace troupe {
namespace {

// It would find out by itself within seconds; told so, it can join again at once.
void bid_farewell(const services& with, const member_facts& gone, const cluster_management::done& then) {
  if (!gone.online || !is_clustered(with.db.read())) return then({});
  cluster_door::of(with)->call(member_way{gone.name, gone.address, gone.fingerprint},
                               {"POST", "/internal/cluster/farewell"},
                               [then](const outcome<std::string>&) { then({}); });
}

outcome<void> check_pending(const services& with, const record_key& thing, const std::string& type) {
  auto name = thing.second.substr(thing.first == table::pools ? 0 : thing.second.find('/') + 1);
  if (thing.first == table::pools)
    return check_plain_name("Storage pool", name).and_then([&]() -> outcome<void> {
      if (make_driver(with, name, type, {})) return {};
      return fail(fault::invalid, "Unknown storage driver: \"" + type + '"');
    });
  if (!thing.second.starts_with("default/")) return fail(fault::unsupported, "Only project default has networks");
  if (!find_network_driver(type)) return fail(fault::invalid, "Unknown type of network: \"" + type + '"');
  return check_plain_name("Network", name);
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
  auto begun = [it = *this, &listeners, entry, then](const outcome<operation_record>& record) {
    then(record);
    if (!record) return;
    auto end = [it, id = id_of(*record)](const outcome<void>& result) {
      post(it.with.find(role::operations), finish_live{id, result});
    };
    auto work = [it, &listeners, entry, end] { end(enter_cluster(it.with, listeners, it.head, *entry)); };
    if (!cluster_door::of(it.with)->threads().submit(work)) end(fail(fault::busy, "The server is stopping"));
  };
  ask_through<operation_record>(door, with, role::operations, begun, live);
}

void cluster_management::change(change_plan plan, const done& then) const {
  ask_through<void>(door, with, role::members, then, change_members{std::move(plan)});
}

void cluster_management::remove_member(const std::string& name, bool force, const done& then) const {
  auto member = member_named(with.db.read(), name);
  if (!member) return then(tl::unexpected{member.error()});
  auto gone = [it = *this, member = *member, then](const outcome<void>& result) {
    result ? bid_farewell(it.with, member, then) : then(result);
  };
  bool is_self = member->id == own_member(with.db.read());
  auto marked = [it = *this, gone, is_self, id = member->id](const outcome<void>& result) {
    if (result) return ask_through<void>(it.door, it.with, role::members, gone, await_departure{id});
    // A member that removes itself may be out before it has heard that its change was made.
    auto settled = [it, gone, result, is_self](const outcome<void>&) {
      gone(is_self && !is_clustered(it.with.db.read()) ? outcome<void>{} : result);
    };
    ask_through<void>(it.door, it.with, role::store, settled, settle_store{});
  };
  change([asked = head, name,
          force](const snapshot& records) { return plan_member_removal(records, *asked, name, force); },
         marked);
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

void cluster_management::ask_all(const std::string& method, const std::string& path,
                                 const std::function<void(const replies&)>& then) const {
  auto all = all_members(with.db.read());
  std::erase_if(all, [](auto& one) { return !one.online || one.state == member_state::JOINING; });
  if (all.empty()) return then({});
  auto got = std::make_shared<replies>();
  for (auto& one : all)
    call_member(with, one.id, {method, path, {}, head},
                [got, name = one.name, count = all.size(), then](outcome<std::string> json) {
                  got->emplace(name, std::move(json));
                  if (got->size() == count) then(*got);
                });
}

void cluster_management::list_all(const std::string& path,
                                  const std::function<void(const outcome<std::string>&)>& then) const {
  ask_all("GET", path, [then](const replies& all) {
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
  ask_all("POST", "/internal/cluster/catch-up?url=" + percent_encoded(url), [only = target, then](const replies& all) {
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
  change([thing, type, config](const snapshot& records) { return plan_part(records, thing, type, config); },
         [it = *this, thing, then](const outcome<void>& noted) {
           bool is_made = it.with.db.read().get(thing.first, thing.second).has_value();
           noted&& is_made ? it.await_followers(url_of_shared(thing), then) : then(noted);
         });
}

void cluster_management::abandon(const record_key& thing, const done& then) const {
  auto plan = [thing](const snapshot& records) -> outcome<batch> {
    if (records.get(thing.first, thing.second))
      return fail(fault::wrong_state, "The pool or network is not pending: it has already been created");
    batch out{{absent(thing.first, thing.second)}};
    erase_parts(out, records, thing);
    return out.writes.empty() ? fail(fault::not_found, "No pool or network of that name is pending")
                              : outcome<batch>{out};
  };
  change(plan, then);
}

outcome<message<schema::Placement>> cluster_management::explain_placement(const std::string& project,
                                                                          schema::CreateInstance::Reader post) const {
  auto records = with.db.read();
  auto wish = wish_of(records, project, post);
  wish.target = target;
  auto all = cluster_door::of(with)->placements().place(records, head->who, wish, {}, false);
  if (!all) return tl::unexpected{all.error()};
  auto chosen = all->chosen().value_or(member_facts{}).name;
  return message<schema::Placement>::make([&](schema::Placement::Builder out) {
    out.setChosen(chosen);
    auto list = out.initMembers(static_cast<unsigned>(all->members.size()));
    for (unsigned i = 0; auto& one : all->members) {
      list[i].setName(one.member.name);
      list[i].setEligible(one.refusal.empty());
      list[i].setInstances(static_cast<uint32_t>(one.instances));
      list[i++].setReason(one.member.name == chosen ? "is the first of those with the fewest instances" : one.refusal);
    }
  });
}

} // namespace troupe
