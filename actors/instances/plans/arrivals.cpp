#include "actors/instances/plans/arrivals.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/names.hpp"
#include "actors/records/volume_records.hpp"

namespace troupe {
namespace {

bool has_pool(const snapshot& records, std::string_view name) {
  return !name.empty() && records.get(table::pools, name);
}

std::string usual_pool(const snapshot& records, const project_facts& in) {
  auto devices = expand_at(records, in.home_of(feature::profiles), {"default"}, {}, {}).devices;
  if (auto root = root_disk(devices); root && has_pool(records, get(*root, "pool")))
    return std::string{get(*root, "pool")};
  std::vector<std::string> all;
  records.scan(table::pools, "", [&](std::string_view name, std::string_view) {
    all.emplace_back(name);
    return all.size() < 2;
  });
  return all.size() == 1 ? all.front() : std::string{};
}

bool is_here(const snapshot& records, const project_facts& in, const config_map& device) {
  auto network = get(device, "network"), pool = get(device, "pool");
  if (get(device, "type") == "nic" && !network.empty())
    return records.get(table::networks, in_project(in.home_of(feature::networks), network)).has_value();
  if (get(device, "type") != "disk" || pool.empty() || is_root(device)) return true;
  return find_volume(records, volume_of_disk(in.home_of(feature::volumes), device)).has_value();
}

} // namespace

std::string pool_for(const snapshot& records, const project_facts& in, const std::string& own) {
  if (has_pool(records, own)) return own;
  auto usual = usual_pool(records, in);
  return usual.empty() ? own : usual;
}

outcome<void> judge_snapshot(const snapshot& records, const instance_draft& of) {
  if (auto good = check_instance_config(of.config); !good) return good;
  if (auto good = check_devices(of.devices); !good) return good;
  if (auto good = check_distinct("Profile", of.profiles); !good) return good;
  auto it = resolve(records, of);
  std::erase_if(it.effective.devices, [&](auto& each) { return !is_here(records, it.project, each.second); });
  auto use = judge(it);
  return use ? outcome<void>{} : tl::unexpected{use.error()};
}

} // namespace troupe
