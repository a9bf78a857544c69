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
  export_resources request{head_in_project(c, params.getProject()), params.getAllProjects(), params.getTargets()};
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

kj::Promise<void> list_documents(const call_ptr& c) {
  show_documents request{head_in_project(c, c->params<bus::Bus::DocumentsParams>().getProject())};
  return ask<show_documents::reply_type>(c->at, role::apply, request).then([c](show_documents::reply_type&& found) {
    reply(c, with_items<bus::Bus::DocumentsResults>(found));
  });
}

kj::Promise<void> view_document(const call_ptr& c) {
  auto params = c->params<bus::Bus::DocumentParams>();
  show_documents request{head_in_project(c, params.getProject()), text(params.getName())};
  return ask<show_documents::reply_type>(c->at, role::apply, request).then([c](show_documents::reply_type&& found) {
    reply(c, found.front());
  });
}

kj::Promise<void> release_document(const call_ptr& c) {
  auto params = c->params<bus::Bus::ReleaseDocumentParams>();
  change_source source{.head = head_in_project(c, params.getProject()),
                       .name = text(params.getName()),
                       .released = to_vector(params.getResources())};
  return begin(c, std::nullopt, role::apply, begin_changes{source});
}

kj::Promise<void> revert_document(const call_ptr& c) {
  auto params = c->params<bus::Bus::RevertDocumentParams>();
  change_source source{
      .head = head_in_project(c, params.getProject()), .force = params.getForce(), .name = text(params.getName())};
  return begin(c, std::nullopt, role::apply, begin_changes{source});
}

kj::Promise<void> erase_history_value(const call_ptr& c) {
  erase_value request{c->at.head, text(c->params<schema::HistoryErasePost>().getValue())};
  return ask<erase_value::reply_type>(c->at, role::apply, request).then([c](erase_value::reply_type&& done) {
    reply(c, done);
  });
}

kj::Promise<void> force_project_deletion(const call_ptr& c) {
  change_source source{.head = head_in_project(c, "default"),
                       .deleted = record_key{table::projects, c->at.project()},
                       .with_clients = c->params<bus::Project::ForceDeleteParams>().getTenant()};
  return begin(c, std::nullopt, role::apply, begin_changes{source});
}

} // namespace troupe::on_bus
