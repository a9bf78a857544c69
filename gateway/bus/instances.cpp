#include "actors/instances/instances.hpp"
#include "actors/instances/instance_status.hpp"

#include "actors/cluster/application_update.hpp"
#include "actors/cluster/member_work.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/operations/operation_record.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/cluster/destination.hpp"
#include "gateway/views/instance_view.hpp"
#include "runtime/base/text.hpp"

namespace troupe::on_bus {
namespace {

to_instance target(const call_ptr& c) { return {c->at.head->project, c->at.name()}; }

spec_record spec_of(const call_ptr& c, const snapshot& records) {
  auto spec = load<schema::InstanceSpec>(records, table::instances, c->at.key());
  if (!spec) refuse(fault::not_found, "Instance not found");
  return *spec;
}

void fill_instance(bus::InstanceView::Builder out, const snapshot& records, schema::InstanceSpec::Reader spec) {
  copy_shown(spec, out.initSpec());
  member_lookup members{records};
  out.getSpec().setLocation(members.name_at(view(spec.getLocation())));
  members.status_of(spec).read([&](schema::InstanceStatus::Reader status) {
    auto& words = words_of(status.getState());
    out.setStatus(std::string{words.word});
    out.setStatusCode(words.code);
    out.setLastUsedAt(status.getLastUsedAt());
    if (status.hasStartError()) out.setStartError(status.getStartError());
    out.setConditions(*shown_conditions(status).view());
  });
  auto effective = expand(records, spec);
  fill(out.initExpandedConfig(static_cast<unsigned>(effective.config.size())), effective.config);
  fill(out.initExpandedDevices(static_cast<unsigned>(effective.devices.size())), effective.devices);
}

// A request that its instance's actor receives as it came.
template <class Request>
kj::Promise<void> change(const call_ptr& c, const place& thing, const message<Request>& request) {
  return begin(c, thing, role::instances, letter_to_instance{target(c), envelope<Request>{request, c->at.head}});
}

/// The id of its operation, on whichever member.
kj::Promise<std::string> change_one_state(const place& at, const std::string& name,
                                          const envelope<schema::ChangeInstanceState>& change) {
  auto owner = other_owner(at.with().db.read(), in_project(at.head->project, name));
  if (owner == 0)
    return ask<operation_record>(at, role::instances, letter_to_instance{{at.head->project, name}, change})
        .then([](operation_record&& begun) { return id_of(begun); });
  return answered_by<std::string>([&](auto then) { change_state_at(at.with(), owner, name, change, then); });
}

} // namespace

kj::Promise<void> list_instances(const call_ptr& c) {
  return reply_page<bus::Instances::ListResults, schema::InstanceSpec>(
      c, c->params<bus::Page>(), table::instances, c->at.head->project + "/", fill_instance, visible_as(c, "instance"));
}

kj::Promise<void> list_all_instances(const call_ptr& c) {
  return reply_page<bus::Bus::AllInstancesResults, schema::InstanceSpec>(c, c->params<bus::Page>(), table::instances,
                                                                         "", fill_instance, visible_to(c));
}

kj::Promise<void> create_instance(const call_ptr& c) {
  auto params = c->params<schema::CreateInstance>();
  if (auto project = view(params.getProject()); !project.empty() && project != c->at.head->project)
    refuse(fault::invalid, "The project must be the handle's project, or empty");
  if (view(params.getSource().getType()) == "migration") return receive_instance(c);
  envelope request{copy_of<schema::CreateInstance>(params), c->at.head};
  auto made = c->at.below(text(params.getName()));
  auto onward = value_of(destination_of_copy(c->with().db.read(), *c->at.head, params, c->at.target));
  return onward != 0 ? begin(c, made, role::moves, copy_to_member{request, onward})
                     : begin(c, made, role::instances, request);
}

kj::Promise<void> change_all_instances(const call_ptr& c) {
  auto change = copy_of<schema::ChangeInstanceState>(c->params<schema::ChangeInstanceState>());
  bool start = change.read([](auto put) { return view(put.getAction()) == "start"; });
  auto records = c->with().db.read();
  member_lookup members{records};
  kj::Vector<kj::Promise<std::string>> asked;
  records.scan(table::instances, c->at.head->project + "/", [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto state = members.status_of(spec).read([](auto s) { return s.getState(); });
      if ((state == instance_state::STOPPED) == start)
        asked.add(change_one_state(c->at, text(spec.getName()), {change, c->at.head}));
    });
    return true;
  });
  return kj::joinPromises(asked.releaseAsArray()).then([c](kj::Array<std::string>&& begun) {
    auto list = c->results<bus::Instances::ChangeAllResults>().initOperations(static_cast<unsigned>(begun.size()));
    for (unsigned i = 0; i < begun.size(); ++i) {
      auto where = c->at;
      where.names = {begun[i]};
      list.set(i, handle_of<bus::Operation>(where));
    }
  });
}

kj::Promise<void> view_instance(const call_ptr& c) {
  auto records = c->with().db.read();
  auto spec = spec_of(c, records);
  auto results = c->results<bus::InstanceView>();
  spec.read([&](auto s) { fill_instance(results, records, s); });
  results.setEtag(etag_of(spec.bytes()));
  return kj::READY_NOW;
}

kj::Promise<void> measure_instance(const call_ptr& c) {
  return reply_from_blocking_thread(
      c, [&with = c->with(), key = c->at.key()]() -> outcome<message<schema::InstanceState>> {
        auto records = with.db.read();
        auto spec = load<schema::InstanceSpec>(records, table::instances, key);
        if (!spec) return fail(fault::not_found, "Instance not found");
        expander expand{records};
        return spec->read([&](auto s) { return measure_state(with, expand, s, expand.members().status_of(s)); });
      });
}

kj::Promise<void> update_instance(const call_ptr& c) {
  return change(c, c->at, copy_of<schema::UpdateInstance>(c->params<schema::UpdateInstance>()));
}

kj::Promise<void> rename_instance(const call_ptr& c) {
  auto params = c->params<schema::RenameInstance>();
  if (auto project = view(params.getProject()); !project.empty() && project != c->at.head->project)
    refuse(fault::invalid, "The project must be the handle's project, or empty");
  auto where = params.getName().size() ? c->at.beside(text(params.getName())) : c->at;
  return change(c, where, copy_of<schema::RenameInstance>(params));
}

kj::Promise<void> move_instance_(const call_ptr& c) {
  auto params = c->params<bus::Instance::MoveParams>();
  auto request = message<schema::RenameInstance>::make([&](schema::RenameInstance::Builder post) {
    post.setMigration(true);
    post.setLive(params.getLive());
  });
  return begin(c, c->at, role::moves, move_to_member{{request, c->at.head}, c->at.name(), text(params.getTarget())});
}

kj::Promise<void> update_instance_image(const call_ptr& c) {
  auto request = copy_of<schema::UpdateApplication>(c->params<schema::UpdateApplication>());
  return begin(c, c->at, role::moves, update_application{c->at.name(), {request, c->at.head}});
}

kj::Promise<void> rebuild_instance(const call_ptr& c) {
  return change(c, c->at, copy_of<schema::RebuildInstance>(c->params<schema::RebuildInstance>()));
}

kj::Promise<void> delete_instance(const call_ptr& c) {
  return begin(c, std::nullopt, role::instances, letter_to_instance{target(c), troupe::delete_instance{c->at.head}});
}

kj::Promise<void> change_instance_state(const call_ptr& c) {
  return change(c, c->at, copy_of<schema::ChangeInstanceState>(c->params<schema::ChangeInstanceState>()));
}

// The method's name is the action.
kj::Promise<void> power_instance(const call_ptr& c) {
  auto params = c->params<bus::Power>();
  auto request = message<schema::ChangeInstanceState>::make([&](schema::ChangeInstanceState::Builder put) {
    put.setAction(c->method.getProto().getName());
    put.setTimeout(params.getTimeout());
    put.setForce(params.getForce());
    put.setStateful(params.getStateful());
  });
  return change(c, c->at, request);
}

} // namespace troupe::on_bus
