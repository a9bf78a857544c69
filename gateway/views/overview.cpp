#include "gateway/views/overview.hpp"

#include "actors/cluster/own_load.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/leases.hpp"
#include "backends/storage/storage_driver.hpp"

namespace troupe {
namespace {

using issue_severity = schema::Warning::Severity;

constexpr size_t overview_issues_max = 50;
constexpr int64_t pool_full_percent = 90, recent_backup_days = 7;

struct instance_tally {
  uint32_t total = 0, running = 0, stopped = 0, frozen = 0;

  void add(instance_state state) {
    ++total;
    running += state == instance_state::RUNNING ? 1 : 0;
    stopped += state == instance_state::STOPPED ? 1 : 0;
    frozen += state == instance_state::FROZEN ? 1 : 0;
  }
  void fill(schema::Overview::InstanceCounts::Builder into) const {
    into.setTotal(total);
    into.setRunning(running);
    into.setStopped(stopped);
    into.setFrozen(frozen);
    into.setOther(total - running - stopped - frozen);
  }
};

struct member_summary {
  std::string name, status = "Online";
  host_load load = {};
  instance_tally instances = {};
  reservation reserved = {};
};

struct overview_issue {
  issue_severity severity;
  std::string type, message, url;
};

void fill_overview_amount(schema::Overview::Amount::Builder into, measured_amount amount, int64_t reserved) {
  into.setUsed(amount.used);
  into.setReserved(reserved);
  into.setTotal(amount.total);
}

std::map<std::string, measured_amount, std::less<>> measure_pools_here(const services& with) {
  std::map<std::string, measured_amount, std::less<>> out;
  auto names = keys_of(with.db.read(), table::pools);
  for (const auto& name : names)
    if (auto driver = with.pools->find(name); driver && with.pools->is_available(name))
      if (auto space = driver->space())
        out[name] = {static_cast<int64_t>(space->total), static_cast<int64_t>(space->used)};
  return out;
}

class overview_reader {
public:
  /// `here`: empty for a client that may not see the hosts.
  overview_reader(const snapshot& records, const principal& who, const std::string& host_name,
                  const std::optional<host_load>& here)
      : records_{records}, who_{who} {
    if (here) read_members(host_name, *here);
    read_instances();
    for (const auto& [_, member] : members_)
      for (const auto& [pool, space] : member.load.pools) add_pool(pool, space, member.name);
    for (const auto& [pool, space] : shared_pools_) add_pool(pool, space, "");
    if (who.level == trust::full) read_jobs();
    if (who.may("can_view_warnings", the_server())) read_warnings();
    std::ranges::stable_sort(issues_, std::greater<>{}, &overview_issue::severity);
  }

  void fill(schema::Overview::Builder out) const {
    all_.fill(out.initInstances());
    auto members = out.initMembers(count(members_));
    for (unsigned i = 0; const auto& [_, member] : members_) fill_member(members[i++], member);
    auto pools = out.initPools(count(pools_));
    for (unsigned i = 0; const auto& [name, space] : pools_) fill_pool(pools[i++], name, space, all_reserved_);
    auto names = keys_of(records_, table::projects);
    std::erase_if(names, [&](const std::string& name) { return !who_.knows(name); });
    auto projects = out.initProjects(count(names));
    for (unsigned i = 0; i < projects.size(); ++i) fill_project(projects[i], names[i]);
    auto issues = out.initAttention(static_cast<unsigned>(std::min(issues_.size(), overview_issues_max)));
    for (unsigned i = 0; i < issues.size(); ++i) {
      constexpr const char* severities[] = {"low", "moderate", "high"};
      issues[i].setType(issues_[i].type);
      issues[i].setSeverity(severities[static_cast<size_t>(issues_[i].severity) % std::size(severities)]);
      issues[i].setMessage(issues_[i].message);
      issues[i].setUrl(issues_[i].url);
    }
    out.setMoreIssues(count(issues_) - issues.size());
  }

private:
  void read_members(const std::string& host_name, host_load here) {
    for (const auto& one : all_members(records_)) {
      auto report = load<schema::MemberLoad>(records_, table::reports, load_report_key(one.location()));
      members_[one.id] = {one.name,
                          !one.online         ? "Offline"
                          : is_evacuated(one) ? "Evacuated"
                                              : "Online",
                          report ? report->read(load_in) : host_load{}};
    }
    auto own = member_at(own_location(records_));
    for (const auto& name : keys_of(records_, table::pools))
      if (is_clustered(records_) && !holder_of(records_, own, name).empty())
        shared_pools_.insert(here.pools.extract(name));
    members_.try_emplace(own, member_summary{host_name}).first->second.load = std::move(here);
  }

  void read_instances() {
    expander expand{records_};
    backup_status_reader backups{records_, who_};
    size_t without_backup = 0;
    records_.scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
      spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
        bool is_visible = who_.may("can_view", {"instance", text(spec.getProject()), text(spec.getName())});
        if (!is_visible && members_.empty()) return;
        auto effective = expand(spec);
        auto status = expand.members().status_of(spec);
        add_to_member(spec, effective, status.read([](auto s) { return s.getState(); }));
        if (!is_visible) return;
        status.read([&](auto s) { add_instance(spec, s); });
        without_backup += lacks_backup(backups, spec, effective) ? 1 : 0;
      });
      return true;
    });
    if (without_backup == 0) return;
    issues_.push_back({issue_severity::LOW, "no-backup",
                       std::to_string(without_backup) + (without_backup == 1 ? " instance has" : " instances have") +
                           " no snapshot or backup from the last " + std::to_string(recent_backup_days) + " days",
                       "/1.0/backup-status"});
  }

  // An instance has its first day to get one.
  static bool lacks_backup(const backup_status_reader& backups, schema::InstanceSpec::Reader spec,
                           const expansion& effective) {
    if (spec.getEphemeral() || spec.getCreatedAt() > now_ns() - day_ns) return false;
    return backups.of(spec, effective).read([](schema::BackupStatus::Reader s) {
      return std::max({s.getLastSnapshotAt(), s.getLastBackupAt(), s.getLastJobAt()}) <
             now_ns() - recent_backup_days * day_ns;
    });
  }

  void add_to_member(schema::InstanceSpec::Reader spec, const expansion& effective, instance_state state) {
    auto member = members_.find(member_at(view(spec.getLocation())));
    if (member == members_.end()) return;
    auto needs = instance_model_of(spec.getType(), effective, member->first).needs;
    member->second.instances.add(state);
    member->second.reserved.add(needs);
    all_reserved_.add(needs);
  }

  void add_instance(schema::InstanceSpec::Reader spec, schema::InstanceStatus::Reader status) {
    auto project = text(spec.getProject()), name = text(spec.getName());
    all_.add(status.getState());
    by_project_[project].add(status.getState());
    auto member = members_.find(member_at(view(spec.getLocation())));
    bool is_unreachable = member != members_.end() && member->second.status == "Offline"; // which has its own warning
    auto url = url_of_in("instances", project, name);
    if (status.getState() == instance_state::ERROR && !is_unreachable)
      issues_.push_back(
          {issue_severity::HIGH, "instance-error",
           name + " is in the state Error" + (status.getReason().size() > 0 ? ": " : "") + text(status.getReason()),
           url});
    else if (status.getStartError().size() > 0 && status.getState() == instance_state::STOPPED)
      issues_.push_back(
          {issue_severity::HIGH, "start-failed", name + " failed to start: " + text(status.getStartError()), url});
    else if (const auto summary = summary_of(status))
      issues_.push_back({summary->code == "needs-restart" ? issue_severity::LOW : issue_severity::HIGH,
                         "instance-" + std::string{summary->code}, name + ": " + summary->text, url});
  }

  void add_pool(const std::string& name, measured_amount space, const std::string& member) {
    pools_[name].total += space.total;
    pools_[name].used += space.used;
    if (space.total <= 0 || space.used < space.total / 100 * pool_full_percent) return;
    auto where = member.empty() || !is_clustered(records_) ? "" : " on " + member;
    auto percent = std::to_string(space.used / std::max<int64_t>(space.total / 100, 1));
    issues_.push_back({issue_severity::HIGH, "pool-full", "Pool " + name + " is " + percent + " % full" + where,
                       "/1.0/storage-pools/" + name});
  }

  void read_jobs() {
    for (const auto& job : all_jobs(records_))
      for (const auto& state : shown_job_states(records_, job))
        if (auto problem = state.read([](auto s) { return text(s.getRun().getError()); }); !problem.empty())
          issues_.push_back({issue_severity::MODERATE, "job-failed",
                             std::string{job.kind->title} + ' ' + job.name + " failed: " + problem, job.url()});
  }

  void read_warnings() {
    for (const auto& one : all_warnings(records_))
      one.record.read([&](schema::Warning::Reader warning) {
        auto url = text(warning.getEntityUrl());
        auto is_reported = [&](const overview_issue& issue) { return issue.url == url && issue.type != "warning"; };
        if (warning.getStatus() == schema::Warning::Status::NEW && std::ranges::none_of(issues_, is_reported))
          issues_.push_back(
              {warning.getSeverity(), "warning", text(warning.getType()) + ": " + text(warning.getLastMessage()), url});
      });
  }

  void fill_pool(schema::Overview::Pool::Builder into, const std::string& name, measured_amount space,
                 const reservation& reserved) const {
    into.setName(name);
    into.setDriver(driver_name_of(records_, name));
    fill_overview_amount(into.initSpace(), space, reserved.disk_on(name));
  }

  void fill_member(schema::Overview::Member::Builder into, const member_summary& member) const {
    into.setName(member.name);
    into.setStatus(member.status);
    member.instances.fill(into.initInstances());
    fill_overview_amount(into.initCpu(), member.load.cpu, member.reserved.cpus * 1000);
    fill_overview_amount(into.initMemory(), member.load.memory, member.reserved.memory_on(member.load.memory.total));
    auto pools = into.initPools(count(member.load.pools));
    for (unsigned i = 0; const auto& [name, space] : member.load.pools)
      fill_pool(pools[i++], name, space, member.reserved);
  }

  void fill_project(schema::Overview::Project::Builder into, const std::string& name) const {
    into.setName(name);
    if (auto at = by_project_.find(name); at != by_project_.end()) at->second.fill(into.initInstances());
    auto config = project_config(records_, name);
    if (!is_limited(config) || !who_.may("can_view", the_project(name))) return;
    auto limits = limit_states(config, use_of_project(records_, name));
    std::erase_if(limits, [](const limit_state& one) { return one.limit < 0; });
    auto list = into.initLimits(count(limits));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setName(std::string{limits[i].name});
      list[i].setLimit(limits[i].limit);
      list[i].setUsage(limits[i].usage);
    }
  }

  const snapshot& records_;
  const principal& who_;
  std::map<member_id, member_summary> members_;
  std::map<std::string, measured_amount, std::less<>> pools_, shared_pools_;
  std::map<std::string, instance_tally> by_project_;
  instance_tally all_;
  reservation all_reserved_;
  std::vector<overview_issue> issues_;
};

} // namespace

message<schema::Overview> overview_for(const services& with, const principal& who) {
  std::optional<host_load> here;
  if (who.may("can_view_resources", the_server())) here = {host_memory(), host_cpu_load(), measure_pools_here(with)};
  auto records = with.db.read();
  overview_reader reader{records, who, with.server_name, here};
  return message<schema::Overview>::make([&](schema::Overview::Builder out) { reader.fill(out); });
}

} // namespace troupe
