#include "backends/cloud/ovn_chassis.hpp"

#include "backends/cloud/ovn_central.hpp"
#include "backends/cloud/service_files.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <chrono>
#include <net/if.h>

namespace troupe::cloud {
namespace {

const std::string vswitch_run = "/run/openvswitch", vswitch_socket = vswitch_run + "/db.sock";
const std::string vswitch_control = vswitch_run + "/troupe-vswitchd.ctl";
const std::string cloud_mark = "troupe-cloud"; // among the external IDs

outcome<std::string> vsctl(names arguments) {
  arguments.insert(arguments.begin(), {"ovs-vsctl", "--no-syslog", "--timeout=20", "--db=unix:" + vswitch_socket});
  auto result = run_program(std::move(arguments));
  return result ? result : fail(fault::unavailable, result.error().message);
}

outcome<std::string> external_id(const std::string& key) {
  auto value = TRY(vsctl({"--if-exists", "get", "Open_vSwitch", ".", "external_ids:" + key}));
  return std::string{trimmed(value, "\"")};
}

// Open vSwitch 3.1 counts no CPUs in the first ten seconds after a boot. A datapath that it opens then gets no upcall
// sockets, and forwards nothing until a restart. Its threads do not show this, because it starts handlers later.
outcome<void> restart_early_vswitchd() {
  constexpr std::chrono::seconds without_cpus{10};
  auto version = TRY(vsctl({"get", "Open_vSwitch", ".", "ovs_version"}));
  if (!version.starts_with("\"3.1.")) return {};
  auto started =
      TRY(run_program({"systemctl", "show", "--value", "--property=InactiveExitTimestampMonotonic", "ovs-vswitchd"}));
  if (std::chrono::microseconds{parse_number<int64_t>(started).value_or(0)} > without_cpus) return {};
  if (std::chrono::steady_clock::now().time_since_epoch() <= without_cpus)
    return fail(fault::unavailable, "Open vSwitch is starting");
  return run_program({"systemctl", "restart", "ovs-vswitchd"}).map([](auto&&) {});
}

} // namespace

bool has_chassis_units() { return path_exists("/run/systemd/system"); }

std::string chassis_obstacle() {
  auto remote = external_id("ovn-remote");
  if (!remote || !external_id(cloud_mark).value_or("").empty()) return {};
  if (!remote->empty()) return "Open vSwitch is connected to another OVN at " + *remote;
  return has_chassis_units() ? "" : "an Open vSwitch runs that neither systemd nor Troupe has started";
}

outcome<void> start_chassis_units() {
  TRY(run_program({"systemctl", "start", "openvswitch-switch", "ovn-host"}));
  return restart_early_vswitchd();
}

outcome<void> restart_controller_unit() {
  return has_chassis_units() ? run_program({"systemctl", "try-restart", "ovn-controller"}).map([](auto&&) {})
                             : outcome<void>{};
}

outcome<std::map<std::string, names>> prepare_chassis_programs(const share& of) {
  for (auto& path : names{vswitch_run, "/var/log/openvswitch", "/run/ovn", "/var/log/ovn"})
    TRY(ensure_directory(path, 0755));
  auto file = of.directory + "/vswitch.db";
  if (!path_exists(file)) {
    TRY(remove_path(file + ".draft"));
    TRY(run_program({"ovsdb-tool", "create", file + ".draft", "/usr/share/openvswitch/vswitch.ovsschema"}));
    TRY(publish(file + ".draft", file));
  }
  if (!of.spec.userspace && !path_exists("/sys/module/openvswitch")) TRY(run_program({"modprobe", "openvswitch"}));
  // By the PID file, no other process has the same command line.
  auto command = [&](const char* program, const std::string& log, const names& more) {
    names out{program, "-vconsole:off", "-vsyslog:off", "--log-file=/var/log/" + log + ".log",
              "--pidfile=" + of.directory + log.substr(log.find('/')) + ".pid"};
    out.insert(out.end(), more.begin(), more.end());
    return out;
  };
  auto remote = "unix:" + vswitch_socket;
  return std::map<std::string, names>{
      {"ovsdb-server", command("/usr/sbin/ovsdb-server", "openvswitch/ovsdb-server", {"--remote=p" + remote, file})},
      {"ovs-vswitchd",
       command("/usr/sbin/ovs-vswitchd", "openvswitch/ovs-vswitchd", {"--unixctl=" + vswitch_control, remote})},
      {"ovn-controller", command("/usr/bin/ovn-controller", "ovn/ovn-controller", {remote})}};
}

outcome<std::string> configure_chassis(const share& of, const std::string& tunnel_address) {
  auto keys = TRY(write_ovn_keys(of));
  TRY(vsctl({"--retry", "--no-wait", "init"}));
  auto name = TRY(external_id("system-id"));
  if (name.empty()) name = make_uuid_v4();
  auto datapath = of.spec.userspace ? "netdev" : "system";
  names command{"--no-wait", "set", "Open_vSwitch", "."};
  for (auto& [key, value] : config_map{{cloud_mark, of.spec.id},
                                       {"system-id", name},
                                       {"ovn-remote", servers_of(southbound_database, of.members)},
                                       {"ovn-encap-type", "geneve"},
                                       {"ovn-match-northd-version", of.spec.upgrading ? "true" : "false"},
                                       {"ovn-encap-ip", tunnel_address},
                                       {"ovn-bridge-datapath-type", datapath}})
    command.push_back("external_ids:" + key + "=\"" + value + '"');
  if (TRY(vsctl({"get-ssl"})).find(keys.key) == std::string::npos)
    TRY(vsctl({"--no-wait", "set-ssl", keys.key, keys.certificate, keys.certificate}));
  TRY(vsctl(command));
  return name;
}

outcome<void> add_tunnel_bridge(const std::string& bridge, const std::string& port) {
  // This datapath does not notice that a link was created again, as for a new address.
  auto index = std::to_string(::if_nametoindex(port.c_str()));
  if (auto known = TRY(vsctl({"--if-exists", "get", "Interface", port, "external_ids:troupe-link"}));
      trimmed(known, "\"") != index)
    TRY(vsctl({"--if-exists", "del-port", port}));
  TRY(vsctl({"--may-exist", "add-br", bridge, "--", "set", "Bridge", bridge, "datapath_type=netdev", "--",
             "--may-exist", "add-port", bridge, port, "--", "set", "Interface", port,
             "external_ids:troupe-link=" + index}));
  // In Open vSwitch 3.1, this datapath can keep the old actions of a cached flow with wildcards.
  auto target = has_chassis_units() ? "ovs-vswitchd" : vswitch_control;
  return run_program({"ovs-appctl", "--timeout=20", "--target=" + target, "upcall/disable-megaflows"}).map([](auto&&) {
  });
}

outcome<void> unconfigure_chassis(const std::string& tunnel_bridge) {
  if (external_id(cloud_mark).value_or("").empty()) return {};
  // This waits for ovs-vswitchd, without which the bridges' interfaces stay until the next boot.
  if (!has_chassis_units())
    static_cast<void>(vsctl({"--if-exists", "del-br", "br-int", "--", "--if-exists", "del-br", tunnel_bridge}));
  return vsctl({"--no-wait", "--if-exists", "del-br", tunnel_bridge, "--", "del-ssl", "--", "remove", "Open_vSwitch",
                ".", "external_ids", cloud_mark, "ovn-remote", "ovn-match-northd-version", "ovn-encap-type",
                "ovn-encap-ip", "ovn-bridge-datapath-type"})
      .map([](auto&&) {});
}

} // namespace troupe::cloud
