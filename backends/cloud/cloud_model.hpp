#pragma once

#include "messages/config_map.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

// The structs of messages/cloud.capnp as values. That file describes the fields, which have the same names in JSON.
namespace troupe::cloud {

using names = std::vector<std::string>;

// ---- what a server has

struct component {
  std::string name, version = {}, problem = {};
};
struct host_disk {
  std::string path;
  names aliases = {};
  std::string identity = {};
  uint64_t size = 0;
  std::string contents = {}, problem = {};
  config_map properties = {};
};
struct host_interface {
  std::string name, kind = {};
  bool carrier = false;
  names addresses = {};
  std::string problem = {};
};
struct inventory {
  std::string name, version = {}, https_address = {}, join_refusal = {};
  names replaced = {};
  bool kernel_datapath = false;
  std::vector<component> components = {};
  std::vector<host_disk> disks = {};
  std::vector<host_interface> interfaces = {};
};

// ---- requests

struct disk_choice {
  std::string path;
  bool wipe = false, encrypt = false;
  std::string device_class = {};
};
struct disk_filter {
  std::string find;
  uint32_t find_min = 0, find_max = 0;
  bool wipe = false, encrypt = false;
  std::string device_class = {};
};
struct server_setup {
  std::string name, address = {}, uplink = {}, underlay = {};
  disk_choice local_disk = {};
  std::vector<disk_choice> ceph_disks = {};
};
struct ceph_setup {
  bool cephfs = false;
  std::string public_network = {}, internal_network = {};
};
struct network_setup {
  std::string type, vlan = {}, ipv4_gateway = {}, ipv4_range = {}, ipv6_gateway = {}, dns_servers = {};
};
struct cloud_setup {
  std::vector<server_setup> servers;
  std::vector<disk_filter> local_filters = {}, ceph_filters = {};
  ceph_setup ceph = {};
  network_setup network = {};
  bool skip_gateway_test = false;
};
struct change_request {
  std::string action;
  cloud_setup setup = {};
  std::vector<inventory> inventories = {};
  std::string member = {};
  std::vector<disk_choice> disks = {};
  bool force = false, skip_install = false;
  std::string replaces = {};
  bool keep_disks = false;
  std::string service = {}, pool = {}, device_class = {};
};

// ---- records

enum class disk_state : uint8_t { creating, active, draining, removed };
struct assigned_disk {
  std::string uuid, path = {}, identity = {};
  bool wipe = false;
  disk_state state = disk_state::creating;
  bool encrypt = false;
  std::string device_class = {};
};

enum class control_role : uint8_t { none, founding, joining, active, retiring };
enum class power_level : uint8_t { running, unmounted, drained, stopped };
struct assignment {
  uint32_t id = 0;
  std::string server = {}, service_name = {}, address = {}, ceph_address = {}, underlay = {}, uplink = {};
  assigned_disk local_disk = {};
  std::vector<assigned_disk> disks = {};
  control_role control = control_role::none;
  uint32_t control_serial = 0;
  power_level power = power_level::running;
  bool maintenance = false, leaving = false, released = false, was_member = false;
  std::string https_address = {};
  uint32_t installs = 0, control_restarts = 0, disk_restarts = 0, revision = 0;
  bool held = false, inherits = false, keeps_disks = false;
  std::string reboot_from = {};

  /// The IP address in `address`.
  std::string host() const {
    auto ip = address.substr(0, address.rfind(':'));
    return ip.starts_with('[') ? ip.substr(1, ip.size() - 2) : ip;
  }
};
using assignments = std::vector<assignment>;

struct osd_number {
  std::string uuid;
  int number = -1;
  std::string device = {}, serial = {}, problem = {}, smart = {};
  int wear = -1;
};
struct member_status {
  uint32_t revision = 0;
  std::string problem = {};
  bool is_fatal = false;
  std::vector<osd_number> osds = {};
  std::string chassis = {};
  config_map versions = {};
  uint32_t installs = 0;
  std::string install_problem = {};
  uint32_t control_restarts = 0, disk_restarts = 0;
  bool lacks_only_disks = false;
  config_map services = {};
  std::string boot_id = {}, database_server = {};
  uint64_t store_version = 0;
  uint32_t recoveries = 0;
};

/// The number is -1 if the disk has no OSD yet.
inline osd_number osd_of(const member_status& status, const assigned_disk& disk) {
  auto found = std::ranges::find(status.osds, disk.uuid, &osd_number::uuid);
  return found == status.osds.end() ? osd_number{disk.uuid} : *found;
}

/// The recorded path is that of the day when the disk was added. Only one by ID cannot lead to another disk by now.
inline std::string present_path(const member_status& status, const assigned_disk& disk) {
  auto device = osd_of(status, disk).device;
  return device.empty() || disk.path.starts_with("/dev/disk/by-id/") ? disk.path : device;
}

enum class cloud_state : uint8_t { creating, ready, stopped, undoing };
struct cloud_origin {
  bool was_clustered = false;
  config_map config = {};
  device_map devices = {};
  names created = {};
  std::string https_address = {};
};
struct cloud_spec {
  cloud_state state = cloud_state::creating;
  std::string id = {};
  cloud_setup setup = {};
  bool has_ceph = false, userspace = false;
  std::string local_driver = {};
  uint32_t serial = 0;
  std::string crush_type = "host"; // with `replicas`, Ceph's defaults
  uint32_t replicas = 3;
  config_map crush_domains = {};
  std::string host_bridge = {};
  assignments planned = {};
  cloud_origin origin = {};
  names stopped_instances = {};
  std::string healing_threshold = {};
  bool had_noout = false, upgrading = false, upgrade_sets_noout = false;
  std::string adding = {};
  uint32_t recoveries = 0;
  names lowered_pools = {};

  bool has_ovn() const { return setup.network.type == "ovn"; }
  bool has_cephfs() const { return has_ceph && setup.ceph.cephfs; }
  bool has_control() const { return has_ceph || has_ovn(); }
};

struct cloud_secrets {
  std::string monitor_key, admin_key, certificate, key;
};

struct job_record {
  std::string operation;
  change_request request = {};
  std::vector<uint32_t> members = {};
  names done = {};
  std::vector<assigned_disk> disks = {};
  bool is_lost = false;
  assignments planned = {};
};

/// All that one member needs to run its share.
struct share {
  std::string directory; // for the data of this cloud's services
  cloud_spec spec;
  cloud_secrets secrets;
  assignments members;
  assignment own;

  /// Of this term of the control role.
  std::string control_directory() const { return directory + "/control-" + std::to_string(own.control_serial); }
};

} // namespace troupe::cloud
