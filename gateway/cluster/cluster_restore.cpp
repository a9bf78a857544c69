#include "gateway/cluster/cluster_restore.hpp"

#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/records/location.hpp"
#include "actors/store/restore_plan.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

void fill_update(schema::UpdateInstance::Builder update, schema::InstanceSpec::Reader spec) {
  update.setArchitecture(spec.getArchitecture());
  update.setConfig(spec.getConfig());
  update.setDevices(spec.getDevices());
  fill(update.initProfiles(spec.getProfiles().size()), to_vector(spec.getProfiles())); // an empty list, never null
  update.setDescription(spec.getDescription());
  update.setEphemeral(spec.getEphemeral());
}

// A profile may need a volume, and an instance that profile. Deleting a profile may need an instance to change first.
constexpr int restore_rounds = 3;

class cluster_restorer {
public:
  cluster_restorer(job_context& job, const cluster_backup& backup) : job_{job}, backup_{backup} {}

  void forecast() {
    take(plan_restore(job_.with.db.read(), backup_));
    for (auto instances = instances_to_reconfigure(job_.with.db.read(), backup_); auto& spec : instances)
      lists_["changed"].insert(title_of(spec));
  }

  outcome<void> run() {
    for (int round = 0; round < restore_rounds; ++round) {
      if (!TRY(commit_configuration()) && round > 0 && !has_recovered_) break;
      failures_.clear();
      recover_data();
      reconfigure_instances();
    }
    lists_["left"].insert(failures_.begin(), failures_.end());
    if (failures_.empty()) return {};
    return fail(fault::backend_failed, "The backup is restored only in part: " + failures_.front());
  }

  config_map metadata() {
    for (auto missing = data_missing_from(job_.with.db.read(), backup_); auto& one : missing)
      lists_["missing"].insert(one);
    config_map out{{"backup_created_at", dump_json(nlohmann::json(to_rfc3339(backup_.created_at)))}};
    for (auto name : {"created", "changed", "deleted", "missing", "left"})
      out[name] = dump_json(nlohmann::json(lists_[name]), {.on_bad_utf8 = bad_utf8::replace});
    return out;
  }

private:
  static std::string title_of(const spec_record& spec) {
    return "instance " + spec.read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); });
  }

  void take(const restore_plan& plan) {
    lists_["created"].insert(plan.created.begin(), plan.created.end());
    lists_["changed"].insert(plan.changed.begin(), plan.changed.end());
    lists_["deleted"].insert(plan.deleted.begin(), plan.deleted.end());
    lists_["left"] = {plan.left.begin(), plan.left.end()};
  }

  /// False: there was nothing to change.
  outcome<bool> commit_configuration() {
    auto& with = job_.with;
    for (;;) {
      auto plan = plan_restore(with.db.read(), backup_);
      bool has_changes = !plan.change.writes.empty();
      plan.change.events.push_back(cluster_event(*job_.head, "cluster-restored"));
      auto done = has_changes ? job_.commit(plan.change) : outcome<void>{};
      if (!done && done.error().code == fault::precondition) continue;
      TRY(done);
      take(plan);
      records_changed written; // this member follows only the changes of the others by itself
      for (auto& one : plan.change.writes) written.which.emplace(one.where, one.key);
      post(with.find(role::follower), written);
      return has_changes;
    }
  }

  void recover_data() {
    auto before = data_missing_from(job_.with.db.read(), backup_);
    bool lacks_volumes = std::ranges::any_of(before, [](auto& one) { return !one.starts_with("image "); });
    auto had = data_of_cluster();
    auto members = all_members(job_.with.db.read());
    for (auto& one : members) {
      if (one.is_witness) continue;
      auto call = [&](auto choose) {
        auto done = call_member_and_wait(job_.with, one.id, member_wide_request(job_.head, choose));
        if (!done) failures_.push_back("member " + one.name + ": " + done.error().message);
        return done || done.error().code != fault::unavailable;
      };
      if (call([](request_builder ask) { ask.setCatchUp(""); }) && lacks_volumes)
        call([](request_builder ask) { ask.setRecoverVolumes(); });
    }
    has_recovered_ = data_missing_from(job_.with.db.read(), backup_) != before;
    if (!lacks_volumes) return;
    for (auto& one : data_of_cluster()) // the pools may also have some that are newer than the backup
      if (!had.contains(one)) lists_["created"].insert(one);
  }

  std::set<std::string> data_of_cluster() const {
    std::set<std::string> out;
    auto records = job_.with.db.read();
    for (auto& key : keys_of(records, table::instances)) out.insert("instance " + key);
    for (auto& key : keys_of(records, table::custom_volumes)) out.insert("storage volume " + key);
    return out;
  }

  void reconfigure_instances() {
    auto all = instances_to_reconfigure(job_.with.db.read(), backup_);
    for (auto& spec : all) {
      auto [project, name] = spec.read([](auto s) { return std::pair{text(s.getProject()), text(s.getName())}; });
      auto owner = member_at(location_in(table::instances, spec.bytes()));
      auto update = [&](request_builder ask) { spec.read([&](auto s) { fill_update(ask.initUpdateInstance(), s); }); };
      auto done = job_.run_at(owner, request_about(job_.head_in(project), name, update), on_cancel::finish);
      done ? void(lists_["changed"].insert(title_of(spec)))
           : failures_.push_back(title_of(spec) + ": " + done.error().message);
    }
    has_recovered_ = has_recovered_ || !all.empty();
  }

  job_context& job_;
  const cluster_backup& backup_;
  std::map<std::string, std::set<std::string>> lists_;
  std::vector<std::string> failures_; // of the last round
  bool has_recovered_ = false;        // the last round has changed instances or volumes
};

} // namespace

outcome<void> restore_cluster(job_context& job, const cluster_backup& backup, bool dry_run) try {
  cluster_restorer restorer{job, backup};
  if (dry_run) restorer.forecast();
  auto result = dry_run ? outcome<void>{} : restorer.run();
  job.metadata = restorer.metadata();
  return result;
} catch (const kj::Exception& damage) {
  return fail(fault::invalid, std::string{"The backup has a damaged record: "} + damage.getDescription().cStr());
} catch (const std::exception& damage) {
  return fail(fault::invalid, std::string{"The backup has a damaged record: "} + damage.what());
}

} // namespace troupe
