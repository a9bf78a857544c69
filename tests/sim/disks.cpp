#include "actors/cloud/cloud_job.hpp"
#include "backends/cloud/components.hpp"
#include "backends/cloud/host_disks.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "tests/sim/ceph.hpp"
#include "tests/sim/daemon.hpp"
#include "tests/sim/guests.hpp"

#include <filesystem>
#include <fstream>

// A disk is a file that holds its label.

namespace troupe {
namespace sim {
namespace {

std::map<std::string, bool> erasable_disks; // true: by force
std::map<uint32_t, int> inserted_disks;     // by host

std::string label_of(const std::string& disk) { return read_whole_file(disk).value_or(""); }

std::string option_in(const std::vector<std::string>& command, const std::string& option) {
  for (auto& word : command)
    if (word.starts_with(option + '=')) return word.substr(option.size() + 1);
  return {};
}

/// False: it is another program.
bool run_repair_program(const std::vector<std::string>& command) {
  if (command[0] == "systemctl")
    start_fiber(nullptr, [&on = current_host()] {
      on.cut_power();
      wait_for(random_time(30s));
      start_daemon(on);
    });
  else if (command[0] == "cp")
    std::filesystem::copy(command.at(2), command.at(3));
  else if (command[0] == "setpriv") // ceph-kvstore-tool
    std::ofstream{command.back()} << std::string{"\1\0\0\0\0\0\0\0", 8};
  else if (!option_in(command, "--inject-monmap").empty())
    inject_monitor_map();
  else
    return !option_in(command, "--extract-monmap").empty();
  return true;
}

} // namespace

std::vector<std::string> disks_of(const host& on) {
  std::vector<std::string> out;
  for (int number = 0; number < 3 + inserted_disks[on.id]; ++number)
    std::ofstream{out.emplace_back(on.directory + "-sd" + static_cast<char>('a' + number)), std::ios::app};
  return out;
}

std::string insert_disk(const host& on) {
  ++inserted_disks[on.id];
  return disks_of(on).back();
}

bool has_osd(const std::string& disk) { return !label_of(disk).empty(); }

void format_disk(const std::string& disk, const std::string& osd_uuid) {
  require(!has_osd(disk), "Lost data: " + disk + " is formatted while it has an OSD");
  std::ofstream{disk} << osd_uuid;
}

void allow_erasure(const host& on, const std::string& disk, bool by_force) {
  for (auto& one : disks_of(on))
    if (disk.empty() || one == disk) erasable_disks[one] |= by_force;
}

} // namespace sim

// ---- backends/cloud/host_disks.cpp

outcome<std::vector<cloud::host_disk>> cloud::list_disks(const names&) {
  std::vector<host_disk> out;
  for (auto& path : sim::disks_of(sim::current_host())) {
    auto& disk = out.emplace_back(host_disk{.path = path, .identity = path, .size = uint64_t{1} << 40});
    if (!sim::has_osd(path)) continue;
    disk.contents = "ceph_bluestore";
    disk.properties["osd_uuid"] = sim::label_of(path);
  }
  return out;
}

std::string cloud::find_osd_device(const std::string& uuid, const names&) {
  for (auto& path : sim::disks_of(sim::current_host()))
    if (sim::label_of(path) == uuid) return path;
  return {};
}

std::string cloud::serial_of(const std::string&) { return {}; }

outcome<void> cloud::erase_disk(const std::string& path,
                                const std::function<outcome<void>(const disk_labels&)>& check) {
  TRY(sim::driver_call("erase " + path));
  auto osd = sim::label_of(path);
  TRY(check({path, osd.empty() ? "" : "ceph_bluestore", osd, {}}));
  if (!osd.empty())
    sim::lose_copy(osd, sim::erasable_disks.contains(path) ? std::optional{sim::erasable_disks[path]} : std::nullopt);
  std::ofstream emptied{path, std::ios::trunc};
  return {};
}

outcome<void> cloud::erase_pool_disk(const assigned_disk&, const std::string&) {
  return fail(fault::precondition, "No pool has a disk");
}

// ---- actors/cloud/test_instances.cpp: guests run no commands.

outcome<void> cloud::run_test_instances(const cloud_job&, const std::vector<member_id>&) { return {}; }
outcome<void> cloud::delete_test_instances(const cloud_job&) { return {}; }
bool cloud::is_test_instance(schema::InstanceSpec::Reader) { return false; }

// ---- backends/cloud/components.cpp

std::vector<cloud::component> cloud::list_components(bool) { return {{"ceph"}, {"cephfs"}, {"busybox"}}; }
config_map cloud::installed_versions(const cloud_spec&) { return {}; }
bool cloud::has_kernel_datapath() { return false; }
std::vector<cloud::names> cloud::upgrade_commands() { return {}; }

// ---- backends/storage/run_program.cpp: the only programs are those that create and repair Ceph's daemons.

outcome<std::string> run_program(std::vector<std::string> arguments, const program_options&) {
  if (sim::run_repair_program(arguments)) return std::string{};
  if (arguments[0] == "monmaptool" && arguments[1] == "--create") std::ofstream{arguments.at(4)};
  if (arguments[0] == "monmaptool" || !sim::option_in(arguments, "--monmap").empty()) return std::string{};
  auto uuid = sim::option_in(arguments, "--osd-uuid"), data = sim::option_in(arguments, "--osd-data");
  if (uuid.empty()) return fail(fault::unsupported, arguments[0] + " is not installed");
  TRY(sim::driver_call("format the OSD " + uuid));
  sim::format_disk(std::filesystem::read_symlink(data + "/block"), uuid);
  std::ofstream{data + "/whoami"} << sim::option_in(arguments, "--id");
  sim::wait_for(sim::latency(std::chrono::milliseconds{100}, std::chrono::seconds{2}));
  return std::string{};
}

bool is_installed(const std::string&) { return false; }
outcome<pid_t> start_program(std::vector<std::string> arguments, int, int, int) {
  return fail(fault::unsupported, arguments[0] + " is not installed");
}
void abandon_program(pid_t) {}
std::string last_complaint(const unique_fd&) { return {}; }

} // namespace troupe
