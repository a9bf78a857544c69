#include "cli/base/fields.hpp"
#include "cli/doctor/damage.hpp"
#include "messages/config_key.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <ctime>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

/// A copy does not record the release that has written it, but one from after this time is of the running release.
outcome<int64_t> start_of_daemon(const examined_server& server) {
  constexpr size_t start_column = 19; // after the program's name
  const auto status = TRY(read_whole_file(server.process + "/stat"));
  const auto columns = split_nonempty(std::string_view{status}.substr(status.rfind(')') + 1), ' ');
  const auto ticks = parse_number<int64_t>(columns.at(start_column)).value_or(0);
  auto clock_ns = [](clockid_t clock) {
    timespec now{};
    ::clock_gettime(clock, &now);
    return now.tv_sec * second_ns + now.tv_nsec;
  };
  return clock_ns(CLOCK_REALTIME) - clock_ns(CLOCK_BOOTTIME) + ticks * (second_ns / ::sysconf(_SC_CLK_TCK));
}

bool is_time_before(const json& object, std::string_view field, int64_t limit) {
  auto time = from_rfc3339(text_of(object, field)).value_or(0);
  return time > 0 && time < limit;
}

std::string root_driver_of(const examined_server& server, const examined_instance& instance) {
  for (const auto& device : instance.devices)
    if (auto pool = server.pool_drivers.find(text_of(device, "pool"));
        pool != server.pool_drivers.end() && text_of(device, "path") == "/")
      return pool->second;
  return {};
}

bool may_have_torn_replica(const examined_server& server, const examined_instance& instance) {
  auto is_volume = [](const json& device) { return device.contains("pool") && device.contains("source"); };
  return instance.is_running && (root_driver_of(server, instance) == "dir" ||
                                 std::any_of(instance.devices.begin(), instance.devices.end(), is_volume));
}

void examine_backup_states(diagnosis& found, const json& statuses) {
  std::vector<std::string> names;
  for (const auto& one : statuses)
    if (auto state = text_of(one, "state"); has_word("damaged incomplete overdue unavailable", state))
      names.push_back(text_of(one, "project") + '/' + text_of(one, "name") + " (" + state + ')');
  if (!names.empty())
    found.add("warning", "backups", "these backups are not OK: " + first_names(names), {"troupe backup status"});
}

outcome<std::vector<std::string>> earlier_optimized_backups(const examined_server& server,
                                                            const examined_instance& instance, int64_t started_at,
                                                            const interrupt& stop) {
  auto url = "/1.0/instances/" + percent_encoded(instance.name) +
             "/backups?recursion=1&project=" + percent_encoded(instance.project);
  std::vector<std::string> out;
  for (auto backups = TRY(ask_daemon(server.dir, url, stop)); const auto& one : backups)
    if (one.value("optimized_storage", false) && !one.value("instance_only", false) &&
        is_time_before(one, "created_at", started_at))
      out.push_back(instance.key() + '/' + text_of(one, "name"));
  return out;
}

} // namespace

outcome<void> examine_copies(diagnosis& found, const examined_server& server, const interrupt& stop) {
  const auto statuses = TRY(ask_daemon(server.dir, "/1.0/backup-status?volumes=true&all-projects=true", stop));
  examine_backup_states(found, statuses);
  const auto started_at = TRY(start_of_daemon(server));
  std::vector<std::string> replicated, exported;
  for (const auto& one : statuses) {
    auto own = server.instances.find(text_of(one, "project") + '/' + text_of(one, "name"));
    if (own == server.instances.end() || text_of(one, "type") == "custom") continue;
    const auto& [key, instance] = *own;
    if (is_time_before(one, "last_replica_at", started_at) && may_have_torn_replica(server, instance))
      replicated.push_back(key);
    if (one.value("backups", 0) == 0 || root_driver_of(server, instance) != "btrfs") continue;
    auto names = TRY(earlier_optimized_backups(server, instance, started_at, stop));
    exported.insert(exported.end(), names.begin(), names.end());
  }
  if (!replicated.empty())
    found.add("note", "replicas",
              "these replicas may not be of one instant, if release 1.0.553 or an earlier one has written them: " +
                  first_names(replicated),
              {"troupe replication-job run JOB  # on the standby, after both servers are upgraded"});
  if (!exported.empty())
    found.add("note", "optimized backups",
              "these stored backups may not import, if release 1.0.553 or an earlier one has written them of an "
              "imported instance: " +
                  first_names(exported),
              {"troupe export INSTANCE FILE --optimized-storage  # and delete the stored backup"});
  return {};
}

} // namespace troupe
