#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/former_members.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/jobs/repository_state.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

/// An instance or volume as the run has selected it.
struct selected_item {
  record_key key;
  std::string subject;
};
using selected_group = std::vector<selected_item>;

/// The instance with which a volume is stored: its only user or writer, or else the first one whose hooks may write to
/// it.
std::string instance_of_volume(job_run& run, const snapshot& records, const backup_selection& selected,
                               const record_key& volume) {
  if (content_of(*own_volume(records, volume.second)) == "iso") return "";
  auto users = selected.users.at(volume.second);
  auto only_reads = [&, place = place_of(*own_volume(records, volume.second))](const auto& key) {
    auto user = load<schema::InstanceSpec>(records, table::instances, key);
    return !user || !writes_to_volume(records, *user, place);
  };
  if (!std::ranges::all_of(users, only_reads)) std::erase_if(users, only_reads);
  if (users.size() > 1)
    std::erase_if(users, [&](const auto& key) {
      return !selected.everywhere.contains({table::instances, key}) ||
             !load<schema::InstanceSpec>(records, table::instances, key)->read([&](auto s) {
               return expand(records, s).config.contains("backups.hook.before");
             });
    });
  if (users.size() > 1)
    run.report({item_title(volume), "warning", "",
                "It is shared, and is stored within the hooks of " + *users.begin() + " only"});
  return users.empty() ? "" : *users.begin();
}

/// Each instance with its volumes, and each other volume by itself.
std::vector<selected_group> groups_of_selection(job_run& run, const snapshot& records,
                                                const backup_selection& selected) {
  std::vector<selected_group> out;
  std::map<std::string, size_t> places; // of the instances
  for (const auto& key : selected.all()) {
    auto place = out.size();
    if (key.first == table::instances)
      places[key.second] = place;
    else if (auto with = places.find(instance_of_volume(run, records, selected, key)); with != places.end())
      place = with->second;
    out.resize(std::max(out.size(), place + 1));
    out[place].push_back({key, backup_subject(records, key)});
  }
  return out;
}

class backup_pass {
public:
  explicit backup_pass(job_run& run) : run_{run} {}

  size_t stored() const { return stored_; }

  void store(selected_group group) {
    std::erase_if(group, [&](selected_item& item) { return is_settled(item); });
    if (group.empty()) return;
    run_.show(item_title(group.front().key));
    std::vector<record_key> keys;
    std::ranges::transform(group, std::back_inserter(keys), &selected_item::key);
    auto results = store_together(run_, keys);
    if (free_space_once(results.back().done)) results = store_together(run_, keys);
    for (size_t i = 0; i < group.size(); ++i) finish(group[i], results[i], group.size() > 1);
  }

  outcome<void> store_settings() {
    auto subject = id_of_record(run_.context.records(), {table::projects, "default"}).id;
    if (run_.is_dry || is_stored(subject)) return {};
    TRY(confirm_membership(run_));
    auto done = store_configuration(run_);
    TRY(free_space_once(done) ? store_configuration(run_) : done);
    return run_.context.commit({{}, {put_stored(run_, subject, now_ns())}});
  }

private:
  /// By this run before a restart, or by the attempt that it repeats.
  bool is_stored(const std::string& subject) const {
    return coverage_of(run_.context.records(), run_.job, subject).read([&](auto c) {
      return view(c.getSeries()) == run_.series;
    });
  }

  /// Follows a rename. True if it needs no backup any more; it is then listed.
  bool is_settled(selected_item& item) {
    auto records = run_.context.records();
    item.key = record_with_id(records, item.subject).value_or(item.key);
    bool is_deleted = !records.get(item.key.first, item.key.second);
    if (!is_deleted && !is_stored(item.subject)) return false;
    stored_ += is_deleted ? 0 : 1;
    run_.report({item_title(item.key), is_deleted ? "skip" : "store", item.subject,
                 is_deleted ? "It was deleted during the run" : "by an earlier attempt"});
    return true;
  }

  /// Prunes a full repository, once in a run. True: the work should be repeated.
  bool free_space_once(const outcome<void>& done) {
    if (done || !is_disk_full(done.error()) || is_true(run_.setting("append_only")) || std::exchange(has_pruned_, true))
      return false;
    run_.report({"The repository", "warning", "", "It was full, so it is pruned first"});
    auto pruned = remove_expired_backups(run_, true);
    run_.note("The retention", pruned);
    return pruned.has_value();
  }

  // One volume that cannot be stored must not cost the others their backups.
  void finish(selected_item& item, store_result result, bool was_grouped) {
    if (!result.done && !result.is_stored && is_settled(item)) return;
    if (!result.done && !result.is_stored && was_grouped && !result.has_failed_hook && !run_.context.is_cancelled()) {
      auto cause = result.done.error().message;
      result = store_together(run_, {item.key}).front();
      if (result.done) run_.warnings->add("The instance and its volumes are not from one instant: " + cause);
    }
    stored_ += result.is_stored ? 1 : 0;
    run_.report({item_title(item.key), "store", item.subject, result.detail}, result.done);
    if (result.done && item.key.first == table::instances) warn_of_host_disks(item);
  }

  void warn_of_host_disks(const selected_item& item) {
    auto records = run_.context.records();
    auto spec = load<schema::InstanceSpec>(records, item.key.first, item.key.second);
    if (!spec) return;
    for (const auto& [name, disk] : uncovered_host_disks(spec->read([&](auto s) { return expand(records, s); })))
      run_.report({item_title(item.key), "warning", item.subject,
                   "No backup has " + title_of_disk(name, disk) + ". Move that data to a custom volume, or add " +
                       guest_path_of_disk(name, disk) + " to backups.exclude"});
  }

  job_run& run_;
  size_t stored_ = 0;
  bool has_pruned_ = false;
};

outcome<void> finish_run(job_run& run) {
  TRY(forget_coverage_of_deleted(run));
  bool is_new = run.is_dry && !in_repository(run, open_repository);
  if (!is_new && has_retention(run.job.config) && run.setting("prune.schedule").empty())
    return remove_expired_backups(run, false);
  bool has_records = run.state().read([](auto s) { return s.getHasRecords(); });
  if (run.is_dry || (has_records && !has_unavailable_repository(run.context.records(), run.job))) return {};
  return reconciled_backups(run).map([](auto&&) {});
}

} // namespace

bool is_first_online_member(const snapshot& records) {
  for (const auto& member : all_members(records))
    if (member.online && !member.is_witness && member.state != member_state::LEAVING)
      return member.id == own_member(records);
  return true;
}

bool stores_configuration(const job_run& run) { return is_true(run.setting("configuration")) && owns_repository(run); }

outcome<void> run_backups(job_run& run) {
  TRY(note_first_run_after_restart(run));
  auto& job = run.context;
  backup_selection selected;
  backup_pass pass{run};
  std::vector<job_task> tasks;
  for (auto records = job.records();
       const auto& group : groups_of_selection(run, records, selected = select_for_backup(records, run.job)))
    tasks.push_back({[&pass, group] { pass.store(group); }});
  bool with_configuration = stores_configuration(run);
  job.metadata["stored"] = "0";
  run.note("The selection", selected.completeness);
  bool prunes_for_others = owns_repository(run) && !selected.everywhere.empty() && has_retention(run.job.config);
  if (tasks.empty() && !with_configuration && !prunes_for_others) return run.result();
  const job_step open{"repository", "Open the repository"}, store{"store", "Store the instances and volumes"},
      configuration{"configuration", "Store the configuration"}, retention{"retention", "Remove old backups"};
  job.plan(with_configuration ? std::vector{open, store, configuration, retention}
                              : std::vector{open, store, retention});
  TRY(job.step(open, [&] { return prepare_repository(run); }));
  renew_reserve(run);
  TRY(pin_unrecorded_backups(run));
  if (!run.is_dry) TRY(job.blocking([&] { return keep_digests_of(run, selected); }));
  run.for_each(store, "backups", tasks);
  job.metadata["stored"] = std::to_string(pass.stored());
  if (job.is_cancelled()) return run.result();
  if (with_configuration)
    run.report({"The configuration", "store"}, job.step(configuration, [&] { return pass.store_settings(); }));
  run.note("The retention", job.step(retention, [&] { return finish_run(run); }));
  return run.result();
}

} // namespace troupe
