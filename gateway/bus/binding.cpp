#include "gateway/bus/binding.hpp"

#include "actors/operations/operation_view.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/members.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/judge.hpp"
#include "gateway/views/id_view.hpp"
#include "messages/config_key.hpp"
#include "messages/traceparent.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"

namespace troupe::on_bus {
namespace {

class planned_operation final : public bus::Operation::Server {
public:
  explicit planned_operation(message<schema::OperationPlan> shown) : plan_{std::move(shown)} {}

private:
  kj::Promise<void> plan(PlanContext context) override {
    plan_.read([&](auto shown) { context.setResults(shown); });
    return kj::READY_NOW;
  }

  message<schema::OperationPlan> plan_;
};

/// That of the route that shows the handle's resource. Throws if the caller may not use that route.
std::string path_of_handle(const call& c) {
  auto type = short_name(c.type);
  if (type == "Bus" || type == "EventStream") return type == "Bus" ? "/1.0" : "/1.0/events";
  const auto* shows = find_method(type + ".view");
  if (shows == nullptr || shows->same_as == nullptr) refuse(fault::unsupported, "This is no resource with an ID");
  value_of(judge(*shows, c.at));
  std::string out;
  auto rest = shows->same_as->pattern;
  for (const auto& name : type == "Project" ? std::vector{c.at.project()} : c.at.names) {
    out.append(rest.substr(0, rest.find('{'))).append(name);
    rest.remove_prefix(rest.find('}') + 1);
  }
  return out;
}

bool has_result(capnp::InterfaceSchema::Method method, const char* name) {
  return method.getResultType().findFieldByName(name) != nullptr;
}

bool starts_operation(capnp::InterfaceSchema::Method method) {
  return has_result(method, "operation") || has_result(method, "upload");
}

/// Of all that can make a difference to what the call does.
std::string digest_of_call(const method_facts& method, call& c) {
  const auto& head = *c.at.head;
  auto params = c.context.getParams().as<capnp::AnyStruct>().canonicalize();
  auto parts = c.at.names;
  parts.insert(parts.end(), {method.name, c.at.project(), c.at.target, head.demands.id,
                             std::to_string(head.demands.version), head.demands.plan, head.to_trash ? "trash" : "",
                             std::string{params.asChars().begin(), params.asChars().size()}});
  sha256_sum sum;
  for (const auto& part : parts) sum.add(std::to_string(part.size()) + ':').add(part);
  return sum.hex();
}

} // namespace

kj::Promise<void> identify_handle(const call_ptr& c) {
  reply(c, value_of(identify_path(c->with().db, c->at.head->project, path_of_handle(*c))));
  return kj::READY_NOW;
}

kj::Promise<void> bind_handle(const call_ptr& c) {
  auto asked = c->params<bus::Binding>();
  if (auto records = c->with().db.read(); is_clustered(records)) value_of(check_has_ids(records, "Handle.bind"));
  bool names_resource = asked.getId().size() > 0 || asked.getVersion() != 0;
  auto head = std::make_shared<header>(*c->at.head);
  if ((names_resource && head->demands.name_resource()) || (asked.getPlan().size() > 0 && !head->demands.plan.empty()))
    refuse(fault::invalid, "This handle has such a binding already");
  if (asked.getKey().size() > 0 && !all_members_have_format(c->with().db.read(), automation_format))
    refuse(fault::unsupported, "An idempotency key on the bus needs a newer release on all cluster members");
  add_binding(*head, asked);
  if (names_resource)
    head->demands = value_of(demands_on_path(c->with().db, head->project, path_of_handle(*c), head->demands));
  auto where = c->at;
  where.head = std::move(head);
  c->context.getResults().set("handle", make_handle(c->type, where));
  return kj::READY_NOW;
}

kj::Promise<void> list_ids(const call_ptr& c) {
  using results = bus::Bus::IdsResults;
  auto params = c->params<bus::Bus::IdsParams>();
  auto project = params.getAllProjects() ? "" : text(params.getProject());
  value_of(check_has_ids(c->with().db.read(), "An ID"));
  return reply_from_blocking_thread(c, [&db = c->with().db, head = c->at.head, project]() -> outcome<message<results>> {
    return with_items<results>(shown_ids(db.read(), head->who, project));
  });
}

kj::Promise<void> locate_resource(const call_ptr& c) {
  reply(c,
        value_of(locate_id(c->with().db.read(), c->at.head->who, view(c->params<bus::Bus::LocateParams>().getId()))));
  return kj::READY_NOW;
}

void check_binding(const method_facts& method, const call& c) {
  const auto& head = *c.at.head;
  if (method.implied || method.run == navigate) return;
  if (head.demands.name_resource()) value_of(check_demands(c.with().db.read(), head.demands));
  if (method.reads) return;
  if (head.to_trash && !has_word("Instance.delete Instance.update Instance.rebuild Instance.restore Volume.delete "
                                 "Volume.update Volume.restore",
                                 method.name))
    refuse(fault::unsupported, "Only instances and custom volumes can go to the trash");
  if (!head.plan && (head.demands.plan.empty() || method.name == "Cloud.change")) return;
  if (!can_be_planned(method, c.method)) refuse(fault::unsupported, "This call cannot be planned");
}

bool can_be_planned(const method_facts& facts, capnp::InterfaceSchema::Method method) {
  return facts.same_as != nullptr && facts.same_as->change == starts::operation && starts_operation(method);
}

// A token is not stored, so a repeat could not return it.
bool takes_key(const method_facts& facts, capnp::InterfaceSchema::Method method) {
  return facts.same_as != nullptr && facts.same_as->change != starts::other && !facts.waits &&
         starts_operation(method) && !has_result(method, "token");
}

kj::Promise<void> run_once(const method_facts& method, const call_ptr& c) {
  auto run = [&method, c] {
    if (!c->repeats) check_binding(method, *c); // its first run has changed the version
    return method.run(c);
  };
  if (c->at.head->request_id.empty() || c->at.head->plan || method.reads || method.implied || method.run == navigate)
    return run();
  if (!takes_key(method, c->method)) refuse(fault::unsupported, "This call cannot have an idempotency key");
  auto head = std::make_shared<header>(*c->at.head);
  head->request_digest = digest_of_call(method, *c);
  c->at.head = head;
  if (has_result(c->method, "upload")) return run(); // see begin_upload
  return ask<claim_answer>(c->at, role::operations, claim_request{head})
      .then([c, run](claim_answer&& claim) -> kj::Promise<void> {
        c->repeats = claim.same;
        if (!claim.same || c->method.getResultType().getFields().size() > 1) return run().attach(std::move(claim.hold));
        reply_operation(c, *claim.same, std::nullopt);
        return kj::READY_NOW;
      });
}

place unbound(place where) {
  const auto& head = *where.head;
  if (!head.demands.any() && !head.to_trash && head.request_id.empty()) return where;
  where.head =
      std::make_shared<header>(header{.who = head.who, .project = head.project, .traceparent = head.traceparent});
  return where;
}

kj::Promise<operation_record> begin_upload(const place& at, std::vector<std::shared_ptr<const unique_fd>> files,
                                           const upload_starter& start) {
  if (at.head->request_id.empty() || at.head->plan) return start(at.head);
  auto with_digest = [head = *at.head, files = std::move(files)]() mutable -> outcome<std::shared_ptr<const header>> {
    for (const auto& file : files) {
      sha256_sum sum;
      TRY(sum.add(head.request_digest).add_file(file->get(), "the upload"));
      head.request_digest = sum.hex();
    }
    return std::make_shared<const header>(head);
  };
  return on_blocking_thread(at, with_digest).then([at, start](std::shared_ptr<const header>&& head) {
    return ask<claim_answer>(at, role::operations, claim_request{head}).then([head, start](claim_answer&& claim) {
      return claim.same ? kj::Promise<operation_record>{*claim.same} : start(head).attach(std::move(claim.hold));
    });
  });
}

bus::Operation::Client operation_handle(const place& at, const operation_record& record) {
  auto where = unbound(at);
  where.names = {id_of(record)};
  if (!at.head->plan) return handle_of<bus::Operation>(where);
  auto plan = changed(plan_of(shown_operation(at.head->who, record)), [](schema::OperationPlan::Builder out) {
    for (auto step : out.getSteps()) step.disownArgs();
  });
  return kj::heap<planned_operation>(plan);
}

void reply_forecast(const call_ptr& c, const operation_record& forecast) {
  c->context.getResults().set("operation", capnp::DynamicCapability::Client{operation_handle(c->at, forecast)});
}

kj::Promise<void> refuse_plan_of_run(const call_ptr&) {
  refuse(fault::wrong_state, "This operation is not a dry run; see Handle.bind");
}

void write_binding(bus::Binding::Builder into, const header& from) {
  into.setId(from.demands.id);
  into.setVersion(from.demands.version);
  into.setPlan(from.demands.plan);
  into.setDryRun(from.plan);
  into.setToTrash(from.to_trash);
  into.setKey(from.request_id);
  into.setTraceparent(from.traceparent);
}

void add_binding(header& to, bus::Binding::Reader from) {
  if (!to.demands.name_resource())
    std::tie(to.demands.id, to.demands.version) = std::pair{text(from.getId()), from.getVersion()};
  if (to.demands.plan.empty()) to.demands.plan = from.getPlan();
  to.plan |= from.getDryRun();
  to.to_trash |= from.getToTrash();
  if (from.getKey().size() > 0) to.request_id = from.getKey();
  if (from.getTraceparent().size() > 0) to.traceparent = valid_traceparent(view(from.getTraceparent()));
}

} // namespace troupe::on_bus
