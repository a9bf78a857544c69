#include "actors/cluster/moves.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

template <class Schema>
void reply_from_moves(const rest_request& from, letter request) {
  ask_through<message<Schema>>(
      role::rest_door, from.with(), role::moves,
      [from](const outcome<message<Schema>>& got) {
        got ? reply_sync(from, to_json(*got)) : reply_error(from, got.error());
      },
      std::move(request));
}

} // namespace

void get_rebalance(const rest_request& from) {
  auto number = [&](const char* name) {
    auto given = from.http->parameter(name);
    return parse_number<uint32_t>(given.empty() ? "0" : given);
  };
  auto batch = number("batch"), threshold = number("threshold");
  if (!batch || !threshold) return reply_error(from, {fault::invalid, "batch and threshold must be whole numbers"});
  auto request = message<schema::RebalancePost>::make([&](schema::RebalancePost::Builder post) {
    post.setBatch(*batch);
    post.setThreshold(*threshold);
  });
  reply_from_moves<schema::RebalancePlan>(from, letter{show_rebalancing{request}});
}

void post_rebalance(const rest_request& from) {
  if (from.head->plan) return reply_error(from, {fault::unsupported, "This request cannot be planned"});
  auto body = body_of<schema::RebalancePost>(from);
  body ? ask_async(from, role::moves, envelope{*body, from.head}) : reply_error(from, body.error());
}

void get_member_load(const rest_request& from) { reply_from_moves<schema::MemberLoad>(from, letter{measure_load{}}); }

} // namespace troupe
