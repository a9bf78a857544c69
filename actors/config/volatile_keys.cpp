#include "actors/config/volatile_keys.hpp"

#include "actors/config/cloud_seed.hpp"
#include "backends/storage/ids/disk_ids.hpp"

#include <algorithm>

namespace troupe {
namespace {

// Of the instance itself; those of a device hold its name: "volatile.eth0.hwaddr".
constexpr std::string_view plain[] = {"apply_nvram", "apply_template", "base_image", "uuid", "vsock_id"};
constexpr std::string_view prefix = "volatile.";

config_map seed_of(const config_map& config) {
  config_map out;
  for (auto& [key, value] : config)
    if (is_seed_key(key)) out.emplace(key, value);
  return out;
}

// Most instances of a list have the same map, and rendering it takes a tenth of their time.
std::string idmap_text(const id_range& ids, std::string_view exceptions) {
  thread_local std::tuple<uint32_t, uint32_t, std::string> last_arguments;
  thread_local std::string last_text;
  if (last_text.empty() || last_arguments != std::tie(ids.host, ids.size, exceptions)) {
    last_text = idmap_json(maps_of(ids, exceptions).value_or(id_maps{}));
    last_arguments = {ids.host, ids.size, std::string{exceptions}};
  }
  return last_text;
}

} // namespace

config_map told_keys(schema::InstanceSpec::Reader spec, const config_map& effective,
                     schema::InstanceStatus::Reader status) {
  config_map out;
  bool up = status.getMonitor() > 0;
  if (status.getLastUsedAt() > 0) // a host that went down takes it along, and brings it up again
    out["volatile.last_state.power"] = up || status.getGoneDown() ? "RUNNING" : "STOPPED";
  if (up && status.getReady()) out["volatile.last_state.ready"] = "true";
  if (spec.getType() != schema::InstanceType::CONTAINER) return out;
  id_range next{spec.getIdmapBase(), is_true(get(effective, "security.privileged")) ? 0 : spec.getIdmapSize()};
  bool own = next.size > 0 && is_true(get(effective, "security.idmap.isolated"));
  out["volatile.idmap.base"] = own ? std::to_string(next.host) : "0";
  // High ids have a range of their own, which the recorded exceptions begin with.
  auto booted = to_map(status.getConfig());
  auto before = get(booted, "raw.idmap");
  std::string exceptions{own || !before.starts_with("rest ") ? "" : before.substr(0, before.find('\n') + 1)};
  exceptions += get(effective, "raw.idmap");
  out["volatile.idmap.next"] = idmap_text(next, exceptions);
  if (!effective.contains("volatile.last_state.idmap")) out["volatile.last_state.idmap"] = "[]"; // stored if shifted
  if (!up) return out;
  out["volatile.idmap.current"] = idmap_text({status.getIdmapBase(), status.getIdmapSize()}, get(booted, "raw.idmap"));
  return out;
}

bool changes_seed(const config_map& before, const config_map& after) { return seed_of(before) != seed_of(after); }

outcome<void> check_volatile_names(const config_map& config) {
  for (auto& [key, value] : config) {
    if (!key.starts_with(prefix)) continue;
    auto name = std::string_view{key}.substr(prefix.size());
    bool known = name.find('.') != name.npos || std::find(std::begin(plain), std::end(plain), name) != std::end(plain);
    if (!known) return fail(fault::invalid, "Unknown configuration key: " + key);
  }
  return {};
}

} // namespace troupe
