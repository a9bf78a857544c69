#include "actors/instances/adoption.hpp"

#include "actors/instances/instance_waves.hpp"
#include "actors/instances/live_config.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/instance/lxc/cgroup_tree.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "runtime/process.hpp"

#include <algorithm>
#include <filesystem>
#include <set>
#include <sstream>

namespace troupe {
namespace {

/// These are not adopted: the recovery of their operation kills them, or starts them again.
std::set<std::string> being_started(const snapshot& records) {
  std::set<std::string> out;
  records.scan(table::journal, "", [&](std::string_view id, std::string_view) {
    auto operation = load<schema::Operation>(records, table::operations, id);
    for (bool after : {false, true})
      for (auto& step : operation ? steps_of(*operation, after) : std::vector<saga_step>{})
        if (step.kind == "instance.boot") out.insert(in_project(get(step.args, "project"), get(step.args, "name")));
    return true;
  });
  return out;
}

bool has_recorded_monitor(const snapshot& records, const std::string& id) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, id);
  return status && status->read([](schema::InstanceStatus::Reader s) {
    return s.getMonitor() > 0 && lxc::read_proc(s.getMonitor()).start == s.getMonitorStart();
  });
}

/// Its root's id on the host, and how many follow it; the rest of the map is as it would be made now.
id_range ids_of(pid_t leader) {
  std::istringstream map{lxc::read_small("/proc/" + std::to_string(leader) + "/uid_map")};
  uint64_t inside = 0, host = 0, count = 0;
  map >> inside >> host >> count;
  return host == 0 ? id_range{} : id_range{static_cast<uint32_t>(host), static_cast<uint32_t>(count)};
}

status_record status_of(const services& with, const snapshot& records, const spec_record& spec,
                        const instance_found& found) {
  return spec.read([&](schema::InstanceSpec::Reader is) {
    auto effective = with_ports(records, expand(records, is));
    auto live = live_part(effective);
    bool machine = is.getType() == schema::InstanceType::VIRTUAL_MACHINE;
    id_range ids{is.getIdmapBase(), is.getIdmapSize()};
    if (!machine && with_mapped_root(ids, get(effective.config, "raw.idmap")).host == ids.host)
      ids = ids_of(found.leader);
    if (auto own = id_exceptions(with.ids, ids, effective.config); !machine && !own.empty())
      live.config["raw.idmap"] = own;
    return status_record::make([&](schema::InstanceStatus::Builder s) {
      s.setState(found.frozen ? instance_state::FROZEN : instance_state::RUNNING);
      s.setLeader(found.leader);
      s.setMonitor(found.monitor);
      s.setMonitorStart(found.monitor_start);
      s.setLastUsedAt(now_ns());
      s.setBootedAt(now_ns());
      s.setBootId(boot_id());
      s.setIdmapBase(ids.host);
      s.setIdmapSize(ids.size);
      fill(s.initDevices(static_cast<unsigned>(live.devices.size())), live.devices);
      fill(s.initBooted(static_cast<unsigned>(live.devices.size())), live.devices);
      fill(s.initConfig(static_cast<unsigned>(live.config.size())), live.config);
    });
  });
}

std::string listed(const std::vector<std::string>& names) {
  std::string out;
  for (auto& name : names) out += (out.empty() ? "" : ", ") + name;
  return out;
}

} // namespace

lost_files look_for_losses(const std::string& database) {
  auto is_gone = [&](const char* name) {
    std::error_code none;
    return !std::filesystem::exists(database + "/" + name, none);
  };
  if (is_gone("cluster.mdb")) return {};
  return {is_gone("local.mdb"), is_gone("log.0") || is_gone("log.1")};
}

found_running adopt_running_instances(services& with) {
  found_running out;
  batch change;
  {
    auto records = with.db.read();
    auto started = being_started(records);
    lxc::cgroup_tree groups{"troupe-" + with.dir.id};
    for (auto& key : groups.keys()) {
      auto id = id_of_key(records, key);
      auto spec = own_instance(records, id);
      if (!spec && !groups.processes(key, lxc::group_part::payload).empty()) out.unknown.push_back(key);
      if (!spec || started.contains(id) || has_recorded_monitor(records, id)) continue;
      auto found = with.driver(spec->read([](auto s) { return s.getType(); })).find(key);
      if (!found) log().error("Instance {}: {}", id, found.error().message);
      if (!found || !*found) continue;
      change.writes.push_back(put(table::statuses, id, status_of(with, records, *spec, **found)));
      out.adopted.push_back(id);
    }
  }
  if (change.writes.empty()) return out;
  if (auto done = with.db.commit(std::span{&change, 1}).front(); !done) log().error("{}", done.error().message);
  return out;
}

outcome<status_record> look_for_running(const services& with, const spec_record& spec) {
  auto [key, type] = spec.read([](schema::InstanceSpec::Reader s) {
    return std::pair{instance_key(view(s.getProject()), view(s.getName())), s.getType()};
  });
  auto found = with.driver(type).find(key);
  if (!found) return tl::unexpected{found.error()};
  return *found ? status_of(with, with.db.read(), spec, **found) : status_record{};
}

void tell_of_losses(const services& with, const lost_files& lost, const found_running& found) {
  auto tell = [&](const warning_kind& kind, const std::string& what) {
    log().warn("{}", what);
    raise_warning(with, kind, "", "/1.0", what);
  };
  std::vector<std::string> said;
  if (lost.local && with.db.epoch() > 1) // else a new daemon was killed while it made its files
    said.emplace_back(
        "the file local.mdb was missing, so operations, warnings, listen addresses and sink positions were lost");
  else if (lost.log)
    said.emplace_back("a file of the database's log was missing, so the last second of changes may be lost");
  if (!found.adopted.empty()) said.push_back("running instances were adopted: " + listed(found.adopted));
  if (!said.empty()) tell(warnings::records_lost, "When the server started, " + listed(said));
  if (!found.unknown.empty())
    tell(warnings::unknown_instance,
         "Instances that are not in the database are still running: " + listed(found.unknown));
}

} // namespace troupe
