#include "actors/cloud/cloud.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "messages/cloud.capnp.h"
#include "messages/message_copy.hpp"

namespace troupe::on_bus {
namespace {

template <class Request>
kj::Promise<void> reply_from_cloud(const call_ptr& c, Request request) {
  using reply_type = typename Request::reply_type;
  return ask<reply_type>(c->at, role::cloud, std::move(request)).then([c](reply_type&& got) { reply(c, got); });
}

message<schema::CloudPost> cloud_request(const call_ptr& c) {
  return copy_of<schema::CloudPost>(c->params<schema::CloudPost>());
}

} // namespace

kj::Promise<void> view_cloud_(const call_ptr& c) { return reply_from_cloud(c, view_cloud{}); }

kj::Promise<void> view_cloud_inventory(const call_ptr& c) {
  return reply_from_cloud(c, view_inventory{to_vector(c->params<bus::Cloud::InventoryParams>().getDisks())});
}

kj::Promise<void> plan_cloud(const call_ptr& c) { return reply_from_cloud(c, plan_cloud_change{cloud_request(c)}); }

kj::Promise<void> change_cloud_(const call_ptr& c) {
  return ask<operation_record>(c->at, role::cloud, change_cloud{{cloud_request(c), c->at.head}})
      .then([c](operation_record&& begun) { reply_operation(c, begun, std::nullopt); });
}

kj::Promise<void> forecast_cluster_loss(const call_ptr& c) {
  auto query = c->params<schema::LossQuery>();
  return reply_from_cloud(c, view_loss{to_vector(query.getMembers()), text(query.getFailureDomain())});
}

} // namespace troupe::on_bus
