#include "backends/instance/fence/fence.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/instance/lxc/leftovers.hpp"
#include "backends/instance/lxc/proc_facts.hpp"

#include <cerrno>
#include <ctime>
#include <fcntl.h>
#include <filesystem>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

const std::string& this_boot() {
  static const auto id = lxc::read_small("/proc/sys/kernel/random/boot_id").substr(0, 36) + ' ';
  return id;
}

std::vector<std::string> marks_in(const std::string& folder) {
  std::vector<std::string> out;
  std::error_code none;
  for (auto& each : std::filesystem::directory_iterator{folder, none}) out.push_back(each.path().filename().string());
  return out;
}

bool make_mark(const std::string& path) {
  return static_cast<bool>(
      unique_fd{::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600)});
}

} // namespace

fence::time fence::now() {
  timespec clock{};
  ::clock_gettime(CLOCK_BOOTTIME, &clock);
  return std::chrono::seconds{clock.tv_sec} + std::chrono::floor<time>(std::chrono::nanoseconds{clock.tv_nsec});
}

std::optional<fence::time> fence::deadline() const {
  char text[64] = {};
  if (::readlink((folder_ + "/until").c_str(), text, sizeof text - 1) < 0)
    return errno == ENOENT ? std::nullopt : std::optional{time{}};
  return time{std::string_view{text}.starts_with(this_boot()) ? std::strtoll(text + this_boot().size(), nullptr, 10)
                                                              : 0};
}

bool fence::is_closed() const {
  auto until = deadline();
  return until && *until <= now();
}

outcome<void> fence::make_folders() const {
  for (auto& folder : {folder_, inside_folder()})
    if (auto made = open_own_folder(folder); !made) return tl::unexpected{made.error()};
  return {};
}

// A link's text is written with its name, so a reader never sees a part of it.
bool fence::write_link(const char* name, const std::string& text) const {
  auto path = folder_ + '/' + name, fresh = path + ".new";
  ::unlink(fresh.c_str());
  return ::symlink((this_boot() + text).c_str(), fresh.c_str()) == 0 && ::rename(fresh.c_str(), path.c_str()) == 0;
}

fence::watchdog_setting fence::read_setting(const char* name) const {
  std::error_code missing;
  auto text = std::filesystem::read_symlink(folder_ + '/' + name, missing).string();
  watchdog_setting out;
  if (!text.starts_with(this_boot())) return out;
  std::istringstream lines{text.substr(this_boot().size())};
  (lines >> out.seconds).ignore();
  for (auto* field : {&out.device, &out.pools, &out.problem}) std::getline(lines, *field);
  return out;
}

outcome<void> fence::write_setting(const char* name, const watchdog_setting& setting) const {
  if (setting == read_setting(name) || write_link(name, std::to_string(setting.seconds) + '\n' + setting.device + '\n' +
                                                            setting.pools + '\n' + setting.problem))
    return {};
  return fail_errno(errno, "Cannot write the watchdog's setting in " + folder_);
}

outcome<void> fence::set_deadline(time until) const {
  bool is_first = !deadline();
  if (auto made = is_first ? make_folders() : outcome<void>{}; !made) return made;
  if (!write_link("until", std::to_string(until.count())))
    return fail_errno(errno, "Cannot write the expiry of the member lease in " + folder_);
  return is_first ? sync_folder(folder_) : outcome<void>{};
}

outcome<void> fence::lift() const {
  if (::unlink((folder_ + "/until").c_str()) == 0 || errno == ENOENT) return {};
  return fail_errno(errno, "Cannot remove the expiry of the member lease in " + folder_);
}

outcome<void> fence::admit(const std::string& key) const {
  if (is_closed())
    return fail(fault::unavailable, "This member has no lease, so another member may start the instance; it gets a "
                                    "lease when it reaches a majority of the cluster's voters");
  if (auto made = make_folders(); !made) return made;
  if (!make_mark(inside_folder() + '/' + key))
    return fail_errno(errno, "Cannot register the instance for fencing in " + folder_);
  return {};
}

void fence::release(const std::string& key) const { ::unlink((inside_folder() + '/' + key).c_str()); }

// All are killed before the disk is written to, which may be slow. A length needs no free block.
fence::occupancy fence::kill_inside(const lxc::cgroup_tree& groups) const {
  auto keys = marks_in(inside_folder());
  std::vector<std::string> killed;
  for (auto& key : keys)
    if (!lxc::send_kills(groups, key, lxc::group_part::payload).empty()) killed.push_back(key);
  for (auto& key : killed) static_cast<void>(!::truncate((inside_folder() + '/' + key).c_str(), 1));
  return !killed.empty() ? occupancy::running : !keys.empty() ? occupancy::stopped : occupancy::empty;
}

bool fence::has_ended(const std::string& key) const {
  struct stat mark {};
  return ::lstat((inside_folder() + '/' + key).c_str(), &mark) == 0 && (mark.st_size > 0 || is_closed());
}

} // namespace troupe
