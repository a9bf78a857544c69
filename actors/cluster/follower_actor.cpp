#include "actors/cluster/follower.hpp"

#include "actors/cluster/image_reconciler.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/serial_task.hpp"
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
#include "messages/try.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <deque>

namespace troupe {
namespace {

using changed_records = std::set<record_key>;

bool has_changed(const changed_records& changed, std::initializer_list<table> tables) {
  return std::ranges::any_of(changed, [&](const record_key& key) { return std::ranges::contains(tables, key.first); });
}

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

bool concerns_images(const changed_records& changed) {
  const auto is_image_report = [](const record_key& key) {
    return key.first == table::reports && is_report_of(key.second, table::own_images);
  };
  return has_changed(changed, {table::images, table::members, table::config}) ||
         std::ranges::any_of(changed, is_image_report);
}

/// Deleted ones come first, because they may conflict with new ones.
std::deque<record_key> changed_pools_and_networks(const snapshot& records, const changed_records& changed) {
  changed_records resources;
  for (const auto& [where, key] : changed) {
    if (where == table::pools || where == table::networks) resources.emplace(where, key);
    if (where == table::member_parts && key.starts_with(own_location(records) + '/'))
      resources.insert(thing_of_part(key));
  }
  std::deque<record_key> ordered;
  for (const auto& resource : resources) {
    const bool is_deleted = difference_to_cluster(records, resource) == own_difference::gone;
    ordered.insert(is_deleted ? ordered.begin() : ordered.end(), resource);
  }
  return ordered;
}

/// The arguments for `refresh_step`. Changes with the same effect share one.
changed_records refresh_causes(const changed_records& changed) {
  changed_records causes;
  for (auto [where, key] : changed) {
    if (!concerns_networks(where, key) && where != table::members && where != table::config) continue;
    const bool is_nic_report = where == table::reports && is_report_of(key, table::network_status);
    if (is_nic_report) key.erase(key.rfind('/'));
    causes.emplace(where, where == table::reports || is_network_dependent(where) ? key : "");
  }
  return causes;
}

bool uses_changed_profile_or_project(schema::InstanceSpec::Reader spec, const changed_records& changed) {
  for (const auto profile : spec.getProfiles())
    for (const auto project : {view(spec.getProject()), std::string_view{"default"}})
      if (changed.contains({table::profiles, in_project(project, view(profile))})) return true;
  return changed.contains({table::projects, text(spec.getProject())});
}

/// From then on this member gets instances, and may get a vote.
outcome<batch> plan_end_of_joining(const snapshot& records) {
  const auto member = find_member(records, own_member(records));
  if (!member || member->state != member_state::JOINING) return batch{};
  return plan_own_state(records, {}, member_state::ACTIVE);
}

class cluster_reconciler {
public:
  cluster_reconciler(caf::event_based_actor* self, services& with, blocking_pool& download_threads)
      : with_{with}, images_{self, with, download_threads}, rounds_{self, [this] { reconcile(); }}, fibers_{self} {
    follow_standing();
  }

  handlers messages() {
    return handlers{
        [this](standing_changed) { follow_standing(); },
        [this](const records_changed& notice) {
          changed_.insert(notice.which.begin(), notice.which.end());
          rounds_.request();
        },
        [this](const catch_up& request) {
          return fibers_.reply_with([this, request] { return wait_until_applied(request.url); });
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  void follow_standing() {
    const bool was_current = std::exchange(is_current_, with_.cluster->now().current);
    if (is_current_ && !was_current) mark_all_changed();
    if (is_current_) changed_.emplace(table::members, own_location(with_.db.read()));
    standing_changed_.note_change();
    rounds_.request();
  }

  void mark_all_changed() {
    const auto records = with_.db.read();
    const auto& of_networks = network_tables();
    for (const auto where : {table::pools, table::networks, table::profiles, table::projects, table::cluster_facts,
                             of_networks.acls, of_networks.forwards, of_networks.load_balancers})
      for (const auto& key : keys_of(records, where)) changed_.emplace(where, key);
    for (const auto where : {table::pools, table::networks})
      for (const auto& key : keys_of(records, own_table(where))) changed_.emplace(where, key);
  }

  // Until the member is current, its tables may be those from before it joined.
  void await_current_records() {
    standing_changed_.wait_until([this] { return is_current_ || !is_clustered(with_.db.read()); });
  }

  outcome<void> wait_until_applied(const std::string& url) {
    // The store first reports the entries that it has applied. A store that fails restarts this actor too.
    TRY(await_reply<void>(fibers_.self, with_.find(role::store), settle_store{}));
    rounds_.request();
    rounds_.wait_for_requested();
    const auto problem = url.empty() ? problems_.begin() : problems_.find(url);
    if (problem == problems_.end()) return {};
    const auto& [problem_url, cause] = *problem;
    return fail(cause.code, (url.empty() ? problem_url + ": " : "") + cause.message);
  }

  /// One round. A step whose result is ignored raises a warning itself, or is repeated at the next change.
  void reconcile() {
    await_current_records();
    const auto changed = std::exchange(changed_, {});
    const auto resources = changed_pools_and_networks(with_.db.read(), changed);
    start_independent_work(changed);

    const bool needs_ceph_client = !resources.empty() && !keys_of(with_.db.read(), table::cloud).empty();
    if (needs_ceph_client)
      static_cast<void>(await_reply<void>(fibers_.self, with_.find(role::cloud), prepare_ceph_client{}));
    for (const auto& resource : resources) report_result(resource, reconcile_pool_or_network(resource));
    for (const auto& cause : refresh_causes(changed)) refresh_networks(cause);
    if (has_changed(changed, {table::config, table::cluster_facts})) static_cast<void>(run_step({"door.apply", {}}));
    await_current_records();
    if (has_changed(changed, {table::members})) static_cast<void>(commit_planned_and_wait(with_, plan_end_of_joining));
  }

  outcome<void> run_step(const saga_step& step) {
    await_current_records();
    return perform_steps(fibers_.self, with_, {step});
  }

  // One that was deleted and created again takes two operations.
  outcome<void> reconcile_pool_or_network(const record_key& resource) {
    await_current_records();
    const auto owner = resource.first == table::pools ? role::pools : role::networks;
    while (difference_to_cluster(with_.db.read(), resource) != own_difference::none) {
      auto applied = run_operation(fibers_.self, with_, owner, follow_record_of{resource.second});
      if (!applied && applied.error().code != fault::precondition) return applied;
    }
    return {};
  }

  void report_result(const record_key& resource, const outcome<void>& result) {
    constexpr std::chrono::seconds retry_pause{2};
    const auto url = url_of_shared(resource);
    problems_.erase(url);
    if (result) return resolve_warning(with_, warnings::not_followed, "", url);
    problems_.emplace(url, result.error());
    if (result.error().code == fault::busy || result.error().code == fault::unavailable)
      send_later(fibers_.self, retry_pause, records_changed{{resource}});
    raise_warning(with_, warnings::not_followed, "", url, result.error().message);
  }

  // A network that cannot apply a record raises its own warning, and tries again.
  void refresh_networks(const record_key& cause) {
    const auto refreshed = run_step(refresh_step(cause));
    if (!is_network_dependent(cause.first)) return;
    const auto url = resource_id::of_key(*kind_in(cause.first), cause.second).url();
    problems_.erase(url);
    if (!refreshed) problems_.emplace(url, refreshed.error());
  }

  // ---- work that no round waits for, because a guest or a download can take any time

  void start_independent_work(const changed_records& changed) {
    if (has_changed(changed, {table::counters, table::members})) start_removing_deleted_backups();
    if (has_changed(changed, {table::profiles, table::projects})) start_updating_instances(changed);
    if (concerns_images(changed)) images_.request();
    for (const auto& [where, key] : changed)
      if (where == table::sinks) start_step({"sink.apply", {{"sink", key}}});
  }

  void start_step(const saga_step& step) {
    fibers_.run([this, step] {
      if (const auto done = perform_steps(fibers_.self, with_, {step}); !done)
        log().warn("This member cannot apply the cluster's configuration: {}", done.error().message);
    });
  }

  // A stopped instance gets its profiles when it starts.
  void start_updating_instances(const changed_records& changed) {
    const auto records = with_.db.read();
    for (const auto& key : keys_of(records, table::statuses)) {
      const auto status = load<schema::InstanceStatus>(records, table::statuses, key);
      const auto record = status->view()->getMonitor() > 0 ? own_instance(records, key) : std::nullopt;
      if (!record) continue;
      const auto spec = record->view();
      if (uses_changed_profile_or_project(*spec, changed))
        start_step({"instance.follow", {{"project", text(spec->getProject())}, {"name", text(spec->getName())}}});
    }
  }

  void start_removing_deleted_backups() {
    const auto records = with_.db.read();
    const auto prefix = std::string{deleted_backup_prefix} + own_location(records) + '/';
    for (const auto& key : keys_of(records, table::counters, prefix))
      fibers_.run([this, key, file = key.substr(prefix.size())] {
        const auto removed = perform_steps(fibers_.self, with_, {{"backup.forget", {{"file", file}}}});
        if (!removed) return log().warn("The file of a deleted backup is removed later: {}", removed.error().message);
        propose_quietly(fibers_.self, with_, {{}, {erase(table::counters, key)}});
      });
  }

  services& with_;
  bool is_current_ = false;
  change_signal standing_changed_;
  changed_records changed_;               // since the last round began
  std::map<std::string, error> problems_; // by URL
  image_reconciler images_;
  serial_task rounds_;
  actor_fibers fibers_;
};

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
  return make_actor_state<cluster_reconciler>(self, with, download_threads).messages();
}

} // namespace troupe
