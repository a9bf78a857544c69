#include "actors/instances/instance_waves.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/stop_grace.hpp"
#include "actors/records/boot_order.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/project_shares.hpp"
#include "messages/far_time.hpp"
#include "runtime/process.hpp"

#include <functional>
#include <map>

namespace troupe {
namespace {

int64_t number(const config_map& config, std::string_view key, int64_t fallback) {
  auto value = get(config, key);
  return value.empty() ? fallback : std::strtoll(std::string{value}.c_str(), nullptr, 10);
}

bool is_stopped(const snapshot& records, std::string_view key) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  return !status || status->read([](auto s) { return s.getState() == schema::InstanceStatus::State::STOPPED; });
}

template <class Place>
using grouped = std::map<Place, wave, std::greater<>>;

template <class Place>
std::vector<wave> in_order(grouped<Place> all) {
  std::vector<wave> out;
  for (auto& [place, one] : all) out.push_back(std::move(one));
  return out;
}

std::string project_in_key(const std::string& key) { return key.substr(0, key.find('/')); }

template <class Use>
void each_instance(const snapshot& records, Use&& use) {
  expander expanded{records};
  each_own_instance(records, "", [&](auto& key, auto spec) { use(key, expanded(spec).config); });
}

} // namespace

std::vector<wave> waves_to_start(const snapshot& records, const std::set<std::string>& ran) {
  boot_order order{records};
  grouped<int64_t> all;
  std::map<std::string, grouped<int64_t>> branches;
  each_instance(records, [&](const std::string& key, const config_map& config) {
    auto project = project_in_key(key);
    auto wish = get(config, "boot.autostart");
    if (wish.empty() ? !ran.contains(key) : !is_true(wish)) return;
    if (is_true(get(config, "security.protection.start"))) return;
    if (!check_not_suspended(records, project)) return;
    auto status = load<schema::InstanceStatus>(records, table::statuses, key);
    if (status && has_migrated(*status)) return;
    auto& waves = order.is_confined(project) ? branches[project] : all;
    auto& mine = waves[number(config, "boot.autostart.priority", 0)];
    mine.members.emplace_back(key, 0);
    mine.pause = std::max(mine.pause, bounded_wait(number(config, "boot.autostart.delay", 0)));
  });
  for (auto& [project, waves] : branches) all[0].branches.push_back(in_order(std::move(waves)));
  return in_order(std::move(all));
}

std::vector<wave> waves_to_stop(const snapshot& records) {
  struct running {
    std::string key;
    int64_t priority = 0, timeout = 0;
  };
  std::vector<running> found;
  boot_order order{records};
  each_instance(records, [&](const std::string& key, const config_map& config) {
    if (is_stopped(records, key)) return;
    const bool is_restricted = is_in_restricted_project(records, key);
    found.push_back({key, number(config, "boot.stop.priority", 0), shutdown_timeout_s(config, is_restricted)});
    order.add(project_in_key(key), found.back().priority);
  });
  grouped<boot_order::place> all;
  for (const auto& one : found)
    all[order.place_of(project_in_key(one.key), one.priority)].members.emplace_back(one.key, one.timeout);
  return in_order(std::move(all));
}

std::set<std::string> cut_off(const snapshot& records) {
  std::set<std::string> out;
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    auto record = status_record::from_bytes(bytes);
    record.read([&](schema::InstanceStatus::Reader status) {
      bool ran = status.getState() != instance_state::STOPPED && status.getMonitor() > 0 && !has_migrated(record);
      if (ran && status.getBootId().size() && view(status.getBootId()) != boot_id()) out.insert(std::string{key});
      if (status.getState() == instance_state::STOPPED && status.getGoneDown()) out.insert(std::string{key});
    });
    return true;
  });
  return out;
}

} // namespace troupe
