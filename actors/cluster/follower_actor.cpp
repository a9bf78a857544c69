#include "actors/cluster/follower.hpp"

#include "actors/cluster/member_change.hpp"
#include "actors/images/image_change.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/zone_contents.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/storage/image_replicas.hpp"

#include <deque>

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr std::chrono::seconds replica_pause{30}; // after an image could not be fetched
constexpr std::chrono::seconds busy_pause{2};     // after a pool or network was busy

struct replica_missing { // INTERNAL
  error why;
};

using follow_job = std::function<void(std::function<void()> then)>;

struct follower_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  bool current = false;
  std::set<record_key> changed = {};
  std::deque<follow_job> jobs = {};
  std::vector<std::pair<catch_up, sure_promise>> waiting = {};
  std::map<std::string, error> problems = {}; // by URL
  bool working = false, fetching = false, fetch_again = false, retrying = false;
};
using follower_ptr = std::shared_ptr<follower_data>;

bool has_changed(const std::set<record_key>& changed, std::initializer_list<table> tables) {
  return std::any_of(changed.begin(), changed.end(),
                     [&](auto& one) { return std::find(tables.begin(), tables.end(), one.first) != tables.end(); });
}

void perform_quietly(const follower_ptr& me, std::vector<saga_step> steps) {
  perform_steps(me->self, me->with, std::move(steps), [](const outcome<void>& done) {
    if (!done) log().warn("This member cannot apply the cluster's configuration: {}", done.error().message);
  });
}

// ---- pools and networks

void note_problem(const follower_ptr& me, const record_key& thing, const outcome<void>& done) {
  auto url = url_of_shared(thing);
  me->problems.erase(url);
  if (done) return resolve_warning(me->with, warnings::not_followed, "", url);
  me->problems.emplace(url, done.error());
  if (done.error().code == fault::busy || done.error().code == fault::unavailable)
    send_later(me->self, busy_pause, records_changed{{thing}});
  raise_warning(me->with, warnings::not_followed, "", url, done.error().message);
}

// One that was deleted and made anew takes two sagas.
void follow_thing(const follower_ptr& me, const record_key& thing, const std::function<void()>& then) {
  if (difference_to_cluster(me->with.db.read(), thing) == own_difference::none) {
    note_problem(me, thing, {});
    return then();
  }
  run_operation(me->self, me->with, thing.first == table::pools ? role::pools : role::networks,
                follow_record_of{thing.second}, [me, thing, then](const outcome<void>& done) {
                  if (done || done.error().code == fault::precondition) return follow_thing(me, thing, then);
                  note_problem(me, thing, done);
                  then();
                });
}

// What goes comes first: it may stand in the way of what comes.
void plan_things(const follower_ptr& me, const snapshot& records, const std::set<record_key>& changed) {
  std::set<record_key> things;
  for (auto& one : changed) {
    if (one.first == table::pools || one.first == table::networks) things.insert(one);
    if (one.first == table::member_parts && one.second.starts_with(own_location(records) + '/'))
      things.insert(thing_of_part(one.second));
  }
  for (auto& thing : things) {
    bool goes = difference_to_cluster(records, thing) == own_difference::gone;
    me->jobs.insert(goes ? me->jobs.begin() : me->jobs.end(),
                    [me, thing](auto then) { follow_thing(me, thing, then); });
  }
  if (things.empty() || keys_of(records, table::cloud).empty()) return;
  me->jobs.emplace_front([me](auto then) { // after a failure, the pools report what is missing
    ask<void>(me->self, me->with.find(role::cloud), prepare_ceph_client{}, [then](const outcome<void>&) { then(); });
  });
}

// ---- what depends on networks

bool is_network_dependent(table where) {
  auto* kind = kind_in(where);
  return kind && hooks_of(*kind).on_all_members;
}

// The records whose changes on other members only networks, zones and BGP follow.
bool concerns_networks(table where, std::string_view key) {
  if (where == table::reports)
    return is_report_of(key, table::network_status) || is_report_of(key, table::own_networks);
  return where == table::counters ? key.starts_with(zone_serial_prefix) : is_network_dependent(where);
}

// A network that cannot apply a record raises its own warning, and tries again.
void plan_refreshes(const follower_ptr& me, const std::set<record_key>& changed) {
  std::set<record_key> causes;
  for (auto [where, key] : changed) {
    if (!concerns_networks(where, key) && where != table::members && where != table::config) continue;
    if (where == table::reports && is_report_of(key, table::network_status))
      key.erase(key.rfind('/')); // one for all NICs
    causes.emplace(where, where == table::reports || is_network_dependent(where) ? key : "");
  }
  for (auto& cause : causes)
    me->jobs.emplace_back([me, cause](auto then) {
      perform_steps(me->self, me->with, {refresh_step(cause)}, [me, cause, then](const outcome<void>& done) {
        auto url =
            is_network_dependent(cause.first) ? resource_id::of_key(*kind_in(cause.first), cause.second).url() : "";
        me->problems.erase(url);
        if (!done && !url.empty()) me->problems.emplace(url, done.error());
        then();
      });
    });
}

// ---- images

void drop_image(const follower_ptr& me, const snapshot& records, const std::string& fingerprint) {
  perform_steps(me->self, me->with, steps_after_removal(records, fingerprint),
                [me, fingerprint](const outcome<void>& done) {
                  if (!done) return log().warn("This member cannot remove a deleted image: {}", done.error().message);
                  auto now = me->with.db.read();
                  if (!projects_with_image(now, fingerprint).empty()) return;
                  batch unloaded;
                  for (auto& key : keys_of(now, table::image_volumes))
                    if (key.ends_with('/' + fingerprint)) unloaded.writes.push_back(erase(table::image_volumes, key));
                  if (!unloaded.writes.empty()) commit(me->self, me->with, unloaded, [](const outcome<void>&) {});
                });
}

void drop_unused_images(const follower_ptr& me, std::vector<std::string> fingerprints) {
  auto records = me->with.db.read();
  for (auto& key : keys_of(records, table::image_volumes)) fingerprints.push_back(key.substr(key.rfind('/') + 1));
  for (auto& one : std::set<std::string>{fingerprints.begin(), fingerprints.end()})
    if (projects_with_image(records, one).empty()) drop_image(me, records, one);
}

// Nobody waits for it: a download may take hours.
void follow_images(const follower_ptr& me) {
  if (std::exchange(me->fetching, true)) return void(me->fetch_again = true);
  using listed = outcome<std::vector<std::string>>;
  auto work = [&with = me->with, back = handle_of(me->self)]() -> listed {
    if (auto done = keep_image_replicas(with); !done) post(back, replica_missing{done.error()});
    return with.image_files.list();
  };
  on_thread_of(me->threads, me->self, work, [me](const listed& here) {
    me->fetching = false;
    if (here) drop_unused_images(me, *here);
    if (std::exchange(me->fetch_again, false)) follow_images(me);
  });
}

// ---- the rest

bool names_changed_profile(schema::InstanceSpec::Reader spec, const std::set<record_key>& changed) {
  for (auto profile : spec.getProfiles())
    for (auto home : {view(spec.getProject()), std::string_view{"default"}})
      if (changed.contains({table::profiles, in_project(home, view(profile))})) return true;
  return false;
}

// Each by itself: a guest may hang. A stopped instance gets its profiles when it starts.
void follow_profiles(const follower_ptr& me, const snapshot& records, const std::set<record_key>& changed) {
  for (auto& key : keys_of(records, table::statuses)) {
    bool runs =
        load<schema::InstanceStatus>(records, table::statuses, key)->read([](auto s) { return s.getMonitor() > 0; });
    if (auto spec = runs ? own_instance(records, key) : std::nullopt)
      spec->read([&](schema::InstanceSpec::Reader s) {
        if (names_changed_profile(s, changed) || changed.contains({table::projects, text(s.getProject())}))
          perform_quietly(me, {{"instance.follow", {{"project", text(s.getProject())}, {"name", text(s.getName())}}}});
      });
  }
}

void remove_deleted_backups(const follower_ptr& me, const snapshot& records) {
  auto prefix = std::string{deleted_backup_prefix} + own_location(records) + '/';
  for (const auto& key : keys_of(records, table::counters, prefix))
    perform_steps(me->self, me->with, {{"backup.forget", {{"file", key.substr(prefix.size())}}}},
                  [me, key](const outcome<void>& done) {
                    if (!done)
                      return log().warn("The file of a deleted backup is removed later: {}", done.error().message);
                    propose_quietly(me->self, me->with, {{}, {erase(table::counters, key)}});
                  });
}

// From then on it gets instances, and may get a vote.
void complete_joining(const follower_ptr& me, const std::function<void()>& then) {
  auto plan = [](const snapshot& records) -> outcome<batch> {
    auto self = find_member(records, own_member(records));
    return self && self->state == member_state::JOINING ? plan_own_state(records, {}, member_state::ACTIVE) : batch{};
  };
  commit_planned(me->self, me->with, plan, [then](const outcome<void>&) { then(); });
}

void answer_waiting(const follower_ptr& me, const catch_up& request, const sure_promise& promise) {
  auto at = request.url.empty() ? me->problems.begin() : me->problems.find(request.url);
  if (at == me->problems.end()) return promise.deliver();
  promise.deliver(error{at->second.code, (request.url.empty() ? at->first + ": " : "") + at->second.message});
}

void plan_jobs(const follower_ptr& me) {
  auto records = me->with.db.read();
  auto changed = std::exchange(me->changed, {});
  plan_things(me, records, changed);
  plan_refreshes(me, changed);
  if (has_changed(changed, {table::config, table::cluster_facts}))
    me->jobs.emplace_back([me](auto then) {
      perform_steps(me->self, me->with, {{"door.apply", {}}}, [then](const outcome<void>&) { then(); });
    });
  if (has_changed(changed, {table::members})) me->jobs.emplace_back([me](auto then) { complete_joining(me, then); });
  for (auto& one : std::exchange(me->waiting, {}))
    me->jobs.emplace_back([me, one](auto then) {
      answer_waiting(me, one.first, one.second);
      then();
    });
  if (has_changed(changed, {table::counters, table::members})) remove_deleted_backups(me, records);
  if (has_changed(changed, {table::profiles, table::projects})) follow_profiles(me, records, changed);
  auto is_image_report = [](auto& one) {
    return one.first == table::reports && is_report_of(one.second, table::own_images);
  };
  if (has_changed(changed, {table::images, table::members, table::config}) ||
      std::ranges::any_of(changed, is_image_report))
    follow_images(me);

  for (auto& [where, key] : changed)
    if (where == table::sinks) perform_quietly(me, {{"sink.apply", {{"sink", key}}}});
}

void run_jobs(const follower_ptr& me) {
  if (me->working || (!me->current && is_clustered(me->with.db.read()))) return;
  if (me->jobs.empty()) plan_jobs(me);
  if (me->jobs.empty()) return;
  auto next = std::move(me->jobs.front());
  me->jobs.pop_front();
  me->working = true;
  next([me] {
    me->working = false;
    run_jobs(me);
  });
}

// Until the member is current its tables may be those of before it joined.
void follow_standing(const follower_ptr& me) {
  bool was_current = std::exchange(me->current, me->with.cluster->now().current);
  auto records = me->with.db.read();
  if (me->current && !was_current) {
    for (auto where : {table::pools, table::networks, table::profiles, table::projects, table::cluster_facts})
      for (auto& key : keys_of(records, where)) me->changed.emplace(where, key);
    for (auto where : {network_tables().acls, network_tables().forwards, network_tables().load_balancers})
      for (auto& key : keys_of(records, where)) me->changed.emplace(where, key);
    for (auto where : {table::pools, table::networks})
      for (auto& key : keys_of(records, own_table(where))) me->changed.emplace(where, key);
  }
  if (me->current) me->changed.emplace(table::members, own_location(records));
  run_jobs(me);
}

} // namespace

bool is_followed(const write& what, bool elsewhere) {
  constexpr table always[] = {table::images, table::member_parts, table::config, table::cluster_facts};
  constexpr table of_others[] = {table::pools, table::networks, table::profiles, table::projects, table::sinks};
  if (what.where == table::counters && what.key.starts_with(deleted_backup_prefix)) return what.value.has_value();
  if (what.where == table::members) return true; // the peers of a fan
  if (concerns_networks(what.where, what.key)) return elsewhere || !is_network_dependent(what.where);
  if (what.where == table::reports) return is_report_of(what.key, table::own_images);
  return std::count(std::begin(always), std::end(always), what.where) > 0 ||
         (elsewhere && std::count(std::begin(of_others), std::end(of_others), what.where) > 0);
}

caf::behavior follower(caf::event_based_actor* self, services& with, blocking_pool& download_threads) {
  auto me = std::make_shared<follower_data>(follower_data{with, self, download_threads});
  self->attach_functor([me] { me->jobs.clear(); }); // they refer to us
  follow_standing(me);
  return handlers{
      [me](standing_changed) { follow_standing(me); },
      [me](const records_changed& told) {
        me->changed.insert(told.which.begin(), told.which.end());
        run_jobs(me);
      },
      [me](const catch_up& request) -> sure_promise {
        auto promise = promise_of(me->self);
        // After what the store has still to tell of the entries that it has applied.
        ask<void>(me->self, me->with.find(role::store), settle_store{}, [me, request, promise](const outcome<void>&) {
          me->waiting.emplace_back(request, promise);
          run_jobs(me);
        });
        return promise;
      },
      [me](const replica_missing& told) {
        log().warn("{}", told.why.message);
        if (std::exchange(me->retrying, true)) return;
        send_later(me->self, replica_pause, resume{[me] {
                     me->retrying = false;
                     follow_images(me);
                   }});
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
