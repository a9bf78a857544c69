#include "actors/cluster/backup_file.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/member_groups.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/moves.hpp"
#include "gateway/bus/management.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/member_view.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "persist/log_record.hpp"

#include <kj/encoding.h>
#include <nlohmann/json.hpp>

namespace troupe::on_bus {
namespace {

using member_group_verb = member_group_change::verb;

kj::Promise<void> change_cluster(const call_ptr& c, change_plan plan) {
  return answered_by<void>([&](auto then) { management_for(c).change(std::move(plan), then); });
}

/// The method's only result is a handle of the thing at `where`.
kj::Promise<void> then_give(const call_ptr& c, kj::Promise<void> changed, const place& where) {
  return changed.then([c, where] {
    auto results = c->context.getResults();
    auto field = results.getSchema().getFields()[0];
    results.set(field, make_handle(field.getType().asInterface(), where));
  });
}

void fill_member(bus::MemberView::Builder out, const snapshot& records, const message<schema::ClusterMember>& member) {
  member.read([&](schema::ClusterMember::Reader shown) {
    out.setSpec(shown);
    out.setEtag(etag_of_member(value_of(member_named(records, view(shown.getServerName())))));
  });
}

void fill_member_group(bus::MemberGroupView::Builder out, const snapshot& records, const std::string& name) {
  auto group = value_of(find_member_group(records, name));
  group.read([&](auto shown) { out.setSpec(shown); });
  out.setEtag(etag_of(group.bytes()));
}

kj::Promise<void> change_member_group(const call_ptr& c, member_group_change request) {
  return change_cluster(c, [head = c->at.head, request = std::move(request)](const snapshot& records) {
    return plan_member_group(records, *head, request);
  });
}

// As `lxc cluster add` prints it.
std::string join_token_text(const invited_member& invited) {
  auto told = value_of(invited.record.read([](auto op) { return parse_json_text(view(op.getMetadata())); }));
  auto token = dump_json(nlohmann::json{{"server_name", told["serverName"]},
                                        {"fingerprint", told["fingerprint"]},
                                        {"addresses", told["addresses"]},
                                        {"secret", invited.secret},
                                        {"expires_at", told["expiresAt"]}});
  return kj::encodeBase64(kj::StringPtr{token.c_str(), token.size()}.asBytes()).cStr();
}

} // namespace

kj::Promise<void> on_target(const call_ptr& c) {
  auto where = c->at;
  where.target = text(c->context.getParams().get("target").as<capnp::Text>());
  auto records = c->with().db.read();
  if (!where.target.empty()) value_of(check_clustered(records));
  if (where.target.starts_with('@')) value_of(find_member_group(records, where.target.substr(1)));
  if (names_member(where)) value_of(member_named(records, where.target));
  return then_give(c, kj::READY_NOW, where);
}

kj::Promise<void> view_cluster(const call_ptr& c) {
  reply(c, show_cluster(c->with().db.read()));
  return kj::READY_NOW;
}

kj::Promise<void> enter_cluster_(const call_ptr& c) {
  auto request =
      changed(copy_of<schema::ClusterPut>(c->params<schema::ClusterPut>()), [](auto put) { put.setEnabled(true); });
  return answered_by<operation_record>(
             [&](auto then) { management_for(c).enter(c->at.of->context.listeners, request, then); })
      .then([c](operation_record&& begun) { reply_operation(c, begun, std::nullopt); });
}

kj::Promise<void> invite_member_(const call_ptr& c) {
  invite_member request{c->at.head, text(c->params<bus::Cluster::InviteParams>().getName())};
  return ask<invited_member>(c->at, role::members, std::move(request)).then([c](invited_member&& invited) {
    c->results<bus::Cluster::InviteResults>().setToken(join_token_text(invited));
    reply_operation(c, invited.record, std::nullopt);
  });
}

kj::Promise<void> update_cluster_certificate(const call_ptr& c) {
  return answered_by<void>(
      [&](auto then) { management_for(c).update_certificate(c->params<schema::ClusterCertificatePut>(), then); });
}

kj::Promise<void> view_cluster_health(const call_ptr& c) {
  using health = message<schema::ClusterHealth>;
  return answered_by<health>([&](auto then) { management_for(c).health(then); }).then([c](health&& seen) {
    reply(c, seen);
  });
}

kj::Promise<void> set_member_addresses(const call_ptr& c) {
  auto addresses = to_map(c->params<schema::ClusterAddresses>().getAddresses());
  return answered_by<void>([&](auto then) { management_for(c).set_addresses(addresses, then); });
}

kj::Promise<void> back_up_cluster(const call_ptr& c) {
  value_of(check_clustered(c->with().db.read()));
  return on_blocking_thread(c->at,
                            [&db = c->with().db]() -> outcome<std::string> { return encode_cluster_backup(db.read()); })
      .then([c](std::string&& backup) { c->results<bus::Cluster::BackupResults>().setBackup(to_data(backup)); });
}

kj::Promise<void> restore_cluster_backup(const call_ptr& c) {
  auto params = c->params<bus::Cluster::RestoreParams>();
  auto begin = [&](const std::function<void(const outcome<operation_record>&)>& then) {
    auto work = [it = management_for(c), backup = to_string(params.getBackup()), dry_run = params.getDryRun(), then] {
      it.restore(backup, dry_run, then);
    };
    if (!c->with().blocking.submit(work)) then(fail(fault::busy, "The server is overloaded; try again"));
  };
  return answered_by<operation_record>(begin).then(
      [c](operation_record&& begun) { reply_operation(c, begun, std::nullopt); });
}

kj::Promise<void> explain_placement(const call_ptr& c) {
  reply(c, value_of(management_for(c).explain_placement(c->at.project(), c->params<schema::CreateInstance>())));
  return kj::READY_NOW;
}

kj::Promise<void> plan_cluster_rebalancing(const call_ptr& c) {
  using plan = message<schema::RebalancePlan>;
  show_rebalancing request{copy_of<schema::RebalancePost>(c->params<schema::RebalancePost>())};
  return ask<plan>(c->at, role::moves, std::move(request)).then([c](plan&& found) { reply(c, found); });
}

kj::Promise<void> rebalance_cluster(const call_ptr& c) {
  auto request = copy_of<schema::RebalancePost>(c->params<schema::RebalancePost>());
  return begin(c, std::nullopt, role::moves, envelope{request, c->at.head});
}

// ---- members

kj::Promise<void> list_members(const call_ptr& c) {
  auto records = c->with().db.read();
  auto all = show_members(c->with(), records);
  auto items = c->results<bus::Cluster::MembersResults>().initItems(static_cast<unsigned>(all.size()));
  for (unsigned i = 0; i < all.size(); ++i) fill_member(items[i], records, all[i]);
  return kj::READY_NOW;
}

kj::Promise<void> view_member(const call_ptr& c) {
  auto records = c->with().db.read();
  auto name = value_of(member_named(records, c->at.name())).name;
  for (auto& one : show_members(c->with(), records))
    if (one.read([&](auto m) { return view(m.getServerName()) == name; }))
      fill_member(c->results<bus::MemberView>(), records, one);
  return kj::READY_NOW;
}

kj::Promise<void> measure_member(const call_ptr& c) {
  value_of(check_clustered(c->with().db.read()));
  return on_blocking_thread(c->at, [&with = c->with()]() -> outcome<std::string> { return own_state_json(with); })
      .then([c](std::string&& json) { c->results<bus::Member::StateResults>().setJson(json); });
}

kj::Promise<void> update_member(const call_ptr& c) {
  auto params = c->params<bus::Member::UpdateParams>();
  member_update request{c->at.name(), copy_of<schema::ClusterMemberPut>(params.getBody()),
                        text(params.getGuard().getEtag()), params.getGuard().getPatch()};
  return change_cluster(
      c, [head = c->at.head, request](const snapshot& records) { return plan_member_update(records, *head, request); });
}

kj::Promise<void> rename_member(const call_ptr& c) {
  auto to = text(c->params<schema::Rename>().getName());
  auto plan = [head = c->at.head, name = c->at.name(), to](const snapshot& records) {
    return plan_member_rename(records, *head, name, to);
  };
  return then_give(c, change_cluster(c, plan), c->at.beside(to));
}

kj::Promise<void> remove_member(const call_ptr& c) {
  bool force = c->params<bus::Member::RemoveParams>().getForce();
  return answered_by<void>([&](auto then) { management_for(c).remove_member(c->at.name(), force, then); });
}

// The method's name is the action.
kj::Promise<void> evacuate_or_restore(const call_ptr& c) {
  auto request = message<schema::ClusterMemberStatePost>::make([&](schema::ClusterMemberStatePost::Builder post) {
    post.setAction(c->method.getProto().getName());
    post.setMode(c->context.getParams().get("mode").as<capnp::Text>());
  });
  return begin(c, std::nullopt, role::moves, envelope{request, c->at.head});
}

kj::Promise<void> fail_member_over(const call_ptr& c) {
  auto lost = value_of(member_named(c->with().db.read(), c->at.name())).id;
  return begin(c, std::nullopt, role::moves, heal_member{lost, heal_member::cause::operator_asks, c->at.head});
}

// ---- groups

kj::Promise<void> list_member_groups(const call_ptr& c) {
  auto records = c->with().db.read();
  auto names = keys_of(records, table::member_groups);
  auto items = c->results<bus::Cluster::GroupsResults>().initItems(static_cast<unsigned>(names.size()));
  for (unsigned i = 0; i < names.size(); ++i) fill_member_group(items[i], records, names[i]);
  return kj::READY_NOW;
}

kj::Promise<void> view_member_group(const call_ptr& c) {
  fill_member_group(c->results<bus::MemberGroupView>(), c->with().db.read(), c->at.name());
  return kj::READY_NOW;
}

kj::Promise<void> create_member_group(const call_ptr& c) {
  auto params = c->params<schema::ClusterGroup>();
  return then_give(c, change_member_group(c, {member_group_verb::create, "", copy_of<schema::ClusterGroup>(params)}),
                   c->at.below(text(params.getName())));
}

kj::Promise<void> update_member_group(const call_ptr& c) {
  auto params = c->params<bus::MemberGroup::UpdateParams>();
  return change_member_group(c, {params.getGuard().getPatch() ? member_group_verb::patch : member_group_verb::update,
                                 c->at.name(), copy_of<schema::ClusterGroup>(params.getBody()),
                                 text(params.getGuard().getEtag())});
}

kj::Promise<void> rename_member_group(const call_ptr& c) {
  auto to = text(c->params<schema::Rename>().getName());
  auto body = shown_group::make([&](auto group) { group.setName(to); });
  return then_give(c, change_member_group(c, {member_group_verb::rename, c->at.name(), body}), c->at.beside(to));
}

kj::Promise<void> delete_member_group(const call_ptr& c) {
  return change_member_group(c, {member_group_verb::remove, c->at.name()});
}

} // namespace troupe::on_bus
