#include "actors/archives/recovery.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

// What LXD's own `lxd recover` asks, and what it reads of the answers; "Pools", "Restored" and "Left" are for ours.

namespace troupe {
namespace {

using nlohmann::json;

outcome<wanted_pools> pools_of(const rest_request& from) {
  auto body = json_body(from);
  if (!body) return tl::unexpected{body.error()};
  wanted_pools out;
  auto pools = body->is_object() ? body->value("pools", json{}) : json{};
  if (!pools.is_null() && !pools.is_array()) return fail(fault::invalid, "\"pools\" must be a list");
  for (auto& each : pools) {
    auto pool = message_from<schema::PoolsPost>(each);
    if (!pool) return tl::unexpected{pool.error()};
    out.push_back(std::move(*pool));
  }
  return out;
}

json json_of(const recovery_plan& plan) {
  json out{{"UnknownVolumes", json::array()},
           {"DependencyErrors", plan.missing},
           {"Pools", json::array()},
           {"Restored", plan.restored},
           {"Left", plan.left}};
  for (auto& each : plan.things)
    out["UnknownVolumes"].push_back({{"name", each.name},
                                     {"type", each.type},
                                     {"snapshotCount", each.snapshots},
                                     {"project", each.project},
                                     {"pool", each.pool}});
  for (auto& each : plan.pools) out["Pools"].push_back(parse_json(to_json(each)));
  return out;
}

} // namespace

void post_recover_validate(const rest_request& from) {
  auto pools = pools_of(from);
  if (!pools) return reply_error(from, pools.error());
  reply_from_blocking_thread(from, [&with = from.with(), pools = std::move(*pools)]() -> outcome<std::string> {
    auto plan = plan_recovery(with, pools);
    return plan ? outcome<std::string>{dump_json(json_of(*plan))} : tl::unexpected{plan.error()};
  });
}

void post_recover_import(const rest_request& from) {
  auto pools = pools_of(from);
  if (!pools) return reply_error(from, pools.error());
  reply_from_fiber(from, [&with = from.with(), pools = std::move(*pools), head = from.head]() -> outcome<std::string> {
    auto done = recover_all(with, pools, head);
    return done ? outcome<std::string>{"{}"} : tl::unexpected{done.error()};
  });
}

} // namespace troupe
