#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/network_doctor.hpp"
#include "gateway/views/network_rule_views.hpp"

namespace troupe::on_bus {
namespace {

// The results of a method, whose one field is the list of the items.
template <class Results, class Item>
message<Results> results_of(const std::vector<message<Item>>& items) {
  return message<Results>::make([&](typename Results::Builder out) {
    auto field = capnp::Schema::from<Results>().getFields()[0];
    auto list = capnp::toDynamic(out).init(field, static_cast<unsigned>(items.size())).template as<capnp::List<Item>>();
    for (unsigned i = 0; i < list.size(); ++i) items[i].read([&](auto item) { list.setWithCaveats(i, item); });
  });
}

} // namespace

kj::Promise<void> explain_network_packet(const call_ptr& c) {
  return reply_from_blocking_thread(c, [&with = c->with(), head = c->at.head, name = c->at.name(),
                                        first = copy_of<schema::NetworkPacket>(c->params<schema::NetworkPacket>())] {
    return first.read([&](auto it) { return explain_packet(with, head->who, {head->project, name}, it); });
  });
}

kj::Promise<void> network_acl_log(const call_ptr& c) {
  return reply_from_blocking_thread(c, [&with = c->with(), head = c->at.head, name = c->at.name()] {
    return acl_log(with, head->who, head->project, name)
        .map(results_of<bus::NetworkAcl::LogResults, schema::NetworkAclLogEntry>);
  });
}

kj::Promise<void> network_load_balancer_state(const call_ptr& c) {
  return reply_from_blocking_thread(c, [&with = c->with(), head = c->at.head, names = c->at.names] {
    return load_balancer_state(with, {head->project, names.at(0)}, names.at(1));
  });
}

kj::Promise<void> diagnose_host_networks(const call_ptr& c) {
  auto name = text(c->params<bus::Bus::DiagnoseNetworksParams>().getNetwork());
  return reply_from_blocking_thread(c, [&with = c->with(), name] {
    auto id = name.find('/') == name.npos ? network_id{"default", name} : network_id::of_key(name);
    return diagnose_networks(with, id.project, id.name)
        .map(results_of<bus::Bus::DiagnoseNetworksResults, schema::NetworkFinding>);
  });
}

kj::Promise<void> diagnose_instance_network(const call_ptr& c) {
  return reply_from_blocking_thread(c, [&with = c->with(), head = c->at.head, name = c->at.name()] {
    return diagnose_instance(with, head->who, head->project, name)
        .map(results_of<bus::Instance::DiagnoseNetworkResults, schema::NetworkFinding>);
  });
}

} // namespace troupe::on_bus
