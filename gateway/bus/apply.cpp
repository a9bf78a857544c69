#include "gateway/apply/apply.hpp"

#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"

namespace troupe::on_bus {
namespace {

std::shared_ptr<const header> head_in_project(const call_ptr& c, capnp::Text::Reader project) {
  auto head = std::make_shared<header>(*c->at.head);
  head->project = text(project);
  if (!head->who.knows(head->project) || !c->with().db.read().get(table::projects, head->project))
    refuse(fault::not_found, "Project not found");
  return head;
}

template <class Params>
change_source document_of_call(const call_ptr& c) {
  auto params = c->params<Params>();
  return {head_in_project(c, params.getProject()), copy_of<schema::ApplyPost>(params.getRequest())};
}

template <class Params>
change_source event_of_call(const call_ptr& c) {
  auto params = c->params<Params>();
  return {head_in_project(c, params.getProject()), {}, text(params.getEvent()), params.getForce()};
}

kj::Promise<void> reply_with_change_plan(const call_ptr& c, const change_source& source) {
  return ask<previewed_changes>(c->at, role::apply, preview_changes{source}).then([c](previewed_changes&& preview) {
    reply(c, preview.plan);
  });
}

} // namespace

kj::Promise<void> apply_document_(const call_ptr& c) {
  return begin(c, std::nullopt, role::apply, begin_changes{document_of_call<bus::Bus::ApplyParams>(c)});
}

kj::Promise<void> plan_apply(const call_ptr& c) {
  return reply_with_change_plan(c, document_of_call<bus::Bus::PlanApplyParams>(c));
}

kj::Promise<void> export_document_(const call_ptr& c) {
  auto params = c->params<bus::Bus::ExportDocumentParams>();
  export_resources request{head_in_project(c, params.getProject()), params.getAllProjects()};
  return ask<std::string>(c->at, role::apply, request).then([c](std::string&& json) {
    c->results<bus::Bus::ExportDocumentResults>().setJson(json);
  });
}

kj::Promise<void> revert_event_(const call_ptr& c) {
  return begin(c, std::nullopt, role::apply, begin_changes{event_of_call<bus::Bus::RevertParams>(c)});
}

kj::Promise<void> plan_revert_(const call_ptr& c) {
  return reply_with_change_plan(c, event_of_call<bus::Bus::PlanRevertParams>(c));
}

} // namespace troupe::on_bus
