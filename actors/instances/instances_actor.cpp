#include "actors/instances/instances.hpp"

#include "actors/images/instance_image.hpp"
#include "actors/instances/adoption.hpp"
#include "actors/instances/guest.hpp"
#include "actors/instances/host/instance_volumes.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/instance_waves.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/instances/move_guard.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_import.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/instance_trash.hpp"
#include "actors/instances/plans/retention.hpp"
#include "actors/instances/volume_fetch.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/members.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/api_errors.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/host_events.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <filesystem>
#include <set>

namespace troupe {
namespace {

struct instances_data {
  services& with;
  caf::event_based_actor* self;
  child_set active;
  std::map<std::string, std::string> creating; // operation -> instance (PROJECT/NAME)
  std::map<std::string, std::string> arriving; // instance -> what it moves to
  std::set<std::string> reserved;              // the same instances: a name is taken from the first request on
  std::set<std::string> unaccounted;           // those of before a failure: nobody knows what they take
  project_claims claims;
  std::set<std::string> cut_off; // that ran when the host went down without a word
  std::unique_ptr<host_events> host;
  std::unique_ptr<host_power> power = std::make_unique<host_power>(self, with);
};
using instances_ptr = std::shared_ptr<instances_data>;

std::pair<std::string, std::string> split_key(const std::string& key) {
  auto slash = key.find('/');
  return {key.substr(0, slash), key.substr(slash + 1)};
}

// Random, so that nobody has to agree on it: creations commit in any order, and in a cluster on any server.
uint64_t new_id() { return std::stoull(random_hex(6), nullptr, 16) + 1; }

caf::actor activate(const instances_ptr& all, const std::string& project, const std::string& name) {
  auto key = in_project(project, name);
  if (auto child = all->active.find(key)) return child;
  auto start = [&with = all->with, project, name](caf::event_based_actor* actor) {
    return instance_actor(actor, with, project, name);
  };
  return all->active.start(key, start);
}

// Running instances must be watched from the start; stopped ones wait in the database.
void activate_unless_stopped(const instances_ptr& all) {
  auto records = all->with.db.read();
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    auto state = status_record::from_bytes(bytes).read([](auto s) { return s.getState(); });
    if (state == instance_state::STOPPED) return true;
    // Its move may be decided already, and not applied here yet. The move's next step adopts it.
    if (other_owner(records, std::string{key}) != 0) return true;
    auto [project, name] = split_key(std::string{key});
    activate(all, project, name);
    return true;
  });
}

// After a failure of this actor: what is being created keeps its name until that has ended. (When the daemon begins
// there is nobody to ask yet; then the operations themselves refuse what meets unfinished work.)
void reserve_unfinished(const instances_ptr& all) {
  auto operations = all->with.find(role::operations);
  if (!operations) return;
  auto records = all->with.db.read();
  records.scan(table::journal, "", [&](std::string_view id, std::string_view) {
    auto record = load<schema::Operation>(records, table::operations, id);
    if (!record) return true;
    auto [kind, entity] = record->read([](auto op) { return std::pair{text(op.getKind()), text(op.getEntity())}; });
    if (kind != "instance.create" && kind != "instance.import" && kind != "instance.recover" &&
        kind != "instance.arrive" && kind != "instance.takeover" && kind != "instance.undelete")
      return true;
    auto key = entity.substr(entity.find('/') + 1);
    all->reserved.insert(key);
    all->unaccounted.insert(key);
    auto ended = [all, key](const outcome<operation_record>&) {
      all->reserved.erase(key);
      all->unaccounted.erase(key);
    };
    ask<operation_record>(all->self, operations, await_operation{std::string{id}}, ended);
    return true;
  });
}

reply pass_on(const instances_ptr& all, const instance_request& what) {
  auto& to = what.to;
  auto key = in_project(to.project, to.name);
  if (!all->active.find(key)) {
    auto records = all->with.db.read();
    if (!records.get(table::instances, key)) return error{fault::not_found, "Instance not found"};
    if (auto here = check_not_elsewhere(records, key); !here) return here.error();
  }
  return hand_over(all->self, activate(all, to.project, to.name), what.request);
}

void release(const instances_ptr& all, const std::string& key) {
  auto [project, name] = split_key(key);
  all->claims.release(project, name);
  all->reserved.erase(key);
}

// A running instance is watched from the moment on that it has a record.
void watch_if_running(const instances_ptr& all, const std::string& key) {
  auto records = all->with.db.read();
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  auto spec = load<schema::InstanceSpec>(records, table::instances, key);
  if (!spec || !status || status->read([](auto s) { return s.getMonitor() == 0; }) || all->active.find(key)) return;
  auto [project, name] = split_key(key);
  activate(all, project, name);
  ask<void>(all->self, all->with.find(role::doors),
            open_guest{project, name, spec->read([](auto s) { return s.getId(); })}, [](const outcome<void>&) {});
}

void end_creation(const instances_ptr& all, const std::string& operation, bool succeeded) {
  const auto creation = all->creating.extract(operation);
  if (!creation) return;
  release(all, creation.mapped());
  if (succeeded) watch_if_running(all, creation.mapped());
}

/// A client can read the end of an operation from the database before this actor is told of it. Returns whether that
/// has happened, so that a name or a part of a project's limits has just become free.
bool end_finished_creations(const instances_ptr& all) {
  std::map<std::string, bool> finished;
  for (const auto& [operation, instance] : all->creating) {
    const auto record = load<schema::Operation>(all->with.db.read(), table::operations, operation);
    if (!record || !is_over(state_of(*record))) continue;
    finished[operation] = state_of(*record) == schema::Operation::State::SUCCEEDED;
  }
  for (const auto& [operation, succeeded] : finished) end_creation(all, operation, succeeded);
  return !finished.empty();
}

outcome<void> check_not_reserved(const instances_ptr& all, const std::string& key) {
  if (all->reserved.contains(key)) end_finished_creations(all);
  if (all->reserved.contains(key)) return fail(fault::already_exists, being_created_error);
  return {};
}

outcome<void> grant(const instances_ptr& all, const std::string& project, const std::string& name,
                    const project_use& most) {
  auto first = all->unaccounted.lower_bound(project + "/");
  if (first != all->unaccounted.end() && first->starts_with(project + "/"))
    return fail(fault::busy, "An earlier instance creation in this project has not finished; try again");
  auto granted = all->claims.grant(all->with.db.read(), project, name, most);
  if (granted || !end_finished_creations(all)) return granted;
  return all->claims.grant(all->with.db.read(), project, name, most);
}

// Of an instance that changes, or that moves and becomes another.
outcome<void> grant(const instances_ptr& all, const claim_use& wanted) {
  auto instance = text(wanted->getInstance()), by = text(wanted->getBy());
  bool moves = instance != by;
  if (moves) TRY(check_not_reserved(all, instance));
  auto [project, name] = split_key(instance);
  auto granted = grant(all, project, name, wanted.most());
  if (!granted || !moves) return granted;
  all->reserved.insert(instance);
  all->arriving.emplace(by, instance);
  return {};
}

void release_claims_of(const instances_ptr& all, const std::string& key) {
  auto [project, name] = split_key(key);
  all->claims.release(project, name);
  if (auto at = all->arriving.find(key); at != all->arriving.end()) {
    release(all, at->second);
    all->arriving.erase(at);
  }
}

// A refreshed copy that is not there yet is a copy.
std::optional<to_instance> refreshed_by(const instances_ptr& all, const envelope<schema::CreateInstance>& request) {
  auto name = request.body.read([](schema::CreateInstance::Reader post) {
    return post.getSource().getRefresh() ? text(post.getName()) : std::string{};
  });
  auto& project = request.head->project;
  if (name.empty() || !all->with.db.read().get(table::instances, in_project(project, name))) return std::nullopt;
  return to_instance{project, name};
}

void create(const instances_ptr& all, outcome<std::shared_ptr<saga>> plan, const sure_promise& promise) {
  if (!plan) return promise.deliver(plan.error());
  auto key = (*plan)->entity.substr((*plan)->entity.find('/') + 1);
  if (auto is_free = check_not_reserved(all, key); !is_free) return promise.deliver(is_free.error());
  if (auto& claim = (*plan)->claim) {
    auto [project, name] = split_key(key);
    if (auto granted = grant(all, project, name, *claim); !granted) return promise.deliver(granted.error());
  }
  if ((*plan)->head->plan) { // a dry run must not make a real request fail
    release(all, key);
    return ask_for(promise, all->self, all->with.find(role::operations), begin_saga{*plan});
  }
  all->reserved.insert(key);
  (*plan)->owner = all->self;
  auto begun = [all, promise, key](const outcome<operation_record>& record) {
    if (record)
      all->creating.emplace(id_of(*record), key);
    else
      release(all, key);
    answer(promise, record);
  };
  ask<operation_record>(all->self, all->with.find(role::operations), begin_saga{*plan}, begun);
}

answers<operation_record> create(const instances_ptr& all, outcome<std::shared_ptr<saga>> plan) {
  auto promise = promise_of(all->self);
  create(all, std::move(plan), promise);
  return promise;
}

// Planners find an image of another server in the database: that server is asked first.
answers<operation_record> after_answer(const instances_ptr& all, const find_remote_image& question,
                                       std::function<void(const sure_promise&)> then) {
  auto promise = promise_of(all->self);
  ask<void>(all->self, all->with.find(role::images), question,
            [promise, then](const outcome<void>& known) { known ? then(promise) : promise.deliver(known.error()); });
  return promise;
}

answers<operation_record> create(const instances_ptr& all, const envelope<schema::CreateInstance>& request) {
  if (auto there = refreshed_by(all, request)) return pass_on(all, {*there, request});
  auto question = request.body.read([&](schema::CreateInstance::Reader post) {
    return question_about(all->with.db.read(), request.head, post.getSource(), post.getType());
  });
  if (!question) return create(all, plan_create(all->with, request, new_id()));
  return after_answer(all, *question, [all, request](const sure_promise& promise) {
    create(all, plan_create(all->with, request, new_id()), promise);
  });
}

// The request then begins again, as if it had just come.
template <class Request>
sure_promise after_fetching(const instances_ptr& all, const header& head, volumes_by_key volumes, Request request) {
  auto promise = promise_of(all->self);
  fetch_volumes(all->self, all->with, head, std::move(volumes), [all, promise, request](const outcome<void>& done) {
    done ? ask_for(promise, all->self, handle_of(all->self), request) : promise.deliver(done.error());
  });
  return promise;
}

answers<operation_record> create_with_volumes(const instances_ptr& all,
                                              const envelope<schema::CreateInstance>& request) {
  auto volumes = volumes_to_fetch(all->with.db.read(), request);
  if (volumes.empty()) return create(all, request);
  return after_fetching(all, *request.head, std::move(volumes), request);
}

reply to_instance_actor(const instances_ptr& all, const instance_request& what) {
  if (auto update = what.request.get<envelope<schema::UpdateInstance>>())
    if (auto volumes = volumes_to_fetch(all->with.db.read(), *update, what.to.name); !volumes.empty())
      return answers<operation_record>{after_fetching(all, *update->head, std::move(volumes), what)};
  auto rebuild = what.request.get<envelope<schema::RebuildInstance>>();
  auto records = all->with.db.read();
  auto ask_first = [&](schema::RebuildInstance::Reader post) {
    return question_about(records, rebuild->head, post.getSource(), type_of(records, what.to.project, what.to.name));
  };
  auto question = rebuild ? rebuild->body.read(ask_first) : std::nullopt;
  if (!question) return pass_on(all, what);
  return after_answer(all, *question, [all, what](const sure_promise& promise) {
    ask_for(promise, all->self, activate(all, what.to.project, what.to.name), what.request);
  });
}

// One whose record was lost may run still. What it does is in the commit that brings the record back.
void find_processes(const instances_ptr& all, const step_act& act, const step_promise& promise) {
  on_blocking_thread(
      all->self, all->with,
      [&with = all->with, act]() -> outcome<step_done> {
        auto spec = input_of<spec_record>(act);
        if (!spec) return fail(fault::internal, "The instance's database record is missing");
        auto status = look_for_running(with, *spec);
        if (!status) return tl::unexpected{status.error()};
        auto id = spec->read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); });
        step_result result;
        result.more.writes.push_back(put(table::statuses, id, *status));
        return step_done{result};
      },
      [promise](const outcome<step_done>& done) { answer(promise, done); });
}

// What an instance leaves outside of its volume: logs, its name in DHCP and DNS, its lease.
void forget(const instances_ptr& all, const step_act& step, std::function<void()> then) {
  auto project = std::string{step.arg("project")}, name = std::string{step.arg("name")};
  all->active.stop(in_project(project, name));
  // Completed late, it may meet an instance that was made anew under that name: what else there is is that one's.
  if (own_instance(all->with.db.read(), in_project(project, name))) {
    activate_unless_stopped(all);
    return then();
  }
  auto key = instance_key(project, name);
  bool machine = step.arg("type") == word_of(schema::InstanceType::VIRTUAL_MACHINE);
  auto type = machine ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER;
  auto rest = [all, then, key, type, to = std::string{step.arg("logs_to")}](const outcome<void>& forgotten) {
    if (!forgotten) log().warn("{}", forgotten.error().message);
    on_blocking_thread(
        all->self, all->with,
        [logs = all->with.dir.logs + "/", to, &driver = all->with.driver(type), key]() -> outcome<void> {
          std::error_code ignored;
          // Logs go with who has another name now, unless there are newer ones under it already.
          if (!to.empty()) std::filesystem::rename(logs + key, logs + to, ignored);
          std::filesystem::remove_all(logs + key, ignored);
          driver.sweep(key);
          return {};
        },
        [then](const outcome<void>&) { then(); });
  };
  ask<void>(all->self, all->with.find(role::networks), forget_host{key}, rest);
}

// One that ran on its way here, and did not arrive: its actor has told of states that no instance is in.
void forget_expected(const instances_ptr& all, const step_act& step, undo_promise promise) {
  forget(all, step, [all, promise, id = in_project(step.arg("project"), step.arg("name"))] {
    auto records = all->with.db.read();
    if (own_instance(records, id)) return promise.deliver();
    batch change;
    change.conditions.push_back(unchanged(records, table::instances, id));
    change.writes.push_back(erase(table::statuses, id));
    commit(all->self, all->with, change, [promise](const outcome<void>&) { promise.deliver(); });
  });
}

// A VM that arrives by live migration starts before its record is committed.
std::string id_of_arriving_or_recorded(const instances_ptr& all, const std::string& key) {
  for (auto& [operation, id] : all->creating)
    if (auto [project, name] = split_key(id); instance_key(project, name) == key) return id;
  return id_of_key(all->with.db.read(), key);
}

template <class Step>
reply to_performer(const instances_ptr& all, const Step& step) {
  auto project = std::string{step.arg("project")}, name = std::string{step.arg("name")};
  return hand_over(all->self, activate(all, project, name), step);
}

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

} // namespace

caf::behavior instances(caf::event_based_actor* self, services& with) {
  auto all = std::make_shared<instances_data>(instances_data{with, self, {self, with, "instance"}});
  self->attach_functor([all] { all->power.reset(); });
  all->cut_off = cut_off(with.db.read());
  activate_unless_stopped(all);
  reserve_unfinished(all);
  if (auto expired = expired_move_guards(with.db.read()); !expired.writes.empty()) propose_quietly(self, with, expired);
  release_unused_ceph_disks(self, with);
  auto heard = [&with] { post(with.find(role::instances), host_changed{}); };
  if (auto events = host_events::listen(with.io, heard))
    all->host = std::move(*events);
  else
    log().warn("{}", events.error().message);
  all->active.supervise([all](const std::string& key, bool failed) {
    release_claims_of(all, key);
    if (failed) activate_unless_stopped(all);
  });
  return handlers{
      [all](const envelope<schema::CreateInstance>& request) { return create_with_volumes(all, request); },
      [all](const import_backup& request) { return create(all, plan_guarded_import(all->with, request)); },
      [all](const envelope<schema::InstanceArrival>& request) { return create(all, plan_arrival(all->with, request)); },
      [all](const envelope<schema::InstanceTakeover>& request) {
        return create(all, plan_takeover(all->with, request));
      },
      [all](const restore_from_trash& request) {
        auto plan = plan_undelete(all->with, all->with.db.read(), request, new_id());
        return create(all, plan);
      },
      [all](ceph_disk_unused) { release_unused_ceph_disks(all->self, all->with); },
      [all](const instance_request& what) { return to_instance_actor(all, what); },
      [all](const step_act& step) -> answers<step_done> {
        if (step.kind() == "instance.expect") return step_done{};
        if (step.kind() == "instance.find")
          return in_turn(all->self, all->with, step,
                         [all, step](const auto& promise) { find_processes(all, step, promise); });
        if (step.kind() != "instance.forget") return to_performer(all, step);
        return in_turn(all->self, all->with, step, [all, step](const auto& promise) {
          forget(all, step, [promise] { promise.deliver(step_done{}); });
        });
      },
      [all](const step_undo& step) -> answers<void> {
        if (step.kind() == "instance.find") return {};
        if (step.kind() != "instance.expect") return to_performer(all, step);
        return in_turn(all->self, all->with, step, [all, step](const auto& promise) {
          forget_expected(all, {step.operation(), internal_header(), step.step()}, promise);
        });
      },
      [all](const step_interrupt& step) {
        if (const auto child = all->active.find(in_project(step.arg("project"), step.arg("name"))))
          send(all->self, child, step);
      },
      [all](const operation_ended& over) { end_creation(all, over.id(), over->getSucceeded()); },
      [all](const host_changed&) {
        for (auto& [name, child] : all->active.all()) send(all->self, child, host_changed{});
      },
      [all](const lxcfs_changed&) {
        for (auto& [name, child] : all->active.all()) send(all->self, child, lxcfs_changed{});
      },
      [all](const vm_event& event) {
        if (auto child = all->active.find(id_of_arriving_or_recorded(all, event->getKey())))
          send(all->self, child, event);
      },
      [all](start_waves) { all->power->start_instances(all->cut_off); },
      [all](stop_waves) -> answers<void> {
        auto promise = promise_of(all->self);
        all->power->stop_instances([promise] { promise.deliver(); });
        return promise;
      },
      [all](const claim_use& wanted) { return grant(all, wanted); },
      [all](const release_use& over) {
        auto is_it = [&](auto& entry) { return entry.second == text(over->getInstance()); };
        auto at = std::find_if(all->arriving.begin(), all->arriving.end(), is_it);
        release_claims_of(all, at == all->arriving.end() ? text(over->getInstance()) : at->first);
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
