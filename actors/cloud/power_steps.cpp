// The steps that shut the whole cloud down, and start it again.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/instances/stop_grace.hpp"
#include "actors/records/boot_order.hpp"
#include "actors/records/expander.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

using state_builder = schema::ChangeInstanceState::Builder;

constexpr const char* healing_key = "cluster.healing_threshold";
constexpr size_t instances_at_once = 64;

struct cloud_instance {
  std::string key, project, name;
  member_id owner = 0;
  config_map config;
  bool runs = false, has_saved_state = false;
  boot_order::place place = {};

  int64_t number(const char* name, int64_t fallback) const {
    return parse_number<int64_t>(get(config, name)).value_or(fallback);
  }
};

/// Those of the members that are online.
std::vector<cloud_instance> online_instances(const snapshot& records) {
  std::vector<cloud_instance> out;
  expander expand{records};
  auto online = online_members(records);
  for (auto& key : keys_of(records, table::instances))
    load<schema::InstanceSpec>(records, table::instances, key)->read([&](schema::InstanceSpec::Reader spec) {
      auto owner = member_at(view(spec.getLocation()));
      if (std::ranges::count(online, owner) == 0) return;
      bool runs = expand.members().status_of(spec).read(
          [](auto s) { return s.getState() != schema::InstanceStatus::State::STOPPED; });
      out.push_back(
          {key, text(spec.getProject()), text(spec.getName()), owner, expand(spec).config, runs, spec.getStateful()});
    });
  return out;
}

void sort_by_priority(const snapshot& records, std::vector<cloud_instance>& all, const char* priority_key) {
  boot_order order{records};
  for (const auto& one : all) order.add(one.project, one.number(priority_key, 0));
  for (auto& one : all) one.place = order.place_of(one.project, one.number(priority_key, 0));
  std::ranges::stable_sort(all, std::greater{}, &cloud_instance::place);
}

/// Changes the instances of one place together. Returns those for which that has failed, each with the reason.
outcome<config_map> change_in_waves(const cloud_job& job, const std::vector<cloud_instance>& all,
                                    const std::function<void(const cloud_instance&, state_builder)>& request) {
  auto begin = [&](const cloud_instance& one) {
    return job.ask(
        one.owner, one.name, [&](request_builder to) { request(one, to.initChangeState()); }, one.project);
  };
  config_map failed;
  for (auto next = all.begin(); next != all.end();) {
    std::vector<std::pair<const cloud_instance*, outcome<member_reply>>> wave;
    for (auto place = next->place; next != all.end() && next->place == place && wave.size() < instances_at_once; ++next)
      wave.emplace_back(&*next, begin(*next));
    for (auto& [one, begun] : wave) {
      auto done = job.finish(one->owner, begun);
      if (!done && done.error().code == fault::cancelled) return tl::unexpected{done.error()};
      if (!done) failed[one->key] = done.error().message;
    }
  }
  return failed;
}

/// The errors of those instances that, by their own member, are not in the wanted state.
outcome<void> check_states(const cloud_job& job, const std::vector<cloud_instance>& all, const config_map& failed,
                           bool runs) {
  names reasons;
  for (auto& one : all)
    if (failed.contains(one.key))
      if (auto state = job.ask(
              one.owner, one.name, [](request_builder to) { to.setIsRunning(); }, one.project);
          state ? state->read([](auto got) { return got.getIsRunning(); }) != runs
                : state.error().code != fault::not_found)
        reasons.push_back(one.key + ": " + failed.at(one.key));
  return reasons.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(reasons, "; "));
}

// ---- down

// Hosts that are switched off one after the other must not count as lost.
outcome<void> suspend_failover(const cloud_job& job) {
  bool asks_ceph = job.spec().has_ceph && job.spec().state == cloud_state::ready;
  bool has_noout = asks_ceph && job.in_ceph([](auto& ceph) { return ceph.has_noout(); })
                                    .value_or(false); // a dead Ceph must not keep the instances from stopping
  TRY(job.edit([&](cloud_edit& cloud) {
    if (std::exchange(cloud.spec.state, cloud_state::stopped) != cloud_state::ready) return;
    cloud.spec.healing_threshold = cloud.records.get(table::config, healing_key).value_or("");
    cloud.spec.had_noout = has_noout;
  }));
  return patch_server(job, {{healing_key, ""}});
}

outcome<void> stop_instances(const cloud_job& job) {
  auto running = online_instances(job.records());
  std::erase_if(running, [](auto& one) { return !one.runs; });
  sort_by_priority(job.records(), running, "boot.stop.priority");
  TRY(job.edit([&](cloud_edit& cloud) {
    std::set<std::string> keys{cloud.spec.stopped_instances.begin(), cloud.spec.stopped_instances.end()};
    for (auto& one : running) keys.insert(one.key);
    cloud.spec.stopped_instances = {keys.begin(), keys.end()};
  }));
  auto failed = TRY(change_in_waves(job, running, [&](auto& one, state_builder to) {
    to.setAction("stop");
    to.setTimeout(shutdown_timeout_s(one.config, is_in_restricted_project(job.records(), one.key)));
    to.setKillOnTimeout(true);
    to.setKeepsEphemeral(true);
  }));
  // The stop may have been refused, or its member may have a release that does not kill after the timeout.
  std::erase_if(running, [&](auto& one) { return !failed.contains(one.key); });
  failed = TRY(change_in_waves(job, running, [](auto&, state_builder to) {
    to.setAction("stop");
    to.setForce(true);
    to.setKeepsEphemeral(true);
  }));
  return check_states(job, running, failed, false);
}

outcome<void> set_power(const cloud_job& job, power_level level) {
  TRY(job.edit([&](cloud_edit& cloud) {
    for (auto& member : cloud.members)
      member.power = level == power_level::running ? level : std::max(member.power, level);
    if (level == power_level::stopped) cloud.events.emplace_back("cloud-stopped", config_map{});
  }));
  auto online = online_members(job.records());
  return level == power_level::running ? job.await_started(online, "host") : job.await_members(online, "host");
}

outcome<void> hold_all_data(const cloud_job& job) {
  auto own = find_assignment(job.records(), job.self()).value_or(assignment{});
  bool has_quorum = !lacks_control_quorum(job.records(), true);
  return job.spec().has_ceph && own.power == power_level::running && has_quorum
             ? job.in_ceph([&](auto& ceph) { return ceph.set_noout("", true); })
             : outcome<void>{};
}

// ---- up

outcome<void> await_pools(const cloud_job& job) {
  if (!job.spec().has_ceph) return {};
  TRY(serve_without_lost(job));
  return job.retry(std::chrono::minutes{10}, [&]() -> outcome<void> {
    TRY(job.in_ceph([&](auto& ceph) { return ceph.check_all_active(); }));
    if (auto full = full_ceph_advice(TRY(job.in_ceph([](auto& ceph) { return ceph.health(); }))); !full.empty())
      return fail(fault::wrong_state, full);
    if (job.spec().state == cloud_state::stopped && !job.spec().had_noout)
      TRY(job.in_ceph([&](auto& ceph) { return ceph.set_noout("", false); }));
    for (auto members = online_members(job.records()); auto id : members) TRY(check_ceph_pools(job, id));
    return {};
  });
}

outcome<void> resume_failover(const cloud_job& job) {
  if (auto seconds = job.spec().healing_threshold; !seconds.empty()) TRY(patch_server(job, {{healing_key, seconds}}));
  return job.edit([](cloud_edit& cloud) {
    cloud.spec.state = cloud_state::ready;
    cloud.spec.healing_threshold.clear();
    cloud.events.emplace_back("cloud-started", config_map{});
  });
}

// Those that fail, and those of offline members, stay in the list for the next `cloud start`.
outcome<void> start_instances(const cloud_job& job) {
  auto listed = job.spec().stopped_instances;
  std::set<std::string> waiting{listed.begin(), listed.end()};
  auto due = online_instances(job.records());
  std::erase_if(due, [&](auto& one) { return waiting.erase(one.key) == 0 || one.runs; });
  sort_by_priority(job.records(), due, "boot.autostart.priority");
  auto failed = TRY(change_in_waves(job, due, [](auto& one, state_builder to) {
    to.setAction("start");
    to.setStateful(one.has_saved_state);
  }));
  auto started = check_states(job, due, failed, true);
  TRY(job.edit([&](cloud_edit& cloud) {
    std::erase_if(cloud.spec.stopped_instances, [&](auto& key) {
      return !cloud.records.get(table::instances, key) ||
             !(waiting.contains(key) || (!started && failed.contains(key)));
    });
  }));
  if (auto left = job.spec().stopped_instances; started && !left.empty())
    return fail(fault::wrong_state, "These instances are on offline members: " + joined(left, ", "));
  return started;
}

} // namespace

cloud_steps shutdown_steps() {
  auto power = [](power_level level) { return [level](const cloud_job& job) { return set_power(job, level); }; };
  return {
      {"failover", "Suspend failover", suspend_failover},
      {"instances", "Stop all instances", stop_instances},
      {"data", "Keep Ceph from moving data", hold_all_data},
      {"unmount", "Unmount CephFS", power(power_level::unmounted)},
      {"disks", "Stop the OSDs", power(power_level::drained)},
      {"control", "Stop the monitors and database servers", power(power_level::stopped)},
  };
}

cloud_steps start_steps() {
  return {
      {"services", "Start Ceph and OVN", [](auto& job) { return set_power(job, power_level::running); }},
      {"pools", "Wait for the pools", await_pools},
      {"failover", "Resume failover", resume_failover},
      {"instances", "Start the instances that were running", start_instances},
  };
}

} // namespace troupe::cloud
