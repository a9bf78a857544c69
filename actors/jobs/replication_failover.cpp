#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/location.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

/// The keys of the custom volumes of a replica. Within a cluster, volumes are not replicated.
std::set<std::string> volumes_of_replica(const job_run& run, const std::string& key) {
  std::set<std::string> out;
  auto records = run.context.records();
  if (auto spec = own_instance(records, key); spec && !run.setting("source.address").empty())
    for (auto effective = spec->read([&](auto s) { return expand(records, s); });
         const auto& [name, device] : effective.devices)
      if (is_custom_disk(device)) out.insert(volume_of_disk(records, instance_at(key).project, device).key());
  return out;
}

/// No run overwrites what has failed over.
outcome<void> set_failed_over(const job_run& run, const std::string& key, bool has_failed_over) {
  auto mark = [&](const record_key& of) -> outcome<void> {
    auto state = find_replica(run.context.records(), run.job, of);
    if (!state) return {};
    state->has_failed_over = has_failed_over;
    return save_replica(run, of, *state, [&](const snapshot&, const spec_record& replica) {
      return with_start_protection(replica, !has_failed_over);
    });
  };
  for (const auto& volume : volumes_of_replica(run, key)) TRY(mark({table::custom_volumes, volume}));
  return mark({table::instances, key});
}

/// Makes it a replica again, unless it has run since its last update.
outcome<void> demote_replica(const job_run& run, const std::string& key, int64_t updated_at) {
  auto has_run = [&] {
    auto records = run.context.records();
    auto spec = own_instance(records, key);
    return spec && has_run_since(records, *spec, updated_at);
  };
  if (!has_run()) TRY(set_failed_over(run, key, false)); // which prevents a start
  return has_run() ? fail(fault::wrong_state, "it has run here") : outcome<void>{};
}

// Each server would continue with its own copy of the volume.
outcome<void> check_not_separated(const job_run& run, const std::string& key, const std::set<std::string>& staying) {
  for (const auto& volume : volumes_of_replica(run, key))
    for (const auto& other : staying)
      if (other != key && volumes_of_replica(run, other).contains(volume))
        return fail(fault::wrong_state, "The instances " + instance_at(key).name + " and " + instance_at(other).name +
                                            " share the volume " + volume + ", and can only fail over together");
  return {};
}

class replica_failover {
public:
  explicit replica_failover(job_run& run) : run_{run} {}

  // Instances may share a volume, so all sources are stopped and replicated before any replica is promoted.
  outcome<void> perform() {
    TRY(convert_replicas(run_));
    TRY(reach_source());
    choose();
    TRY(check_choice());
    std::erase_if(moving_, [&](const auto& key) { return stays(key, hand_over(key)); });
    while (std::erase_if(moving_,
                         [&](const auto& key) { return stays(key, check_not_separated(run_, key, staying_)); }) > 0)
      continue;
    std::vector<std::string> promoted;
    std::ranges::copy_if(moving_, std::back_inserter(promoted), [&](const auto& key) { return finish(key); });
    run_.context.metadata["failed_over"] = dump_json(results_);
    if (source_) source_->report_to_source();
    auto done = run_.result();
    if (!done && !promoted.empty()) done.error().message += ". These have failed over: " + joined(promoted, ", ");
    return done;
  }

private:
  outcome<void> reach_source() {
    if (is_forced_) return {};
    auto found = replication_source::connect(run_);
    if (found) return source_.emplace(run_, *found).follow_source();
    if (found.error().code == fault::unavailable) return {};
    return fail(found.error().code, found.error().message + ". --force fails over without the source");
  }

  bool is_wanted(const std::string& name) {
    known_names_.insert(name);
    return matches_names(run_.patterns(), name);
  }

  std::vector<to_instance> moving_instances() const {
    std::vector<to_instance> out;
    std::ranges::transform(moving_, std::back_inserter(out), instance_at);
    return out;
  }

  void choose() {
    replicas_ = all_replicas(run_);
    std::vector<to_instance> all;
    for (const auto& [key, state] : replicas_)
      if (key.first == table::instances) all.push_back(instance_at(key.second));
    for (const auto& one : source_ ? source_->selected(all) : std::vector<source_instance>{})
      sources_.emplace(source_->replica_key(one), one);
    for (const auto& [key, state] : replicas_)
      if (key.first == table::instances) choose_replica(key.second, state);
    for (const auto& [key, one] : sources_)
      if (!replicas_.contains({table::instances, key}) && is_wanted(one.name)) moving_.insert(key);
    for (const auto& key : run_.state().read([](auto s) { return to_vector(s.getUnreplicated()); }))
      if (!source_ && !replicas_.contains({table::instances, key}) &&
          matches_names(run_.patterns(), source_name_of(run_, key)))
        run_.note("Instance " + key, no_replica());
  }

  void choose_replica(const std::string& key, const replica_state& state) {
    auto name = sources_.contains(key) ? sources_.at(key).name : source_name_of(run_, key);
    bool wanted = is_wanted(name), is_deleted = source_ ? source_->is_deleted(key) : state.is_source_deleted;
    if (state.has_failed_over || (is_deleted && std::ranges::count(words_of(run_.patterns()), name) == 0)) {
      if (wanted)
        run_.report({"Instance " + key, "skip", state.source_id,
                     state.has_failed_over ? "It has failed over before"
                                           : "It was deleted on the source; name it to fail it over"});
    } else if (wanted || !is_forced_) {
      (wanted ? moving_ : staying_).insert(key);
    }
  }

  static outcome<void> no_replica() { return fail(fault::not_found, "It has no replica yet"); }

  outcome<void> check_choice() const {
    auto unknown = words_of(run_.patterns());
    std::erase_if(unknown, [&](const auto& one) {
      return one.find_first_of("!*?[") != std::string::npos || known_names_.contains(one);
    });
    if (!unknown.empty())
      return fail(fault::not_found,
                  "The job has no such replica: " + joined(unknown, ", ") + ". Nothing has failed over");
    if (moving_.empty()) return fail(fault::not_found, "The job has no such replica");
    for (const auto& key : moving_) TRY(check_not_separated(run_, key, staying_));
    TRY(check_none_twice());
    return source_ ? source_->check_no_other_users(moving_instances()) : outcome<void>{};
  }

  // Older releases gave a renamed instance a second replica, and a new name may be taken here.
  outcome<void> check_none_twice() const {
    config_map names, origins = source_ ? source_->origins() : config_map{};
    for (const auto& [key, origin] : origins) names[origin] = key;
    for (const auto& [key, state] : replicas_) {
      if (!moving_.contains(key.second) || state.origin.empty() || origins.contains(key.second)) continue;
      if (auto [other, is_first] = names.emplace(state.origin, key.second); !is_first)
        return fail(fault::wrong_state, key.second + " and " + other->second +
                                            " are one instance that was renamed. Delete the replica that is out of "
                                            "date, or name the instances to fail over");
    }
    return {};
  }

  outcome<void> hand_over(const std::string& key) {
    run_.show("Instance " + key);
    if (sources_.contains(key) && source_->address(sources_.at(key)))
      return source_->hand_over(sources_.at(key)).map([&](bool is_protected) { stopped_[key] = is_protected; });
    return replicas_.contains({table::instances, key}) ? outcome<void>{} : no_replica();
  }

  bool stays(const std::string& key, const outcome<void>& may_move) {
    if (may_move) return false;
    run_.note("Instance " + key, may_move);
    if (stopped_.contains(key)) run_.note("Instance " + key, source_->hand_back(sources_.at(key)));
    staying_.insert(key);
    return true;
  }

  /// An instance that does not start here runs on its source again, unless it shares a volume with another.
  outcome<void> promote_or_return(const std::string& key, const replica_state& state) {
    auto start = change_to(instance_at(key).project, "start");
    start.head = run_.head_in(instance_at(key).project);
    auto done = set_failed_over(run_, key, true);
    if (done && state.status != "Stopped")
      done = run_.perform(role::instances, letter_to_instance{instance_at(key), start});
    if (done) return done;
    if (!stopped_.contains(key) || !check_not_separated(run_, key, moving_))
      return fail(done.error().code, "It has failed over, but did not start: " + done.error().message);
    auto back =
        demote_replica(run_, key, state.updated_at).and_then([&] { return source_->hand_back(sources_.at(key)); });
    return fail(done.error().code, "It did not start here: " + done.error().message +
                                       (back ? "; it is back on the source"
                                             : "; it cannot return to the source: " + back.error().message));
  }

  /// The titles of the replica's host disks, which lead to the files of this host and not to those of the source.
  std::vector<std::string> omitted_disks(const std::string& key) const {
    const auto records = run_.context.records();
    const auto spec = own_instance(records, key);
    std::vector<std::string> out;
    if (!spec) return out;
    for (const auto& [name, disk] : uncovered_host_disks(spec->read([&](auto s) { return expand(records, s); })))
      out.push_back(title_of_disk(name, disk));
    return out;
  }

  /// Returns whether it has failed over.
  bool finish(const std::string& key) {
    auto found = find_replica(run_.context.records(), run_.job, {table::instances, key});
    auto state = found.value_or(replica_state{});
    auto done = run_.is_dry ? outcome<void>{} : found ? promote_or_return(key, state) : no_replica();
    bool is_stopped = stopped_.contains(key),
         starts = run_.is_dry && is_stopped ? sources_.at(key).runs() : state.status != "Stopped";
    auto time = to_rfc3339(state.updated_at / second_ns * second_ns);
    const auto omitted = omitted_disks(key);
    auto detail = is_stopped ? "with all data of the source" : "with the data of " + time;
    if (!omitted.empty()) detail += " except " + joined(omitted, ", ");
    run_.report({"Instance " + key, "fail over", state.source_id, detail + (starts ? ", and start it" : "")}, done);
    if (!done || run_.is_dry) return false;
    results_.push_back({{"project", instance_at(key).project},
                        {"name", instance_at(key).name},
                        {"source_stopped", is_stopped},
                        {"source_protected", is_stopped && stopped_[key]},
                        {"omitted_disks", omitted},
                        {"data_from", time}});
    return true;
  }

  job_run& run_;
  const bool is_forced_ = run_.post.read([](auto p) { return p.getForce(); });
  std::optional<replicator> source_; // if it answers
  std::map<record_key, replica_state> replicas_;
  // All by the keys of the replicas:
  std::map<std::string, source_instance> sources_;
  std::set<std::string> moving_, staying_;
  std::map<std::string, bool> stopped_; // on the source; true: it refuses a start
  std::set<std::string> known_names_;
  nlohmann::json results_ = nlohmann::json::array();
};

} // namespace

outcome<void> fail_over_replicas(job_run& run) { return replica_failover{run}.perform(); }

} // namespace troupe
