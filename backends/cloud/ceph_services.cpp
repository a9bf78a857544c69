#include "backends/cloud/ceph_services.hpp"

#include "backends/cloud/disk_encryption.hpp"
#include "backends/cloud/host_disks.hpp"
#include "backends/cloud/service_files.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <cstring>
#include <pwd.h>

namespace troupe::cloud {
namespace {

const std::string ceph_config = "/etc/ceph/ceph.conf", admin_keyring = "/etc/ceph/ceph.client.admin.keyring";
constexpr std::string_view own_config_mark = "# Written by Troupe for its cloud. Use `ceph config set` for changes.\n";

// A map change waits for the proposal interval, and the creation of a cloud makes dozens in a row.
// The manager imports every module that is not listed as disabled, which takes seconds and memory.
constexpr std::string_view fixed_settings = "auth_allow_insecure_global_id_reclaim = false\n"
                                            "mon_allow_pool_size_one = true\n"
                                            "[mon]\n"
                                            "paxos_propose_interval = 0.1\n"
                                            "mgr_initial_modules = iostat\n"
                                            "[mgr]\n"
                                            "mgr_disabled_modules = influx, insights, localpool, mirroring, nfs, "
                                            "osd_perf_query, osd_support, restful, selftest, telegraf, "
                                            "test_orchestrator, zabbix\n";

outcome<file_owner> ceph_user() {
  passwd entry{}, *found = nullptr;
  char texts[4096];
  ::getpwnam_r("ceph", &entry, texts, sizeof texts, &found);
  if (!found) return fail(fault::unsupported, "There is no user ceph; install the package troupe-cloud");
  return file_owner{entry.pw_uid, entry.pw_gid};
}

std::string monitor_addresses(const assignment& member) {
  auto ip = bracketed(member.ceph_address);
  return "[v2:" + ip + ":3300,v1:" + ip + ":6789]";
}

bool has_voted(const assignment& member) {
  return member.control != control_role::none && member.control != control_role::joining;
}

std::string config_text(const share& of) {
  names monitors;
  for (auto& member : of.members)
    if (has_voted(member)) monitors.push_back(monitor_addresses(member));
  auto out =
      std::string{own_config_mark} + "[global]\nfsid = " + of.spec.id + "\nmon_host = " + joined(monitors, ",") + '\n';
  if (auto& subnet = of.spec.setup.ceph.internal_network; !subnet.empty()) out += "cluster_network = " + subnet + '\n';
  if (!of.members.empty() && of.members.front().ceph_address.find(':') != std::string::npos)
    out += "ms_bind_ipv4 = false\nms_bind_ipv6 = true\n";
  return out + std::string{fixed_settings};
}

std::string admin_entry(const share& of) { return "[client.admin]\nkey = " + of.secrets.admin_key + '\n'; }

/// `kind`: mon, mgr, mds or osd.
names daemon_command(const share& of, const std::string& kind, const std::string& id, const std::string& data,
                     const names& more) {
  names out{"/usr/bin/ceph-" + kind, "--id=" + id,      "--" + kind + "-data=" + data,
            "--setuser=ceph",        "--setgroup=ceph", "--public-addr=" + bracketed(of.own.ceph_address)};
  out.insert(out.end(), more.begin(), more.end());
  return out;
}

std::string control_directory(const share& of, const std::string& kind) { return of.control_directory() + '/' + kind; }

std::string osd_directory(const share& of, const assigned_disk& disk) { return of.directory + "/osd-" + disk.uuid; }

/// Creates the directories that all daemons use.
outcome<file_owner> prepare_ceph_user() {
  auto user = TRY(ceph_user());
  for (auto* path : {"/run/ceph", "/var/log/ceph"}) TRY(ensure_directory(path, 0770, user));
  return user;
}

// A monitor that is not in its first map cannot vote before it has the data of the others.
outcome<void> create_monitor(const share& of, const std::string& data, file_owner user) {
  auto lock = TRY(try_lock(data + ".lock"));
  auto draft = data + ".draft", map = data + ".map", keyring = data + ".keyring";
  for (auto& path : {draft, map}) TRY(remove_path(path));
  bool is_founder = of.own.control == control_role::founding;
  names command{"monmaptool", "--create", "--fsid", of.spec.id, map};
  for (auto& member : of.members)
    if (has_voted(member) && (is_founder || member.id != of.own.id))
      command.insert(command.end(), {"--addv", member.service_name, monitor_addresses(member)});
  if (std::ranges::count(command, "--addv") == 0)
    return fail(fault::invalid, "The data of the only Ceph monitor is missing from " + data);
  TRY(run_program(command, {lock.get()}));
  if (::chown(map.c_str(), user.user, user.group) != 0) return fail_errno(errno, "Cannot change the owner of " + map);
  auto keys = "[mon.]\nkey = " + of.secrets.monitor_key + "\ncaps mon = \"allow *\"\n" + admin_entry(of);
  for (std::string kind : {"mon", "mgr", "osd", "mds"}) keys += "caps " + kind + " = \"allow *\"\n";
  TRY(ensure_file(keyring, keys, 0600, user));
  TRY(ensure_directory(draft, 0700, user));
  TRY(run_program(
      daemon_command(of, "mon", of.own.service_name, draft, {"--mkfs", "--monmap=" + map, "--keyring=" + keyring}),
      {lock.get()}));
  for (auto& path : {map, keyring}) TRY(remove_path(path));
  return publish(draft, data);
}

// Ceph's procedure for monitors without a quorum, on a copy of the store.
outcome<void> inherit_monitor(const share& of, const std::string& data) {
  auto lock = TRY(try_lock(data + ".lock"));
  auto draft = data + ".draft", map = draft + "/monmap";
  auto run = [&](const names& command) { return run_program(command, {lock.get()}); };
  TRY(remove_path(draft));
  TRY(run({"cp", "--archive", newest_control_data(of.directory, of.own.control_serial, "mon"), draft}));
  TRY(run(daemon_command(of, "mon", of.own.service_name, draft, {"--extract-monmap=" + map})));
  auto listed = TRY(run({"monmaptool", "--print", map}));
  for (auto line : split(listed, '\n')) // "0: [v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0] mon.m1-1"
    if (auto words = split(line, ' '); words.size() > 2 && words[2].starts_with("mon."))
      TRY(run({"monmaptool", "--rm", std::string{trimmed(words[2].substr(4), ";")}, map}));
  TRY(run({"monmaptool", "--addv", of.own.service_name, monitor_addresses(of.own), map}));
  TRY(run(daemon_command(of, "mon", of.own.service_name, draft, {"--inject-monmap=" + map})));
  TRY(remove_path(map));
  return publish(draft, data);
}

outcome<void> link_osd_disk(const std::string& data, const std::string& device) {
  auto link = data + "/block";
  char now[256] = {};
  if (::readlink(link.c_str(), now, sizeof now - 1) > 0 && device == now) return {};
  ::unlink(link.c_str());
  if (::symlink(device.c_str(), link.c_str()) != 0) return fail_errno(errno, "Cannot create " + link);
  return {};
}

outcome<void> give_device(const std::string& device, file_owner user) {
  if (::chown(device.c_str(), user.user, static_cast<gid_t>(-1)) == 0) return {};
  return fail_errno(errno, "Cannot change the owner of " + device);
}

// The marker tells that the disk was blank or has been wiped. An interrupted run may have written to it since, but no
// signature other than its label.
bool is_own_disk(const share& of, const assigned_disk& disk, const disk_labels& found) {
  auto data = osd_directory(of, disk);
  return found.osd == disk.uuid || (found.identity == disk.identity && found.osd.empty() && found.signatures.empty() &&
                                    path_exists(data + ".claimed") && !path_exists(data));
}

outcome<std::string> blank_device(const share& of, const assigned_disk& disk,
                                  const std::map<std::string, osd_facts>& osds) {
  auto marker = osd_directory(of, disk) + ".claimed", device = device_of(of, disk);
  if (device.empty()) device = disk.path;
  auto erased = erase_disk(device, [&](const disk_labels& found) -> outcome<void> {
    auto refuse = [&](const std::string& why) { return fail(fault::precondition, "The disk " + device + why); };
    if (is_own_disk(of, disk, found)) return {};
    if (found.identity != disk.identity) return refuse(" is no longer the one that was chosen");
    if (osds.contains(found.osd))
      return refuse(" is osd." + std::to_string(osds.at(found.osd).number) + " of this cloud");
    if (found.contents.empty() || (disk.wipe && !path_exists(marker))) return {};
    return refuse(" holds data (" + found.contents + "), and is not named for wiping");
  });
  if (!erased && erased.error().code == fault::precondition) erased.error().code = fault::invalid;
  TRY(erased);
  TRY(ensure_file(marker, "", 0600));
  return device;
}

// Both Ceph and our records must say that the OSD has never run before its disk is formatted.
outcome<void> create_osd_directory(const share& of, ceph_admin& ceph, const assigned_disk& disk, file_owner user) {
  auto data = osd_directory(of, disk), draft = data + ".draft";
  auto lock = TRY(try_lock(data + ".lock"));
  auto osds = TRY(ceph.osds());
  auto known = osds[disk.uuid];
  bool is_new = disk.state == disk_state::creating && !known.has_been_up;
  if (is_new) TRY(lock_disk(disk));
  auto device = is_new ? TRY(blank_device(of, disk, osds)) : device_of(of, disk);
  if (device.empty()) return fail(fault::not_found, "The Ceph disk " + disk.path + " is missing");
  if (!is_new && known.number < 0) return fail(fault::invalid, "Ceph no longer knows the OSD on " + device);
  auto id = std::to_string(known.number < 0 ? TRY(ceph.register_osd(disk.uuid)) : known.number);
  auto keyring =
      TRY(ceph.keyring_of("osd." + id, {"mon", "allow profile osd", "mgr", "allow profile osd", "osd", "allow *"}));
  TRY(remove_path(draft));
  TRY(ensure_directory(draft, 0700, user));
  if (is_new && disk.encrypt) TRY(encrypt_disk(of, disk, device, lock.get()));
  device = TRY(unlock_disk(of, disk, device));
  TRY(link_osd_disk(draft, device));
  TRY(give_device(device, user));
  if (is_new) {
    TRY(run_program(daemon_command(of, "osd", id, draft, {"--mkfs", "--no-mon-config", "--osd-uuid=" + disk.uuid}),
                    {lock.get()}));
  } else {
    TRY(run_program({"ceph-bluestore-tool", "prime-osd-dir", "--dev", device, "--path", draft}, {lock.get()}));
    TRY(run_program({"chown", "--recursive", "--no-dereference", "ceph:ceph", draft}));
  }
  TRY(ensure_file(draft + "/keyring", keyring, 0600, user));
  if (!disk.device_class.empty()) TRY(ensure_file(draft + "/crush_device_class", disk.device_class, 0600, user));
  TRY(remove_path(draft + "/block"));
  return publish(draft, data);
}

} // namespace

std::string device_of(const share& of, const assigned_disk& disk) {
  return find_osd_device(disk.uuid, {disk.encrypt ? "" : osd_directory(of, disk) + "/block", disk.path});
}

std::string make_ceph_key() {
  constexpr char header[] = {1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 16, 0}; // AES, no time of creation, 16 bytes
  return to_base64(std::string{header, sizeof header} + random_bytes(16));
}

bool has_foreign_ceph_config() {
  auto text = read_whole_file(ceph_config);
  return text ? !text->starts_with(own_config_mark) : path_exists(admin_keyring);
}

outcome<void> write_ceph_config(const share& of, bool with_key) {
  if (has_foreign_ceph_config()) return fail(fault::invalid, ceph_config + " belongs to another Ceph cluster");
  TRY(ensure_directory("/etc/ceph", 0755));
  TRY(ensure_file(ceph_config, config_text(of), 0644));
  return with_key ? ensure_file(admin_keyring, admin_entry(of), 0600) : remove_path(admin_keyring);
}

outcome<void> remove_ceph_config() {
  if (has_foreign_ceph_config()) return {};
  TRY(remove_path(admin_keyring));
  return remove_path(ceph_config);
}

outcome<names> prepare_monitor(const share& of) {
  auto user = TRY(prepare_ceph_user());
  auto data = control_directory(of, "mon");
  if (!path_exists(data)) TRY(of.own.inherits ? inherit_monitor(of, data) : create_monitor(of, data, user));
  return daemon_command(of, "mon", of.own.service_name, data, {"--foreground"});
}

// Opening the store creates files in it, which must be the monitor's.
outcome<uint64_t> monitor_store_version(const share& of) {
  auto data = newest_control_data(of.directory, of.own.control_serial, "mon"), file = data + "/last_committed";
  if (data.empty()) return 0;
  TRY(run_program({"setpriv", "--reuid=ceph", "--regid=ceph", "--clear-groups", "/usr/bin/ceph-kvstore-tool", "rocksdb",
                   data + "/store.db", "get", "paxos", "last_committed", "out", file}));
  auto bytes = TRY(read_whole_file(file));
  TRY(remove_path(file));
  uint64_t version = 0;
  if (bytes.size() != sizeof version) return fail(fault::corrupt, "The monitor's store in " + data + " has no version");
  std::memcpy(&version, bytes.data(), sizeof version);
  return le64toh(version);
}

outcome<names> prepare_keyed_daemon(const share& of, ceph_admin& ceph, const std::string& kind) {
  static const std::map<std::string, names> capabilities{
      {"mgr", {"mon", "allow profile mgr", "osd", "allow *", "mds", "allow *"}},
      {"mds", {"mon", "allow profile mds", "mgr", "allow profile mds", "osd", "allow rwx", "mds", "allow *"}}};
  auto user = TRY(prepare_ceph_user());
  auto data = control_directory(of, kind);
  TRY(ensure_directory(data, 0700, user));
  if (!path_exists(data + "/keyring")) {
    auto keyring = TRY(ceph.keyring_of(kind + '.' + of.own.service_name, capabilities.at(kind)));
    TRY(ensure_file(data + "/keyring", keyring, 0600, user));
  }
  return daemon_command(of, kind, of.own.service_name, data, {"--foreground"});
}

outcome<prepared_osd> prepare_osd(const share& of, ceph_admin& ceph, const assigned_disk& disk) {
  auto user = TRY(prepare_ceph_user());
  auto data = osd_directory(of, disk);
  if (!path_exists(data)) TRY(create_osd_directory(of, ceph, disk, user));
  auto number = parse_number<int>(trimmed(TRY(read_whole_file(data + "/whoami"))));
  if (!number) return fail(fault::corrupt, "The file " + data + "/whoami holds no number");
  return prepared_osd{*number,
                      daemon_command(of, "osd", std::to_string(*number), data,
                                     {"--foreground", "--crush-location=root=default host=" + of.own.service_name})};
}

// Kernel names change between boots, so the disk is found by its label.
outcome<void> grant_osd_disk(const share& of, const assigned_disk& disk) {
  auto device = device_of(of, disk);
  if (device.empty()) return fail(fault::not_found, "The Ceph disk " + disk.path + " is missing");
  device = TRY(unlock_disk(of, disk, device));
  TRY(link_osd_disk(osd_directory(of, disk), device));
  return give_device(device, TRY(ceph_user()));
}

outcome<void> destroy_osd(const share& of, const assigned_disk& disk) {
  auto data = osd_directory(of, disk);
  if (!path_exists(data + ".lock")) return {};
  auto lock = TRY(try_lock(data + ".lock"));
  TRY(lock_disk(disk));
  auto device = device_of(of, disk);
  if (device.empty() && !path_exists(data)) device = disk.path;
  auto erased = erase_disk(device, [&](const disk_labels& found) {
    return is_own_disk(of, disk, found) ? give_device(device, {}) : fail(fault::precondition, "It is another disk");
  });
  if (!erased && erased.error().code != fault::precondition) return erased;
  for (auto* suffix : {".claimed", ".draft", "", ".lock"}) TRY(remove_path(data + suffix));
  return {};
}

} // namespace troupe::cloud
