#include "actors/records/cluster_features.hpp"

#include "actors/records/field_values.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/config_key.hpp"
#include "messages/job.capnp.h"
#include "messages/placement.capnp.h"
#include "messages/resource_kinds.hpp"
#include "messages/sink.capnp.h"
#include "persist/tables.hpp"

namespace troupe {
namespace {

struct cluster_feature {
  uint32_t format; // of cluster.mdb: the first that has it
  std::string_view name;
  table where;
  bool (*is_used_by)(const write& record);
};

// A member of format 8 would refuse to apply such a network.
bool has_network_keys_of_9(const write& one) {
  constexpr std::string_view keys =
      "bgp. bridge.multicast_snooping dns.host_resolution dns.zone. fan. ipv4.nat. ipv4.routes "
      "ipv6.nat. ipv6.routes raw.dnsmasq security.acls* tunnel.";
  auto config = config_in(message<schema::NetworkSpec>::from_bytes(*one.value));
  return get(config, "bridge.mode") == "fan" ||
         std::ranges::any_of(config, [&](auto& entry) { return matches_key(keys, entry.first); });
}

bool has_network_keys_of_12(const write& one) {
  return message<schema::NetworkSpec>::from_bytes(*one.value).read([](schema::NetworkSpec::Reader spec) {
    std::string_view keys = spec.getType() == "physical" ? "dns. ipv4. ipv6. ovn." : "ipv4.ovn. ipv6.ovn.";
    return spec.getType() == "ovn" ||
           std::ranges::any_of(to_map(spec.getConfig()), [&](auto& entry) { return matches_key(keys, entry.first); });
  });
}

template <class Schema>
bool has_placement_keys(const write& one) {
  return message<Schema>::from_bytes(*one.value).read([](auto spec) {
    for (auto entry : spec.getConfig())
      if (entry.getValue().size() > 0 && matches_key("placement. cluster.rebalance", view(entry.getKey()))) return true;
    return false;
  });
}

template <class Schema>
bool has_backup_keys(const write& one) {
  return one.value->find("backups.") != std::string::npos &&
         std::ranges::any_of(config_in(message<Schema>::from_bytes(*one.value)),
                             [](auto& entry) { return entry.first.starts_with("backups."); });
}

template <class Schema>
bool has_health_keys(const write& one) {
  return one.value->find("health.") != std::string::npos &&
         std::ranges::any_of(config_in(message<Schema>::from_bytes(*one.value)),
                             [](auto& entry) { return entry.first.starts_with("health."); });
}

bool has_sink_of_20(const write& one) {
  return message<schema::SinkSpec>::from_bytes(*one.value).read([](schema::SinkSpec::Reader sink) {
    auto secrets = to_map(sink.getSecrets());
    return has_word("mail chat otlp", view(sink.getType())) || secrets.contains("client.key") ||
           secrets.contains("secret");
  });
}

bool has_project_keys_of_21(const write& one) {
  constexpr std::string_view keys =
      "limits.events limits.networks.entries limits.networks.rules limits.operations limits.records* limits.streams "
      "restricted.backups. restricted.networks.acls restricted.networks.filtering restricted.networks.limits. "
      "restricted.networks.zones. security.";
  auto config = config_in(message<schema::ProjectSpec>::from_bytes(one.value.value()));
  return get(config, "restricted.containers.interception") == "full" ||
         std::ranges::any_of(config, [&](auto& entry) { return matches_key(keys, entry.first); });
}

bool has_instance_as_target(const write& one) {
  auto listener = parse_listener(one.where, one.value.value());
  return listener && std::ranges::any_of(listener->targets(), [](auto& target) { return !target.instance.empty(); });
}

bool has_job_keys_of_18(const write& one) {
  return std::ranges::any_of(config_in(message<schema::JobSpec>::from_bytes(*one.value)), [](auto& entry) {
    return matches_key("append_only claim drill. hooks. keep.within prune. reserve retries* timeout", entry.first);
  });
}

bool has_sink_of_16(const write& one) {
  return message<schema::SinkSpec>::from_bytes(*one.value).read([](schema::SinkSpec::Reader sink) {
    return has_word("loki syslog", view(sink.getType())) || to_map(sink.getConfig()).contains("changes");
  });
}

bool sets_any_key(const config_map& config, std::string_view patterns) {
  return std::ranges::any_of(config,
                             [&](auto& entry) { return !entry.second.empty() && matches_key(patterns, entry.first); });
}

template <class Schema>
bool has_application_keys(const write& one) {
  return sets_any_key(config_in(message<Schema>::from_bytes(one.value.value())),
                      "oci. image.oci. boot.autorestart. health.exec volatile.container.oci");
}

template <class Schema>
bool has_disks_of_22(const write& one) {
  auto devices = message<Schema>::from_bytes(one.value.value()).read([](auto s) { return to_map(s.getDevices()); });
  return std::ranges::any_of(devices, [](auto& entry) {
    const auto& disk = entry.second;
    return is_custom_disk(disk) && (!disk_source_of(disk).path.empty() || sets_any_key(disk, "initial. exclusive"));
  });
}

template <class Schema>
bool has_initial_owner(const write& one) {
  return sets_any_key(config_in(message<Schema>::from_bytes(one.value.value())), "initial. volume.initial.");
}

bool has_oci_digest(const write& one) {
  return message<schema::ImageSpec>::from_bytes(one.value.value()).read([](schema::ImageSpec::Reader image) {
    return sets_any_key(to_map(image.getProperties()), "oci.digest");
  });
}

std::string driver_in(const write& pool) {
  return message<schema::PoolSpec>::from_bytes(*pool.value).read([](auto p) { return text(p.getDriver()); });
}

constexpr cluster_feature cluster_features[] = {
    {8, "cluster.healing_threshold", table::config, [](auto& one) { return one.key == "cluster.healing_threshold"; }},
    {8, "dir.shared", table::pools,
     [](auto& one) { return config_in(message<schema::PoolSpec>::from_bytes(*one.value)).contains("dir.shared"); }},
    {8, "A lease", table::leases, [](auto&) { return true; }},
    {9, "This network configuration", table::networks, has_network_keys_of_9},
    {10, "The storage driver ceph", table::pools, [](auto& one) { return driver_in(one) == "ceph"; }},
    {11, "This storage driver", table::pools, [](auto& one) { return has_word("cephfs cephobject", driver_in(one)); }},
    {11, "features.storage.buckets", table::projects,
     [](auto& one) {
       return is_true(get(config_in(message<schema::ProjectSpec>::from_bytes(*one.value)), "features.storage.buckets"));
     }},
    {12, "OVN", table::networks, has_network_keys_of_12},
    {12, "OVN", table::ovn, [](auto&) { return true; }},
    {12, "OVN", table::config, [](auto& one) { return one.key.starts_with("network.ovn."); }},
    {12, "The role ovn-chassis", table::members,
     [](auto& one) { return member_record::from_bytes(*one.value).read([](auto m) { return m.getOvnChassis(); }); }},
    {13, "A cloud", table::cloud, [](auto&) { return true; }},
    {13, "cloud.replace_after", table::config, [](auto& one) { return one.key == "cloud.replace_after"; }},
    {13, "A placement rule", table::instances, has_placement_keys<schema::InstanceSpec>},
    {13, "A placement rule", table::profiles, has_placement_keys<schema::ProfileSpec>},
    {13, "This scheduler setting", table::config,
     [](auto& one) { return matches_key("cluster.overcommit. cluster.rebalance. cluster.failover_reserve", one.key); }},
    {14, "The network type sriov", table::networks,
     [](auto& one) {
       return message<schema::NetworkSpec>::from_bytes(*one.value).read([](auto n) { return n.getType() == "sriov"; });
     }},
    {14, "The config of a cluster group", table::member_groups,
     [](auto& one) { return !config_in(message<schema::MemberGroup>::from_bytes(*one.value)).empty(); }},
    {16, "This server key", table::config,
     [](auto& one) { return matches_key("acme. loki. metrics.history.", one.key); }},
    {16, "This type of sink", table::sinks, has_sink_of_16},
    {16, "A bearer identity", table::identities, [](auto& one) { return one.key.starts_with("bearer/"); }},
    {apply_format, "An apply", table::counters, [](auto& one) { return one.key.starts_with(applied_prefix); }},
    {17, "The trash", table::projects,
     [](auto& one) {
       auto config = config_in(message<schema::ProjectSpec>::from_bytes(*one.value));
       return config.contains("trash.mode") || config.contains("trash.expiry");
     }},
    {17, "security.protection.delete of a volume", table::custom_volumes,
     [](auto& one) {
       return config_in(message<schema::VolumeSpec>::from_bytes(*one.value)).contains("security.protection.delete");
     }},
    {18, "A key backups.*", table::instances, has_backup_keys<schema::InstanceSpec>},
    {18, "A key backups.*", table::profiles, has_backup_keys<schema::ProfileSpec>},
    {18, "A key backups.*", table::custom_volumes, has_backup_keys<schema::VolumeSpec>},
    {handover_format, "This server key", table::config,
     [](auto& one) {
       return matches_key("cloud.osd_memory cluster.evacuate_on_shutdown cluster.migration_bandwidth instances.",
                          one.key);
     }},
    {automation_format, "A key health.*", table::instances, has_health_keys<schema::InstanceSpec>},
    {automation_format, "A key health.*", table::profiles, has_health_keys<schema::ProfileSpec>},
    {automation_format, "This sink", table::sinks, has_sink_of_20},
    {tenancy_format, "This project key", table::projects, has_project_keys_of_21},
    {tenancy_format, "users.template", table::config, [](auto& one) { return one.key == "users.template"; }},
    {tenancy_format, "This server key", table::config, [](auto& one) { return one.key.starts_with("migration."); }},
    {tenancy_format, "security.isolated", table::networks,
     [](auto& one) {
       return config_in(message<schema::NetworkSpec>::from_bytes(*one.value)).contains("security.isolated");
     }},
    {application_format, "A key of application containers", table::instances,
     has_application_keys<schema::InstanceSpec>},
    {application_format, "A key of application containers", table::profiles, has_application_keys<schema::ProfileSpec>},
    {application_format, "An OCI image", table::images, has_oci_digest},
    {application_format, "A disk with VOLUME/PATH or initial.*", table::instances,
     has_disks_of_22<schema::InstanceSpec>},
    {application_format, "A disk with VOLUME/PATH or initial.*", table::profiles, has_disks_of_22<schema::ProfileSpec>},
    {application_format, "A key initial.*", table::custom_volumes, has_initial_owner<schema::VolumeSpec>},
    {application_format, "A key volume.initial.*", table::pools, has_initial_owner<schema::PoolSpec>},
    {9, "core.bgp_asn", table::config, [](auto& one) { return one.key == "core.bgp_asn"; }},
};

outcome<void> check_feature(const snapshot& records, const cluster_feature& feature) {
  std::string older;
  for (auto& one : all_members(records))
    if (one.record.read([](auto m) { return m.getFormat(); }) < feature.format)
      older += (older.empty() ? "" : ", ") + one.name;
  if (older.empty()) return {};
  return fail(fault::unsupported,
              std::string{feature.name} + " needs a newer release on all cluster members; upgrade " + older + " first");
}

} // namespace

bool all_members_have_format(const snapshot& records, uint32_t format) {
  return std::ranges::all_of(all_members(records), [&](auto& member) {
    return member.record.read([](auto m) { return m.getFormat(); }) >= format;
  });
}

outcome<void> check_known_to_all(const snapshot& records, const batch& what) {
  static const auto features = [] {
    std::vector<cluster_feature> out{std::begin(cluster_features), std::end(cluster_features)};
    for (auto& kind : resource_kinds())
      if (kind.since_format > 0)
        out.push_back({kind.since_format, kind.title, *table_named(kind.table), [](auto&) { return true; }});
    for (const auto* jobs : {"backup_jobs", "replication_jobs"})
      out.push_back({18, "This key of a job", *table_named(jobs), has_job_keys_of_18});
    for (auto where : {network_tables().forwards, network_tables().load_balancers})
      out.push_back({tenancy_format, "An instance as a target", where, has_instance_as_target});
    out.push_back({handover_format, "The scope of a placement group", *table_named("placement_groups"), [](auto& one) {
                     return config_in(message<schema::PlacementGroup>::from_bytes(*one.value)).contains("scope");
                   }});
    return out;
  }();
  for (auto& one : what.writes)
    for (auto& feature : features)
      if (one.where == feature.where && one.value && feature.is_used_by(one))
        if (auto known = check_feature(records, feature); !known) return known;
  return {};
}

} // namespace troupe
