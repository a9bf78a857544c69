#include "actors/cluster/placement_records.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/records/location.hpp"
#include "actors/records/placement_groups.hpp"
#include "messages/cloud.capnp.h"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// Larger limits count as these, so that no sum overflows.
constexpr uint64_t counted_bytes_max = uint64_t{1} << 46;
constexpr int64_t counted_cpus_max = 1 << 16, counted_percent_max = 10'000;
constexpr int64_t default_vm_memory = 1 << 30;

std::string reservation_key(std::string_view location) { return "placement/reserved/" + std::string{location}; }

int64_t counted_size(std::string_view size) {
  return static_cast<int64_t>(std::min(parse_size(size).value_or(0), counted_bytes_max));
}

/// Of limits.cpu: a number, or a set such as 0-3,7.
int64_t counted_cpus(std::string_view limit) {
  auto number = [](std::string_view digits) -> int64_t { return parse_number<uint32_t>(digits).value_or(0); };
  if (limit.find_first_of(",-") == limit.npos) return std::min(number(limit), counted_cpus_max);
  int64_t sum = 0;
  for (auto part : split_nonempty(limit, ',')) {
    auto dash = part.find('-');
    sum +=
        dash == part.npos ? 1 : std::max<int64_t>(number(part.substr(dash + 1)) - number(part.substr(0, dash)), 0) + 1;
  }
  return std::min(sum, counted_cpus_max);
}

reservation reservation_of(schema::InstanceType type, const expansion& effective) {
  bool is_vm = type == schema::InstanceType::VIRTUAL_MACHINE;
  auto memory = get(effective.config, "limits.memory"), cpus = get(effective.config, "limits.cpu");
  reservation out{.cpus = cpus.empty() ? int64_t{is_vm} : counted_cpus(cpus)};
  if (memory.ends_with('%'))
    out.memory_percent = std::clamp<int64_t>(std::atoll(std::string{memory}.c_str()), 0, counted_percent_max);
  else
    out.memory = memory.empty() && is_vm ? default_vm_memory : counted_size(memory);
  if (auto* root = root_disk(effective.devices))
    if (auto size = counted_size(get(*root, "size")); size > 0) out.disks.emplace(get(*root, "pool"), size);
  return out;
}

/// Those without which the instance does not start, or only slowly.
std::vector<std::string> host_devices_of(schema::InstanceType type, const device_map& devices) {
  std::vector<std::string> out;
  if (type == schema::InstanceType::VIRTUAL_MACHINE) out.emplace_back("kvm");
  for (auto& [name, device] : devices) {
    auto kind = get(device, "type");
    auto id = [&options = device](const char* key) {
      return get(options, key).empty() ? "????" : lower(get(options, key));
    };
    if (kind == "gpu" || (kind == "usb" && is_true(get(device, "required"))))
      out.push_back(std::string{kind} + ' ' + id("vendorid") + ':' + id("productid"));
  }
  return out;
}

member_model member_model_of(const member_facts& member) {
  bool is_restoring = member.state == member_state::RESTORING;
  return {.id = member.id,
          .name = member.name,
          .groups = member.record.read([](auto m) { return to_vector(m.getGroups()); }),
          .is_available = member.online && !member.is_witness && (member.state == member_state::ACTIVE || is_restoring),
          .is_restoring = is_restoring,
          .domain = member.record.read(named_domain)};
}

reservation reservation_in(std::string_view record) {
  return message<schema::Reservation>::from_bytes(record).read([](schema::Reservation::Reader sum) {
    reservation out{sum.getMemory(), sum.getMemoryPercent(), sum.getCpus()};
    for (auto disk : sum.getDisks()) out.disks.emplace(text(disk.getPool()), disk.getSize());
    return out;
  });
}

host_load load_without_features(schema::MemberLoad::Reader load) {
  auto amount = [](schema::MemberLoad::Amount::Reader one) { return measured_amount{one.getTotal(), one.getUsed()}; };
  host_load out{amount(load.getMemory()), amount(load.getCpu()), {}, {}, to_vector(load.getDevices())};
  for (auto pool : load.getPools()) out.pools.emplace(text(pool.getName()), amount(pool.getSpace()));
  return out;
}

/// Visits the counters whose keys are `prefix` and a member's location. One scan is faster than a lookup for each.
void each_counter(cluster_model& cluster, const snapshot& records, const std::string& prefix,
                  const std::function<void(member_model&, std::string_view value)>& use) {
  records.scan(table::counters, prefix, [&](std::string_view key, std::string_view value) {
    if (auto* member = cluster.member(member_at(key.substr(prefix.size())))) use(*member, value);
    return true;
  });
}

void each_load_report(cluster_model& cluster, const snapshot& records,
                      const std::function<void(member_model&, schema::MemberLoad::Reader)>& use) {
  for (auto& member : cluster.members)
    if (auto report = load<schema::MemberLoad>(records, table::reports, load_report_key(location_of_member(member.id))))
      report->read([&](schema::MemberLoad::Reader load) { use(member, load); });
}

} // namespace

std::string group_entry_key(std::string_view group, std::string_view instance_name) {
  return "placement/group/" + in_project(group, instance_name);
}

std::string last_move_key(std::string_view instance) { return "placement/moved/" + std::string{instance}; }

write last_move_now(std::string_view instance) {
  return {table::counters, last_move_key(instance), std::to_string(now_seconds())};
}

reservation reserved_on(const snapshot& records, std::string_view location) {
  auto record = records.get(table::counters, reservation_key(location));
  return record ? reservation_in(*record) : reservation{};
}

write reservation_write(std::string_view location, const reservation& sum) {
  if (sum == reservation{}) return erase(table::counters, reservation_key(location));
  return put(table::counters, reservation_key(location),
             message<schema::Reservation>::make([&](schema::Reservation::Builder out) {
               out.setMemory(sum.memory);
               out.setMemoryPercent(sum.memory_percent);
               out.setCpus(sum.cpus);
               auto disks = out.initDisks(static_cast<unsigned>(sum.disks.size()));
               for (unsigned i = 0; auto& [pool, size] : sum.disks) {
                 disks[i].setPool(pool);
                 disks[i++].setSize(size);
               }
             }));
}

std::string load_report_key(std::string_view location) { return report_key(location, table::meta, "load"); }

host_load load_in(schema::MemberLoad::Reader load) {
  auto out = load_without_features(load);
  out.cpu_features = text(load.getCpuFeatures());
  return out;
}

placement_policy placement_policy_of(const snapshot& records) {
  auto ratio = [&](const char* key) { return std::strtod(server_text(records, key).c_str(), nullptr); };
  return {ratio("cluster.overcommit.memory"), ratio("cluster.overcommit.cpu"), ratio("cluster.overcommit.disk"),
          server_flag(records, "cluster.failover_reserve")};
}

cluster_model cluster_model_of(const snapshot& records, const std::vector<member_facts>& members) {
  cluster_model out{placement_policy_of(records)};
  out.members.reserve(members.size());
  for (auto& one : members) out.members.push_back(member_model_of(one));
  each_counter(out, records, instance_count("", 0).key,
               [](auto& member, auto value) { member.instances = parse_number<size_t>(value).value_or(0); });
  each_counter(out, records, reservation_key(""),
               [](auto& member, auto value) { member.reserved = reservation_in(value); });
  each_load_report(out, records, [](auto& member, auto load) { member.load = load_without_features(load); });
  if (auto each = counted_size(server_text(records, "cloud.osd_memory")); each > 0)
    for (auto& member : out.members)
      if (auto share = load<schema::CloudMember>(records, table::cloud, "member/" + std::to_string(member.id)))
        member.service_memory = each * share->read([](auto m) { return m.getDisks().size(); });
  return out;
}

void add_cpu_features(cluster_model& into, const snapshot& records) {
  each_load_report(into, records,
                   [](auto& member, auto load) { member.load.cpu_features = text(load.getCpuFeatures()); });
}

group_model group_model_of(std::string_view record) {
  return message<schema::PlacementGroup>::from_bytes(record).read([](schema::PlacementGroup::Reader group) {
    auto config = to_map(group.getConfig());
    return group_model{text(group.getName()),
                       get(config, "policy") == "spread",
                       get(config, "rigor") == "strict",
                       {},
                       get(config, "scope") == "failure-domain"};
  });
}

void add_group(cluster_model& into, const snapshot& records, const std::string& key) {
  auto record = key.empty() || into.groups.contains(key) ? std::nullopt : find_placement_group(records, key);
  if (!record) return;
  auto& group = into.groups[key] = group_model_of(*record);
  records.scan(table::counters, group_entry_key(key, ""), [&](std::string_view, std::string_view location) {
    group.count(member_at(location), 1);
    return true;
  });
}

instance_model instance_model_of(schema::InstanceType type, const expansion& effective, member_id member) {
  auto* root = root_disk(effective.devices);
  return {.member = member,
          .needs = reservation_of(type, effective),
          .pool = std::string{root ? get(*root, "pool") : ""},
          .group = placement_group_key(effective.project, effective.config),
          .members = words_of(get(effective.config, "placement.members")),
          .has_strict_members = get(effective.config, "placement.members.rigor") != "permissive",
          .devices = host_devices_of(type, effective.devices)};
}

} // namespace troupe
