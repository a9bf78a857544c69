#include "tests/sim/setup.hpp"

#include "actors/records/records.hpp"
#include "tests/sim/ceph.hpp"

#include <filesystem>

namespace troupe::sim {
namespace {

const std::string shared_directory = root_directory + "/shared";

json cluster_put(const host& one) {
  return {{"enabled", true}, {"server_name", one.name}, {"server_address", address_of_host(one)}};
}

void create_pool(host& first, const std::string& name, const json& own_keys, const json& common_keys) {
  json pool{{"name", name}, {"driver", "dir"}, {"config", own_keys}};
  must_call(first, {"POST", "/1.0/storage-pools?target=" + first.name, pool});
  pool["config"] = common_keys;
  must_call(first, {"POST", "/1.0/storage-pools", pool});
}

void found_cluster_on(host& first) {
  must_call(first, {"PUT", "/1.0/cluster", cluster_put(first)});
  std::filesystem::create_directory(shared_directory);
  create_pool(first, local_pool, json::object(), json::object());
  create_pool(first, shared_pool, {{"source", shared_directory}}, {{"dir.shared", "true"}});
}

void enable_failover(size_t members) {
  auto& first = *hosts().front();
  json config{{"cluster.offline_threshold", "10"}, {"cluster.healing_threshold", "10"}};
  must_call(first, {"PATCH", "/1.0", {{"config", config}}});
  auto have_leases = [&] { return keys_of(records_of(first), table::leases).size() == members; };
  require(wait_until(have_leases, 30s), "The setup fails: the members get no leases");
}

void launch_kept_instance(const std::string& pool) {
  auto name = std::string{kept_prefix} + pool;
  must_call(any_running_host(),
            {"POST", "/1.0/instances?target=" + any_running_host().name, lasting_instance(name, pool)});
  must_call(any_running_host(), {"PUT", "/1.0/instances/" + name + "/state", {{"action", "start"}}});
}

scenario choose_scenario() {
  using fourth_host = scenario::fourth_host;
  scenario out{one_in(2) ? fourth_host::none : any_of<fourth_host>({fourth_host::joins, fourth_host::leaves})};
  out.has_cloud = out.fourth != fourth_host::joins && one_in(4);
  out.has_backups = one_in(3);
  return out;
}

} // namespace

scenario& chosen_scenario() {
  static auto chosen = choose_scenario();
  return chosen;
}

json empty_instance(const std::string& name, const std::string& pool) {
  return {{"name", name},
          {"source", {{"type", "none"}}},
          {"config", {{"security.privileged", "true"}}},
          {"devices", {{"root", {{"type", "disk"}, {"path", "/"}, {"pool", pool}}}}}};
}

json lasting_instance(const std::string& name, const std::string& pool) {
  auto instance = empty_instance(name, pool);
  instance["ephemeral"] = !chosen_scenario().has_backups && one_in(2); // a restored backup would be ephemeral too
  return instance;
}

outcome<rest_call> join_request(host& member, const host& newcomer) {
  auto token = call(member, {"POST", "/1.0/cluster/members", {{"server_name", newcomer.name}}});
  if (!token.is_success() || !serves(member)) return fail(fault::unavailable, token.error);
  json source{{"entity", "storage-pool"}, {"name", shared_pool}, {"key", "source"}, {"value", shared_directory}};
  auto put = cluster_put(newcomer);
  put.update({{"cluster_address", address_of_host(member)},
              {"cluster_certificate", cluster_certificate(records_of(member))},
              {"cluster_password", token.metadata.at("metadata").at("secret")},
              {"member_config", json::array({source})}});
  return rest_call{"PUT", "/1.0/cluster", put};
}

void form_cluster() {
  auto& wanted = chosen_scenario();
  for (uint32_t id = 1; id <= (wanted.fourth == scenario::fourth_host::none ? 3 : 4); ++id)
    start_daemon(*hosts().emplace_back(new host{id}));
  auto& first = *hosts().front();
  found_cluster_on(first);
  size_t members = wanted.fourth == scenario::fourth_host::leaves ? 4 : 3;
  for (auto* each : std::span{hosts()}.subspan(1, members - 1)) must_call(*each, join_request(first, *each).value());
  enable_failover(members);
  for (const auto* pool : {local_pool, shared_pool}) launch_kept_instance(pool);
  if (wanted.has_cloud) create_cloud();
  json job{{"repository", "rest:simulated"}, {"password", "x"}, {"keep.last", "1"}, {"configuration", "false"}};
  if (wanted.has_backups) must_call(first, {"POST", "/1.0/backup-jobs", {{"name", "job"}, {"config", job}}});
}

} // namespace troupe::sim
