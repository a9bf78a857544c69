#include "actors/cluster/evacuation.hpp"

#include "actors/cluster/instance_journey.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/instances/instance_relocation.hpp"
#include "actors/records/location.hpp"

namespace troupe {
namespace {

// In table::meta, before the id of an instance, which stays when it is renamed. The value says whether it ran.
constexpr std::string_view evacuated_prefix = "cluster/evacuated/";
constexpr const char* evacuation_progress = "evacuation_progress";

struct evacuee {
  spec_record spec;
  std::string project, name, note;

  std::string key() const { return in_project(project, name); }
};

evacuee read_evacuee(const spec_record& spec) {
  return spec.read([&](auto s) {
    return evacuee{spec, text(s.getProject()), text(s.getName()),
                   std::string{evacuated_prefix} + std::to_string(s.getId())};
  });
}

std::string evacuation_mode(const snapshot& records, const evacuee& one, const std::string& asked) {
  return one.spec.read([&](schema::InstanceSpec::Reader s) -> std::string {
    auto effective = expand(records, s);
    std::string mode{asked.empty() ? get(effective.config, "cluster.evacuate", "auto") : asked};
    if (mode == "auto" && (is_bound_to_host(effective.devices) || !check_may_depart(records, s))) return "stop";
    if (mode == "auto" || mode == "live-migrate")
      mode = check_live_move(s.getType(), effective) ? "live-migrate" : "migrate";
    return mode == "migrate" && s.getEphemeral() && is_running_here(records, one.key()) ? "stop"
                                                                                        : mode; // it ends with its stop
  });
}

outcome<void> evacuate_instance(const member_job& job, const evacuee& one, const std::string& asked) {
  auto& db = job.with.db;
  bool runs = is_running_here(db.read(), one.key()), is_noted = db.read().get(table::meta, one.note).has_value();
  if (auto noted = is_noted ? outcome<void>{} : job.commit({{}, {{table::meta, one.note, runs ? "true" : "false"}}});
      !noted)
    return noted;
  auto mode = evacuation_mode(db.read(), one, asked);
  if (mode == "stop") {
    job.tell(evacuation_progress, "Stopping \"" + one.key() + '"');
    return runs ? stop_for_move(job, one.name) : outcome<void>{};
  }
  auto wish = one.spec.read([&](auto s) { return wish_of(db.read(), s); });
  auto to = place_instance(db.read(), job.head->who, wish).and_then(&placement_result::chosen);
  if (!to) return tl::unexpected{to.error()};
  job.tell(evacuation_progress, "Moving \"" + one.key() + "\" to \"" + to->name + '"');
  return move_instance(job, one.name, to->id, mode == "live-migrate");
}

outcome<void> restore_instance(const member_job& job, const evacuee& one) {
  auto& db = job.with.db;
  job.tell(evacuation_progress, "Restoring \"" + one.key() + '"');
  outcome<void> done;
  if (auto owner = other_owner(db.read(), one.key())) {
    nlohmann::json request{{"migration", true}, {"live", evacuation_mode(db.read(), one, {}) == "live-migrate"}};
    auto path = "/1.0/instances/" + one.name + "?target=" + own_name(db.read(), {});
    done = job.run(owner, "POST", path, request);
  } else if (db.read().get(table::meta, one.note) == "true" && !is_running_here(db.read(), one.key())) {
    done = start_after_move(job, one.name);
  }
  return done ? job.commit({{}, {erase(table::meta, one.note)}}) : done;
}

std::vector<evacuee> evacuees(const snapshot& records, const std::function<bool(const evacuee&)>& is_meant) {
  std::vector<evacuee> out;
  for (auto& spec : load_by_age<schema::InstanceSpec>(records, table::instances, ""))
    if (auto one = read_evacuee(spec); is_meant(one)) out.push_back(std::move(one));
  return out;
}

// One that fails keeps no other from its turn.
outcome<void> for_each_evacuee(const member_job& job, const std::vector<evacuee>& all,
                               const std::function<outcome<void>(const member_job&, const evacuee&)>& act) {
  std::string failures;
  for (auto& one : all)
    if (auto done = act(job.in(one.project), one); !done && job.with.db.read().get(table::instances, one.key()))
      failures += (failures.empty() ? "" : "; ") + one.key() + ": " + done.error().message;
  return failures.empty()
             ? outcome<void>{}
             : fail(fault::backend_failed, "Some instances could not be migrated, stopped or started: " + failures);
}

outcome<void> reach_state(const member_job& job, member_state to) {
  change_members request{[head = job.head, to](const snapshot& records) { return plan_own_state(records, *head, to); }};
  return read_answer<void>(ask_and_wait(job.with.system, job.with.find(role::members), request));
}

} // namespace

bool is_bound_to_host(const device_map& devices) {
  return std::any_of(devices.begin(), devices.end(),
                     [](auto& entry) { return !device_type_of(entry.second).can_migrate(entry.second); });
}

outcome<void> evacuate_member(const member_job& job, const std::string& mode) {
  if (auto begun = reach_state(job, member_state::EVACUATING); !begun) return begun;
  auto all = evacuees(job.with.db.read(), [here = own_location(job.with.db.read())](auto& one) {
    return location_in(table::instances, one.spec.bytes()) == here;
  });
  auto done = for_each_evacuee(job, all, [&](auto& there, auto& one) { return evacuate_instance(there, one, mode); });
  return done ? reach_state(job, member_state::EVACUATED) : done;
}

outcome<void> restore_member(const member_job& job, const std::string& mode) {
  if (auto begun = reach_state(job, member_state::RESTORING); !begun) return begun;
  auto notes = keys_of(job.with.db.read(), table::meta, evacuated_prefix);
  auto all = evacuees(job.with.db.read(), [&](auto& one) {
    return mode != "skip" && std::binary_search(notes.begin(), notes.end(), one.note);
  });
  if (auto done = for_each_evacuee(job, all, restore_instance); !done) return done;
  batch rest;
  erase_all(rest, job.with.db.read(), table::meta, evacuated_prefix);
  return job.commit(std::move(rest)).and_then([&] { return reach_state(job, member_state::ACTIVE); });
}

} // namespace troupe
