#include "actors/cluster/departure.hpp"

#include "actors/cluster/volume_journey.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct departure_site {
  caf::event_based_actor* self;
  services& with;
};

std::string departing_key(const saga_step& step) {
  return is_custom_transfer(step) ? transferred_volume(step).key()
                                  : in_project(get(step.args, "project"), get(step.args, "name"));
}

outcome<void> send_to_member(job_context& job, const step_act& departure) {
  auto& with = job.with;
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
  bool is_shared = is_true(departure.arg("shared"));
  auto request = request_about(job.head, name, [&](request_builder ask) {
    auto arrive = ask.initArrive();
    arrive.setName(name);
    arrive.setMark(departure.operation());
    arrive.setLive(live);
    arrive.setLastUsedAt(last_used);
    arrive.setShared(is_shared);
    std::vector<std::string> pools;
    for (auto pool : split_nonempty(departure.arg("handed_over"), '/')) pools.emplace_back(pool);
    fill(arrive.initHandedOver(static_cast<unsigned>(pools.size())), pools);
    std::vector<std::string> disks;
    for (auto& disk : departing_disks(departure.step())) disks.push_back(disk.first);
    fill(arrive.initDisks(static_cast<unsigned>(disks.size())), disks);
  });
  auto arrival = call_member_and_wait(with, to->id, request);
  if (!arrival) return tl::unexpected{arrival.error()};
  if (is_shared) return job.await_at(to->id, operation_in(*arrival), on_cancel::finish, false);
  return push_to_member(
      job, job.self(),
      {.project = job.head->project, .name = name, .live = live, .stop_late = is_true(departure.arg("stops_late"))},
      to->id, *arrival);
}

void clear_after_departure(const departure_site& me, const saga_step& step, const std::string& key,
                           const std::function<void(outcome<void>)>& then) {
  auto records = me.with.db.read();
  if (is_custom_transfer(step))
    return perform_steps(me.self, me.with, steps_after_volume_departure(records, step), then);
  auto steps = steps_after_departure(step);
  // The other member was removed by force, and the record with it: this may be the last copy.
  bool may_be_last = !records.get(table::instances, key) && !find_member(records, member_at(get(step.args, "to")));
  // On a local pool, a note is that of another instance, which has got the name since.
  bool is_shared = !holder_of(records, own_member(records), std::string{get(step.args, "pool")}).empty();
  bool is_taken = is_true(get(step.args, "shared")) || hands_over(step, get(step.args, "pool")) ||
                  (is_shared && records.get(table::counters, takeover_note(key)));
  if (may_be_last || is_taken) std::erase_if(steps, [](auto& one) { return one.kind == "volume.destroy"; });
  for (auto& [device, disk] : departing_disks(step)) {
    auto record = load<schema::VolumeSpec>(records, table::custom_volumes, departing_key(disk));
    bool is_local = holder_of(records, own_member(records), disk.args.at("pool")).empty();
    if (may_be_last || (is_taken && !is_local) || (record && member_of(*record) != member_at(get(step.args, "to"))))
      continue;
    std::ranges::move(steps_after_volume_departure(records, disk), std::back_inserter(steps));
  }
  perform_steps(me.self, me.with, std::move(steps), [me, key, then](const outcome<void>& done) {
    done ? commit(me.self, me.with, {{}, {erase(table::statuses, key)}}, then) : then(done);
  });
}

// A machine that was sent whole has stood still since. It may have ended meanwhile.
void go_on_here(const departure_site& me, const saga_step& step, const std::function<void()>& then) {
  if (!is_true(get(step.args, "wakes"))) return then();
  perform_steps(me.self, me.with, {{"instance.wake", step.args}}, [then](const outcome<void>&) { then(); });
}

/// `then` hears whether the instance has gone. Until a majority can say that, it must not be used here.
void settle_departure(const departure_site& me, const std::string& operation, const saga_step& step,
                      const std::function<void(outcome<bool>)>& then) {
  bool is_custom = is_custom_transfer(step);
  auto key = departing_key(step);
  batch unmark{{{table::counters, departure_mark(key), operation}}, {erase(table::counters, departure_mark(key))}};
  commit(me.self, me.with, unmark, [=](const outcome<void>& done) {
    if (!done && done.error().code == fault::unavailable) return settle_departure(me, operation, step, then);
    if (!done && done.error().code != fault::precondition) return then(tl::unexpected{done.error()});
    bool is_here =
        is_custom ? own_volume(me.with.db.read(), key).has_value() : own_instance(me.with.db.read(), key).has_value();
    if (is_here) return go_on_here(me, step, [then] { then(false); });
    clear_after_departure(me, step, key,
                          [then](const outcome<void>& cleared) { then(cleared.map([] { return true; })); });
  });
}

} // namespace

void perform_departure(caf::event_based_actor* self, services& with, const step_act& act, job_set& jobs,
                       const step_promise& promise) {
  auto sent = [me = departure_site{self, with}, act, promise](const outcome<void>& arrived) {
    settle_departure(me, act.operation(), act.step(), [promise, arrived](const outcome<bool>& has_gone) {
      if (!has_gone) return promise.deliver(has_gone.error());
      if (!*has_gone)
        return promise.deliver(arrived ? error{fault::internal, "The instance or volume is still on this member"}
                                       : arrived.error());
      promise.deliver(step_done{});
    });
  };
  auto trusted =
      std::make_shared<header>(header{.who = act.head->who, .project = act.head->project, .parent = act.head->parent});
  trusted->who.level = trust::full;
  jobs.spawn(trusted, [act, sent](job_context& job) {
    sent(is_custom_transfer(act.step()) ? send_volume_to_member(job, act) : send_to_member(job, act));
  });
}

void undo_departure(caf::event_based_actor* self, services& with, const step_undo& undo, const undo_promise& promise) {
  settle_departure({self, with}, undo.operation(), undo.step(), [&with, step = undo.step(), promise](auto has_gone) {
    if (!has_gone) return promise.deliver(has_gone.error());
    // Otherwise it is still here, or a failover has taken it.
    auto where = is_custom_transfer(step) ? table::custom_volumes : table::instances;
    auto record = unchanged(with.db.read(), where, departing_key(step)).value;
    bool has_arrived = *has_gone && (!record || location_in(where, *record) == get(step.args, "to"));
    has_arrived ? promise.deliver(has_taken_effect()) : promise.deliver();
  });
}

} // namespace troupe
