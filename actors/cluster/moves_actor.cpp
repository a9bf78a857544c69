#include "actors/cluster/moves.hpp"

#include "actors/cluster/evacuation.hpp"
#include "actors/cluster/healing.hpp"
#include "actors/cluster/instance_journey.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/cluster/volume_journey.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/instances/instance_relocation.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct moves_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  std::weak_ptr<void> evacuation = {};                    // held while this member is evacuated or restored
  std::map<member_id, std::weak_ptr<void>> healings = {}; // the same while others take a lost member's instances
};
using moves_ptr = std::shared_ptr<moves_data>;
using move_work = std::function<outcome<void>(const member_job&)>;

// ---- the step of the member that an instance leaves

void clear_after_departure(const moves_ptr& me, const saga_step& step, const std::string& key,
                           const std::function<void(outcome<void>)>& then) {
  auto records = me->with.db.read();
  if (is_custom_transfer(step))
    return perform_steps(me->self, me->with, steps_after_volume_departure(records, step), then);
  auto steps = steps_after_departure(step);
  // The other member was removed by force, and the record with it: this may be the last copy.
  bool may_be_last = !records.get(table::instances, key) && !find_member(records, member_at(get(step.args, "to")));
  if (may_be_last || records.get(table::counters, takeover_note(key))) // or a member is about to take these volumes
    std::erase_if(steps, [](auto& one) { return one.kind == "volume.destroy"; });
  perform_steps(me->self, me->with, std::move(steps), [me, key, then](const outcome<void>& done) {
    done ? commit(me->self, me->with, {{}, {erase(table::statuses, key)}}, then) : then(done);
  });
}

// A machine that was sent whole has stood still since. It may have ended meanwhile.
void go_on_here(const moves_ptr& me, const saga_step& step, const std::function<void()>& then) {
  if (!is_true(get(step.args, "wakes"))) return then();
  perform_steps(me->self, me->with, {{"instance.wake", step.args}}, [then](const outcome<void>&) { then(); });
}

/// `then` hears whether the instance has gone. Until a majority can say that, nobody may use it here.
void settle_departure(const moves_ptr& me, const std::string& operation, const saga_step& step,
                      const std::function<void(outcome<bool>)>& then) {
  bool is_custom = is_custom_transfer(step);
  auto key = is_custom ? transferred_volume(step).key() : in_project(get(step.args, "project"), get(step.args, "name"));
  batch unmark{{{table::counters, departure_mark(key), operation}}, {erase(table::counters, departure_mark(key))}};
  commit(me->self, me->with, unmark, [=](const outcome<void>& done) {
    if (!done && done.error().code == fault::unavailable) return settle_departure(me, operation, step, then);
    if (!done && done.error().code != fault::precondition) return then(tl::unexpected{done.error()});
    bool is_here =
        is_custom ? own_volume(me->with.db.read(), key).has_value() : own_instance(me->with.db.read(), key).has_value();
    if (is_here) return go_on_here(me, step, [then] { then(false); });
    clear_after_departure(me, step, key,
                          [then](const outcome<void>& cleared) { then(cleared.map([] { return true; })); });
  });
}

void depart(const moves_ptr& me, const step_act& act, const step_promise& promise) {
  auto sent = [me, act, promise](const outcome<void>& arrived) {
    settle_departure(me, act.operation(), act.step(), [promise, arrived](const outcome<bool>& has_gone) {
      if (!has_gone) return promise.deliver(has_gone.error());
      if (!*has_gone)
        return promise.deliver(arrived ? error{fault::internal, "The instance or volume is still on this member"}
                                       : arrived.error());
      promise.deliver(step_done{});
    });
  };
  auto send = is_custom_transfer(act.step()) ? send_volume_to_member : send_to_member;
  on_blocking_thread(
      me->self, me->with, [&with = me->with, act, send] { return send(with, act); }, sent);
}

// ---- requests

/// An operation whose children do the work. It ends with the daemon, and each of them is whole or undone then.
answers<operation_record> begin_job(const moves_ptr& me, begin_live live, move_work work) {
  if (live.head->plan || !live.head->request_id.empty())
    return error{fault::unsupported,
                 "A move or copy between cluster members supports neither plans nor an Idempotency-Key"};
  live.type = schema::Operation::Class::TASK;
  auto promise = promise_of(me->self);
  auto begun = [me, promise, asked = live.head,
                work = std::move(work)](const outcome<operation_record>& record) mutable {
    answer(promise, record);
    if (!record) return;
    auto head = std::make_shared<header>(*asked);
    head->parent = id_of(*record);
    auto end = [&with = me->with, head](const outcome<void>& done) {
      post(with.find(role::operations), finish_live{head->parent, done});
    };
    auto run = [&with = me->with, head, end, held = std::make_shared<move_work>(std::exchange(work, {}))] {
      auto done = std::exchange(*held, {})({with, head});
      end(done);
    };
    if (!me->threads.submit(run)) end(fail(fault::busy, "Too many moves are waiting; try again"));
  };
  ask<operation_record>(me->self, me->with.find(role::operations), live, std::move(begun));
  return promise;
}

begin_live instance_job(const std::shared_ptr<const header>& head, const std::string& name, schema::InstanceType type,
                        std::string kind, std::string description) {
  return {.kind = std::move(kind),
          .description = std::move(description),
          .entity = "instance/" + in_project(head->project, name),
          .head = head,
          .resources = resources_of(type, head->project, name)};
}

/// What is asked beside another member; empty: nothing.
nlohmann::json other_changes(schema::InstanceSpec::Reader is, schema::RenameInstance::Reader post) {
  auto out = nlohmann::json::object();
  auto note = [&](const char* field, capnp::Text::Reader wanted, capnp::Text::Reader now) {
    if (wanted.size() > 0 && wanted != now) out[field] = text(wanted);
  };
  note("pool", post.getPool(), is.getPool());
  note("project", post.getProject(), is.getProject());
  if (!out.empty()) out.update({{"migration", true}, {"name", text(is.getName())}});
  note("name", post.getName(), is.getName());
  return out;
}

outcome<member_facts> judge_move(const snapshot& records, const move_to_member& request,
                                 schema::InstanceSpec::Reader is, schema::RenameInstance::Reader post) {
  if (post.getInstanceOnly() || post.getContainerOnly())
    return fail(fault::unsupported,
                "An instance cannot move to another member without its snapshots; omit --instance-only");
  if (is_running_here(records, in_project(view(is.getProject()), request.name))) {
    if (!other_changes(is, post).empty())
      return fail(fault::wrong_state, "Cannot change the name, pool or project of a running instance; stop it first");
    if (auto good = post.getLive() ? check_live_move(is.getType(), expand(records, is)) : outcome<void>{}; !good)
      return tl::unexpected{good.error()};
    if (!post.getLive() && is.getEphemeral())
      return fail(fault::wrong_state,
                  "Cannot move a running ephemeral instance: the move stops it, which would delete it");
  }
  auto wish = wish_of(records, is);
  wish.target = request.target;
  if (post.getProject().size() > 0)
    if (auto good = check_may_target(records, request.request.head->who, text(post.getProject())); !good)
      return tl::unexpected{good.error()};
  return check_may_depart(records, is)
      .and_then([&] { return place_instance(records, request.request.head->who, wish); })
      .and_then(&placement_result::chosen);
}

answers<operation_record> begin_move(const moves_ptr& me, const move_to_member& request) {
  auto records = me->with.db.read();
  auto& head = request.request.head;
  auto spec = own_instance(records, in_project(head->project, request.name));
  if (!spec) return error{fault::not_found, "Instance not found"};
  return spec->read([&](schema::InstanceSpec::Reader is) {
    return request.request.body.read([&](schema::RenameInstance::Reader post) -> answers<operation_record> {
      auto to = judge_move(records, request, is, post);
      if (!to) return to.error();
      auto rest = other_changes(is, post);
      auto it =
          std::make_unique<instance_data>(instance_data{me->with, me->self, head->project, request.name, is.getType()});
      if (auto good = rest.empty() ? outcome<void>{} : check_rename(*it, request.request, to->id); !good)
        return good.error();
      auto work = [name = request.name, to = to->id, live = post.getLive(), rest](const member_job& job) {
        auto moved = move_instance(job, name, to, live);
        return moved && !rest.empty() ? job.run(to, "POST", "/1.0/instances/" + name, rest) : moved;
      };
      return begin_job(me, instance_job(head, request.name, is.getType(), "instance.relocate", "Migrating instance"),
                       work);
    });
  });
}

answers<operation_record> begin_copy(const moves_ptr& me, const copy_to_member& request) {
  auto [name, starts, type] = request.request.body.read([](auto post) {
    return std::tuple{text(post.getName()), post.getStart(), post.getType()};
  });
  if (name.empty()) name = random_instance_name();
  if (auto good = check_instance_name(name); !good) return good.error();
  auto body = changed(request.request.body, [&name = name](schema::CreateInstance::Builder post) {
    post.setName(name);
    post.setStart(false);
    post.getSource().setRefresh(false); // it is a new one, which may be deleted again
  });
  auto work = [body, name = name, starts = starts, to = request.to](const member_job& job) {
    if (auto made = run_operation_and_wait(job.with, role::instances, envelope{body, job.head}); !made) return made;
    auto moved = move_instance(job, name, to, false);
    if (!moved) static_cast<void>(job.trusted().run(job.self(), "DELETE", "/1.0/instances/" + name));
    return moved && starts ? start_after_move(job, name) : moved;
  };
  return begin_job(me, instance_job(request.request.head, name, type, "instance.copy", "Creating instance"), work);
}

answers<operation_record> begin_volume_copy(const moves_ptr& me, const create_volume& request) {
  auto copy = plan_copy_from_member(me->with.db.read(), request);
  return copy ? begin_job(me, copy->operation, copy->work) : copy.error();
}

answers<operation_record> begin_evacuation(const moves_ptr& me,
                                           const envelope<schema::ClusterMemberStatePost>& request) {
  auto [action, mode] = request.body.read([](auto post) {
    return std::pair{text(post.getAction()), text(post.getMode())};
  });
  bool restores = action == "restore";
  if (!restores && action != "evacuate") return error{fault::invalid, "The action must be evacuate or restore"};
  auto modes = words_of(restores ? "skip" : "auto,stop,migrate,live-migrate");
  if (!mode.empty() && std::count(modes.begin(), modes.end(), mode) == 0)
    return error{fault::invalid, restores ? "The mode of a restore must be skip, or empty"
                                          : "The mode must be auto, stop, migrate or live-migrate"};
  auto records = me->with.db.read();
  if (auto good = plan_own_state(records, {}, restores ? member_state::RESTORING : member_state::EVACUATING); !good)
    return good.error();
  if (!me->evacuation.expired()) return error{fault::busy, "The member is already being evacuated or restored"};
  auto held = std::make_shared<bool>();
  me->evacuation = held;
  begin_live live{.kind = "cluster." + action,
                  .description = restores ? "Restoring cluster member" : "Evacuating cluster member",
                  .entity = "cluster-member/" + own_name(records, {}),
                  .head = request.head};
  return begin_job(me, live, [held, restores, mode = mode](const member_job& job) {
    return (restores ? restore_member : evacuate_member)(job.trusted(), mode);
  });
}

answers<operation_record> begin_healing(const moves_ptr& me, member_id lost) {
  auto records = me->with.db.read();
  if (!me->healings[lost].expired() || instances_to_heal(records, lost).empty())
    return error{fault::precondition, "No instance needs to fail over now"};
  auto held = std::make_shared<bool>();
  me->healings[lost] = held;
  begin_live live{.kind = "cluster.heal",
                  .description = "Healing cluster member",
                  .entity = "cluster-member/" + shown_location(records, location_of_member(lost)),
                  .head = std::make_shared<header>()};
  return begin_job(me, live, [held, lost](const member_job& job) { return heal_instances(job.trusted(), lost); });
}

} // namespace

caf::behavior moves(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  auto me = std::make_shared<moves_data>(moves_data{with, self, threads});
  return handlers{
      [me](const move_to_member& request) { return begin_move(me, request); },
      [me](const copy_to_member& request) { return begin_copy(me, request); },
      [me](const create_volume& request) { return begin_volume_copy(me, request); },
      [me](const envelope<schema::ClusterMemberStatePost>& request) { return begin_evacuation(me, request); },
      [me](const heal_member& request) { return begin_healing(me, request.lost); },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const auto& promise) { depart(me, act, promise); });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo, [me, undo](const auto& promise) {
          settle_departure(me, undo.operation(), undo.step(), [promise](const outcome<bool>& done) {
            done ? promise.deliver() : promise.deliver(done.error());
          });
        });
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
