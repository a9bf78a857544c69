#include "actors/cloud/health_checks.hpp"
#include "actors/cluster/health.hpp"
#include "actors/events/sinks.hpp"
#include "actors/instances/instances.hpp"
#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/messaging/actor_directory.hpp"
#include "actors/messaging/figures.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/pools.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/trust/trust.hpp"
#include "gateway/views/metrics_text.hpp"
#include "gateway/views/open_metrics.hpp"
#include "messages/far_time.hpp"
#include "messages/subscription.capnp.h"
#include "net/links.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <unistd.h>

namespace troupe {
namespace {

struct running {
  std::string project, name, type, pool;
  schema::InstanceType kind;
  pid_t leader;
};

/// The file system that a path is on, as /proc/self/mounts tells it.
struct mounted {
  std::string device, type;
};

std::string_view type_name(schema::InstanceType type) {
  return type == schema::InstanceType::CONTAINER ? "container" : "virtual-machine";
}

mounted find_mount(const std::string& path) {
  std::ifstream in{"/proc/self/mounts"};
  mounted best;
  size_t length = 0;
  for (std::string device, at, type, rest; in >> device >> at >> type && std::getline(in, rest);) {
    bool above = path.starts_with(at) && (at == "/" || path.size() == at.size() || path[at.size()] == '/');
    if (!above || at.size() < length) continue;
    best = {device, type};
    length = at.size();
  }
  return best;
}

bool measures_all(const principal& who) {
  return who.level == trust::full || (who.level == trust::granted && who.may("can_view_metrics", the_server())) ||
         (who.level == trust::metrics && who.projects == std::vector{std::string{every_project}});
}

/// Whose figures a caller may have.
bool may_measure(const principal& who, std::string_view project) {
  if (who.level != trust::metrics) return who.may("can_view_metrics", the_project(project));
  return measures_all(who) || std::find(who.projects.begin(), who.projects.end(), project) != who.projects.end();
}

class scrape {
public:
  scrape(services& with, const principal& who, std::string_view only) : with_{with} {
    list(who, only);
    for (const running& one : found_) measure(one);
    if (measures_all(who) && only.empty()) measure_daemon();
  }
  std::string text() && { return std::move(out_).take(); }

private:
  // The snapshot is over before anything is measured.
  void list(const principal& who, std::string_view only) {
    auto records = with_.db.read();
    expander expand{records};
    std::map<std::pair<std::string, std::string>, size_t> counts;
    std::string prefix = only.empty() ? std::string{} : std::string{only} + '/';
    each_own_instance(records, prefix, [&](const std::string& key, schema::InstanceSpec::Reader spec) {
      auto project = key.substr(0, key.find('/'));
      if (!may_measure(who, project)) return;
      auto status = load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{});
      auto leader = status.read([](schema::InstanceStatus::Reader s) { return s.getLeader(); });
      std::string type{type_name(spec.getType())};
      ++counts[{project, type}];
      if (leader <= 0) return;
      auto effective = expand(spec);
      auto* root = root_disk(effective.devices);
      found_.push_back({project, text_of(spec.getName()), type, std::string{root ? get(*root, "pool") : ""},
                        spec.getType(), leader});
    });
    for (auto& [of, count] : counts)
      out_.add(metric::instances, static_cast<double>(count), {{"project", of.first}, {"type", of.second}});
    events_ = records.last_seq();
    // An operation has a record of its own in the journal until it ends.
    records.scan(table::journal, "", [&](std::string_view id, std::string_view) {
      if (records.get(table::operations, id)) ++operations_;
      return true;
    });
    records.scan(table::subscriptions, "", [&](std::string_view name, std::string_view bytes) {
      auto seen = message<schema::DurableSubscription>::from_bytes(bytes).read([](auto s) { return s.getSeq(); });
      lags_.emplace_back(name, events_ - std::min(events_, seen));
      return true;
    });
  }

  static std::string text_of(capnp::Text::Reader from) { return {from.begin(), from.size()}; }

  void measure(const running& one) {
    auto key = instance_key(one.project, one.name);
    auto& driver = with_.driver(one.kind);
    auto used = driver.measure(key, one.leader);
    bool machine = one.kind == schema::InstanceType::VIRTUAL_MACHINE; // whose processes only its guest could tell
    if (used.processes < 0 && !machine) return;                       // it has ended since
    out_.about({{"name", one.name}, {"project", one.project}, {"type", one.type}});
    if (used.processes >= 0) out_.add(metric::procs, static_cast<double>(used.processes));
    auto counted = driver.count(key, one.leader);
    for (auto& cpu : counted.cpus) {
      out_.add(metric::cpu_seconds, static_cast<double>(cpu.system_ns) / 1e9, {{"cpu", cpu.cpu}, {"mode", "system"}});
      out_.add(metric::cpu_seconds, static_cast<double>(cpu.user_ns) / 1e9, {{"cpu", cpu.cpu}, {"mode", "user"}});
    }
    for (auto& disk : counted.disks) {
      const metric_labels device = {{"device", disk.device}};
      out_.add(metric::disk_read_bytes, static_cast<double>(disk.read_bytes), device);
      out_.add(metric::disk_reads_completed, static_cast<double>(disk.reads), device);
      out_.add(metric::disk_written_bytes, static_cast<double>(disk.written_bytes), device);
      out_.add(metric::disk_writes_completed, static_cast<double>(disk.writes), device);
    }
    measure_memory(used, counted);
    measure_root(one);
    if (!machine) measure_links(one); // its cards are in no namespace of the host
  }

  void measure_memory(const instance_driver::usage& used, const instance_driver::counters& counted) {
    auto& memory = counted.memory;
    auto value = [&memory](const char* name) { return memory.count(name) ? memory.at(name) : int64_t{0}; };
    auto add = [&](metric what, int64_t bytes) { out_.add(what, static_cast<double>(bytes)); };
    constexpr std::pair<metric, const char*> plain[] = {{metric::memory_active_anon, "active_anon"},
                                                        {metric::memory_active_file, "active_file"},
                                                        {metric::memory_inactive_anon, "inactive_anon"},
                                                        {metric::memory_inactive_file, "inactive_file"},
                                                        {metric::memory_cached, "file"},
                                                        {metric::memory_dirty, "file_dirty"},
                                                        {metric::memory_mapped, "file_mapped"},
                                                        {metric::memory_rss, "anon"},
                                                        {metric::memory_shmem, "shmem"},
                                                        {metric::memory_swap, "swap"},
                                                        {metric::memory_unevictable, "unevictable"},
                                                        {metric::memory_writeback, "file_writeback"}};
    for (auto& [what, name] : plain)
      if (memory.count(name)) add(what, memory.at(name));
    add(metric::memory_active, value("active_anon") + value("active_file"));
    add(metric::memory_inactive, value("inactive_anon") + value("inactive_file"));
    auto total = memory.count("limit") ? std::min(memory.at("limit"), host_memory()) : host_memory();
    auto free = std::max<int64_t>(total - used.memory, 0);
    add(metric::memory_total, total);
    add(metric::memory_free, free);
    add(metric::memory_available, std::min(free + value("file"), total));
    if (counted.oom_kills) add(metric::memory_oom_kills, *counted.oom_kills);
  }

  /// The file system that holds the root. Nothing that the instance has mounted is touched: it may hang.
  void measure_root(const running& one) {
    auto driver = with_.pools->find(one.pool);
    if (!driver) return;
    auto volume = driver->use(volume_named(volume_word(one.kind, instance_key(one.project, one.name))));
    struct statvfs space {};
    if (!volume || ::statvfs(volume->folder.c_str(), &space) != 0) return;
    auto [at, fresh] = mounts_.try_emplace(driver->traits().mounts ? volume->folder : one.pool);
    if (fresh) at->second = find_mount(volume->folder);
    const metric_labels labels = {{"device", at->second.device}, {"fstype", at->second.type}, {"mountpoint", "/"}};
    auto block = static_cast<double>(space.f_frsize);
    out_.add(metric::filesystem_avail, static_cast<double>(space.f_bavail) * block, labels);
    out_.add(metric::filesystem_free, static_cast<double>(space.f_bfree) * block, labels);
    out_.add(metric::filesystem_size, static_cast<double>(space.f_blocks) * block, labels);
  }

  void measure_links(const running& one) {
    auto links = list_links_of(one.leader);
    if (!links) return;
    for (const link_facts& link : *links) {
      const metric_labels device = {{"device", link.name}};
      const std::pair<metric, uint64_t> values[] = {{metric::network_receive_bytes, link.counters.rx_bytes},
                                                    {metric::network_receive_drop, link.counters.rx_dropped},
                                                    {metric::network_receive_errs, link.counters.rx_errors},
                                                    {metric::network_receive_packets, link.counters.rx_packets},
                                                    {metric::network_transmit_bytes, link.counters.tx_bytes},
                                                    {metric::network_transmit_drop, link.counters.tx_dropped},
                                                    {metric::network_transmit_errs, link.counters.tx_errors},
                                                    {metric::network_transmit_packets, link.counters.tx_packets}};
      for (auto& [what, count] : values) out_.add(what, static_cast<double>(count), device);
    }
  }

  void measure_daemon() {
    out_.about({});
    out_.add(metric::operations, static_cast<double>(operations_));
    out_.add(metric::daemon_events, static_cast<double>(events_));
    std::chrono::duration<double> up = std::chrono::steady_clock::now() - with_.started;
    out_.add(metric::uptime_seconds, up.count());
    long pages = 0;
    std::ifstream{"/proc/self/statm"} >> pages >> pages;
    out_.add(metric::daemon_resident_bytes, static_cast<double>(pages) * static_cast<double>(::sysconf(_SC_PAGESIZE)));
    std::error_code none;
    std::filesystem::directory_iterator files{"/proc/self/fd", none};
    out_.add(metric::daemon_open_files, static_cast<double>(std::distance(begin(files), end(files))));
    measure_actors();
    measure_jobs(with_.db.read());
    measure_sinks(with_.db.read());
    measure_protection(with_.db.read());
    for (const auto* kind : cloud::health_check_kinds)
      for (auto warnings = open_warnings(with_.db.read(), kind->warning); const auto& url : warnings)
        out_.add(metric::cloud_check_failed, 1, {{"kind", kind->label}, {"check", url.substr(url.rfind('/') + 1)}});
    if (is_clustered(with_.db.read()))
      cluster_health(with_.db.read(), *with_.cluster).read([&](auto health) { measure_cluster(health); });
    for (auto& [name, lag] : lags_)
      out_.add(metric::subscription_lag, static_cast<double>(lag), {{"subscription", name}});
  }

  void measure_sinks(const snapshot& records) {
    for (const auto& name : keys_of(records, table::sinks)) {
      auto state = state_of_sink(with_, records, name);
      auto add = [&](metric what, uint64_t value) { out_.add(what, static_cast<double>(value), {{"sink", name}}); };
      add(metric::sink_failing, state.status.read([](auto s) { return s.getFailing() ? 1 : 0; }));
      add(metric::sink_lag, state.lag);
      add(metric::sink_delivered, state.status.read([](auto s) { return s.getDelivered(); }));
      add(metric::sink_dead_letters, state.dead_letters);
    }
  }

  void measure_cluster(schema::ClusterHealth::Reader health) {
    out_.add(metric::cluster_has_quorum, health.getQuorumMargin() >= 0 ? 1 : 0);
    out_.add(metric::cluster_is_leader, with_.cluster->now().leads() ? 1 : 0);
    out_.add(metric::cluster_voters, health.getVoters());
    out_.add(metric::cluster_quorum_margin, health.getQuorumMargin());
    out_.add(metric::cluster_certificate_expiry,
             static_cast<double>(seconds_of_time(health.getCertificateExpiresAt())));
    for (auto one : health.getMembers()) {
      auto name = view(one.getName());
      out_.add(metric::cluster_member_online, one.getOnline() ? 1 : 0, {{"member", name}});
      if (!one.getMeasured()) continue;
      out_.add(metric::cluster_member_lag, static_cast<double>(one.getLag()), {{"member", name}});
      out_.add(metric::cluster_member_clock_skew, static_cast<double>(one.getClockSkewMs()) / 1e3, {{"member", name}});
    }
  }

  // The label is not "job", which Prometheus sets itself.
  void measure_jobs(const snapshot& records) {
    for (auto& job : all_jobs(records)) {
      if (!runs_here(records, job)) continue;
      auto type = job.is_backup() ? "backup" : "replication";
      shown_job_state(records, job, own_member(records)).read([&](schema::JobState::Reader state) {
        out_.add(metric::job_overdue, state.getOverdue() ? 1 : 0, {{"type", type}, {"name", job.name}});
        for (std::string_view action : {"run", "verify", "prune", "drill"}) {
          auto result = result_of_action(state, action);
          if (result.getEndedAt() == 0 && action != "run" && (action != "verify" || !job.is_backup())) continue;
          const metric_labels labels{{"type", type}, {"name", job.name}, {"action", action}};
          out_.add(metric::job_last_success, static_cast<double>(seconds_of_time(result.getSucceededAt())), labels);
          out_.add(metric::job_failed, result.getError().size() > 0 ? 1 : 0, labels);
        }
      });
    }
  }

  void measure_protection(const snapshot& records) {
    backup_status_reader reader{records, internal_header()->who};
    if (!reader.has_protection()) return;
    for (const auto& status : reader.own())
      status.read([&](schema::BackupStatus::Reader s) {
        auto name = s.hasPool() ? in_project(view(s.getPool()), view(s.getName())) : troupe::text(s.getName());
        auto project = view(s.getProject()), type = view(s.getType());
        out_.add(metric::unprotected,
                 has_word("unprotected unavailable damaged incomplete overdue", view(s.getState())) ? 1 : 0,
                 {{"project", project}, {"name", name}, {"type", type}});
        for (auto [kind, time] :
             {std::pair{"backup", s.getLastJobAt()}, {"replica", s.getLastReplicaAt()}, {"test", s.getLastTestAt()}})
          if (time > 0)
            out_.add(metric::protected_at, static_cast<double>(seconds_of_time(time)),
                     {{"project", project}, {"name", name}, {"type", type}, {"kind", kind}});
      });
  }

  void measure_actors() {
    auto& counted = *with_.counted;
    for (auto& box : with_.actors->all()) {
      auto& part = box->id;
      if (part != "store" && box->parent != "parts") continue;
      out_.add(metric::mailbox_waiting, static_cast<double>(std::max<int64_t>(box->waiting, 0)), {{"actor", part}});
      out_.add(metric::mailbox_handled, static_cast<double>(box->handled), {{"actor", part}});
      out_.add(metric::mailbox_busy_seconds, static_cast<double>(box->busy_ns) / 1e9, {{"actor", part}});
    }
    for (auto& [what, sum] : counted.operations()) {
      auto result = what.second ? "success" : "failure";
      out_.add(metric::operations_ended, static_cast<double>(sum.count), {{"kind", what.first}, {"result", result}});
      out_.add(metric::operation_seconds, sum.seconds, {{"kind", what.first}, {"result", result}});
    }
    for (auto& [kind, count] : counted.restarts())
      out_.add(metric::actor_restarts, static_cast<double>(count), {{"actor", kind}});
  }

  static int64_t host_memory() {
    struct sysinfo host {};
    return ::sysinfo(&host) == 0 ? static_cast<int64_t>(host.totalram * host.mem_unit) : 0;
  }

  services& with_;
  open_metrics out_;
  std::vector<running> found_;
  std::map<std::string, mounted> mounts_; // by pool, or by volume where each is one
  uint64_t events_ = 0;
  size_t operations_ = 0;
  std::vector<std::pair<std::string, uint64_t>> lags_; // of durable subscriptions
};

} // namespace

outcome<std::string> metrics_text(services& with, const principal& who, const std::string& project) {
  bool is_there = project.empty() || (may_measure(who, project) && with.db.read().get(table::projects, project));
  if (!is_there) return fail(fault::not_found, "Project not found");
  return scrape{with, who, project}.text();
}

void get_metrics(const rest_request& from) {
  bool taken = from.with().blocking.submit([from] {
    auto text = metrics_text(from.with(), from.head->who, std::string{from.http->parameter("project")});
    if (!text) return reply_error(from, text.error());
    http_response out;
    out.headers.emplace_back("Content-Type", "text/plain; charset=utf-8");
    out.body.emplace_back(std::move(*text));
    from.answer.send(std::move(out));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
