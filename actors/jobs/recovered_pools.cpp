#include "actors/jobs/recovered_pools.hpp"

#include "actors/archives/recovery.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/pools.hpp"
#include "backends/storage/shared_volumes.hpp"
#include "messages/try.hpp"

#include <linux/magic.h>
#include <sys/statfs.h>

namespace troupe {
namespace {

/// The config with which a pool is created on this host.
config_map new_pool_config(config_map config, const std::string& name) {
  auto source = std::string{get(config, "volatile.initial_source", get(config, "source"))};
  std::erase_if(config,
                [](auto& entry) { return entry.first.starts_with("volatile.") || entry.first == "source.wipe"; });
  config.erase("source");
  bool was_chosen_by_server = source.ends_with("/disks/" + name + ".img") || source.ends_with("/storage-pools/" + name);
  if (!was_chosen_by_server && !source.empty()) config["source"] = source;
  return config;
}

message<schema::PoolsPost> post_of_former_pool(const message<schema::PoolSpec>& former, const config_map& config) {
  return former.read([&](schema::PoolSpec::Reader was) {
    return message<schema::PoolsPost>::make([&](schema::PoolsPost::Builder pool) {
      pool.setName(was.getName());
      pool.setDescription(was.getDescription());
      pool.setDriver(was.getDriver());
      fill(pool.initConfig(count(config)), config);
    });
  });
}

// The recovery may be a trial, while the original server still uses such a pool.
bool may_be_shared(const std::string& driver, config_map config) {
  struct statfs facts {};
  if (traits_of(driver).is_remote || config.contains(holder_key)) return true;
  if (statfs(config["source"].c_str(), &facts) != 0) return false;
  return std::set<uint32_t>{NFS_SUPER_MAGIC,  CEPH_SUPER_MAGIC, CIFS_SUPER_MAGIC,
                            SMB2_SUPER_MAGIC, FUSE_SUPER_MAGIC, OCFS2_SUPER_MAGIC}
      .contains(static_cast<uint32_t>(facts.f_type));
}

std::string title_of_found(const recovery_plan::thing& one) {
  return one.type == "volume" ? "storage volume " + in_project(one.project, in_project(one.pool, one.name))
                              : "instance " + in_project(one.project, one.name);
}

} // namespace

recovered_pool plan_recovered_pool(const job_run& run, const message<schema::PoolSpec>& was, bool may_adopt) {
  auto [name, driver] = was.read([](auto p) { return std::pair{text(p.getName()), text(p.getDriver())}; });
  auto former = config_in(was), fresh = new_pool_config(former, name);
  recovered_pool out{post_of_former_pool(was, fresh)};
  if (!may_adopt || may_be_shared(driver, former)) return out;
  former.erase("volatile.initial_source"); // the server may have replaced a device by a name or UUID
  for (const auto& config : {fresh, fresh.contains("source") ? new_pool_config(former, name) : fresh}) {
    auto found = run.context.blocking([&] { return plan_recovery(run.with, {post_of_former_pool(was, config)}); });
    if (!found || found->pools.empty()) continue;
    out = {found->pools.front(), true};
    for (const auto& one : found->things)
      if (one.pool == name) out.contents.push_back(title_of_found(one));
    break;
  }
  return out;
}

outcome<void> create_recovered_pool(const job_run& run, const recovered_pool& pool) {
  auto head = std::make_shared<header>(*run.head_in("default"));
  head->plan = run.is_dry;
  envelope<schema::PoolsPost> request{pool.post, head};
  if (pool.has_survived) return run.is_dry ? outcome<void>{} : run.perform(role::pools, recover_pool{request});
  return (run.is_dry ? run.validate(role::pools, request) : run.perform(role::pools, request))
      .map_error([](const error& why) {
        return error{why.code,
                     why.message + " (if it has survived, keep it and run troupe recover: its data is newer)"};
      });
}

outcome<void> adopt_pool_contents(job_run& run, std::vector<std::string>& adopted) {
  auto found = TRY(run.context.blocking([&] { return plan_recovery(run.with, {}); }));
  std::ranges::transform(found.things, std::back_inserter(adopted), title_of_found);
  for (const auto& problem : found.left) run.report({"The surviving pools", "warning", "", problem});
  return found.things.empty() || run.is_dry ? outcome<void>{} : recover_all(run.with, {}, run.head_in("default"));
}

} // namespace troupe
