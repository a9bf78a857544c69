#include "gateway/bus/forwarding.hpp"

#include "gateway/bus/ask.hpp"
#include "gateway/bus/binding.hpp"
#include "gateway/bus/member_handlers.hpp"
#include "gateway/bus/member_session.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/destination.hpp"
#include "persist/replication/log.hpp"

namespace troupe::on_bus {

namespace {

/// Ends when `begin` calls what it is given, on whichever thread.
template <class Begin>
kj::Promise<void> called_back(Begin begin) {
  return answered_by<void>([&](auto then) { begin([then] { then({}); }); });
}

member_session& session_with(const place& at, member_id whom) {
  auto& known = at.of->members[whom];
  if (!known || known->is_over) known = std::make_shared<member_session>(*at.of, whom, at.head);
  return *known;
}

capnp::Capability::Client same_handle_at(const call_ptr& c, member_id whom) {
  auto reach = session_with(c->at, whom).root.reachRequest();
  reach.setType(c->type.getProto().getId());
  reach.setProject(c->at.head->project);
  reach.setThrough(c->at.through);
  reach.setTarget(c->at.target);
  write_binding(reach.initBinding(), *c->at.head);
  reach.setSubject(c->at.head->demands.subject);
  reach.setApplied(replication::read_applied(c->with().db.read()));
  troupe::fill(reach.initNames(static_cast<unsigned>(c->at.names.size())), c->at.names);
  return reach.send().getHandle();
}

void pass_fields(capnp::DynamicStruct::Reader from, capnp::DynamicStruct::Builder to) {
  for (auto field : from.getSchema().getFields())
    if (from.has(field)) to.set(field, from.get(field));
}

kj::Promise<void> call_at(const call_ptr& c, member_id whom) {
  auto request = same_handle_at(c, whom).castAs<capnp::DynamicCapability>(c->type).newRequest(c->method);
  pass_fields(c->context.getParams(), request);
  c->ends_with_caller = true; // the other member decides
  auto failed = [c, whom](kj::Exception&& why) {
    if (why.getType() != kj::Exception::Type::DISCONNECTED) kj::throwFatalException(kj::mv(why));
    refuse(fault::unavailable,
           "Cluster member \"" + shown_location(c->with().db.read(), location_of_member(whom)) + "\" does not answer");
  };
  return request.send().then(
      [c](capnp::Response<capnp::DynamicStruct>&& got) { pass_fields(got, c->context.getResults()); }, kj::mv(failed));
}

kj::Promise<void> run_where_it_belongs(const method_facts& method, const call_ptr& c, bool is_caught_up) {
  auto records = c->with().db.read();
  auto names = c->at.names;
  if (method.name.ends_with(".exportBackup"))
    names.push_back(text(c->context.getParams().get("backup").as<capnp::Text>()));
  routed_request asked{
      method.same_as->method, method.same_as->pattern, names, *c->at.head, c->at.project(), c->at.target};
  asked.measures =
      true; // the end of an operation is heard from its member, maybe before that has reported the new state
  if (method.name == "Operation.follow") asked.pattern = "/1.0/operations/{id}"; // the route is that of events
  if (method.name == "EventStream.work")
    route_to_workers(c->with(), records, asked, text(c->params<bus::EventStream::WorkParams>().getDurable()));
  if (method.name == "Instances.create" || method.name == "Pool.createVolume" || method.name == "Images.publish")
    asked.body = [&] {
      std::string out;
      write_json(out, c->context.getParams());
      return out;
    };
  if (!is_caught_up && needs_latest_records(records, asked))
    return called_back([&](auto then) { cluster_door::of(c->with())->after_catching_up(then); }).then([&method, c] {
      return run_where_it_belongs(method, c, true);
    });
  auto whom = value_of(destination_of(c->with(), records, asked));
  return whom == own_member(records) ? run_once(method, c) : call_at(c, whom);
}

// Such a handle would go with the member that gave it.
bool is_same_everywhere(const method_facts& method) {
  return method.run == navigate || method.run == on_target || method.implied || method.name.starts_with("Project.");
}

class member_bus final : public bus::MemberBus::Server {
public:
  explicit member_bus(session_ptr of) : of_{std::move(of)} {}

private:
  kj::Promise<void> reach(ReachContext context) override {
    auto asked = context.getParams();
    auto type = std::find_if(interfaces().begin(), interfaces().end(),
                             [&](auto& one) { return one.getProto().getId() == asked.getType(); });
    if (type == interfaces().end())
      refuse(fault::unsupported, "That cluster member runs an older release, which does not support this call");
    auto head = std::make_shared<header>(header{of_->who, text(asked.getProject())});
    add_binding(*head, asked.getBinding());
    head->demands.subject = asked.getSubject();
    place where{of_, head, to_vector(asked.getNames()), text(asked.getThrough()), true, text(asked.getTarget())};
    context.getResults().setHandle(make_handle(*type, where));
    return called_back([&](auto then) { cluster_door::of(where.with())->after_applying(asked.getApplied(), then); });
  }

  kj::Promise<void> call(CallContext context) override {
    auto& with = of_->context.with;
    return called_back(
               [&](auto then) { cluster_door::of(with)->after_applying(context.getParams().getApplied(), then); })
        .then([of = of_, context]() mutable {
          if (of->trusted && !of->trusted()) throw KJ_EXCEPTION(DISCONNECTED, "The sender is not a member");
          return serve_member_call(of, context.getParams());
        })
        .then([context](message<schema::MemberResult>&& result) mutable {
          result.read([&](auto whole) { context.setResults(whole); });
        });
  }

  session_ptr of_;
};

} // namespace

kj::Promise<void> run_in_cluster(const method_facts& method, const call_ptr& c) {
  bool is_sent_here = std::exchange(c->at.is_sent_here, false); // the handles that it gives find their own way
  bool stays = is_sent_here || !method.same_as || is_same_everywhere(method) || c->with().cluster->now().self == 0;
  return stays ? run_once(method, c) : run_where_it_belongs(method, c, false);
}

capnp::Capability::Client member_root(const session_ptr& of) { return kj::heap<member_bus>(of); }

} // namespace troupe::on_bus
