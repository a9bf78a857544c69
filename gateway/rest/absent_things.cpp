#include "actors/records/records.hpp"
#include "gateway/rest/page_routes.hpp"

namespace troupe {

// lxd-ui asks for these lists in its forms of networks, cards and instances, whatever extensions a server has.

void get_absent_things(const rest_request& from) { reply_sync(from, "[]"); }

void get_network_forwards(const rest_request& from) {
  if (!from.with().db.read().get(table::networks, in_project(from.head->project, from.parameter(0))))
    return reply_error(from, {fault::not_found, "Network not found"});
  get_absent_things(from);
}

void refuse_network_acl(const rest_request& from) {
  reply_error(from, {fault::unsupported, "Network ACLs are not supported"});
}

void refuse_network_forward(const rest_request& from) {
  reply_error(from, {fault::unsupported, "Network forwards are not supported; a proxy device forwards ports"});
}

void refuse_placement_group(const rest_request& from) {
  reply_error(from, {fault::unsupported, "Placement groups are not supported"});
}

} // namespace troupe
