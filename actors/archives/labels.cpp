#include "actors/archives/labels.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/serial_task.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr std::chrono::seconds first_look_after{3}; // the start of a daemon has better things to do
constexpr std::chrono::minutes again_after{5};      // what failed: a pool may not have been there
constexpr size_t records_at_once = 100;             // one view of the database is not held for long

// One change of a profile, network or project can outdate thousands of labels. They are rewritten in portions, so that
// they neither occupy a CPU nor delay the labels of new volumes.
constexpr size_t portion_labels = 64;
constexpr std::chrono::milliseconds portion_pause{250};

using keys = std::set<record_key>;

void add_all(keys& out, const snapshot& records, table where, const std::string& beginning = "") {
  records.scan(where, beginning, [&](std::string_view key, std::string_view) {
    out.emplace(where, key);
    return true;
  });
}

// Labels of instances say what is in their profiles, networks and projects.
void add_users(keys& out, const snapshot& records, const record_key& of) {
  auto add = [&](std::string_view key, std::string_view) {
    out.emplace(table::instances, key);
    return true;
  };
  auto slash = of.second.find('/');
  if (of.first == table::networks) return scan_possible_users(records, table::instances, of, add);
  if (of.first == table::profiles)
    return scan_profile_users(records, of.second.substr(0, slash), of.second.substr(slash + 1), "", add);
  for (auto where : {table::instances, table::custom_volumes}) add_all(out, records, where, of.second + '/');
}

// Overwritten data takes its resource's label into the trash. The entry changes once more after that, by its size.
void add_with_resource(keys& out, const snapshot& records, const record_key& of) {
  out.insert(of);
  if (auto entry = find_in_trash(records, of.second))
    if (auto live = entry->read([&](auto e) { return record_with_id(records, view(e.getResourceId())); }))
      out.insert(*live);
}

/// The records whose labels are due now. Those that only share a changed record are added to `users`.
keys labelled_records(const snapshot& records, const keys& changed, keys& users) {
  keys out;
  for (auto& each : changed)
    if (each.first == table::profiles || each.first == table::networks || each.first == table::projects)
      add_users(users, records, each);
    else if (each.first == table::trash)
      add_with_resource(out, records, each);
    else
      out.insert(each);
  return out;
}

struct writing_result {
  keys failed;
  std::string why; // the first of many that have the same cause
  keys users;      // for the backlog
};

void write_label(const services& with, const record_key& of, const label& what, writing_result& result) {
  auto driver = with.pools->find(what.pool);
  if (!driver) return;
  // A write to a pool that hangs would hold up the labels of all others.
  outcome<void> written = fail(fault::unavailable, "The storage pool " + what.pool + " is unavailable");
  if (with.pools->is_available(what.pool)) written = driver->labels().write(what.of, what.text);
  if (written && !what.snapshot.empty()) driver->title_snapshot(what.of, what.owner, what.snapshot);
  if (!written && result.failed.empty()) result.why = written.error().message;
  if (!written) result.failed.insert(of);
  // Its volume may have gone meanwhile, and the label of before with it.
  if (!with.db.read().get(of.first, of.second)) driver->labels().remove(what.of);
}

// The snapshots of an entry without its volume may belong to a resource again.
void write_trash_labels(const services& with, const record_key& of, writing_result& result) {
  auto all = labels_of_trash(with.db.read(), of.second);
  auto driver = all.empty() ? nullptr : with.pools->find(all.front().pool);
  if (!driver || (with.pools->is_available(all.front().pool) && driver->maker_of(all.front().of).empty())) return;
  for (auto& what : all) write_label(with, of, what, result);
}

writing_result write_labels(const services& with, const keys& changed) {
  writing_result result;
  auto due = labelled_records(with.db.read(), changed, result.users);
  for (auto& each : due)
    if (each.first == table::trash) write_trash_labels(with, each, result);
  for (auto at = due.begin(); at != due.end();) {
    std::vector<std::pair<record_key, label>> some;
    auto records = std::make_unique<snapshot>(with.db.read());
    for (; at != due.end() && some.size() < records_at_once; ++at)
      if (auto one = label_of(*records, *at)) some.emplace_back(*at, std::move(*one));
    records.reset();
    for (auto& [of, what] : some) write_label(with, of, what, result);
  }
  return result;
}

// A crash may have come between a volume's end and its label's.
void remove_stale(const services& with) {
  keys pools;
  add_all(pools, with.db.read(), table::pools);
  for (auto& [where, name] : pools) {
    auto driver = with.pools->find(name);
    if (!driver || !with.pools->is_available(name)) continue;
    for (auto& each : driver->labels().list())
      if (each != pool_itself && driver->maker_of(each).empty()) driver->labels().remove(each);
  }
}

// A pool that is still opening would not learn the names of its snapshots.
bool have_pools_opened(const services& with) {
  return std::ranges::all_of(keys_of(with.db.read(), table::pools), [&](const std::string& name) {
    return !with.pools->find(name) || with.pools->find_opened(name);
  });
}

class label_keeper {
public:
  label_keeper(caf::event_based_actor* self, services& with)
      : with_{with}, writes_{self, [this] { write_due(); }},
        backlog_portions_{self, [this] { work_off_backlog(); }}, fibers_{self} {
    fibers_.start_after(first_look_after, [this] { check_all(); });
  }

  void update(const keys& changed) {
    due_.insert(changed.begin(), changed.end());
    writes_.request();
  }

private:
  void check_all() {
    with_.ready->wait_until([this] { return have_pools_opened(with_); });
    for (const auto where : {table::pools, table::instances, table::snapshots, table::custom_volumes,
                             table::volume_snapshots, table::trash})
      add_all(due_, with_.db.read(), where);
    writes_.request();
    const auto removed = run_blocking(with_.blocking, [&with = with_]() -> outcome<void> {
      remove_stale(with);
      return {};
    });
    if (!removed) log().warn("The recovery labels of deleted volumes stay: {}", removed.error().message);
  }

  void write_due() {
    if (due_.empty()) return;
    const auto due = std::exchange(due_, {});
    const auto written = run_blocking(
        with_.blocking, [&with = with_, &due]() -> outcome<writing_result> { return write_labels(with, due); });
    if (!written) return retry_later(due, written.error().message);
    retry_later(written->failed, written->why);
    backlog_.insert(written->users.begin(), written->users.end());
    if (!backlog_.empty()) backlog_portions_.request();
  }

  void retry_later(const keys& failed, const std::string& cause) {
    if (failed.empty()) return;
    if (std::exchange(logged_cause_, cause) != cause)
      log().warn("The recovery labels of {} volumes are out of date: {}", failed.size(), cause);
    if (failed_.empty()) fibers_.start_after(again_after, [this] { update(std::exchange(failed_, {})); });
    failed_.insert(failed.begin(), failed.end());
  }

  void work_off_backlog() {
    while (!backlog_.empty()) {
      const auto next_portion_at = std::chrono::steady_clock::now() + portion_pause;
      update(take_portion());
      writes_.wait_for_requested();
      if (const auto rest = next_portion_at - std::chrono::steady_clock::now(); rest.count() > 0) pause_for(rest);
    }
  }

  // It continues where the last portion has ended, so that further changes do not starve the end of the backlog.
  keys take_portion() {
    keys portion;
    while (portion.size() < portion_labels && !backlog_.empty()) {
      const auto next = backlog_.upper_bound(last_taken_);
      last_taken_ = backlog_.extract(next == backlog_.end() ? backlog_.begin() : next).value();
      portion.insert(last_taken_);
    }
    return portion;
  }

  services& with_;
  keys due_, failed_;
  keys backlog_; // the users of changed profiles, networks and projects
  record_key last_taken_ = {};
  std::string logged_cause_;
  serial_task writes_, backlog_portions_;
  actor_fibers fibers_;
};

} // namespace

handlers label_keeping(caf::event_based_actor* self, services& with) {
  auto& keeper = make_actor_state<label_keeper>(self, with);
  return handlers{[&keeper](const records_changed& notice) { keeper.update(notice.which); }};
}

} // namespace troupe
