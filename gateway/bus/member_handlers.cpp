#include "gateway/bus/member_handlers.hpp"

#include "actors/archives/recovery.hpp"
#include "actors/cloud/cloud.hpp"
#include "actors/cluster/addresses.hpp"
#include "actors/cluster/follower.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/daemon/server.hpp"
#include "actors/instances/instances.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/error_record.hpp"
#include "actors/storage/volumes.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/cluster/management.hpp"
#include "gateway/cluster/rest_equivalents.hpp"
#include "gateway/rest/shared_collection.hpp"
#include "gateway/streams/exec_streams.hpp"
#include "gateway/trust/trust.hpp"
#include "gateway/views/instance_view.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "persist/origins.hpp"
#include "persist/replication/log.hpp"

#include <nlohmann/json.hpp>

namespace troupe::on_bus {
namespace {

using asked_kind = schema::MemberRequest::Which;

/// One request while it is carried out. Its functions run on any thread, and call `then` once.
struct served_request {
  services& with;
  member_streams streams;
  std::shared_ptr<const header> head;
  member_id sender;
  std::string name, pool;
  member_then then;

  void refuse(const error& why) const { then(tl::unexpected{why}); }

  template <class Reply, class Use>
  void ask(role whom, question<Reply> request, Use use) const {
    ask_through<Reply>(role::bus_door, with, whom, std::move(use), std::move(request));
  }

  void complete(role whom, question<void> request) const { ask<void>(whom, std::move(request), replying()); }

  void on_blocking_thread(std::function<outcome<member_reply>()> work) const {
    if (!with.blocking.submit([then = then, work = std::move(work)] { then(work()); }))
      refuse({fault::busy, "The server is overloaded; try again"});
  }

  using open_streams = std::function<migration_secrets(const operation_record&)>;
  void begin(role whom, question<operation_record> request, open_streams open = {}) const {
    auto address = member_address(server_text(with.db.read(), "cluster.migration_address")).value_or("");
    ask<operation_record>(
        whom, std::move(request),
        [then = then, open = std::move(open), address](const outcome<operation_record>& begun) {
          if (!begun) return then(tl::unexpected{begun.error()});
          auto secrets = open ? open(*begun) : migration_secrets{};
          then(member_reply::make([&](schema::MemberReply::Builder reply) {
            reply.setOperation(id_of(*begun));
            reply.setAddress(address);
            fill(reply.initSecrets(static_cast<unsigned>(secrets.size())), config_map{secrets.begin(), secrets.end()});
          }));
        });
  }

  template <class Schema>
  auto to_own_instance(message<Schema> body) const {
    return letter_to_instance{to_instance{head->project, name}, envelope<Schema>{std::move(body), head}};
  }

  template <class Schema>
  void change_instance(typename Schema::Reader body) const {
    // The sender's records or ours are out of date, which passes.
    if (auto here = check_not_elsewhere(with.db.read(), in_project(head->project, name)); !here)
      return refuse({fault::busy, here.error().message});
    begin(role::instances, to_own_instance(copy_of<Schema>(body)));
  }

  // Its own error code must not be mistaken for that of the call: `unavailable` means that the caller may ask again.
  void await(const std::string& operation, bool replies_failure = false) const {
    ask<operation_record>(role::operations, await_operation{operation},
                          [then = then, replies_failure](const outcome<operation_record>& ended) {
                            if (!ended) return then(tl::unexpected{ended.error()});
                            auto done = outcome_of(*ended);
                            if (done) return then({});
                            if (!replies_failure) return then(fail(fault::backend_failed, done.error().message));
                            then(member_reply::make([&](auto reply) { fill(reply.initFailure(), done.error()); }));
                          });
  }

  void run_to_end(role whom, question<operation_record> request) const {
    ask<operation_record>(whom, std::move(request), [me = *this](const outcome<operation_record>& begun) {
      begun ? me.await(id_of(*begun)) : me.refuse(begun.error());
    });
  }

  void allow_deletion() const {
    auto patch = message<schema::UpdateInstance>::make([](schema::UpdateInstance::Builder update) {
      fill(update.initConfig(1), config_map{{"security.protection.delete", "false"}});
      update.initGiven(1).set(0, "config");
    });
    run_to_end(role::instances, to_own_instance(patch));
  }

  void tell_if_running() const {
    on_blocking_thread([&with = with, key = in_project(head->project, name)]() -> outcome<member_reply> {
      auto records = with.db.read();
      auto spec = load<schema::InstanceSpec>(records, table::instances, key);
      if (!spec) return fail(fault::not_found, "Instance not found");
      expander expand{records};
      auto status = spec->read([&](auto s) { return expand.members().status_of(s); });
      if (status.read([](auto s) { return s.getState(); }) == instance_state::STOPPING)
        return fail(fault::busy, "The instance is stopping");
      auto state = spec->read([&](auto s) { return measure_state(with, expand, s, status); });
      return member_reply::make(
          [&](auto reply) { reply.setIsRunning(state.read([](auto s) { return s.getPid() > 0; })); });
    });
  }

  void tell_health() const {
    cluster_management{role::bus_door, with, head}.health([then = then](const auto& health) {
      then(health.map([](const message<schema::ClusterHealth>& seen) {
        return member_reply::make([&](auto reply) { seen.read([&](auto whole) { reply.setHealth(whole); }); });
      }));
    });
  }

  void report_load() const {
    using load_record = message<schema::MemberLoad>;
    ask<load_record>(role::moves, letter{measure_load{}}, [then = then](const outcome<load_record>& load) {
      then(load.map([](const load_record& seen) {
        return member_reply::make([&](auto reply) { seen.read([&](auto whole) { reply.setLoad(whole); }); });
      }));
    });
  }

  void report_inventory(std::vector<std::string> disks) const {
    using inventory = view_inventory::reply_type;
    ask<inventory>(role::cloud, view_inventory{std::move(disks)}, [then = then](const outcome<inventory>& has) {
      then(has.map([](const inventory& seen) {
        return member_reply::make([&](auto reply) { seen.read([&](auto whole) { reply.setInventory(whole); }); });
      }));
    });
  }

  void report_unavailable_pools() const {
    auto pools = keys_of(with.db.read(), table::pools);
    std::erase_if(pools, [&](auto& one) { return with.pools->is_available(one); });
    then(member_reply::make([&](auto reply) { fill(reply.initPools(count(pools)), pools); }));
  }

  void report_exit_status() const {
    ask<operation_record>(
        role::operations, find_operation{name}, [then = then](const outcome<operation_record>& found) {
          then(found.map([](const operation_record& record) {
            auto metadata = record.read([](auto op) { return try_parse_json(view(op.getMetadata())); });
            int status = metadata.is_object() ? metadata.value("return", -1) : -1;
            return member_reply::make([&](auto reply) { reply.setExitStatus(status); });
          }));
        });
  }

  cluster_management::done replying() const {
    return [then = then](const outcome<void>& done) { then(as_reply(done)); };
  }

  void prepare(std::string member, schema::MemberRequest::Prepare::Reader part) const {
    auto key =
        part.getIsNetwork() ? record_key{table::networks, in_project("default", name)} : record_key{table::pools, name};
    cluster_management{role::bus_door, with, head, std::move(member)}.prepare(key, text(part.getType()),
                                                                              to_map(part.getConfig()), replying());
  }

  void run_command(schema::ExecInstance::Reader post) const {
    auto plan = plan_exec(with.db.read(), in_project(head->project, name), post);
    if (!plan) return refuse(plan.error());
    begin(role::operations, exec_operation(head, type_of(with.db.read(), head->project, name), name, post),
          [me = *this, plan = *plan](const operation_record& begun) {
            exec_facts facts{me.head->project, me.name, me.head->who.username, exec_output::nowhere};
            facts.operation = begun;
            me.streams.run_command(facts, plan, me.head);
            return migration_secrets{};
          });
  }

  void move_instance(schema::MemberRequest::MoveInstance::Reader move) const {
    auto post = message<schema::RenameInstance>::make([&](schema::RenameInstance::Builder to) {
      to.setMigration(true);
      to.setLive(move.getLive());
    });
    begin(role::moves, move_to_member{{post, head}, name, text(move.getTo())});
  }

  void begin_receiving(role whom, letter request, const coming& from) const {
    begin(whom, std::move(request), [receive = streams.receive, who = head->who, from](const operation_record& begun) {
      return receive(who, begun, from);
    });
  }

  void arrive(schema::InstanceArrival::Reader arrival) const {
    auto one = arrival_of(head, pool, arrival);
    one.sender ? begin_receiving(one.whom, one.request, *one.sender) : begin(one.whom, one.request);
  }

  void receive_copy(schema::VolumesPost::Reader post) const {
    auto from = sender_of(post);
    if (!from) return refuse(from.error());
    begin_receiving(role::pools, create_volume{pool, {copy_of<schema::VolumesPost>(post), head}}, *from);
  }

  void begin_sending(const outcome<sending>& what) const {
    auto out = what.and_then([&](const sending& wanted) { return gather(with, wanted); });
    if (!out) return refuse(out.error());
    begin(role::operations, operation_of(with, head, *what),
          [send = streams.send, who = head->who, what = *what, out = std::make_shared<outgoing>(std::move(*out))](
              const operation_record& begun) { return send(who, begun, what, *out); });
  }

  static outcome<member_reply> as_reply(const outcome<void>& done) {
    return done.map([] { return member_reply{}; });
  }

  void carry_out(schema::MemberRequest::Reader request) const {
    switch (request.which()) {
      case asked_kind::AWAIT_OPERATION:
        return await(name, request.getRepliesFailure());
      case asked_kind::CANCEL_OPERATION:
        return complete(role::operations, troupe::cancel_operation{name, head});
      case asked_kind::IS_RUNNING:
        return tell_if_running();
      case asked_kind::ALLOW_DELETION:
        return allow_deletion();
      case asked_kind::CATCH_UP:
        return complete(role::follower, letter{catch_up{text(request.getCatchUp())}});
      case asked_kind::RECOVER_VOLUMES:
        return post(with.find(role::moves),
                    fiber_work{[me = *this] { me.replying()(recover_all(me.with, {}, me.head)); }});
      case asked_kind::HAND_OVER_VOTE:
        return complete(role::members, letter{relieve_member{sender}});
      case asked_kind::HEALTH:
        return tell_health();
      case asked_kind::MEASURE_LOAD:
        return report_load();
      case asked_kind::CHANGE_STATE:
        return change_instance<schema::ChangeInstanceState>(request.getChangeState());
      case asked_kind::UPDATE_INSTANCE:
        return change_instance<schema::UpdateInstance>(request.getUpdateInstance());
      case asked_kind::RENAME_INSTANCE:
        return change_instance<schema::RenameInstance>(request.getRenameInstance());
      case asked_kind::DELETE_INSTANCE:
        return begin(role::instances, letter_to_instance{{head->project, name}, troupe::delete_instance{head}});
      case asked_kind::TAKE_OVER:
        return begin(role::instances, envelope{copy_of<schema::InstanceTakeover>(request.getTakeOver()), head});
      case asked_kind::MOVE_INSTANCE:
        return move_instance(request.getMoveInstance());
      case asked_kind::MOVE_VOLUME:
        return begin(role::pools, troupe::move_volume{pool, name, {{}, head}, text(request.getMoveVolume().getTo())});
      case asked_kind::ARRIVE:
        return arrive(request.getArrive());
      case asked_kind::RECEIVE_COPY:
        return receive_copy(request.getReceiveCopy());
      case asked_kind::SEND_INSTANCE:
        return begin_sending(sending_of(*head, name, request.getSendInstance()));
      case asked_kind::SEND_VOLUME: {
        auto volume = request.getSendVolume();
        return begin_sending(sending_of(with, *head, pool, name, text(volume.getSnapshot()), volume.getPost()));
      }
      case asked_kind::INVENTORY:
        return report_inventory(to_vector(request.getInventory()));
      case asked_kind::UNAVAILABLE_POOLS:
        return report_unavailable_pools();
      case asked_kind::EXIT_STATUS:
        return report_exit_status();
      case asked_kind::PREPARE:
        return prepare(text(request.getMember()), request.getPrepare());
      case asked_kind::CHANGE_CONFIG:
        return run_to_end(role::server, change_server_config{head, to_map(request.getChangeConfig()), true});
      case asked_kind::REMOVE_MEMBER:
        return cluster_management{role::bus_door, with, head}.remove_member(name, request.getRemoveMember(),
                                                                            replying());
      case asked_kind::CHANGE_MEMBER_STATE:
        return begin(role::moves,
                     envelope{copy_of<schema::ClusterMemberStatePost>(request.getChangeMemberState()), head});
      case asked_kind::CREATE_INSTANCE:
        return begin(role::instances, envelope{copy_of<schema::CreateInstance>(request.getCreateInstance()), head});
      case asked_kind::RUN_COMMAND:
        return run_command(request.getRunCommand());
    }
  }
};

std::shared_ptr<const header> header_in(const snapshot& records, schema::MemberCall::Reader call) {
  auto head = std::make_shared<header>();
  head->who = principal_of(call.getCaller());
  head->who.uid = call.getUid();
  if (head->who.level == trust::granted) give_rights(head->who, records);
  head->project = text(call.getProject());
  head->parent = text(call.getParent());
  head->ancestors = to_vector(call.getAncestors());
  return head;
}

// The caller needs the permissions of the equivalent REST request.
outcome<void> authorize_request(const snapshot& records, const header& head, schema::MemberRequest::Reader request) {
  auto rest = TRY(rest_equivalent_of(request));
  auto found = match(rest.method, rest.segments);
  if (!found.row) return fail(fault::invalid, "The request names no resource");
  if (found.row->who != access::member)
    TRY(judge_access(head.who, head.project, *found.row, found.parameters, records));
  if (!records.get(table::projects, head.project)) return fail(fault::not_found, "Project not found");
  return judge_shared(head.who, head.project, *found.row, found.parameters, records);
}

// The sender need not wait for events after a read, or while an operation runs.
message<schema::MemberResult> result_of(const snapshot& records, asked_kind asked, const outcome<member_reply>& reply) {
  bool reads = asked == asked_kind::IS_RUNNING || asked == asked_kind::HEALTH || asked == asked_kind::MEASURE_LOAD ||
               (asked >= asked_kind::INVENTORY && asked <= asked_kind::EXIT_STATUS);
  bool has_begun = reply && !operation_in(*reply).empty();
  return message<schema::MemberResult>::make([&](schema::MemberResult::Builder result) {
    result.setApplied(replication::read_applied(records));
    if (!reads && !has_begun) result.setEvents(counted_events(records, own_member(records)));
    if (reply) return reply->read([&](auto whole) { result.setReply(whole); });
    fill(result.initFailure(), reply.error());
  });
}

/// Answers a call once: with fault::busy if the actor that waits for its result fails, and so drops its callback.
class sure_answer {
public:
  using callback = std::function<void(message<schema::MemberResult>)>;
  explicit sure_answer(callback to) : to_{std::move(to)} {}
  sure_answer(const sure_answer&) = delete;
  ~sure_answer() {
    if (!to_) return;
    to_(message<schema::MemberResult>::make([](schema::MemberResult::Builder result) {
      fill(result.initFailure(), error{fault::busy, "A component of the cluster member was restarted; try again"});
    }));
  }
  void give(message<schema::MemberResult> result) { std::exchange(to_, nullptr)(std::move(result)); }

private:
  callback to_;
};

} // namespace

void serve_member_call(services& with, const member_streams& streams, member_id sender, schema::MemberCall::Reader call,
                       const std::function<void(message<schema::MemberResult>)>& answer) {
  auto request = call.getRequest();
  auto then = [&with, sure = std::make_shared<sure_answer>(answer), asked = request.which()](
                  const outcome<member_reply>& reply) { sure->give(result_of(with.db.read(), asked, reply)); };
  auto head = header_in(with.db.read(), call);
  if (auto allowed = authorize_request(with.db.read(), *head, request); !allowed)
    return then(tl::unexpected{allowed.error()});
  served_request{with, streams, head, sender, text(request.getName()), text(request.getPool()), then}.carry_out(
      request);
}

kj::Promise<message<schema::MemberResult>> serve_member_call(const session_ptr& of, schema::MemberCall::Reader call) {
  member_streams streams{[&context = of->context](auto&... rest) { return send(context, rest...); },
                         [&context = of->context](auto&... rest) { return receive(context, rest...); },
                         [&context = of->context](auto... rest) { run_without_streams(context, rest...); }};
  return answered_by<message<schema::MemberResult>>(
      [&](auto answer) { serve_member_call(of->context.with, streams, of->member, call, answer); });
}

} // namespace troupe::on_bus
