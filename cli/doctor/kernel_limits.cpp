#include "cli/doctor/doctor.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <sstream>

namespace troupe {
namespace {

namespace fs = std::filesystem;

std::optional<uint64_t> kernel_number(std::string key) {
  std::ranges::replace(key, '.', '/');
  return parse_number<uint64_t>(trimmed(read_whole_file("/proc/sys/" + key).value_or(""), "\n"));
}

// Those of containers count as root's, who owns their user namespaces.
uint64_t inotify_instances() {
  uint64_t count = 0;
  std::error_code gone;
  for (fs::directory_iterator process{"/proc", gone}, end; process != end; process.increment(gone))
    for (fs::directory_iterator fd{process->path() / "fd", gone}; fd != end; fd.increment(gone))
      if (fs::read_symlink(fd->path(), gone) == "anon_inode:inotify") ++count;
  return count;
}

// The most that one user has. Root has other limits.
uint64_t keyring_use(size_t column) {
  uint64_t most = 0;
  std::istringstream users{read_whole_file("/proc/key-users").value_or("")};
  for (std::string line; std::getline(users, line);)
    if (auto words = split_nonempty(line, ' '); words.size() > column && words[0] != "0:")
      most = std::max(most, parse_number<uint64_t>(split(words[column], '/')[0]).value_or(0));
  return most;
}

uint64_t neighbor_entries(const std::string& table) {
  auto text = read_whole_file("/proc/net/stat/" + table).value_or("");
  return std::strtoull(text.c_str() + std::min(text.find('\n'), text.size()), nullptr, 16);
}

struct kernel_limit {
  const char* key;
  uint64_t wanted; // as in packaging/10-troupe.conf
  uint64_t (*use)() = nullptr;
};

constexpr kernel_limit kernel_limits[] = {
    {"fs.inotify.max_user_instances", 1048576, inotify_instances},
    {"fs.inotify.max_user_watches", 4194304},
    {"fs.aio-max-nr", 1048576, [] { return kernel_number("fs.aio-nr").value_or(0); }},
    {"kernel.keys.maxkeys", 20000, [] { return keyring_use(3); }},
    {"kernel.keys.maxbytes", 2000000, [] { return keyring_use(4); }},
    {"net.ipv4.neigh.default.gc_thresh2", 8192},
    {"net.ipv4.neigh.default.gc_thresh3", 16384, [] { return neighbor_entries("arp_cache"); }},
    {"net.ipv6.neigh.default.gc_thresh2", 8192},
    {"net.ipv6.neigh.default.gc_thresh3", 16384, [] { return neighbor_entries("ndisc_cache"); }},
    {"net.netfilter.nf_conntrack_max", 0, [] { return kernel_number("net.netfilter.nf_conntrack_count").value_or(0); }},
};

} // namespace

std::string sysctl_command(const std::string& key, uint64_t value) {
  return "sysctl -w " + key + '=' + std::to_string(value) + " >>/etc/sysctl.d/99-troupe.conf";
}

void examine_kernel_limits(diagnosis& found) {
  found.subject = "kernel limits";
  for (const auto& row : kernel_limits) {
    auto limit = kernel_number(row.key);
    if (!limit) continue;
    auto used = row.use != nullptr ? row.use() : 0;
    auto message = (row.use != nullptr ? std::to_string(used) + " used of " : "") + std::to_string(*limit);
    auto fix = sysctl_command(row.key, std::max(row.wanted, 2 * used));
    if (*limit > 0 && used * 5 >= *limit * 4)
      found.add(used >= *limit ? "error" : "warning", row.key, message, {fix});
    else if (*limit < row.wanted)
      found.add("warning", row.key, message + "; many instances need " + std::to_string(row.wanted), {fix});
    else
      found.add("ok", row.key, message);
  }
}

} // namespace troupe
