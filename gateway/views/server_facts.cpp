#include "gateway/views/server_facts.hpp"

#include "actors/config/oidc_settings.hpp"
#include "actors/records/members.hpp"
#include "backends/instance/vm_accelerators.hpp"
#include "backends/storage/storage_driver.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json.hpp"
#include "messages/server.capnp.h"

#include <cstdio>
#include <fstream>
#include <sys/utsname.h>
#include <unistd.h>

namespace troupe {
namespace {

// The LXD whose API this is, as its clients compare it: a plain number, since some take a suffix for a release before
// it.
constexpr std::string_view lxd_version = "5.0.2";

// Order and names as LXD's; a name is here only when all of its behaviour is.
constexpr std::string_view extensions[] = {
    "container_host_shutdown_timeout",
    "container_stop_priority",
    "container_last_used_at",
    "etag",
    "patch",
    "image_compression_algorithm",
    "usb_devices",
    "https_allowed_credentials",
    "directory_manipulation",
    "container_cpu_time",
    "network",
    "profile_usedby",
    "container_exec_recording",
    "certificate_update",
    "container_exec_signal_handling",
    "gpu_devices",
    "container_image_properties",
    "id_map",
    "storage",
    "container_push",
    "container_push_target",
    "migration_progress",
    "container_only_migration",
    "file_delete",
    "file_append",
    "network_dhcp_expiry",
    "unix_device_rename",
    "storage_btrfs_mount_options",
    "entity_description",
    "image_force_refresh",
    "id_map_base",
    "file_symlinks",
    "image_create_aliases",
    "container_edit_metadata",
    "container_snapshot_stateful_migration",
    "resources",
    "console",
    "restrict_devlxd",
    "devlxd_events",
    "kernel_limits",
    "proxy",
    "network_dhcp_gateway",
    "file_get_symlink",
    "network_leases",
    "storage_api_volume_rename",
    "operation_description",
    "event_lifecycle",
    "container_backup",
    "devlxd_images",
    "container_mount_propagation",
    "proxy_unix",
    "proxy_udp",
    "proxy_tcp_udp_multi_port_handling",
    "network_state",
    "storage_api_local_volume_handling",
    "proxy_unix_dac_properties",
    "container_protection_delete",
    "proxy_haproxy_protocol",
    "network_hwaddr",
    "proxy_nat",
    "container_full",
    "backup_compression",
    "projects",
    "usb_optional_vendorid",
    "container_protection_shift",
    "container_incremental_copy",
    "network_leases_location",
    "resources_cpu_socket",
    "snapshot_scheduling",
    "snapshot_schedule_aliases",
    "network_vlan",
    "network_vlan_physical",
    "container_copy_project",
    "container_backup_override_pool",
    "snapshot_expiry",
    "snapshot_expiry_creation",
    "resources_gpu",
    "resources_numa",
    "kernel_features",
    "id_map_current",
    "event_location",
    "container_nic_routes",
    "resources_v2",
    "container_exec_user_group_cwd",
    "container_syscall_intercept",
    "container_disk_shift",
    "backup_compression_algorithm",
    "images_expiry",
    "image_profiles",
    "instances",
    "image_types",
    "virtual-machines",
    "resources_disk_sata",
    "resources_disk_id",
    "container_nic_routed",
    "unix_hotplug_devices",
    "api_filtering",
    "instance_nic_network",
    "projects_networks",
    "backup_override_name",
    "firewall_driver",
    "projects_limits",
    "limits_hugepages",
    "container_nic_routed_gateway",
    "projects_restrictions",
    "trust_ca_certificates",
    "resources_usb_pci",
    "resources_cpu_threads_numa",
    "resources_cpu_core_die",
    "api_os",
    "resources_system",
    "images_push_relay",
    "container_nic_routed_host_address",
    "container_nic_routed_host_table",
    "container_nic_routed_limits",
    "container_syscall_intercept_mount",
    "container_nic_ipvlan",
    "container_nic_ipvlan_gateway",
    "container_nic_ipvlan_host_table",
    "container_nic_ipvlan_mode",
    "instance_nic_bridged_vlan",
    "tpm_device_type",
    "network_state_bond_bridge",
    "usedby_consistency",
    "network_type_macvlan",
    "network_type_physical",
    "resources_pci_iommu",
    "resources_network_usb",
    "resources_disk_address",
    "projects_limits_instances",
    "instance_bulk_state_change",
    "network_gvrp",
    "instance_snapshot_never",
    "storage_volume_state",
    "storage_api_volume_snapshots",
    "custom_volume_snapshot_expiry",
    "volume_snapshot_scheduling",
    "custom_block_volumes",
    "custom_volume_backup",
    "instance_pool_move",
    "certificate_project",
    "projects_images_auto_update",
    "images_default_architecture",
    "project_usage",
    "warnings",
    "server_instance_driver_operational",
    "server_supported_storage_drivers",
    "event_lifecycle_requestor_address",
    "network_counters_errors_dropped",
    "console_vga_type",
    "metrics",
    "image_source_project",
    "linux_sysctl",
    "certificate_self_renewal",
    "instance_all_projects",
    "instance_get_full",
    "event_project",
    "projects_compression",
    "projects_images_remote_cache_expiry",
    "projects_restricted_backups_and_snapshots",
    "storage_api_project",
    "metrics_cpu_seconds",
    "certificate_token",
    "metrics_authentication",
    "images_target_project",
    "clustering",
    "clustering_join",
    "clustering_server_address",
    "clustering_image_replication",
    "cluster_internal_copy",
    "clustering_roles",
    "clustering_architecture",
    "clustering_sizing",
    "clustering_edit_roles",
    "clustering_failure_domains",
    "clustering_description",
    "clustering_join_token",
    "clustering_update_cert",
    "clustering_evacuation",
    "clustering_evacuation_live",
    "clustering_evacuation_mode",
    "clustering_config",
    "clustering_groups",
    "cluster_join_token_expiry",
    "cluster_member_state",
    "cluster_healing",
    "database_leader",
    "projects_restricted_cluster_target",
    "cluster_migration_inconsistent_copy",
    "instance_file_head",
    "projects_networks_restricted_access",
    "remote_token_expiry",
    "storage_volumes_created_at",
    "container_syscall_intercept_sysinfo",
    "instance_ready_state",
    "storage_volumes_all_projects",
    "metrics_memory_oom_total",
    "instance_project_move",
    "storage_volume_project_move",
    "custom_volume_refresh",
    "storage_api_remote_volume_handling",
    "storage_api_remote_volume_snapshots",
    "storage_api_remote_volume_snapshot_copy",
    "cluster_internal_custom_volume_copy",
    "daemon_storage",
    "snapshot_disk_usage",
    "instance_snapshots_multi_volume",
    "cloud_init",
    "instance_allow_inconsistent_copy",
    "storage_volume_api_filtering",
    "disk_io_cache",
    "agent_nic_config",
    "metrics_instances_count",
    "resources_disk_mounted",
    "access_management",
    "device_usb_serial",
    "explicit_trust_token",
    "instances_rebuild",
    "import_instance_devices",
    "access_management_tls",
    "unix_device_hotplug_subsystem_device_option",
    "operations_get_query_all_projects",
    "network_allocations",
    "metadata_configuration",
    "operation_wait",
    "image_copy_profile",
    "oidc",
    "auth_user",
    "custom_volume_iso",
    "disk_io_bus",
    "security_csm",
    "oidc_groups_claim",
    "vm_disk_io_limits",
    "storage_volumes_all",
    "storage_driver_ceph",
    "storage_ceph_user_name",
    "storage_ceph_force_osd_reuse",
    "storage_ceph_features",
    "storage_ceph_osd_pool_size",
    "storage_cephfs",
    "storage_cephfs_fscache",
    "storage_cephfs_create_missing",
    "container_disk_ceph",
    "storage_buckets",
    "storage_buckets_create_credentials",
    "storage_buckets_all_projects",
    "ceph_data_pool_name",
    "ceph_rbd_du",
    "disk_io_bus_virtio_blk",
    "devlxd_images_vm",
    "vm_limits_cpu_pin_strategy",
    "shared_custom_block_volumes",
    "instance_create_start",
    "instance_protection_start",
    "entities_with_entitlements",
    "profiles_all_projects",
    "oidc_scopes",
    "images_all_projects",
    "override_snapshot_profiles_on_copy",
    "networks_all_projects",
    "network_firewall_filtering",
    "network_routes",
    "network_vxlan_interface",
    "network_nat_order",
    "network_vxlan_ttl",
    "network_nat_address",
    "network_dns_search",
    "network_acl",
    "network_bridge_acl",
    "network_acl_log",
    "network_acls_all_projects",
    "network_bgp",
    "network_bgp_holdtime",
    "network_forward",
    "network_load_balancer",
    "network_dns",
    "network_dns_nat",
    "network_dns_records",
    "projects_networks_zones",
    "network_zones_all_projects",
    "network_type_ovn",
    "projects_networks_restricted_uplinks",
    "network_ovn_external_subnets",
    "network_ovn_nat",
    "network_ovn_external_routes_remove",
    "network_physical_ovn_ingress_mode",
    "network_ovn_dhcp",
    "network_physical_routes_anycast",
    "network_ovn_acl",
    "network_ovn_acl_defaults",
    "network_ovn_nat_address",
    "network_peer",
    "network_state_ovn",
    "cluster_ovn_chassis",
    "instance_placement_groups",
    "ovn_nic_nesting",
    "network_ovn_l3only",
    "ovn_ssl_config",
    "network_allocate_external_ips",
    "network_ovn_uplink_vlan",
    "projects_limits_uplink_ips",
    "ovn_internal_load_balancer",
    "ovn_dhcp_ranges",
    "oidc_client_secret",
    "instance_boot_mode",
    "oidc_device_client_id",
    "projects_restricted_image_servers",  // of Incus
    "cluster_rebalance",                  // of Incus
    "network_address_set",                // of Incus
    "network_load_balancer_health_check", // of Incus
    "network_load_balancer_state",        // of Incus
    "instances_uefi_vars",
    "instance_generation_id",
    "network_type_sriov",
    "network_sriov",
    "migration_vm_live",
    "gpu_mdev",
    "gpu_sriov",
    "gpu_cdi",
    "pci_device_type",
    "troupe_move_rounds",
    "troupe_network_doctor",    // ours: see docs/how-to/firewalls.md
    "troupe_acl_decision",      // ours: see docs/how-to/network-acls.md
    "troupe_event_cursor",      // ours: see docs/reference/events.md
    "troupe_operation_history", // ours: see docs/reference/operations.md
    "troupe_sinks",             // ours: see docs/how-to/sinks.md
    "troupe_backup_jobs",       // ours: see docs/how-to/backup-jobs.md
    "troupe_replication_jobs",  // ours: see docs/how-to/replication.md
    "troupe_export_stream",     // ours: see docs/how-to/backups.md
    "troupe_exec_attach",       // ours: see docs/how-to/instances.md
    "troupe_figures",           // ours: see docs/reference/metrics.md
    "troupe_image_catalog",     // ours: see docs/how-to/images.md
    "troupe_portable_cursor",   // ours: see docs/reference/events.md
    "troupe_event_history",     // ours: see docs/reference/events.md
    "troupe_volume_url",        // ours: see docs/how-to/volumes.md
    "troupe_actors",            // ours: see docs/reference/actors.md
    "troupe_resource_kinds",    // ours: see docs/reference/resource-kinds.md
    "troupe_cloud",             // ours: see docs/how-to/cloud.md
    "troupe_browser_login",     // ours: see docs/how-to/authentication.md
};

std::string os_release(std::string_view key) {
  std::ifstream in{"/etc/os-release"};
  for (std::string line; std::getline(in, line);) {
    if (!line.starts_with(std::string{key} + "=")) continue;
    auto value = line.substr(key.size() + 1);
    std::erase(value, '"');
    return value;
  }
  return {};
}

bool kernel_at_least(int major, int minor) {
  utsname host{};
  uname(&host);
  int have_major = 0, have_minor = 0;
  return std::sscanf(host.release, "%d.%d", &have_major, &have_minor) == 2 &&
         std::pair{have_major, have_minor} >= std::pair{major, minor};
}

bool file_mentions(const char* file, std::string_view word) {
  std::ifstream in{file};
  for (std::string line; std::getline(in, line);)
    if (line.find(word) != line.npos) return true;
  return false;
}

config_map kernel_features() {
  auto yes_no = [](bool have) { return std::string{have ? "true" : "false"}; };
  bool listener = file_mentions("/proc/sys/kernel/seccomp/actions_avail", "user_notif");
  return {{"idmapped_mounts", yes_no(kernel_at_least(5, 12))},
          {"netnsid_getifaddrs", yes_no(kernel_at_least(4, 20))},
          {"seccomp_listener", yes_no(listener)},
          {"seccomp_listener_continue", yes_no(listener && kernel_at_least(5, 5))},
          {"shiftfs", yes_no(file_mentions("/proc/filesystems", "shiftfs"))},
          {"uevent_injection", yes_no(kernel_at_least(4, 18))},
          {"unpriv_fscaps", yes_no(kernel_at_least(4, 14))}};
}

void fill_environment(schema::Server::Environment::Builder env, const services& with, const announcement& announced) {
  env.setVmAccelerator(std::string{host_accelerator(with)});
  utsname host{};
  uname(&host);
  auto runnable = container_architectures(host.machine);
  auto architectures = env.initArchitectures(static_cast<unsigned>(runnable.size()));
  for (unsigned i = 0; i < architectures.size(); ++i) architectures.set(i, std::string{runnable[i]});
  fill(env.initAddresses(static_cast<unsigned>(announced.addresses.size())), announced.addresses);
  env.setCertificate(announced.certificate);
  env.setCertificateFingerprint(announced.fingerprint);
  auto machines = with.machines.version(); // empty: there is no QEMU on this host
  env.setDriver(machines.empty() ? "lxc" : "lxc | qemu");
  env.setDriverVersion(with.containers.version() + (machines.empty() ? "" : " | " + machines));
  env.setFirewall("nftables");
  env.setKernel(host.sysname);
  env.setKernelArchitecture(host.machine);
  env.setKernelVersion(host.release);
  auto kernel = kernel_features();
  fill(env.initKernelFeatures(static_cast<unsigned>(kernel.size())), kernel);
  env.setOsName(os_release("NAME"));
  env.setOsVersion(os_release("VERSION_ID"));
  env.setProject("default");
  env.setServer("troupe");
  env.setServerEventMode("full-mesh");
  env.setServerClustered(!announced.member.empty());
  env.setServerName(announced.member.empty() ? with.server_name : announced.member);
  env.setServerPid(getpid());
  env.setServerVersion(std::string{lxd_version});
  auto drivers = supported_storage_drivers();
  auto list = env.initStorageSupportedDrivers(static_cast<unsigned>(drivers.size()));
  std::string names, versions;
  for (unsigned i = 0; i < drivers.size(); ++i) {
    list[i].setName(drivers[i].first);
    list[i].setVersion(drivers[i].second);
    list[i].setRemote(traits_of(drivers[i].first).is_remote);
    names += (i ? " | " : "") + drivers[i].first;
    versions += (i ? " | " : "") + drivers[i].second;
  }
  env.setStorage(names);
  env.setStorageVersion(versions);
}

} // namespace

namespace {

// What both kinds of callers are told.
template <class Builder>
void fill_abilities(Builder server, const char* auth, bool oidc) {
  auto list = server.initApiExtensions(static_cast<unsigned>(std::size(extensions)));
  for (unsigned i = 0; i < std::size(extensions); ++i) list.set(i, std::string{extensions[i]});
  server.setApiStatus("stable");
  server.setApiVersion("1.0");
  server.setAuth(auth);
  auto methods = server.initAuthMethods(oidc ? 2 : 1);
  methods.set(0, "tls");
  if (oidc) methods.set(1, "oidc");
}

} // namespace

announcement announced_by(const tls_listeners& listeners, const snapshot& records) {
  auto now = listeners.present();
  bool oidc = oidc_settings_of(records).on();
  if (!now.identity) return {{}, {}, {}, oidc};
  return {reachable_at(now.https), now.identity->pem(), now.identity->own().fingerprint, oidc, own_name(records, {})};
}

std::string_view host_accelerator(const services& with) {
  const auto* vms = vm_accelerators::of(with.machines);
  return vms ? vms->host_accelerator() : std::string_view{};
}

std::string server_json(const services& with, const config_map& config, const announcement& announced) {
  return to_json(message<schema::Server>::make([&](schema::Server::Builder server) {
    fill_abilities(server, "trusted", announced.oidc);
    fill(server.initConfig(static_cast<unsigned>(config.size())), config);
    fill_environment(server.initEnvironment(), with, announced);
  }));
}

std::string untrusted_server_json(bool oidc) {
  return to_json(message<schema::ServerUntrusted>::make(
      [oidc](schema::ServerUntrusted::Builder server) { fill_abilities(server, "untrusted", oidc); }));
}

} // namespace troupe
