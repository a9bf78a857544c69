#include "backends/instance/lxc/helper/entrance.hpp"

#include "backends/instance/lxc/proc_facts.hpp"
#include "messages/config_map.hpp"

#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

struct limit_row {
  std::string_view name;
  int resource;
};
constexpr limit_row limit_rows[] = {
    {"as", RLIMIT_AS},           {"core", RLIMIT_CORE},         {"cpu", RLIMIT_CPU},
    {"data", RLIMIT_DATA},       {"fsize", RLIMIT_FSIZE},       {"locks", RLIMIT_LOCKS},
    {"memlock", RLIMIT_MEMLOCK}, {"msgqueue", RLIMIT_MSGQUEUE}, {"nice", RLIMIT_NICE},
    {"nofile", RLIMIT_NOFILE},   {"nproc", RLIMIT_NPROC},       {"rss", RLIMIT_RSS},
    {"rtprio", RLIMIT_RTPRIO},   {"rttime", RLIMIT_RTTIME},     {"sigpending", RLIMIT_SIGPENDING},
    {"stack", RLIMIT_STACK},
};
constexpr std::string_view limit_key = "lxc.prlimit.", proc_key = "lxc.proc.";

struct limit {
  int resource;
  uint64_t soft, hard;
};

uint64_t number_in(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  uint64_t out = RLIM64_INFINITY; // "unlimited"
  std::from_chars(text.data(), text.data() + text.size(), out);
  return out;
}

/// "1000:2000", or one number for both.
std::vector<limit> limits_in(capnp::List<schema::KeyValue>::Reader settings) {
  std::vector<limit> out;
  for (auto item : settings) {
    auto key = view(item.getKey()), value = view(item.getValue());
    if (!key.starts_with(limit_key)) continue;
    auto colon = value.find(':');
    for (auto& row : limit_rows)
      if (row.name == key.substr(limit_key.size()))
        out.push_back(
            {row.resource, number_in(value), number_in(colon == value.npos ? value : value.substr(colon + 1))});
  }
  return out;
}

config_map proc_files_in(capnp::List<schema::KeyValue>::Reader settings) {
  config_map out;
  for (auto item : settings)
    if (auto key = view(item.getKey()); key.starts_with(proc_key) && item.getValue().size() > 0)
      out[std::string{key.substr(proc_key.size())}] = text(item.getValue());
  return out;
}

std::string path_of(const job_context& job) { return job.lxcpath + entrances + "/" + job.key; }

unsigned long number_from(const std::string& path, int base) {
  return std::strtoul(read_small(path).c_str(), nullptr, base);
}

} // namespace

outcome<entrance> describe_entrance(const job_context& job, schema::StartJob::Reader request, const cgroup_tree& groups,
                                    pid_t leader, const std::string& policy) {
  auto folders = groups.folders(job.key);
  for (auto& folder : folders)
    if (::access((folder + "/cgroup.procs").c_str(), F_OK) < 0)
      return fail(fault::unsupported, "The instance uses a custom cgroup layout");
  auto unified = groups.path(job.key, "");
  std::erase(folders, unified);
  bool filtered = read_status(leader, "Seccomp_filters") != read_status(::getpid(), "Seccomp_filters");
  if (filtered && policy.empty()) return fail(fault::unsupported, "The instance's seccomp policy is unknown");
  auto limits = limits_in(request.getSettings());
  auto proc_files = proc_files_in(request.getSettings());
  return entrance::make([&](schema::Entrance::Builder e) {
    fill(e.initGroups(static_cast<unsigned>(folders.size())), folders);
    e.setUnified(unified);
    e.setPolicy({reinterpret_cast<const kj::byte*>(policy.data()), policy.size()});
    e.setNoNewPrivs(read_status(leader, "NoNewPrivs") == "1");
    e.setPersonality(static_cast<uint32_t>(number_from("/proc/" + std::to_string(leader) + "/personality", 16)));
    fill(e.initProcFiles(static_cast<unsigned>(proc_files.size())), proc_files);
    auto list = e.initLimits(static_cast<unsigned>(limits.size()));
    for (unsigned i = 0; i < limits.size(); ++i) {
      list[i].setResource(static_cast<uint8_t>(limits[i].resource));
      list[i].setSoft(limits[i].soft);
      list[i].setHard(limits[i].hard);
    }
  });
}

void keep_entrance(const job_context& job, const entrance& what) {
  auto path = path_of(job), fresh = path + "~";
  unique_fd file{::open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  auto bytes = what.bytes();
  bool whole = file && ::write(file.get(), bytes.data(), bytes.size()) == static_cast<ssize_t>(bytes.size());
  if (!whole || ::rename(fresh.c_str(), path.c_str()) < 0) ::unlink(fresh.c_str());
}

void forget_entrance(const job_context& job) { ::unlink(path_of(job).c_str()); }

std::optional<entrance> find_entrance(const job_context& job) {
  auto bytes = read_small(path_of(job));
  if (bytes.empty()) return std::nullopt;
  return entrance::from_bytes(bytes);
}

process_settings::process_settings(const entrance& way) {
  way.read([&](schema::Entrance::Reader e) {
    for (auto row : e.getLimits()) limits_.emplace_back(row.getResource(), rlimit64{row.getSoft(), row.getHard()});
    for (auto file : e.getProcFiles()) proc_files_.emplace_back(text(file.getKey()), text(file.getValue()));
  });
}

bool process_settings::apply_to(const char* directory, pid_t process) const {
  unique_fd proc{proc_files_.empty() ? -1 : ::open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC)};
  for (auto& [name, value] : proc_files_) {
    unique_fd file{::openat(proc.get(), name.c_str(), O_WRONLY | O_CLOEXEC)};
    if (!file || ::write(file.get(), value.data(), value.size()) < 0) return false;
  }
  for (auto& [resource, bounds] : limits_)
    if (::syscall(SYS_prlimit64, process, resource, &bounds, nullptr) < 0) return false;
  return true;
}

} // namespace troupe::lxc
