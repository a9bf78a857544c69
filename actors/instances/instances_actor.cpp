#include "actors/instances/instances.hpp"

#include "actors/images/instance_image.hpp"
#include "actors/instances/adoption.hpp"
#include "actors/instances/guest.hpp"
#include "actors/instances/host/instance_volumes.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/instance_waves.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/instances/move_guard.hpp"
#include "actors/instances/name_reservations.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_import.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/instance_trash.hpp"
#include "actors/instances/plans/retention.hpp"
#include "actors/instances/volume_fetch.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/members.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/instance_steps.capnp.h"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/host_events.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <filesystem>
#include <set>

namespace troupe {
namespace {

// Random, so that nobody has to agree on it: creations commit in any order, and in a cluster on any server.
uint64_t new_id() { return std::stoull(random_hex(6), nullptr, 16) + 1; }

// An archive may be imported beside its instance, which still has its UUID or was created again under its name.
outcome<std::shared_ptr<saga>> plan_guarded_import(const services& with, const import_backup& request) {
  auto plan = TRY(plan_import(with, request, new_id()));
  if (!request.file) return plan; // a recovery is no copy
  const auto records = with.db.read();
  const auto uuid = config_in(request.index->what.instance)["volatile.uuid"];
  auto keys =
      uuid.empty() ? std::vector<std::string>{} : candidate_keys(records, table::instances, identifier_mention(uuid));
  keys.push_back(in_project(request.head->project, request.index->name));
  const auto created_at = [](auto spec) { return spec.getCreatedAt(); };
  const auto imported = std::ranges::find(plan->commit.writes, table::instances, &write::where)->key;
  for (const auto& key : keys)
    if (auto original = load<schema::InstanceSpec>(records, table::instances, key)) {
      guard_original_data(*plan, records, original->read([&](auto s) { return expand(records, s); }));
      if (original->read(created_at) == request.index->what.instance.read(created_at))
        plan->commit.writes.push_back(
            record_original({table::instances, imported}, id_of_record(records, {table::instances, key}).id));
      return plan;
    }
  guard_successor_data(*plan, records);
  return plan;
}

/// The instance that a copy refreshes; nullopt if it creates one.
std::optional<to_instance> refreshed_by(const snapshot& records, const envelope<schema::CreateInstance>& request) {
  const auto post = request.body.view();
  to_instance target{request.head->project, post->getName()};
  const bool is_refresh = post->getSource().getRefresh() && !target.name.empty();
  if (!is_refresh || !records.get(table::instances, in_project(target.project, target.name))) return std::nullopt;
  return target;
}

/// What the image's server must be asked before the request can be planned.
std::optional<find_remote_image> image_lookup_for(const snapshot& records, const instance_request& request) {
  const auto rebuild = request.request.get<envelope<schema::RebuildInstance>>();
  if (!rebuild) return std::nullopt;
  const auto type = type_of(records, request.to.project, request.to.name);
  return question_about(records, rebuild->head, rebuild->body.view()->getSource(), type);
}

/// The step "instance.find": an instance whose record was lost may still run. Blocks.
outcome<step_done> find_processes(services& with, const step_act& act) {
  const auto record = input_of<spec_record>(act);
  if (!record) return fail(fault::internal, "The instance's database record is missing");
  const auto status = TRY(look_for_running(with, *record));
  const auto spec = record->view();
  step_result result;
  result.more.writes.push_back(
      put(table::statuses, in_project(view(spec->getProject()), view(spec->getName())), status));
  return step_done{result};
}

/// Removes what an instance has on the host outside of its volume. Blocks.
outcome<void> remove_runtime_files(const services& with, mail::ForgetStep::Reader step) {
  const auto key = instance_key(view(step.getProject()), view(step.getName()));
  const auto logs = std::filesystem::path{with.dir.logs} / key;
  std::error_code ignored; // there may be no logs, or newer ones under the new name
  if (step.getLogsTo().size() > 0) std::filesystem::rename(logs, logs.parent_path() / view(step.getLogsTo()), ignored);
  std::filesystem::remove_all(logs, ignored);
  const bool is_vm = view(step.getType()) == word_of(schema::InstanceType::VIRTUAL_MACHINE);
  (is_vm ? with.machines : with.containers).sweep(key);
  return {};
}

to_instance instance_of_step(const auto& step) {
  return {std::string{step.arg("project")}, std::string{step.arg("name")}};
}

/// Creates instances, and passes all other requests to the actor of their instance.
class instances_actor {
public:
  instances_actor(caf::event_based_actor* self, services& with)
      : self_{self}, with_{with}, cut_off_{cut_off(with.db.read())}, children_{self, with, "instance"},
        reservations_{self, with, [this](const std::string& key) { watch_if_running(key); }}, power_{self, with},
        fibers_{self} {
    activate_unless_stopped();
    if (const auto expired = expired_move_guards(with.db.read()); !expired.writes.empty())
      propose_quietly(self, with, expired);
    start_releasing_ceph_disks();
    listen_to_host();
    children_.supervise([this](const std::string& key, bool has_failed) {
      reservations_.release_claims_of(key);
      if (has_failed) activate_unless_stopped();
    });
  }

  handlers messages() { return requests().with(steps()).with(notices()); }

private:
  handlers requests() {
    return handlers{
        [this](const envelope<schema::CreateInstance>& request) { return create(request); },
        [this](const import_backup& request) { return begin_creation(plan_guarded_import(with_, request)); },
        [this](const envelope<schema::InstanceArrival>& request) {
          return begin_creation(plan_arrival(with_, request));
        },
        [this](const envelope<schema::InstanceTakeover>& request) {
          return begin_creation(plan_takeover(with_, request));
        },
        [this](const restore_from_trash& request) {
          const auto plan = plan_undelete(with_, with_.db.read(), request, new_id());
          return begin_creation(plan);
        },
        [this](const instance_request& request) { return route(request); },
        [this](const claim_use& request) { return reservations_.grant(request); },
        [this](const release_use& request) { reservations_.release(request); },
        [this](start_waves) { power_.start_instances(cut_off_); },
        [this](stop_waves) {
          return fibers_.reply_with([this]() -> outcome<void> {
            power_.stop_instances();
            return {};
          });
        },
    };
  }

  handlers steps() {
    return handlers{
        [this](const step_act& act) { return run_step(act); },
        [this](const step_undo& undo) -> answers<void> {
          if (undo.kind() == "instance.find") return {};
          if (undo.kind() != "instance.expect") return hand_over(self_, activate(instance_of_step(undo)), undo);
          return fibers_.reply_in_turn(with_, undo, [this, undo] { return forget_expected(undo.step()); });
        },
        [this](const step_interrupt& step) {
          if (const auto child = children_.find(in_project(step.arg("project"), step.arg("name"))))
            send(self_, child, step);
        },
    };
  }

  handlers notices() {
    return handlers{
        [this](const operation_ended& ended) { reservations_.end_creation(ended.id(), ended->getSucceeded()); },
        [this](ceph_disk_unused) { start_releasing_ceph_disks(); },
        [this](const host_changed& notice) { send_to_all(notice); },
        [this](const lxcfs_changed& notice) { send_to_all(notice); },
        [this](const vm_event& event) {
          // A VM that arrives by live migration starts before its record is committed.
          const auto arriving = reservations_.key_in_creation(event->getKey());
          if (const auto child =
                  children_.find(arriving ? *arriving : id_of_key(with_.db.read(), view(event->getKey()))))
            send(self_, child, event);
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

  void listen_to_host() {
    auto events = host_events::listen(with_.io, [&with = with_] { post(with.find(role::instances), host_changed{}); });
    if (events)
      host_events_ = std::move(*events);
    else
      log().warn("{}", events.error().message);
  }

  void start_releasing_ceph_disks() {
    fibers_.run([this] { release_unused_ceph_disks(with_); });
  }

  // ---- the actors of the instances

  caf::actor activate(const to_instance& instance) {
    const auto key = in_project(instance.project, instance.name);
    if (auto child = children_.find(key)) return child;
    return children_.start(key, [&with = with_, instance](caf::event_based_actor* child) {
      return instance_actor(child, with, instance.project, instance.name);
    });
  }

  // Running instances must be watched from the start. Stopped ones need no actor.
  void activate_unless_stopped() {
    const auto records = with_.db.read();
    records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
      const bool is_stopped = status_record::from_bytes(bytes).view()->getState() == instance_state::STOPPED;
      // Its move may be decided already, and not applied here yet. The move's next step adopts it.
      if (!is_stopped && other_owner(records, std::string{key}) == 0) activate(instance_with_key(key));
      return true;
    });
  }

  // A recovered or migrated instance may already run when it gets its record.
  void watch_if_running(const std::string& key) {
    const auto records = with_.db.read();
    const auto status = load<schema::InstanceStatus>(records, table::statuses, key);
    const auto spec = load<schema::InstanceSpec>(records, table::instances, key);
    if (!spec || !status || status->view()->getMonitor() == 0 || children_.find(key)) return;
    const auto instance = instance_with_key(key);
    activate(instance);
    tell(self_, with_.find(role::doors), open_guest{instance.project, instance.name, spec->view()->getId()});
  }

  void send_to_all(const letter& notice) {
    for (const auto& [key, child] : children_.all()) send(self_, child, notice);
  }

  // ---- requests

  reply route(const instance_request& request) {
    if (const auto update = request.request.get<envelope<schema::UpdateInstance>>())
      if (auto volumes = volumes_to_fetch(with_.db.read(), *update, request.to.name); !volumes.empty())
        return repeat_after_fetching(request, update->head->who, std::move(volumes));
    const auto lookup = image_lookup_for(with_.db.read(), request);
    if (!lookup) return pass_on(request);
    return fibers_
        .reply_with([this, request, lookup]() -> outcome<operation_record> {
          TRY(await_reply<void>(self_, with_.find(role::images), *lookup));
          return await_reply<operation_record>(self_, activate(request.to), request.request);
        })
        .untyped();
  }

  reply pass_on(const instance_request& request) {
    if (const auto key = in_project(request.to.project, request.to.name); !children_.find(key)) {
      const auto records = with_.db.read();
      if (!records.get(table::instances, key)) return error{fault::not_found, "Instance not found"};
      if (const auto here = check_not_elsewhere(records, key); !here) return here.error();
    }
    return hand_over(self_, activate(request.to), request.request);
  }

  // Anything can have changed during the fetch, so the request is handled as if it had just arrived.
  answers<operation_record> repeat_after_fetching(letter request, principal caller, volumes_by_key volumes) {
    return fibers_.reply_with([this, request = std::move(request), caller = std::move(caller),
                               volumes = std::move(volumes)]() -> outcome<operation_record> {
      TRY(fetch_volumes(with_, caller, volumes));
      return await_reply<operation_record>(self_, handle_of(self_), request);
    });
  }

  answers<operation_record> create(const envelope<schema::CreateInstance>& request) {
    if (auto volumes = volumes_to_fetch(with_.db.read(), request); !volumes.empty())
      return repeat_after_fetching(request, request.head->who, std::move(volumes));
    if (const auto existing = refreshed_by(with_.db.read(), request)) return pass_on({*existing, request});
    return fibers_.reply_with([this, request]() -> outcome<operation_record> {
      // The planner finds an image of another server in the database, so that server is asked first.
      const auto post = request.body.view();
      const auto lookup = question_about(with_.db.read(), request.head, post->getSource(), post->getType());
      if (lookup) TRY(await_reply<void>(self_, with_.find(role::images), *lookup));
      const auto plan = TRY(plan_create(with_, request, new_id()));
      return reservations_.begin_creation(plan);
    });
  }

  answers<operation_record> begin_creation(const outcome<std::shared_ptr<saga>>& plan) {
    if (!plan) return plan.error();
    return fibers_.reply_with([this, plan = *plan] { return reservations_.begin_creation(plan); });
  }

  // ---- steps

  answers<step_done> run_step(const step_act& act) {
    if (act.kind() == "instance.expect") return step_done{};
    if (act.kind() == "instance.boot" && power_.is_shutting_down())
      return error{fault::unavailable, "The instance cannot start, because its host is shutting down"};
    if (act.kind() == "instance.find")
      return fibers_.reply_in_turn(with_, act, [&with = with_, act] {
        return run_blocking(with.blocking, [&with, act] { return find_processes(with, act); });
      });
    if (act.kind() == "instance.forget")
      return fibers_.reply_in_turn(with_, act, [this, act]() -> outcome<step_done> {
        forget(act.step());
        return step_done{};
      });
    return hand_over(self_, activate(instance_of_step(act)), act);
  }

  /// Ends the instance's actor, and removes its logs, DHCP leases and DNS names. A failure leaves no data behind, so it
  /// is only logged.
  void forget(const saga_step& step) {
    const auto args = arguments_of<mail::ForgetStep>(step);
    const auto key = in_project(view(args->getProject()), view(args->getName()));
    children_.stop(key);
    // A step that is completed late may meet a new instance of that name.
    const bool is_name_reused = own_instance(with_.db.read(), key).has_value();
    if (is_name_reused) return activate_unless_stopped();

    const forget_host host{instance_key(view(args->getProject()), view(args->getName()))};
    const auto released = await_reply<void>(self_, with_.find(role::networks), host);
    const auto removed =
        run_blocking(with_.blocking, [&with = with_, args] { return remove_runtime_files(with, *args); });
    for (const auto& result : {released, removed})
      if (!result) log().warn("{}", result.error().message);
  }

  /// For a VM that ran on its way here, and did not arrive. Its actor has stored a status without an instance.
  outcome<void> forget_expected(const saga_step& step) {
    forget(step);
    const auto args = arguments_of<mail::ForgetStep>(step);
    const auto key = in_project(view(args->getProject()), view(args->getName()));
    const auto erased = commit_planned_and_wait(with_, [&](const snapshot& records) {
      if (own_instance(records, key)) return batch{};
      return batch{{unchanged(records, table::instances, key)}, {erase(table::statuses, key)}};
    });
    if (!erased) log().warn("The status of {}, which has not arrived, stays: {}", key, erased.error().message);
    return {};
  }

  caf::event_based_actor* const self_;
  services& with_;
  const std::set<std::string> cut_off_; // the instances that ran when the host lost power or crashed
  child_set children_;
  name_reservations reservations_;
  std::unique_ptr<host_events> host_events_;
  host_power power_;
  actor_fibers fibers_;
};

} // namespace

caf::behavior instances(caf::event_based_actor* self, services& with) {
  return make_actor_state<instances_actor>(self, with).messages();
}

} // namespace troupe
