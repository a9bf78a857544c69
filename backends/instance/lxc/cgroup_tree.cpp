#include "backends/instance/lxc/cgroup_tree.hpp"

#include "backends/instance/lxc/cgroup_names.hpp"
#include "backends/instance/lxc/cgroup_walk.hpp"
#include "backends/instance/lxc/proc_facts.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <ranges>
#include <set>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

/// Removes a group and all below it, as far as they are empty of processes.
bool prune(const std::string& path) {
  if (::rmdir(path.c_str()) == 0 || errno == ENOENT) return true;
  each_cgroup(path, [](const tree_entry& entry, const std::string&) {
    if (entry.parent >= 0) ::unlinkat(entry.parent, entry.name, AT_REMOVEDIR);
  });
  return ::rmdir(path.c_str()) == 0;
}

void add_processes(const std::string& path, std::set<pid_t>& to) {
  each_cgroup(path, [&](const tree_entry&, const std::string& group) {
    auto text = read_small(group + "/cgroup.procs");
    for (size_t at = 0; at < text.size(); at = std::min(text.find('\n', at), text.size() - 1) + 1)
      if (auto pid = static_cast<pid_t>(std::strtol(text.c_str() + at, nullptr, 10)); pid > 0) to.insert(pid);
  });
}

bool has_controller(const cgroup_place& hierarchy, std::string_view controller) {
  return controller.empty() ? hierarchy.controllers.empty()
                            : hierarchy.controllers.find("," + std::string{controller} + ",") != std::string::npos;
}

std::string mount_point(const std::string& controllers) {
  const std::string top = "/sys/fs/cgroup";
  if (controllers.empty()) return ::access((top + "/cgroup.controllers").c_str(), F_OK) == 0 ? top : top + "/unified";
  return top + "/" + (controllers.starts_with("name=") ? controllers.substr(5) : controllers);
}

} // namespace

std::vector<cgroup_place> read_cgroups(const std::string& process) {
  std::vector<cgroup_place> places;
  auto text = read_small("/proc/" + process + "/cgroup");
  for (size_t at = 0; at < text.size();) {
    auto end = text.find('\n', at);
    auto line = text.substr(at, end - at);
    at = end == std::string::npos ? text.size() : end + 1;
    auto first = line.find(':'), second = line.find(':', first + 1);
    if (second == std::string::npos) continue;
    auto controllers = line.substr(first + 1, second - first - 1), group = line.substr(second + 1);
    auto mounted = mount_point(controllers);
    if (::access((mounted + "/cgroup.procs").c_str(), F_OK) != 0) continue;
    places.push_back({controllers.empty() ? "" : "," + controllers + ",", mounted + (group == "/" ? "" : group)});
  }
  return places;
}

void enter_cgroups(const std::vector<cgroup_place>& places) {
  for (const auto& place : places) {
    unique_fd fd{::open((place.directory + "/cgroup.procs").c_str(), O_WRONLY | O_CLOEXEC)};
    if (fd && ::write(fd.get(), "0", 1) != 1) continue; // 0: the writer
  }
}

cgroup_tree::cgroup_tree(std::string prefix) : prefix_{std::move(prefix)}, hierarchies_{read_cgroups("1")} {
  constexpr std::string_view own = "/init.scope"; // systemd's own leaf; liblxc goes one up from there
  for (auto& h : hierarchies_)
    if (h.directory.ends_with(own)) h.directory.resize(h.directory.size() - own.size());
}

std::string cgroup_tree::path(const std::string& key, std::string_view controller) const {
  for (const auto& h : hierarchies_)
    if (has_controller(h, controller)) return h.directory + "/" + payload_cgroup(prefix_, key);
  return {};
}

std::vector<std::string> cgroup_tree::folders(const std::string& key) const {
  auto group = [&](const cgroup_place& h) { return h.directory + "/" + payload_cgroup(prefix_, key); };
  return hierarchies_ | std::views::transform(group) | std::ranges::to<std::vector>();
}

std::optional<std::string> cgroup_tree::read(const std::string& key, std::string_view controller,
                                             const char* file) const {
  auto group = path(key, controller);
  if (group.empty()) return std::nullopt;
  auto text = read_small(group + "/" + file);
  if (text.empty()) return std::nullopt;
  return text;
}

bool cgroup_tree::write(const std::string& key, std::string_view controller, const char* file,
                        std::string_view value) const {
  auto group = path(key, controller);
  unique_fd fd{group.empty() ? -1 : ::open((group + "/" + file).c_str(), O_WRONLY | O_CLOEXEC)};
  return fd && ::write(fd.get(), value.data(), value.size()) == static_cast<ssize_t>(value.size());
}

void cgroup_tree::weigh(size_t groups) const {
  struct weight {
    std::string_view controller;
    const char* file;
    size_t one, most;
  };
  constexpr weight weights[] = {{"cpu", "cpu.shares", 1024, 262144}, {"", "cpu.weight", 100, 10000}};
  for (auto& each : weights)
    for (auto& h : hierarchies_) {
      if (!has_controller(h, each.controller)) continue;
      auto value = std::to_string(std::min(each.one * groups, each.most));
      unique_fd file{::open((h.directory + "/" + prefix_ + "/" + each.file).c_str(), O_WRONLY | O_CLOEXEC)};
      if (file && ::write(file.get(), value.data(), value.size()) < 0) continue; // then they go on as before
    }
}

bool cgroup_tree::frozen(const std::string& key) const {
  if (auto events = read(key, "", "cgroup.events"); events && events->find("frozen 1") != std::string::npos)
    return true;
  auto state = read(key, "freezer", "freezer.state");
  return state && !state->starts_with("THAWED");
}

void cgroup_tree::thaw(const std::string& key) const {
  if (auto state = read(key, "freezer", "freezer.state"); state && !state->starts_with("THAWED"))
    write(key, "freezer", "freezer.state", "THAWED");
}

std::vector<pid_t> cgroup_tree::processes(const std::string& key, group_part part) const {
  std::set<pid_t> found;
  for (const auto& h : hierarchies_) {
    add_processes(h.directory + "/" + payload_cgroup(prefix_, key), found);
    if (part == group_part::all) add_processes(h.directory + "/" + monitor_cgroup(prefix_, key), found);
  }
  return {found.begin(), found.end()};
}

std::vector<std::string> cgroup_tree::keys() const {
  std::vector<std::string> found;
  if (hierarchies_.empty()) return found;
  auto payload = std::filesystem::path{payload_cgroup(prefix_, "")}.filename().string();
  std::error_code none;
  for (auto& entry : std::filesystem::directory_iterator{hierarchies_.front().directory + "/" + prefix_, none}) {
    auto name = entry.path().filename().string();
    if (name.starts_with(payload)) found.push_back(name.substr(payload.size()));
  }
  return found;
}

void cgroup_tree::put_aside(const std::vector<pid_t>& processes) {
  for (const auto& place : read_cgroups("self")) {
    unique_fd file{::open((place.directory + "/cgroup.procs").c_str(), O_WRONLY | O_CLOEXEC)};
    for (auto pid : processes) {
      auto text = std::to_string(pid);
      if (file && ::write(file.get(), text.data(), text.size()) < 0) continue; // it has ended after all
    }
  }
}

bool cgroup_tree::remove(const std::string& key) const {
  bool are_gone = true;
  for (const auto& group : {payload_cgroup(prefix_, key), monitor_cgroup(prefix_, key)})
    for (const auto& h : hierarchies_) are_gone &= prune(h.directory + "/" + group);
  return are_gone;
}

void cgroup_tree::remove_all() const {
  for (const auto& h : hierarchies_) {
    ::rmdir((h.directory + "/" + prefix_ + "/lxc.pivot").c_str());
    ::rmdir((h.directory + "/" + prefix_).c_str());
  }
}

} // namespace troupe::lxc
