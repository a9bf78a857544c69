#include "actors/messaging/pool_drivers.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/storage/disk_room.hpp"
#include "actors/storage/pools.hpp"
#include "gateway/rest/cluster/on_all_members.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/rest/with_driver.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/member_view.hpp"
#include "gateway/views/volume_view.hpp"

namespace troupe {
namespace {

using pool_record = message<schema::PoolSpec>;

std::string pool_json(const rest_request& from, const snapshot& records, const pool_record& pool) {
  std::string out = "{";
  pool.read([&](schema::PoolSpec::Reader p) {
    write_json_fields(out, p);
    write_presence(out, records, {table::pools, text(p.getName())}, from.with().pools->is_available(view(p.getName())));
    write_used_by(out, from.head->who, users_of_pool(records, view(p.getName())));
  });
  return out + "}";
}

void ask_pool_update(const rest_request& from, bool patch) {
  auto body = body_of<schema::PoolPut>(from);
  if (!body) return reply_error(from, body.error());
  if (correct_member_keys(from, {table::pools, from.parameter(0)})) return;
  change_on_all(from, role::pools, {table::pools, from.parameter(0)},
                update_pool{from.parameter(0), {*body, from.head}, from.etag(), patch, !named_target(from).empty()});
}

/// By name; in a cluster also those that are pending.
std::map<std::string, pool_record> shown_pools(const snapshot& records) {
  std::map<std::string, pool_record> out;
  for (auto& name : keys_of(records, table::pools))
    out.emplace(name, *load<schema::PoolSpec>(records, table::pools, name));
  for (auto& pending : pending_things(records, table::pools))
    out.emplace(pending.first, pool_record::make([&](schema::PoolSpec::Builder p) {
                  p.setName(pending.first);
                  p.setDriver(pending.second);
                }));
  return out;
}

} // namespace

void get_pools(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    json_list list;
    auto rules = project_config(records, from.project);
    for (auto& [name, pool] : shown_pools(records)) {
      if (!sees_pool(rules, name)) continue;
      if (from.recursion() == 0)
        list.url("/1.0/storage-pools/", name);
      else
        list.next() +=
            pool_json(from, records, as_asked(records, {table::pools, name}, pool, !named_target(from).empty()));
    }
    return std::move(list).take();
  });
}

void post_pools(const rest_request& from) {
  auto body = body_of<schema::PoolsPost>(from);
  if (!body) return reply_error(from, body.error());
  auto [name, driver] = body->read([](auto post) { return std::pair{text(post.getName()), text(post.getDriver())}; });
  if (named_target(from).empty())
    return change_on_all(from, role::pools, {table::pools, name}, envelope{*body, from.head});
  note_member_keys(from, {table::pools, name}, driver, config_in(*body));
}

void get_pool(const rest_request& from) {
  auto records = from.with().db.read();
  auto all = shown_pools(records);
  auto pool = all.find(from.parameter(0));
  if (pool == all.end()) return reply_error(from, {fault::not_found, "Storage pool not found"});
  auto shown = as_asked(records, {table::pools, pool->first}, pool->second, !named_target(from).empty());
  reply_sync(from, pool_json(from, records, shown), etag_of(pool->second.bytes()));
}

void put_pool(const rest_request& from) { ask_pool_update(from, false); }
void patch_pool(const rest_request& from) { ask_pool_update(from, true); }
void delete_pool_(const rest_request& from) {
  delete_on_all(from, role::pools, {table::pools, from.parameter(0)}, delete_pool{from.parameter(0), from.head});
}

void get_pool_resources(const rest_request& from) {
  with_driver(from, [](storage_driver& driver) -> outcome<std::string> {
    auto space = measure_pool(driver);
    if (!space) return tl::unexpected{space.error()};
    return to_json(*space);
  });
}

} // namespace troupe
