#include "gateway/bus/binding.hpp"

#include "actors/operations/operation_view.hpp"
#include "actors/records/members.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/judge.hpp"
#include "gateway/views/id_view.hpp"
#include "messages/config_key.hpp"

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
  if (method.same_as == nullptr || method.same_as->change != starts::operation ||
      c.method.getResultType().findFieldByName("operation") == nullptr)
    refuse(fault::unsupported, "This call cannot be planned");
}

place unbound(place where) {
  if (!where.head->demands.any() && !where.head->to_trash) return where;
  where.head = std::make_shared<header>(header{where.head->who, where.head->project});
  return where;
}

void reply_forecast(const call_ptr& c, const operation_record& forecast) {
  auto plan = changed(plan_of(shown_operation(c->at.head->who, forecast)), [](schema::OperationPlan::Builder out) {
    for (auto step : out.getSteps()) step.disownArgs();
  });
  bus::Operation::Client operation = kj::heap<planned_operation>(plan);
  c->context.getResults().set("operation", capnp::DynamicCapability::Client{kj::mv(operation)});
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
}

void add_binding(header& to, bus::Binding::Reader from) {
  if (!to.demands.name_resource())
    std::tie(to.demands.id, to.demands.version) = std::pair{text(from.getId()), from.getVersion()};
  if (to.demands.plan.empty()) to.demands.plan = from.getPlan();
  to.plan |= from.getDryRun();
  to.to_trash |= from.getToTrash();
}

} // namespace troupe::on_bus
