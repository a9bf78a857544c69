#include "actors/storage/pool_plans.hpp"

#include "actors/messaging/pool_drivers.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/pool_site.hpp"
#include "actors/storage/trash_plans.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/storage/foreign_files.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

using pool_record = message<schema::PoolSpec>;
using pool_plan = outcome<std::shared_ptr<saga>>;

std::shared_ptr<saga> pool_saga(std::shared_ptr<const header> head, const std::string& name, std::string kind,
                                std::string description) {
  auto plan = std::make_shared<saga>(saga{std::move(kind), std::move(description), std::move(head)});
  plan->entity = "storage-pool/" + name;
  return plan;
}

void tell_of_pool(saga& plan, const std::string& name, std::string_view action) {
  plan.commit.events.push_back(lifecycle_event(*plan.head, "storage-pool", name, action, "/1.0/storage-pools/" + name));
}

// The step's own keys start with '@', which no config key does.
saga_step whole_pool_step(std::string kind, const pool_record& pool) {
  auto args = config_in(pool);
  pool.read([&](auto p) { args.insert({{"@pool", text(p.getName())}, {"@driver", text(p.getDriver())}}); });
  return {std::move(kind), std::move(args)};
}

// Of a new pool, or of one that is `found`.
outcome<config_map> complete_pool(const services& with, const std::string& name, const std::string& kind,
                                  const config_map& given, bool found) {
  auto driver = make_driver(with, name, kind, given);
  if (!driver) return fail(fault::invalid, "Unknown storage driver: \"" + kind + "\"");
  TRY(check_pool_defaults(kind, given));
  if (!found)
    return check_outside_volumes(std::string{get(given, "source")}).and_then([&] { return driver->complete(given); });
  auto config = driver->recognise(given);
  if (auto own = config ? check_site(with, {name, *config}) : outcome<void>{}; !own) return tl::unexpected{own.error()};
  return config;
}

pool_plan plan_new_pool(const services& with, const envelope<schema::PoolsPost>& request, bool found) {
  auto records = with.db.read();
  return request.body.read([&](schema::PoolsPost::Reader post) -> pool_plan {
    auto name = text(post.getName()), kind = text(post.getDriver());
    if (auto good = check_plain_name("Storage pool", name); !good) return tl::unexpected{good.error()};
    if (auto good = check_text("description", view(post.getDescription())); !good) return tl::unexpected{good.error()};
    if (records.get(table::pools, name)) return fail(fault::already_exists, "The storage pool already exists");
    auto given = to_map(post.getConfig());
    std::erase_if(given, [](auto& entry) { return entry.second.empty(); });
    auto config = config_of_new(records, {table::pools, name}, kind, given).and_then([&](const config_map& all) {
      return complete_pool(with, name, kind, all, found);
    });
    if (!config) return tl::unexpected{config.error()};
    auto pool = pool_record::make([&](schema::PoolSpec::Builder p) {
      p.setName(name);
      p.setDescription(post.getDescription());
      p.setDriver(kind);
      fill(p.initConfig(static_cast<unsigned>(config->size())), *config);
      p.setCreatedAt(now_ns());
    });
    auto plan = found ? pool_saga(request.head, name, "pool.recover", "Recovering storage pool")
                      : pool_saga(request.head, name, "pool.create", "Creating storage pool");
    plan->resources = {{"storage_pools", {"/1.0/storage-pools/" + name}}};
    plan->before.push_back(whole_pool_step(found ? "pool.take" : "pool.create", pool));
    plan->commit.conditions.push_back(absent(table::pools, name));
    put_shared(plan->commit, records, {table::pools, name}, pool);
    tell_of_pool(*plan, name, "storage-pool-created");
    return plan;
  });
}

// A member of a cluster may not have it.
void remove_pool_here(saga& plan, const snapshot& records, const std::string& name) {
  auto pool = load<schema::PoolSpec>(records, table_here(records, table::pools), name);
  if (!pool) return;
  erase_all(plan.commit, records, table::image_volumes, name + '/');
  plan.before.push_back({"pool.vacate", {{"pool", name}}});
  for (auto& entry : own_trash_in(records, name))
    entry.read([&](auto e) { add_trash_deletion(plan, records, e, "pool deleted"); });
  plan.after.push_back(whole_pool_step("pool.destroy", *pool));
}

// What a pool works by, with its new value; without one if it goes. Its size is a step of its own, with no way back.
config_map changed_options(const config_map& now, const config_map& wanted) {
  config_map out;
  auto compare = [&](const config_map& all) {
    for (auto& [key, value] : all)
      if (key != "size" && !key.starts_with("user.") && get(now, key) != get(wanted, key))
        out.insert_or_assign(key, std::string{get(wanted, key)});
  };
  compare(now);
  compare(wanted);
  return out;
}

/// Adds the steps, and returns the config that the pool has after them.
outcome<config_map> adapt_pool_here(saga& plan, const services& with, const snapshot& records, const std::string& name,
                                    config_map wanted) {
  auto now = config_in(*load<schema::PoolSpec>(records, table_here(records, table::pools), name));
  auto driver = with.pools->find(name);
  if (!driver) return fail(fault::internal, "No driver for pool " + name);
  auto judged = driver->judge_change(now, std::move(wanted));
  if (!judged) return judged;
  TRY(check_pool_defaults(driver->traits().name, *judged));
  if (auto options = changed_options(now, *judged); !options.empty()) {
    options.emplace("pool", name);
    plan.before.push_back({"pool.adapt", std::move(options)});
  }
  if (get(now, "size") != get(*judged, "size")) plan.after.push_back({"pool.grow", {{"pool", name}}});
  return judged;
}

} // namespace

pool_plan plan_pool(const services& with, const envelope<schema::PoolsPost>& request) {
  return plan_new_pool(with, request, false);
}

pool_plan plan_pool(const services& with, const recover_pool& request) {
  return plan_new_pool(with, request.request, true);
}

pool_plan plan_pool(const services& with, const delete_pool& request) {
  auto records = with.db.read();
  if (!records.get(table::pools, request.pool)) return fail(fault::not_found, "Storage pool not found");
  auto check_unused = [pool = request.pool](const snapshot& now) -> outcome<batch> {
    auto users = users_of_pool(now, pool);
    std::erase_if(users, [](auto& url) { return url.starts_with("/1.0/images/") || url.starts_with("/1.0/trash/"); });
    if (users.empty()) return batch{};
    return fail(fault::in_use, "The storage pool is currently in use by " + users.front(), users.front());
  };
  if (auto unused = check_unused(records); !unused) return tl::unexpected{unused.error()};
  auto plan = pool_saga(request.head, request.pool, "pool.delete", "Deleting storage pool");
  plan->admit = check_unused;
  plan->commit.conditions.push_back(unchanged(records, table::pools, request.pool));
  erase_shared(plan->commit, records, {table::pools, request.pool});
  remove_pool_here(*plan, records, request.pool);
  if (is_released(with, request.pool) && !plan->after.empty()) {
    plan->before.clear();
    plan->after.back().args.emplace("@keeps", "true"); // in the journal, because the step may outlast the mark
  }
  tell_of_pool(*plan, request.pool, "storage-pool-deleted");
  return plan;
}

pool_plan plan_pool(const services& with, const update_pool& request) {
  auto records = with.db.read();
  record_key thing{table::pools, request.pool};
  auto record = load<schema::PoolSpec>(records, table::pools, request.pool);
  if (!record) return fail(fault::not_found, "Storage pool not found");
  if (!request.etag.empty() && request.etag != etag_of(record->bytes()))
    return fail(fault::precondition, "The storage pool was changed in the meantime (ETag does not match)");
  return request.request.body.read([&](schema::PoolPut::Reader body) -> pool_plan {
    auto plan = pool_saga(request.request.head, request.pool, "pool.update", "Updating storage pool");
    auto config = config_of_changed(records, thing, to_map(body.getConfig()), request.patch, request.of_member)
                      .and_then([&](config_map wanted) {
                        return adapt_pool_here(*plan, with, records, request.pool, std::move(wanted));
                      });
    if (!config) return tl::unexpected{config.error()};
    if (auto good = check_text("description", view(body.getDescription())); !good) return tl::unexpected{good.error()};
    plan->commit.conditions.push_back(unchanged(records, table::pools, request.pool));
    put_shared(plan->commit, records, thing, changed(with_config(*record, *config), [&](schema::PoolSpec::Builder p) {
                 if (!request.patch || body.hasDescription()) p.setDescription(body.getDescription());
               }));
    tell_of_pool(*plan, request.pool, "storage-pool-updated");
    return plan;
  });
}

pool_plan plan_pool(const services& with, const follow_record_of& request) {
  auto records = with.db.read();
  auto& name = request.key;
  record_key thing{table::pools, name};
  auto difference = difference_to_cluster(records, thing);
  if (difference == own_difference::none)
    return fail(fault::precondition, "The storage pool already matches the cluster's configuration");
  auto plan = pool_saga(std::make_shared<header>(), name, "pool." + verb_of(difference),
                        "Applying the cluster's storage pool configuration");
  if (difference == own_difference::gone) {
    plan->commit = following_commit(records, thing, std::nullopt);
    remove_pool_here(*plan, records, name);
    return plan;
  }
  auto shared = *load<schema::PoolSpec>(records, table::pools, name);
  bool is_new = difference == own_difference::missing;
  auto driver = shared.read([](auto p) { return text(p.getDriver()); });
  auto wanted = config_to_follow(records, thing);
  bool is_found = is_new && is_restored_here(records, thing);
  auto config = is_new ? complete_pool(with, name, driver, wanted, is_found)
                       : adapt_pool_here(*plan, with, records, name, wanted);
  if (is_found && !config && config.error().code == fault::not_found) { // after other errors its data may still exist
    is_found = false;
    wanted.erase("source.wipe"); // it was meant for the disk that had this path when the pool was created
    config = complete_pool(with, name, driver, wanted, false);
  }
  if (!config) return tl::unexpected{config.error()};
  auto own = with_own_keys(table::pools, shared, *config);
  if (is_new) plan->before.push_back(whole_pool_step(is_found ? "pool.take" : "pool.create", own));
  plan->commit = following_commit(records, thing, std::string{own.bytes()});
  return plan;
}

} // namespace troupe
