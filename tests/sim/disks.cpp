#include "backends/cloud/components.hpp"
#include "backends/cloud/host_disks.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "tests/sim/ceph.hpp"
#include "tests/sim/guests.hpp"

#include <filesystem>
#include <fstream>

// A disk is a file that holds its label.

namespace troupe {
namespace sim {
namespace {

std::map<std::string, bool> erasable_disks; // true: by force

std::string label_of(const std::string& disk) { return read_whole_file(disk).value_or(""); }

std::string option_in(const std::vector<std::string>& command, const std::string& option) {
  for (auto& word : command)
    if (word.starts_with(option + '=')) return word.substr(option.size() + 1);
  return {};
}

} // namespace

std::vector<std::string> disks_of(const host& on) {
  std::vector<std::string> out;
  for (const auto* name : {"-sda", "-sdb", "-sdc"}) std::ofstream{out.emplace_back(on.directory + name), std::ios::app};
  return out;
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

// ---- backends/cloud/components.cpp

std::vector<cloud::component> cloud::list_components(bool) { return {}; }
config_map cloud::installed_versions(const cloud_spec&) { return {}; }
bool cloud::has_kernel_datapath() { return false; }
std::vector<cloud::names> cloud::upgrade_commands() { return {}; }

// ---- backends/storage/run_program.cpp: the only programs are those that create Ceph's daemons.

outcome<std::string> run_program(std::vector<std::string> arguments, const program_options&) {
  if (arguments[0] == "monmaptool") std::ofstream{arguments.at(4)};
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
