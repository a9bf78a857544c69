#include "gateway/views/instance_view.hpp"

#include "actors/instances/host/machine_links.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/pools.hpp"
#include "backends/instance/vm_accelerators.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/views/instance_writer.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/link_addresses.hpp"
#include "messages/json.hpp"
#include "messages/time.hpp"
#include "net/links.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

void write_snapshots(std::string& out, const services& with, const snapshot& records,
                     schema::InstanceSpec::Reader spec) {
  auto project = text(spec.getProject());
  write_json_name(out, "snapshots");
  out += '[';
  for (auto& taken : snapshots_of(records, project, view(spec.getName()))) {
    if (out.back() == '}') out += ',';
    write_snapshot(out, with, records, project, taken);
  }
  out += ']';
}

void write_backups(std::string& out, const snapshot& records, schema::InstanceSpec::Reader spec) {
  write_json_name(out, "backups");
  out += '[';
  for (auto& each : backups_of(records, view(spec.getProject()), view(spec.getName()))) {
    if (out.back() == '}') out += ',';
    each.read([&](auto b) { write_json(out, b); });
  }
  out += ']';
}

void fill_interface(schema::InstanceState::Interface::Builder into, const link_facts& link,
                    const std::string& host_name) {
  into.setHwaddr(link.hwaddr);
  into.setHostName(host_name);
  into.setMtu(link.mtu);
  into.setState(link.up ? "up" : "down");
  into.setType(link.type);
  fill_addresses(into, link);
  auto counters = into.initCounters();
  counters.setBytesReceived(link.counters.rx_bytes);
  counters.setBytesSent(link.counters.tx_bytes);
  counters.setPacketsReceived(link.counters.rx_packets);
  counters.setPacketsSent(link.counters.tx_packets);
  counters.setErrorsReceived(link.counters.rx_errors);
  counters.setErrorsSent(link.counters.tx_errors);
  counters.setPacketsDroppedInbound(link.counters.rx_dropped);
  counters.setPacketsDroppedOutbound(link.counters.tx_dropped);
}

// The host's end of each card is found by the MAC that the records gave it.
std::string host_name_of(const expansion& effective, const std::string& hwaddr) {
  for (auto& [device, config] : effective.devices) {
    if (get(config, "type") != "nic") continue;
    auto prefix = "volatile." + device;
    auto mac = get(config, "hwaddr", get(effective.config, prefix + ".hwaddr"));
    if (mac == hwaddr) return std::string{get(config, "host_name", get(effective.config, prefix + ".host_name"))};
  }
  return {};
}

} // namespace

status_word shown_status(schema::InstanceStatus::Reader status) {
  if (status.getState() == instance_state::RUNNING && status.getReady()) return {"Ready", 113};
  auto& words = words_of(status.getState());
  return {words.word, words.code};
}

void write_instance(std::string& out, expander& expand, schema::InstanceSpec::Reader spec,
                    const status_record& status) {
  out += '{';
  instance_writer{expand}.write_fields(out, spec, status);
  out += '}';
}

std::string stored_instance_json(const snapshot& records, const spec_record& spec) {
  std::string out = "{";
  as_located(records, spec).read([&](auto s) { write_json_fields(out, s); });
  spec.read([&](auto s) { return shown_status_of(records, s); }).read([&](auto status) { write_status(out, status); });
  return out + '}';
}

snapshot_record with_size(const services& with, const snapshot_record& taken) {
  auto driver = driver_of_pool(with, taken.read([](auto s) { return text(s.getPool()); }));
  auto used = driver ? (*driver)->quick_usage(volume_named(volume_of(taken))) : std::nullopt;
  return used ? changed(taken, [&](auto s) { s.setSize(static_cast<int64_t>(*used)); }) : taken;
}

void write_snapshot(std::string& out, const services& with, const snapshot& records, const std::string& project,
                    const message<schema::SnapshotSpec>& taken) {
  out += '{';
  with_size(with, taken).read([&](schema::SnapshotSpec::Reader s) {
    write_json_fields(out, s);
    auto effective =
        expand(records, project, to_vector(s.getProfiles()), to_map(s.getConfig()), to_map(s.getDevices()));
    write_map(out, "expanded_config", effective.config);
    write_devices(out, effective.devices);
  });
  out += '}';
}

namespace {

// Only where the pool knows it without walking through the volume.
void fill_root_usage(schema::InstanceState::Builder out, services& with, expander& expand,
                     schema::InstanceSpec::Reader spec) {
  auto driver = driver_of_pool(with, view(spec.getPool()));
  auto root = volume_named(volume_word(spec.getType(), instance_key(view(spec.getProject()), view(spec.getName()))));
  auto used = driver ? (*driver)->quick_usage(root) : std::nullopt;
  if (!used) return;
  for (auto& [name, device] : expand(spec).devices) {
    if (get(device, "type") != "disk" || get(device, "path") != "/") continue;
    auto row = out.initDisk(1)[0];
    row.setName(name);
    row.initValue().setUsage(static_cast<int64_t>(*used));
    return;
  }
}

} // namespace

namespace {

// What was measured of an earlier life, or in another state, is not shown.
const message<schema::InstanceState>* state_among(const measured_elsewhere& others, schema::InstanceSpec::Reader spec,
                                                  const status_record& status) {
  auto of_member = others.find(member_at(view(spec.getLocation())));
  if (of_member == others.end()) return nullptr;
  auto at = of_member->second->find(in_project(view(spec.getProject()), view(spec.getName())));
  if (at == of_member->second->end()) return nullptr;
  auto now = status.read([](auto s) { return std::pair<int64_t, int>{s.getLeader(), shown_status(s).code}; });
  return now == at->second.read([](auto s) {
    return std::pair{s.getPid(), s.getStatusCode()};
  })
             ? &at->second
             : nullptr;
}

// What the guest itself says of its processes and memory means more than what QEMU takes of the host.
void take_report(instance_driver::usage& used, const guest_report& told) {
  if (told.memory_total == 0) return; // not every agent tells of more than cards
  used.processes = told.processes;
  used.memory = told.memory_used;
  used.memory_peak = told.memory_peak;
  used.swap = told.swap_used;
  used.swap_peak = 0;
}

} // namespace

message<schema::InstanceState> measure_state(services& with, expander& expand, schema::InstanceSpec::Reader spec,
                                             const status_record& status) {
  auto leader = status.read([](schema::InstanceStatus::Reader s) { return s.getLeader(); });
  return message<schema::InstanceState>::make([&](schema::InstanceState::Builder out) {
    auto shown = status.read([](auto s) { return shown_status(s); });
    out.setStatus(std::string{shown.word});
    out.setStatusCode(shown.code);
    out.setConditions(*shown_conditions(*status.view()).view());
    if (!expand.members().is_here(view(spec.getLocation()))) return;
    fill_root_usage(out, with, expand, spec);
    if (leader <= 0) return;
    auto key = instance_key(view(spec.getProject()), view(spec.getName()));
    auto used = with.driver(spec.getType()).measure(key, leader);
    bool machine = spec.getType() == schema::InstanceType::VIRTUAL_MACHINE;
    auto effective = expand(spec);
    bool asks = machine && is_true(get(effective.config, "security.agent.metrics", "true"));
    auto told = asks ? with.machines.ask_guest(key) : std::nullopt;
    if (told) take_report(used, *told);
    out.setPid(leader);
    out.setStartedAt(status.read([](auto s) { return s.getBootedAt(); }));
    if (const auto* vms = machine ? vm_accelerators::of(with.machines) : nullptr)
      out.setAccelerator(std::string{vms->accelerator_of(leader)});
    out.setProcesses(used.processes);
    out.initCpu().setUsage(used.cpu_ns);
    auto memory = out.initMemory();
    memory.setUsage(used.memory);
    memory.setUsagePeak(used.memory_peak);
    memory.setSwapUsage(used.swap);
    memory.setSwapUsagePeak(used.swap_peak);
    auto links = machine ? links_of_machine(with, told, effective) : list_links_of(leader);
    if (!links) return;
    auto list = out.initNetwork(static_cast<unsigned>(links->size()));
    for (unsigned i = 0; i < links->size(); ++i) {
      list[i].setName((*links)[i].name);
      fill_interface(list[i].initValue(), (*links)[i], host_name_of(effective, (*links)[i].hwaddr));
    }
  });
}

void write_state(std::string& out, services& with, expander& expand, schema::InstanceSpec::Reader spec,
                 const status_record& status, const measured_elsewhere& others) {
  out += R"(,"state":)";
  auto* told = others.empty() ? nullptr : state_among(others, spec, status);
  (told ? *told : measure_state(with, expand, spec, status)).read([&](auto state) { write_json(out, state); });
}

void write_instance_full(std::string& out, services& with, expander& expand, schema::InstanceSpec::Reader spec,
                         const status_record& status, const measured_elsewhere& others) {
  out += '{';
  instance_writer{expand}.write_fields(out, spec, status);
  write_backups(out, expand.records(), spec);
  write_snapshots(out, with, expand.records(), spec);
  write_state(out, with, expand, spec, status, others);
  out += '}';
}

measured_states measure_running(services& with) {
  auto records = with.db.read();
  expander expand{records};
  measured_states out;
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    auto status = status_record::from_bytes(bytes);
    if (auto spec = status.read([](auto s) { return s.getLeader() > 0; }) ? own_instance(records, key) : std::nullopt)
      out.emplace(key, spec->read([&](auto s) { return measure_state(with, expand, s, status); }));
    return true;
  });
  return out;
}

measured_elsewhere measure_elsewhere(const services& with, const std::string& beginning) {
  std::set<member_id> members;
  for (auto records = with.db.read(); auto& one : all_members(records))
    if (one.online && one.id != own_member(records))
      records.scan(table::reports, report_key(one.location(), table::statuses, beginning),
                   [&](auto, std::string_view bytes) {
                     if (status_record::from_bytes(bytes).read([](auto s) { return s.getLeader() > 0; }))
                       members.insert(one.id);
                     return !members.contains(one.id);
                   });
  return members.empty() ? measured_elsewhere{} : cluster_door::of(with)->measures().of(members);
}

} // namespace troupe
