#include "tests/sim/backup_year.hpp"

#include "actors/records/versioned_ids.hpp"
#include "messages/time.hpp"
#include "runtime/base/io.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/restic.hpp"
#include "tests/sim/setup.hpp"

#include <fstream>
#include <set>

namespace troupe::sim {
namespace {

const std::string year_job = "/1.0/backup-jobs/nightly";
constexpr int64_t year_day_ns = 86400 * second_ns;

std::string data_of_instance(const host& on, const std::string& name) {
  return data_file({on.directory + "/storage-pools/local/containers/" + name});
}

/// What keep.daily=7, keep.weekly=4, keep.monthly=6 and keep.within=2d promise, as the times of the backups. It knows
/// an instance by its data, and not by any tag.
std::set<int64_t> promised_backups(const host& of) {
  std::map<std::string, std::vector<int64_t>> histories;
  for (const auto& one : backups_ever_stored())
    if (one.host == of.id) histories[one.data.substr(0, one.data.find(' '))].push_back(one.time);
  std::set<int64_t> out;
  for (const auto& [instance, times] : histories) {
    std::map<int64_t, int64_t> days, weeks, months; // the last backup of each
    for (auto time : times) {
      std::chrono::year_month_day date{std::chrono::sys_days{std::chrono::days{time / year_day_ns}}};
      days[time / year_day_ns] = weeks[(time / year_day_ns + 3) / 7] =
          months[int64_t{int{date.year()}} * 12 + unsigned{date.month()}] = time;
      if (time / second_ns >= (times.back() - 2 * year_day_ns) / second_ns) out.insert(time);
    }
    for (auto [periods, kept] : {std::pair{&days, 7}, {&weeks, 4}, {&months, 6}})
      for (auto one = periods->rbegin(); one != periods->rend() && kept-- > 0; ++one) out.insert(one->second);
  }
  return out;
}

/// All servers have the same host name, job name and instance names. The third only tries recoveries.
class backup_year {
public:
  std::string run(int days) {
    for (uint32_t id = 1; id <= 3; ++id) set_up(*hosts().emplace_back(new host{id}));
    for (int day = 0; day < days; ++day) {
      for (auto* each : hosts()) each->clock_skew += 24h;
      for (auto* each : std::span{hosts()}.first(2)) spend_day(*each, day);
      if (one_in(15)) try_recovery(*hosts().back());
    }
    for (auto* each : hosts()) {
      check_retention(*each, false);
      for (const auto& backup : list(*each))
        if (backup["own"] == true) check_restore(*each, backup, false);
    }
    return done_;
  }

private:
  static json list(host& at) { return call(at, {"GET", year_job + "/backups"}).metadata; }
  static int64_t time_of(const json& backup) { return from_rfc3339(backup.value("created_at", "")).value(); }

  static void set_up(host& at) {
    start_daemon(at);
    must_call(at, {"POST", "/1.0/storage-pools", {{"name", local_pool}, {"driver", "dir"}}});
    json config{{"repository", "rest:simulated"},
                {"password", "x"},
                {"host", "debian"},
                {"configuration", "false"},
                {"keep.daily", "7"},
                {"keep.weekly", "4"},
                {"keep.monthly", "6"},
                {"keep.within", "2d"}};
    must_call(at, {"POST", "/1.0/backup-jobs", {{"name", "nightly"}, {"config", config}}});
  }

  void change_instances(host& at) {
    const std::vector<std::string> all{"a", "b", "c"};
    auto& present = instances_[at.id];
    auto name = any_of(all), other = any_of(all);
    if (present.contains(name) && !present.contains(other)) {
      must_call(at, {"POST", "/1.0/instances/" + name, {{"name", other}}});
      present[other] = present.extract(name).mapped();
      done_ += " rename";
      return;
    }
    if (present.erase(name) > 0) must_call(at, {"DELETE", "/1.0/instances/" + name});
    if (present.size() > 1) return;
    must_call(at, {"POST", "/1.0/instances", empty_instance(name, local_pool)});
    present[name] = id_of_record(records_of(at), {table::instances, "default/" + name}).id;
    done_ += " create";
  }

  bool run_job(host& at) {
    auto begun = call(at, {"POST", year_job + "/state", {{"action", "run"}}});
    require(begun.is_success(), begun.error);
    bool has_fault = one_in(8);
    at.drivers_fail = has_fault && one_in(2);
    if (has_fault && !at.drivers_fail) {
      wait_for(random_time(1500ms));
      crash_daemon(at);
      start_daemon(at);
    }
    auto problem = await_end(at, begun.metadata.at("id")).value("err", "");
    require(problem.empty() || at.drivers_fail, "A run fails without a fault: " + problem);
    if (std::exchange(at.drivers_fail, false)) { // which settles what could not be undone
      crash_daemon(at);
      start_daemon(at);
      wait_for(5s);
    }
    done_ += has_fault ? " faulty-run" : " run";
    return problem.empty();
  }

  void spend_day(host& at, int day) {
    if (day == 0 || one_in(12)) change_instances(at);
    for (const auto& [name, id] : instances_[at.id]) std::ofstream{data_of_instance(at, name)} << id << ' ' << day;
    bool has_succeeded = run_job(at);
    if (day % 7 == 0) check_retention(at, has_succeeded);
    if (!has_succeeded || !one_in(60)) return;
    auto backup = list(at).back();
    must_call(at, {"PUT", year_job + "/backups/" + backup.value("id", ""), {{"pinned", true}}});
    pinned_[at.id].insert(time_of(backup));
    done_ += " pin";
  }

  void check_retention(host& at, bool is_exact) {
    auto promised = promised_backups(at);
    promised.insert(pinned_[at.id].begin(), pinned_[at.id].end());
    std::set<int64_t> present;
    for (const auto& one : list(at))
      if (one["own"] == true) present.insert(time_of(one));
    require(std::ranges::includes(present, promised),
            "Lost data: a backup of " + at.name + " that the retention promises");
    require(!is_exact || present == promised, "An expired backup of " + at.name + " stays");
  }

  void check_restore(host& at, const json& backup, bool then_backs_up) {
    must_call(at, {"POST",
                   year_job + "/backups/" + backup.value("id", "") + "/restore",
                   {{"name", "back"}, {"keep_identity", then_backs_up}}});
    auto data = read_whole_file(data_of_instance(at, "back")).value_or("");
    require(data.starts_with(backup.value("resource_id", "") + ' ') &&
                data == std::ranges::find(backups_ever_stored(), time_of(backup), &made_backup::time)->data,
            "A backup has the data of another instance or day");
    if (then_backs_up) run_job(at);
    must_call(at, {"DELETE", "/1.0/instances/back"});
    done_ += then_backs_up ? " drill" : " restore";
  }

  // The operator forgets to keep the job paused, so old data is stored with the ID of a real instance.
  void try_recovery(host& at) {
    if (auto all = list(at); !all.empty()) check_restore(at, all[random_below(all.size())], true);
  }

  std::map<uint32_t, config_map> instances_; // by host and name: their IDs
  std::map<uint32_t, std::set<int64_t>> pinned_;
  std::string done_;
};

} // namespace

std::string run_backup_year(int days) { return backup_year{}.run(days); }

} // namespace troupe::sim
