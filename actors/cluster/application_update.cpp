#include "actors/cluster/application_update.hpp"

#include "actors/images/image_change.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/instance.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/retry.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(update_plan, project, name, id, from, to, snapshot, was_running, timeout, volumes,
                                   other_disks, to_trash, origin)

namespace {

class application_updater {
public:
  application_updater(job_context& job, update_plan plan) : job_{job}, plan_{std::move(plan)} {}

  outcome<void> run(const envelope<schema::RebuildInstance>& rebuild, const std::optional<saga_step>& fetch) {
    const auto caller = bound_header(rebuild.head->who);
    if (plan_.from == plan_.to) return record_origin();
    if (fetch) TRY(job_.step({"download", "Download the image"}, [&] { return download(*fetch, rebuild.head->who); }));
    if (job_.is_cancelled()) return job_cancelled();
    auto switched = replace_root({rebuild.body, caller});
    return switched ? check_or_roll_back() : give_up_switch(switched.error());
  }

  outcome<void> resume() {
    if (plan_.from == plan_.to) return record_origin();
    if (present_image() == plan_.to) return check_or_roll_back();
    return has_restored() ? end_rollback({fault::backend_failed, "The check has failed before the daemon's restart"})
                          : give_up_switch(job_interrupted().value());
  }

private:
  /// Its requests are refused if the name has become that of another instance.
  std::shared_ptr<header> bound_header(const principal& who) const {
    auto out = std::make_shared<header>(*job_.head_as(who, plan_.project));
    out->demands = {.id = plan_.id, .subject = id_key({table::instances, key_})};
    return out;
  }

  template <class Schema>
  outcome<void> request(envelope<Schema> what) {
    return job_.run(role::instances, letter_to_instance{to_instance{plan_.project, plan_.name}, std::move(what)},
                    on_cancel::finish);
  }

  /// For the way back, which a cancellation must not end. A backup or an export may be reading the instance.
  outcome<void> when_not_busy(const std::function<outcome<void>()>& attempt) {
    return retry_when_unblocked(job_.with, {fault::busy}, std::nullopt, [&] {
      auto done = attempt();
      if (!done && done.error().code == fault::busy) job_.show("update_progress", "Waiting: " + done.error().message);
      return done;
    });
  }

  /// It succeeds if the instance has that state already.
  outcome<void> change_state(const char* action) {
    const bool stops = action == std::string_view{"stop"};
    const auto change = stops ? stop_request(plan_.project, temporary_stop) : change_to(plan_.project, action);
    auto done = request<schema::ChangeInstanceState>({change.body, own_});
    return !done && done.error().code == fault::wrong_state && (booted_at() == 0) == stops ? outcome<void>{} : done;
  }

  status_record status() const {
    return load<schema::InstanceStatus>(job_.records(), table::statuses, key_).value_or(status_record{});
  }
  /// 0: it does not run.
  int64_t booted_at() const {
    return status().read([](auto s) { return s.getMonitor() > 0 ? s.getBootedAt() : 0; });
  }
  std::string health() const {
    return status().read([](auto s) { return text(s.getConditions().getHealth()); });
  }
  std::string present_image() const {
    return config_in(own_instance(job_.records(), key_).value_or(spec_record{}))["volatile.base_image"];
  }

  outcome<void> record_origin() {
    auto patch = message<schema::UpdateInstance>::make([&](schema::UpdateInstance::Builder put) {
      put.setGiven({"config"});
      fill(put.initConfig(count(plan_.origin)), plan_.origin);
    });
    return plan_.origin.empty() ? outcome<void>{} : request<schema::UpdateInstance>({patch, own_});
  }

  outcome<void> download(const saga_step& fetch, const principal& who) {
    auto copy = image_saga(job_.head_as(who, plan_.project), "image.copy", "Copying image", plan_.to);
    copy->before.push_back(fetch);
    copy->may_cancel = true;
    return job_.run(role::operations, begin_saga{copy}, on_cancel::cancel);
  }

  // A snapshot leaves out a volume that another instance has attached since the plan.
  outcome<void> check_snapshot() const {
    auto taken = load<schema::SnapshotSpec>(job_.records(), table::snapshots,
                                            snapshot_key(plan_.project, plan_.name, plan_.snapshot));
    if (taken && taken->read([](auto s) { return joined(to_vector(s.getAttachedVolumes()), ", "); }) == plan_.volumes)
      return {};
    return fail(fault::precondition, "The instance's volumes have changed since the plan, so it keeps its image");
  }

  outcome<void> replace_root(const envelope<schema::RebuildInstance>& rebuild) {
    auto taken = message<schema::SnapshotsPost>::make([&](schema::SnapshotsPost::Builder post) {
      post.setName(plan_.snapshot);
      post.setDiskVolumesMode("all-exclusive");
      post.setExpiresAt(0);
    });
    if (plan_.was_running) TRY(job_.step({"stop", "Stop the application"}, [&] { return change_state("stop"); }));
    TRY(job_.step({"snapshot", "Snapshot the instance and its volumes"}, [&] {
      return request<schema::SnapshotsPost>({taken, rebuild.head}).and_then([&] { return check_snapshot(); });
    }));
    return job_.step({"switch", "Switch to the new image"}, [&] { return request(rebuild); });
  }

  std::string last_exit() const {
    return status().read([](schema::InstanceStatus::Reader s) {
      auto last = s.getConditions().getLastExit();
      return last.getCause() == "exit" ? "exited with status " + std::to_string(last.getStatus())
                                       : "has ended (" + text(last.getCause()) + ')';
    });
  }

  outcome<void> start_and_check() {
    constexpr uint32_t seconds_with_probe = 600, seconds_without_probe = 10;
    // After the host's boot, its pools or its member lease may come later.
    TRY(job_.retry(std::chrono::minutes{10}, [&] { return change_state("start"); }));
    const auto boot = booted_at();
    const bool has_probe = !health().empty();
    const auto seconds = plan_.timeout > 0 ? plan_.timeout : has_probe ? seconds_with_probe : seconds_without_probe;
    auto has_ended = [&] { return boot == 0 || booted_at() != boot; };
    auto is_decided = [&] { return health() == "healthy" || (health() == "unhealthy" && plan_.timeout == 0); };
    TRY(job_.await_records(std::chrono::seconds{seconds}, [&] { return has_ended() || is_decided(); }));
    if (has_ended()) return fail(fault::backend_failed, "The application " + last_exit());
    if (!has_probe || health() == "healthy") return {};
    return fail(fault::backend_failed,
                (health() == "starting" ? "It was not healthy within " + std::to_string(seconds) + " seconds ("
                                        : "It is unhealthy (") +
                    status().read([](auto s) { return text(s.getConditions().getHealthMessage()); }) + ')');
  }

  outcome<void> announce(const char* action, config_map context = {}) {
    context.insert({{"from", plan_.from}, {"to", plan_.to}, {"snapshot", plan_.snapshot}});
    return job_.commit(
        {.events = {lifecycle_event(*own_, "instance", plan_.name, action, "/1.0/instances/" + plan_.name, context)}});
  }

  // Clients may have written to the new version, so what the restore overwrites goes to the trash.
  outcome<void> restore_snapshot() {
    auto keeping = bound_header(job_.head->who);
    keeping->to_trash = plan_.to_trash;
    auto restore = message<schema::UpdateInstance>::make([&](schema::UpdateInstance::Builder put) {
      put.setRestore(plan_.snapshot);
      put.setRestoreDiskVolumesMode("all-exclusive");
    });
    return when_not_busy([&]() -> outcome<void> {
      TRY(change_state("stop"));
      return request<schema::UpdateInstance>({restore, keeping});
    });
  }

  bool has_restored() const {
    return std::ranges::any_of(children_of_job(job_), [](const operation_record& child) {
      return child.read([](auto op) { return op.getKind() == "instance.restore"; }) && outcome_of(child);
    });
  }

  // The stop at a shutdown of the host is no failure of the application. The job then ends here with the daemon, and
  // checks again when it is resumed.
  void pause_while_host_shuts_down() const {
    job_.with.ready->commits.wait_until([&] { return !job_.records().get(table::meta, gone_down_key); });
  }

  outcome<void> check_or_roll_back() {
    outcome<void> passed;
    if (present_image() != plan_.to)
      passed = fail(fault::precondition, "The tag or alias has moved during the update");
    else if (plan_.was_running)
      passed = job_.step({"check", "Start and check the application"}, [&] { return start_and_check(); });
    if (passed) return announce("instance-image-updated");
    pause_while_host_shuts_down();
    if (auto back = restore_snapshot(); !back)
      return fail(back.error().code, passed.error().message + ". The rollback to snapshot " + plan_.snapshot +
                                         " has failed too: " + back.error().message +
                                         ". Restore that snapshot with its volumes");
    return end_rollback(passed.error());
  }

  outcome<void> end_rollback(error why) {
    auto announced = announce("instance-update-rolled-back", {{"reason", why.message}});
    why.message += ". The update was rolled back to snapshot " + plan_.snapshot;
    if (!plan_.other_disks.empty()) why.message += ", except for the disks " + plan_.other_disks;
    if (!announced) why.message += ". Its event was not stored: " + announced.error().message;
    return give_up(std::move(why));
  }

  outcome<void> give_up_switch(error why) {
    if (present_image() == plan_.from &&
        job_.records().get(table::snapshots, snapshot_key(plan_.project, plan_.name, plan_.snapshot)))
      why.message += ". The image was not changed, so the snapshot " + plan_.snapshot + " can be deleted";
    return give_up(std::move(why));
  }

  outcome<void> give_up(error why) {
    auto start = [&] { return change_state("start"); };
    if (auto started = plan_.was_running ? when_not_busy(start) : outcome<void>{}; !started)
      why.message += ". The instance was not started again: " + started.error().message;
    return tl::unexpected{why};
  }

  job_context& job_;
  const update_plan plan_;
  const std::string key_ = in_project(plan_.project, plan_.name);
  const std::shared_ptr<const header> own_ = bound_header(job_.head->who);
};

} // namespace

std::string metadata_of(const update_plan& plan) { return dump_json(plan); }

outcome<void> run_application_update(job_context& job, const update_plan& plan,
                                     const envelope<schema::RebuildInstance>& rebuild,
                                     const std::optional<saga_step>& fetch) {
  return application_updater{job, plan}.run(rebuild, fetch);
}

outcome<void> resume_application_update(job_context& job) {
  auto plan = job.operation().read([](auto op) { return parse_json(view(op.getMetadata())); }).get<update_plan>();
  return application_updater{job, plan}.resume();
}

} // namespace troupe
