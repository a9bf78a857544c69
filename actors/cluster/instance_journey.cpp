#include "actors/cluster/instance_journey.hpp"

#include "actors/instances/instance_relocation.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/location.hpp"

namespace troupe {
namespace {

std::string state_path(const std::string& name) { return "/1.0/instances/" + name + "/state"; }

} // namespace

bool is_running_here(const snapshot& records, const std::string& key) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  return status && status->read([](auto s) { return s.getMonitor() > 0; });
}

outcome<void> stop_for_move(const member_job& job, const std::string& name) {
  auto key = in_project(job.head->project, name);
  auto spec = own_instance(job.with.db.read(), key);
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto config = spec->read([&](auto s) { return expand(job.with.db.read(), s).config; });
  auto timeout = std::strtoll(std::string{get(config, "boot.host_shutdown_timeout", "30")}.c_str(), nullptr, 10);
  auto stopped = job.run(job.self(), "PUT", state_path(name), {{"action", "stop"}, {"timeout", timeout}});
  if (stopped || !is_running_here(job.with.db.read(), key)) return {};
  return job.run(job.self(), "PUT", state_path(name), {{"action", "stop"}, {"force", true}});
}

outcome<void> start_after_move(const member_job& job, const std::string& name) {
  auto owner = other_owner(job.with.db.read(), in_project(job.head->project, name));
  return job.run(owner == 0 ? job.self() : owner, "PUT", state_path(name), {{"action", "start"}});
}

outcome<void> move_instance(const member_job& job, const std::string& name, member_id to, bool live) {
  bool restarts = !live && is_running_here(job.with.db.read(), in_project(job.head->project, name));
  if (auto stopped = restarts ? stop_for_move(job, name) : outcome<void>{}; !stopped) return stopped;
  auto moved = run_operation_and_wait(job.with, role::instances,
                                      letter_to_instance{{job.head->project, name}, depart_instance{job.head, to}});
  auto started = restarts ? start_after_move(job, name) : outcome<void>{};
  return moved ? started : moved;
}

outcome<void> send_to_member(const services& with, const step_act& departure) {
  auto job = member_job{with, departure.head}.trusted();
  std::string name{departure.arg("name")}, key = in_project(job.head->project, name);
  bool live = is_true(departure.arg("live"));
  auto to = find_member(with.db.read(), member_at(departure.arg("to")));
  if (!to) return fail(fault::not_found, "The other member has left the cluster");
  if (auto marked = job.commit({{}, {{table::counters, departure_mark(key), departure.operation()}}}); !marked)
    return marked;
  auto last_used =
      load<schema::InstanceStatus>(with.db.read(), table::statuses, key).value_or(status_record{}).read([](auto s) {
        return s.getLastUsedAt();
      });
  auto arrival =
      job.ask(to->id, "POST", "/internal/cluster/arrivals",
              {{"name", name}, {"mark", departure.operation()}, {"live", live}, {"last_used_at", last_used}});
  if (!arrival) return tl::unexpected{arrival.error()};
  return push_to_member(job, job.self(), "/1.0/instances/" + name, {{"live", live}}, to->id, *arrival);
}

} // namespace troupe
