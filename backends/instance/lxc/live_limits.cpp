#include "backends/instance/lxc/cgroup_names.hpp"
#include "backends/instance/lxc/cgroup_walk.hpp"
#include "backends/instance/lxc/lxc_limits.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <climits>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

namespace fs = std::filesystem;

bool put(const std::string& path, const std::string& value) {
  std::ofstream out{path};
  out << value << std::flush;
  return out.good();
}

/// Groups below must be within a CPU set before it shrinks.
bool put_below(const std::string& group, const std::string& file, const std::string& value) {
  bool written = false;
  each_cgroup(group, [&](const tree_entry& entry, const std::string& each) {
    written = put(each + '/' + file, value) && entry.parent < 0;
  });
  return written;
}

std::string wanted_of(const cgroup_value& limit, const std::string& group) {
  if (!limit.value.empty()) return limit.value;
  if (!limit.unset.empty()) return limit.unset;
  // Without a limit a CPU set is its parent's: an empty one is not taken while processes are in it, in v2 neither.
  auto file = limit.controller.empty() ? limit.file + ".effective" : limit.file;
  return std::string{trimmed(read_small(fs::path{group}.parent_path() / file))};
}

struct write_back {
  std::string group, file, value;
};

uint64_t number_in(const std::string& path) { return std::strtoull(read_small(path).c_str(), nullptr, 10); }

/// cgroup v2 takes every memory.max, and kills in the group until what is left fits. memory.high only takes away what
/// can go, and slows down who wants more meanwhile: so it is asked first, for a little less.
bool bound_memory(const std::string& group, const std::string& value) {
  auto max = group + "/" + memory_max, high = group + "/" + memory_high, used = group + "/memory.current";
  auto bytes = std::strtoull(value.c_str(), nullptr, 10); // "max": 0
  if (bytes == 0 || number_in(used) <= bytes) return put(max, value);
  bool fits = put(high, std::to_string(bytes - bytes / 32)) && number_in(used) <= bytes && put(max, value);
  put(high, "max");
  return fits;
}

bool write_value(const std::string& group, const std::string& file, const std::string& value) {
  if (file == memory_max) return bound_memory(group, value);
  return put(group + "/" + file, value) || (file.starts_with("cpuset.") && put_below(group, file, value));
}

/// A disk's whole device, "8:0": bounds cannot be set on a partition. Empty: no disk lies below that path.
std::string whole_disk(dev_t device) {
  auto numbers = std::to_string(major(device)) + ":" + std::to_string(minor(device));
  std::error_code none;
  auto place = fs::canonical("/sys/dev/block/" + numbers, none);
  if (none) return {};
  if (!fs::exists(place / "partition", none)) return numbers;
  return std::string{trimmed(read_small(place.parent_path() / "dev"))};
}

/// Some file systems (btrfs, overlay) have device numbers of their own: then the mount says what is below.
std::string disk_below(const std::string& path) {
  struct stat st {};
  if (::stat(path.c_str(), &st) < 0) return {};
  if (S_ISBLK(st.st_mode)) return whole_disk(st.st_rdev);
  if (major(st.st_dev) != 0) return whole_disk(st.st_dev);
  std::ifstream in{"/proc/self/mountinfo"};
  std::string best, source;
  for (std::string line; std::getline(in, line);) {
    std::istringstream words{line};
    std::string skip, point, word, type, from;
    words >> skip >> skip >> skip >> skip >> point;
    while (words >> word && word != "-") {
    }
    words >> type >> from;
    bool within = path == point || point == "/" || (path.starts_with(point) && path[point.size()] == '/');
    if (within && point.size() >= best.size()) {
      best = point;
      source = from;
    }
  }
  if (::stat(source.c_str(), &st) < 0 || !S_ISBLK(st.st_mode)) return {};
  return whole_disk(st.st_rdev);
}

struct throttle {
  const char* v1_file;
  const char* v2_word;
  uint64_t disk_limit::*amount;
};
constexpr throttle throttles[] = {
    {"blkio.throttle.read_bps_device", "rbps", &disk_limit::read_bytes},
    {"blkio.throttle.read_iops_device", "riops", &disk_limit::read_ops},
    {"blkio.throttle.write_bps_device", "wbps", &disk_limit::write_bytes},
    {"blkio.throttle.write_iops_device", "wiops", &disk_limit::write_ops},
};

} // namespace

disk_weighers find_disk_weighers() {
  disk_weighers found;
  found.cost = read_small("/sys/fs/cgroup/io.cost.qos").find("enable=1") != std::string::npos;
  std::error_code none;
  for (auto& disk : fs::directory_iterator{"/sys/block", none})
    if (read_small(disk.path() / "queue/scheduler").find("[bfq]") != std::string::npos) found.bfq = true;
  return found;
}

void protect_memory(const cgroup_tree& groups, const std::string& key) {
  fs::path group{groups.path(key, "")};
  auto whole = group.parent_path() / memory_low;
  if (number_in(group / memory_low) == 0 && number_in(whole) == 0) return;
  uint64_t sum = 0;
  std::error_code none;
  for (auto& each : fs::directory_iterator{group.parent_path(), none})
    if (each.is_directory(none)) sum += number_in(each.path() / memory_low);
  put(whole, std::to_string(sum));
}

outcome<void> write_limits(const cgroup_tree& groups, const std::string& key, const std::vector<cgroup_value>& limits) {
  std::vector<write_back> before;
  std::vector<const cgroup_value*> left;
  for (auto& limit : limits) {
    auto group = groups.path(key, limit.controller), path = group + "/" + limit.file;
    if (limit.value.empty() && ::access(path.c_str(), F_OK) != 0) continue; // not limited, and nothing to limit it by
    before.push_back({group, limit.file, std::string{trimmed(read_small(path))}});
    if (!limit.unheeded.empty() && before.back().value != "default " + limit.value)
      return fail(fault::unsupported, limit.unheeded);
    left.push_back(&limit);
  }
  auto write = [&](const cgroup_value* limit) {
    auto group = groups.path(key, limit->controller);
    return write_value(group, limit->file, wanted_of(*limit, group));
  };
  // Some depend on each other (memory on memory with swap), which way round depends on where they come from: twice.
  std::erase_if(left, write);
  std::erase_if(left, write);
  for (int round = 0; round < 2 && !left.empty(); ++round)
    for (auto& [group, file, value] : before) write_value(group, file, value.empty() ? "\n" : value);
  protect_memory(groups, key);
  if (left.empty()) return {};
  auto& failed = *left.front();
  return fail(fault::backend_failed, "The kernel rejects " + failed.file + " = " +
                                         wanted_of(failed, groups.path(key, failed.controller)) +
                                         (failed.file.starts_with("memory.") ? "; more may be in use" : ""));
}

outcome<std::vector<cgroup_value>> disk_limits_of(const std::vector<disk_limit>& disks, const host_facts& host) {
  std::vector<cgroup_value> out;
  for (auto& disk : disks) {
    bool bounded = std::any_of(std::begin(throttles), std::end(throttles), [&](auto& t) { return disk.*t.amount > 0; });
    if (!bounded) continue;
    auto device = disk_below(disk.path);
    if (device.empty()) return fail(fault::unsupported, "Cannot limit I/O: no block device backs " + disk.path);
    for (auto& t : throttles) {
      if (disk.*t.amount == 0) continue;
      auto amount = std::to_string(disk.*t.amount);
      if (host.unified_cgroups)
        out.push_back({"", "io.max", device + " " + t.v2_word + "=" + amount, ""});
      else
        out.push_back({"blkio", t.v1_file, device + " " + amount, ""});
    }
  }
  return out;
}

outcome<void> write_disk_limits(const cgroup_tree& groups, const std::string& key, const host_facts& host,
                                const std::vector<cgroup_value>& wanted) {
  auto group = groups.path(key, host.unified_cgroups ? "" : "blkio");
  auto clear = [&](const std::string& file, const std::string& none) {
    std::istringstream in{read_small(group + "/" + file)};
    for (std::string line; std::getline(in, line);) put(group + "/" + file, line.substr(0, line.find(' ')) + none);
  };
  if (host.unified_cgroups)
    clear("io.max", " rbps=max wbps=max riops=max wiops=max");
  else
    for (auto& t : throttles) clear(t.v1_file, " 0");
  for (auto& limit : wanted)
    if (!put(group + "/" + limit.file, limit.value))
      return fail(fault::backend_failed, "The kernel rejects " + limit.file + " = " + limit.value);
  return {};
}

} // namespace troupe::lxc
