#include "actors/cloud/member_share.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cloud/upgrade_order.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/storage/pools.hpp"
#include "backends/cloud/ceph_services.hpp"
#include "backends/cloud/components.hpp"
#include "backends/cloud/host_disks.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "backends/cloud/ovn_chassis.hpp"
#include "backends/cloud/service_files.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "net/ovn/tunnel_underlay.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "runtime/base/text.hpp"
#include "runtime/process.hpp"

#include <filesystem>

namespace troupe::cloud {
namespace {

constexpr std::chrono::minutes osd_start_patience{3};

std::string osd_service(const assigned_disk& disk) { return "ceph-osd-" + disk.uuid; }
bool is_osd_service(const std::string& name) { return name.starts_with("ceph-osd-"); }
bool is_chassis_service(const std::string& name) { return has_word("ovn-controller ovs-vswitchd ovsdb-server", name); }
bool is_control_service(const std::string& name) { return !is_osd_service(name) && !is_chassis_service(name); }

outcome<void> create_directories(const cloud_host& host, const share& of) {
  for (auto& path : {host.with.dir.path + "/cloud", of.directory}) TRY(ensure_directory(path, 0711));
  return ensure_directory(host.processes.directory(), 0700);
}

// A kernel that has the file system mounted would wait for Ceph when the host shuts down.
outcome<void> unmount_cephfs(const services& with) {
  auto driver = driver_of_pool(with, cephfs_pool);
  return driver && (*driver)->traits().is_remote ? (*driver)->close() : outcome<void>{};
}

/// One run over the host's services. A part that fails stops no other.
class share_run {
public:
  share_run(cloud_host& host, share of)
      : host_{host}, of_{std::move(of)}, own_{of_.own}, status_{status_of(host.with.db.read(), own_.id)} {}

  outcome<void> apply() {
    for (auto& osd : status_.osds) osd.problem.clear();
    status_.services.clear();
    status_.boot_id = boot_id();
    note("host", own_.released ? release() : serve());
    if (host_.is_stopping) return {};
    status_.revision = own_.revision;
    status_.lacks_only_disks = result_ && !failed_disk_;
    note(failed_disk_);
    status_.problem = result_ ? "" : result_.error().message;
    status_.is_fatal = !result_ && result_.error().code == fault::invalid;
    note(is_current() ? report() : tl::unexpected{no_majority()});
    return result_;
  }

private:
  void note(const outcome<void>& done) {
    if (!done && (result_ || done.error().code == fault::invalid)) result_ = done;
  }

  void note(const char* service, const outcome<void>& done) {
    if (!done && (!status_.services.contains(service) || done.error().code == fault::invalid))
      status_.services[service] = done.error().message;
    note(done);
  }

  // Ceph has other copies of a disk that once worked, so no step waits for it.
  void note_disk(const assigned_disk& disk, const outcome<void>& done) {
    if (done || done.error().code == fault::busy || disk.state == disk_state::creating ||
        disk.state == disk_state::removed)
      return note("osd", done);
    auto osd = std::ranges::find(status_.osds, disk.uuid, &osd_number::uuid);
    if (osd == status_.osds.end()) osd = status_.osds.insert(osd, {disk.uuid});
    osd->problem = done.error().message;
    if (failed_disk_) failed_disk_ = done;
  }

  // Data is deleted only on records that are known to be current.
  bool is_current() const {
    auto now = host_.with.cluster->now();
    return now.current && now.leader != 0;
  }

  bool runs_control() const {
    return own_.control != control_role::none && !own_.maintenance && !own_.held && own_.power < power_level::stopped;
  }
  bool runs_osds() const { return !own_.maintenance && own_.power < power_level::drained; }
  bool runs_osd(const assigned_disk& disk) const { return runs_osds() && disk.state != disk_state::removed; }

  // A manager takes seconds of CPU time to start, so the standby ones wait until the cloud is complete.
  bool runs_manager() const {
    auto is_earlier = [&](auto& it) {
      return it.control != control_role::none && it.control_serial < own_.control_serial;
    };
    return of_.spec.state == cloud_state::ready || of_.spec.state == cloud_state::stopped ||
           std::ranges::none_of(of_.members, is_earlier);
  }

  bool is_unwanted(const std::string& name) const {
    if (is_chassis_service(name)) return false;
    if (is_osd_service(name))
      return std::ranges::none_of(own_.disks, [&](auto& disk) { return osd_service(disk) == name && runs_osd(disk); });
    return !runs_control() || (has_word("ceph-mds ceph-mgr", name) && !runs_osds());
  }

  outcome<void> serve() {
    TRY(create_directories(host_, of_));
    TRY(write_client_files(host_));
    if (own_.power != power_level::running) note("host", unmount_cephfs(host_.with));
    restart_if_asked();
    host_.processes.stop_if([&](auto& name) { return is_unwanted(name); });
    if (status_.revision != own_.revision) host_.processes.forget_crashes();
    if (!host_.versions || status_.revision != own_.revision) host_.versions = installed_versions(of_.spec);
    status_.versions = *host_.versions;
    status_.store_version = own_.held ? store_version() : 0;
    if (own_.held) return {}; // the rest needs the monitors
    if (is_current() && std::ranges::none_of(of_.members, &assignment::inherits)) note("host", remove_former_control());
    if (own_.maintenance && own_.reboot_from == boot_id() && is_current()) TRY(run_program({"systemctl", "reboot"}));
    start_services();
    if (own_.power != power_level::running) return {};
    if (runs_control()) check_control();
    if (runs_osds() && !own_.disks.empty()) note("osd", check_osds());
    return {};
  }

  void start_services() {
    if (runs_control()) note("host", start_control());
    if (of_.spec.has_ovn()) note("ovn-chassis", start_chassis());
    for (const auto& disk : own_.disks) note_disk(disk, host_.is_stopping ? outcome<void>{} : serve_disk(disk));
    if (!runs_control() || own_.control == control_role::retiring) return;
    if (runs_osds() && of_.spec.has_cephfs()) start_ceph_client("mds");
    if (runs_osds() && of_.spec.has_ceph && runs_manager()) start_ceph_client("mgr");
    if (of_.spec.has_ovn())
      note("ovn-northd", keep("ovn-northd", prepare_northd(of_), [&] { return check_schemas_upgraded(host_, of_); }));
  }

  // ovn-controller refuses databases whose log is shorter than the last one that it has seen, as after a recovery.
  void restart_if_asked() {
    bool control = std::exchange(status_.control_restarts, own_.control_restarts) != own_.control_restarts;
    bool others = std::exchange(status_.disk_restarts, own_.disk_restarts) != own_.disk_restarts;
    bool is_recovered = std::exchange(status_.recoveries, of_.spec.recoveries) != of_.spec.recoveries;
    if (is_recovered) host_.ceph.disconnect();
    host_.processes.stop_if([&](auto& name) {
      return is_control_service(name) ? control : others || (is_recovered && name == "ovn-controller");
    });
    if (of_.spec.has_ovn() && (others || is_recovered)) note("ovn-chassis", restart_controller_unit());
  }

  uint64_t store_version() {
    auto lacks = [&](const char* name) {
      return newest_control_data(of_.directory, own_.control_serial, name).empty();
    };
    if (of_.spec.has_ovn() && (lacks("nb.db") || lacks("sb.db"))) return 0;
    auto version = of_.spec.has_ceph ? monitor_store_version(of_) : 1;
    note("mon", version.map([](uint64_t) {}));
    return version.value_or(0);
  }

  outcome<void> remove_former_control() {
    std::error_code none;
    for (auto& entry : std::filesystem::directory_iterator{of_.directory, none})
      if (entry.path().filename().string().starts_with("control-") &&
          (own_.control == control_role::none || entry.path() != of_.control_directory()))
        TRY(remove_path(entry.path()));
    return {};
  }

  outcome<void> keep(const std::string& name, const outcome<names>& command,
                     const std::function<outcome<void>()>& before_start = {}) {
    if (host_.is_stopping) return {};
    return command.and_then([&](const names& words) { return host_.processes.keep(name, words, before_start); });
  }

  // The servers of a retiring member exit when they have been removed.
  outcome<void> start_control() {
    TRY(ensure_directory(of_.control_directory(), 0711));
    auto started = [&](const char* service, const outcome<void>& done) {
      if (own_.control != control_role::retiring) note(service, done);
    };
    if (of_.spec.has_ceph) started("mon", keep("ceph-mon", prepare_monitor(of_)));
    if (!of_.spec.has_ovn()) return {};
    for (const auto& database : ovn_databases)
      started("ovn-central", keep("ovn-" + std::string{database.word}, prepare_database(of_, database)));
    return {};
  }

  outcome<void> start_chassis() {
    using programs = std::map<std::string, names>;
    auto own = has_chassis_units() ? TRY(start_chassis_units().map([] { return programs{}; }))
                                   : TRY(prepare_chassis_programs(of_));
    auto start = [&](const char* name) { return own.contains(name) ? keep(name, own.at(name)) : outcome<void>{}; };
    TRY(start("ovsdb-server"));
    TRY(start("ovs-vswitchd"));
    status_.chassis = TRY(configure_chassis(of_, of_.spec.userspace ? underlay_address(own_.id) : own_.underlay));
    TRY(start("ovn-controller")); // it crashes on an empty database
    if (!of_.spec.userspace) return {};
    names peers;
    for (auto& member : of_.members)
      if (member.id != own_.id) peers.push_back(member.underlay);
    TRY(apply_underlay_port(own_.underlay, peers));
    TRY(add_tunnel_bridge(underlay_bridge, underlay_port));
    return address_underlay_bridge(own_.id);
  }

  outcome<void> serve_disk(const assigned_disk& disk) {
    auto forget = [&] { std::erase_if(status_.osds, [&](auto& osd) { return osd.uuid == disk.uuid; }); };
    if (disk.state == disk_state::removed) return is_current() ? destroy_osd(of_, disk).map(forget) : outcome<void>{};
    if (!runs_osd(disk)) return {};
    if (disk.state == disk_state::creating && !is_current()) return tl::unexpected{no_majority()};
    auto osd = TRY(prepare_osd(of_, host_.ceph, disk));
    auto shown = std::ranges::find(status_.osds, disk.uuid, &osd_number::uuid);
    if (shown == status_.osds.end()) shown = status_.osds.insert(shown, {disk.uuid, osd.number});
    shown->number = osd.number;
    if (auto smart = host_.smart.find(disk.uuid); smart != host_.smart.end()) {
      shown->smart = smart->second.verdict;
      shown->wear = smart->second.wear;
    }
    if (host_.processes.uptime(osd_service(disk)) < osd_start_patience ||
        !is_reported_) { // a read of a hung disk would block
      auto device = device_of(of_, disk);
      if (!device.empty() && device != shown->device) shown->serial = serial_of(device);
      shown->device = device;
    }
    return keep(osd_service(disk), osd.command,
                [&] { return grant_osd_disk(of_, disk).and_then([&] { return may_start_ceph(); }); });
  }

  outcome<void> may_start_ceph() {
    if (!ceph_may_start_) ceph_may_start_ = check_monitors_upgraded(host_, of_);
    return *ceph_may_start_;
  }

  void start_ceph_client(const char* kind) {
    note(kind, keep(std::string{"ceph-"} + kind, prepare_keyed_daemon(of_, host_.ceph, kind),
                    [&] { return may_start_ceph(); }));
  }

  void check_control() {
    if (own_.control == control_role::retiring) return;
    if (of_.spec.has_ovn())
      note("ovn-central",
           check_databases_joined().and_then(database_server_version).map([&](const std::string& version) {
             status_.database_server = version;
           }));
    if (of_.spec.has_ceph) note("mon", host_.ceph.check_in_quorum(own_.service_name));
    is_control_up_ = !status_.services.contains("ovn-central") && !status_.services.contains("mon");
  }

  outcome<void> check_osds() {
    auto known = TRY(host_.ceph.osds());
    for (auto& osd : status_.osds)
      if (osd.number < 0) osd.number = known[osd.uuid].number;
    for (const auto& disk : own_.disks) {
      auto uptime = host_.processes.uptime(osd_service(disk));
      if (known[disk.uuid].is_up) {
        disks_up_.insert(disk.uuid);
        if (uptime.count() > 0) host_.processes.note_serving(osd_service(disk));
      } else if (runs_osd(disk) && osd_of(status_, disk).problem.empty()) {
        outcome<void> down = fail(fault::unavailable, "The OSD on " + present_path(status_, disk) + " is not up");
        uptime > osd_start_patience ? note_disk(disk, down) : note("osd", down);
      }
    }
    return {};
  }

  outcome<void> release() {
    if (!is_current()) return tl::unexpected{no_majority()};
    TRY(unmount_cephfs(host_.with));
    {
      std::lock_guard lock{host_.config_mutex};
      TRY(clear_services(host_.processes, host_.with.dir));
    }
    host_.ceph.disconnect();
    for (auto& disk : own_.disks) TRY(destroy_osd(of_, disk));
    auto& local = own_.local_disk;
    if (of_.spec.state == cloud_state::undoing && local.state == disk_state::active) {
      auto erased = erase_pool_disk(local, local_pool);
      if (!erased && erased.error().code != fault::precondition) return erased;
      if (!erased) log().warn("{}, and is not erased", erased.error().message);
    }
    status_.osds.clear();
    TRY(remove_path(of_.directory));
    ::rmdir((host_.with.dir.path + "/cloud").c_str()); // unless it has the data of a former cloud
    return {};
  }

  /// The assignment with what has come up marked as active; nullopt if that changes nothing.
  std::optional<assignment> promoted(assignment member) const {
    bool changes = is_control_up_ && member.revision == own_.revision &&
                   (member.control == control_role::founding || member.control == control_role::joining);
    if (changes) member.control = control_role::active;
    if (changes) member.inherits = false;
    for (auto& disk : member.disks)
      if (disk.state == disk_state::creating && disks_up_.contains(disk.uuid)) {
        disk.state = disk_state::active;
        changes = true;
      }
    return changes ? std::optional{member} : std::nullopt;
  }

  outcome<void> report() {
    return commit_planned_and_wait(host_.with, [&](const snapshot& records) -> outcome<batch> {
      auto member = find_assignment(records, own_.id);
      if (!member) return batch{};
      auto stored = status_of(records, own_.id);
      status_.installs = stored.installs;
      status_.install_problem = stored.install_problem;
      batch out{{unchanged(records, table::cloud, assignment_key(own_.id)),
                 unchanged(records, table::cloud, status_key(own_.id))}};
      if (auto next = put_status(own_.id, status_); next.value != out.conditions.back().value)
        out.writes.push_back(next);
      if (auto next = promoted(*member)) out.writes.push_back(put_record(*next));
      return out;
    });
  }

  cloud_host& host_;
  const share of_;
  const assignment& own_;
  member_status status_;
  outcome<void> result_, failed_disk_;
  const bool is_reported_ = status_.boot_id == boot_id();
  std::optional<outcome<void>> ceph_may_start_;
  bool is_control_up_ = false;
  std::set<std::string> disks_up_;
};

} // namespace

outcome<void> apply_share(cloud_host& host) {
  std::lock_guard lock{host.share_mutex};
  if (host.is_stopping) return {};
  auto of = own_share(host.with.db.read(), host.with.dir);
  if (of) return of->own.id == 0 ? write_client_files(host) : share_run{host, std::move(*of)}.apply();
  host.versions.reset();
  host.ceph.disconnect();
  std::lock_guard config{host.config_mutex};
  return clear_services(host.processes, host.with.dir);
}

outcome<void> write_client_files(cloud_host& host) {
  std::lock_guard lock{host.config_mutex};
  auto of = own_share(host.with.db.read(), host.with.dir);
  if (!of || !of->spec.has_ceph || of->members.empty() || of->own.released) return {};
  TRY(create_directories(host, *of));
  return write_ceph_config(*of, of->own.power == power_level::running);
}

void stop_services_with_host(cloud_host& host) {
  host.is_stopping = true;
  std::lock_guard lock{host.share_mutex};
  if (!path_exists(host.processes.directory())) return;
  if (auto done = unmount_cephfs(host.with); !done) log().warn("{}", done.error().message);
  host.processes.stop_if([](auto&) { return true; });
}

// The OVN actor removes its own rows from an Open vSwitch that goes on running.
outcome<void> clear_services(service_set& processes, const state_dir& dir) {
  if (!path_exists(processes.directory())) return {};
  processes.stop_if([](auto& name) { return name != "ovs-vswitchd" && name != "ovsdb-server"; });
  if (!has_chassis_units() && !clear_vswitch({dir.id, dir.ovn_links()})) // the rows go with its database
    TRY(remove_path(dir.ovn_links()));
  TRY(unconfigure_chassis(underlay_bridge));
  processes.stop_if([](auto&) { return true; });
  TRY(remove_underlay_port());
  TRY(remove_ceph_config());
  TRY(remove_path(processes.directory()));
  std::error_code none;
  for (auto& entry : std::filesystem::directory_iterator{dir.path + "/cloud", none}) ::rmdir(entry.path().c_str());
  ::rmdir((dir.path + "/cloud").c_str()); // both only if they hold no data
  return {};
}

} // namespace troupe::cloud
