#include "backends/cloud/components.hpp"

#include "backends/cloud/ceph_services.hpp"
#include "backends/cloud/ovn_chassis.hpp"
#include "backends/cloud/service_files.hpp"
#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/ceph/cephfs_mounter.hpp"
#include "backends/storage/run_program.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <elf.h>
#include <netinet/in.h>
#include <sys/timex.h>

namespace troupe::cloud {
namespace {

struct needed_program {
  const char *program, *package;
};
constexpr needed_program ceph_programs[] = {
    {"ceph-mon", "ceph-mon"}, {"ceph-mgr", "ceph-mgr"}, {"ceph-osd", "ceph-osd"}, {"monmaptool", "ceph-base"}};
constexpr needed_program cephfs_programs[] = {{"ceph-mds", "ceph-mds"}};
constexpr needed_program ovn_programs[] = {
    {"ovn-northd", "ovn-central"}, {"ovn-controller", "ovn-host"}, {"ovs-vswitchd", "openvswitch-switch"}};

std::string missing_program(std::span<const needed_program> programs) {
  for (auto [program, package] : programs)
    if (!is_installed(program)) return std::string{"the package "} + package + " is not installed";
  return {};
}

std::string taken_port(std::initializer_list<uint16_t> ports) {
  for (auto port : ports) {
    unique_fd probe{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    int on = 1;
    ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    sockaddr_in any{AF_INET, htons(port), {}, {}};
    if (::bind(probe.get(), reinterpret_cast<sockaddr*>(&any), sizeof any) != 0 && errno == EADDRINUSE)
      return "another program listens on port " + std::to_string(port);
  }
  return {};
}

std::string ovn_release() { // "ovn-northd 23.03.1"
  auto printed = run_program({"ovn-northd", "--version"}).value_or("");
  auto words = split_nonempty(std::string_view{printed}.substr(0, printed.find('\n')), ' ');
  return words.size() > 1 ? std::string{words.back()} : "";
}

component ceph_component(bool runs_cloud) {
  component out{"ceph", ceph_release_of("ceph-mon"), missing_program(ceph_programs)};
  if (out.problem.empty() && !host_rbd_mapper().is_supported()) out.problem = "the kernel has no module rbd";
  if (out.problem.empty() && has_foreign_ceph_config())
    out.problem = "/etc/ceph/ceph.conf belongs to another Ceph cluster";
  if (out.problem.empty() && !runs_cloud) out.problem = taken_port({3300, 6789});
  return out;
}

component cephfs_component() {
  component out{"cephfs", {}, missing_program(cephfs_programs)};
  if (out.problem.empty() && !host_cephfs_mounter().is_supported()) out.problem = "the kernel has no module ceph";
  return out;
}

component ovn_component(bool runs_cloud) {
  component out{"ovn", ovn_release(), missing_program(ovn_programs)};
  if (out.problem.empty() && !runs_cloud) out.problem = chassis_obstacle();
  if (out.problem.empty() && !runs_cloud) out.problem = taken_port({6641, 6642, 6643, 6644});
  return out;
}

component encryption_component() {
  if (!is_installed("cryptsetup")) return {"encryption", {}, "the package cryptsetup-bin is not installed"};
  bool has_module = path_exists("/sys/module/dm_crypt") || run_program({"modprobe", "--dry-run", "dm_crypt"});
  return {"encryption", {}, has_module ? "" : "the kernel has no module dm_crypt"};
}

component clock_component() {
  timex state{};
  return {"clock", {}, ::adjtimex(&state) == TIME_ERROR ? "is not synchronized" : ""};
}

component driver_component(const char* name, const char* problem) {
  auto version = find_storage_driver(name)->version();
  return {name, version, version.empty() ? problem : ""};
}

bool has_interpreter(const std::string& program) {
  Elf64_Ehdr head{};
  if (program.size() < sizeof head) return true;
  program.copy(reinterpret_cast<char*>(&head), sizeof head);
  for (size_t i = 0; i < head.e_phnum; ++i) {
    Elf64_Phdr part{};
    if (auto at = head.e_phoff + i * head.e_phentsize; at < program.size())
      program.copy(reinterpret_cast<char*>(&part), sizeof part, at);
    if (part.p_type == PT_INTERP) return true;
  }
  return false;
}

} // namespace

std::vector<component> list_components(bool runs_cloud) {
  return {ceph_component(runs_cloud),
          cephfs_component(),
          encryption_component(),
          clock_component(),
          ovn_component(runs_cloud),
          driver_component("zfs", "ZFS is not installed"),
          driver_component("btrfs", "the package btrfs-progs is not installed"),
          {"busybox",
           {},
           has_interpreter(read_whole_file(busybox_path).value_or("")) ? "the package busybox-static is not installed"
                                                                       : ""}};
}

config_map installed_versions(const cloud_spec& spec) {
  config_map out;
  if (spec.has_ceph) out["ceph"] = ceph_release_of("ceph-mon");
  if (spec.has_ovn()) out["ovn"] = ovn_release();
  return out;
}

bool has_kernel_datapath() {
  return path_exists("/sys/module/openvswitch") || run_program({"modprobe", "--dry-run", "openvswitch"});
}

std::vector<names> upgrade_commands() {
  names install{"/usr/bin/apt-get", "install", "--only-upgrade", "--yes", "--option=Dpkg::Options::=--force-confold"};
  for (auto* package : {"troupe", "troupe-client", "troupe-cloud", "ceph-common", "ceph-mds", "ceph-mgr", "ceph-mon",
                        "ceph-osd", "openvswitch-switch", "ovn-central", "ovn-host"})
    if (run_program({"dpkg-query", "--show", "--showformat=${db:Status-Status}", package}) == "installed")
      install.emplace_back(package);
  return {{"/usr/bin/apt-get", "update"}, install};
}

} // namespace troupe::cloud
