#include "actors/cloud/cloud.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "messages/cloud.capnp.h"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

template <class Request>
void reply_from_cloud(const rest_request& from, Request request) {
  using reply_type = typename Request::reply_type;
  auto then = [from](const outcome<reply_type>& got) {
    got ? reply_sync(from, to_json(*got)) : reply_error(from, got.error());
  };
  ask<reply_type>(from, role::cloud, then, std::move(request));
}

} // namespace

void get_cloud(const rest_request& from) { reply_from_cloud(from, view_cloud{}); }

void get_cloud_inventory(const rest_request& from) {
  reply_from_cloud(from, view_inventory{words_of(from.http->parameter("disks"))});
}

void post_cloud_plan(const rest_request& from) {
  auto body = body_of<schema::CloudPost>(from);
  body ? reply_from_cloud(from, plan_cloud_change{*body}) : reply_error(from, body.error());
}

void post_cloud(const rest_request& from) {
  auto body = body_of<schema::CloudPost>(from);
  if (!body) return reply_error(from, body.error());
  ask<operation_record>(
      from, role::cloud, [from](const outcome<operation_record>& record) { reply_begun(from, record); },
      change_cloud{{*body, from.head}});
}

void get_what_if(const rest_request& from) {
  reply_from_cloud(
      from, view_loss{words_of(from.http->parameter("members")), std::string{from.http->parameter("failure-domain")}});
}

} // namespace troupe
