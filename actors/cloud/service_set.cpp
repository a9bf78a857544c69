#include "actors/cloud/service_set.hpp"

#include "backends/cloud/service_files.hpp"
#include "messages/try.hpp"
#include "runtime/log.hpp"

#include <algorithm>
#include <filesystem>

namespace troupe::cloud {
namespace {

constexpr std::chrono::seconds settled_after{10};
constexpr std::chrono::milliseconds first_restart_pause{250};
constexpr unsigned restart_doublings_max = 6;
constexpr size_t crashes_max = 3; // in crash_window, as in the unit of ceph-osd
constexpr std::chrono::minutes crash_window{30};

constexpr std::string_view stop_order[] = {"ceph-mds", "ceph-mgr", "ceph-osd",       "ceph-mon",     "ovn-northd",
                                           "ovn-nb",   "ovn-sb",   "ovn-controller", "ovs-vswitchd", "ovsdb-server"};

ptrdiff_t stop_rank(const std::string& name) {
  return std::ranges::find_if(stop_order, [&](auto prefix) { return name.starts_with(prefix); }) -
         std::begin(stop_order);
}

std::string log_directory_of(const std::string& name) {
  return name.starts_with("ceph") ? "/var/log/ceph" : name.starts_with("ovn") ? "/var/log/ovn" : "/var/log/openvswitch";
}

} // namespace

service_set::service_set(loop& io, const state_dir& dir, std::function<void()> on_exit)
    : io_{io}, notes_{dir.path + "/cloud/running"}, on_exit_{std::move(on_exit)} {}

outcome<void> service_set::keep(const std::string& name, const std::vector<std::string>& command,
                                const std::function<outcome<void>()>& before_start) {
  auto& it = services_[name];
  auto now = clock::now();
  if (it.running && now - it.started > settled_after) it.early_exits = 0;
  if (it.running && *it.has_ended) {
    log().warn("The cloud's service {} has exited, and is restarted", name);
    it.running.reset();
    it.not_before = now + first_restart_pause * ((1u << std::min(it.early_exits++, restart_doublings_max)) - 1);
    std::erase_if(it.crashes, [&](auto at) { return now - at > crash_window; });
    if (std::exchange(it.has_served, false)) it.crashes.push_back(now);
  }
  if (it.crashes.size() >= crashes_max && now - it.crashes.back() <= crash_window)
    return fail(fault::backend_failed, "The service " + name +
                                           " has crashed three times, and stays stopped for 30 minutes; see " +
                                           log_directory_of(name));
  if ((!it.running || it.command != command) && now >= it.not_before) {
    it.running.reset();
    it.has_ended = std::make_shared<std::atomic<bool>>();
    auto ended = [flag = it.has_ended, on_exit = on_exit_](child_exit) {
      *flag = true;
      if (on_exit) on_exit();
    };
    auto prepare = [&] { return before_start ? before_start() : outcome<void>{}; };
    it.running = TRY(start_service({io_, notes_ + '/' + name, command, prepare, ended}));
    it.command = command;
    it.started = now;
  }
  if (it.early_exits <= 1) return {};
  return fail(fault::unavailable, "The service " + name + " exits again and again; see " + log_directory_of(name));
}

std::chrono::nanoseconds service_set::uptime(const std::string& name) const {
  auto at = services_.find(name);
  bool runs = at != services_.end() && at->second.running && !*at->second.has_ended;
  return runs ? clock::now() - at->second.started : clock::duration{};
}

void service_set::forget_crashes() {
  for (auto& [name, it] : services_) it.crashes.clear();
}

void service_set::stop_if(const std::function<bool(const std::string& name)>& stops) {
  std::set<std::pair<ptrdiff_t, std::string>> ordered;
  for (auto& [name, it] : services_) ordered.emplace(stop_rank(name), name);
  std::error_code none;
  for (auto& note : std::filesystem::directory_iterator{notes_, none})
    ordered.emplace(stop_rank(note.path().filename()), note.path().filename());
  for (auto& [rank, name] : ordered) {
    if (!stops(name)) continue;
    auto running = services_[name].running;
    services_.erase(name);
    end_service(io_, notes_ + '/' + name, running);
    static_cast<void>(remove_path(notes_ + '/' + name)); // a note of a process that has ended does no harm
  }
}

} // namespace troupe::cloud
