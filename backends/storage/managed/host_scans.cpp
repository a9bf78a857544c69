#include "backends/storage/managed/host_scans.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <sys/stat.h>
#include <sys/sysmacros.h>

namespace troupe {
namespace {

constexpr const char* udev_rules = "/run/udev/rules.d";

// After the rules that name device-mapper devices (55, 56), and before those that probe them (60).
std::string rule_file_of(const std::string& pool_uuid) { return udev_rules + ("/59-troupe-" + pool_uuid + ".rules"); }

bool has_open(const std::string& process, dev_t device) {
  return std::ranges::any_of(read_names(process + "/fd").value_or(std::vector<std::string>{}), [&](auto& fd) {
    struct stat file {};
    return stat((process + "/fd/" + fd).c_str(), &file) == 0 &&
           (file.st_dev == device || (S_ISBLK(file.st_mode) && file.st_rdev == device));
  });
}

} // namespace

outcome<void> hide_from_udev(const std::string& pool_uuid, const std::string& match) {
  if (access("/run/udev/control", F_OK) != 0) return {};
  auto rule = "SUBSYSTEM==\"block\", ACTION!=\"remove\", " + match +
              ", ENV{UDEV_DISABLE_PERSISTENT_STORAGE_RULES_FLAG}=\"1\", ENV{DM_UDEV_DISABLE_DISK_RULES_FLAG}=\"1\""
              ", ENV{DM_UDEV_DISABLE_OTHER_RULES_FLAG}=\"1\", ENV{DM_NOSCAN}=\"1\", ENV{UDISKS_IGNORE}=\"1\""
              ", OPTIONS:=\"nowatch\"\n";
  if (read_whole_file(rule_file_of(pool_uuid)) == rule) return {};
  if (mkdir(udev_rules, 0755) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create /run/udev/rules.d");
  TRY(replace_file(rule_file_of(pool_uuid), rule));
  return run_program({"udevadm", "control", "--reload"}).map([](auto&&) {});
}

void remove_udev_rule(const std::string& pool_uuid) { unlink(rule_file_of(pool_uuid).c_str()); }

std::string holder_of(dev_t device, const std::string& mount_source) {
  auto number = ' ' + std::to_string(major(device)) + ':' + std::to_string(minor(device)) + ' ';
  for (auto& pid : read_names("/proc").value_or(std::vector<std::string>{})) {
    if (!parse_number<pid_t>(pid)) continue;
    auto process = "/proc/" + pid;
    auto mounts = read_whole_file(process + "/mountinfo").value_or("");
    bool holds = device != 0 ? mounts.find(number) != mounts.npos || has_open(process, device)
                             : mounts.find(' ' + mount_source + ' ') != mounts.npos;
    if (holds)
      return "process " + pid + " (" + std::string{trimmed(read_whole_file(process + "/comm").value_or(""))} + ')';
  }
  return "a process or the kernel";
}

} // namespace troupe
