#include "actors/cluster/member_work.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/records/move_records.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

bool has_other_release(const snapshot& records, member_id member) {
  auto found = find_member(records, member);
  return found && found->record.read([](auto m) { return view(m.getVersion()) != release_version(); });
}

outcome<void> run_tasks(job_context& job, const char* unit, const std::vector<resource_task>& tasks, size_t width,
                        const std::string& failure) {
  std::vector<std::string> failed;
  std::set<fault> codes;
  auto run = [&](const resource_task& task, const std::optional<spec_record>& instance) {
    auto done = task.run();
    if (done) return;
    if (instance ? !instance_with_id(job.records(), instance->read([](auto s) { return s.getId(); }), task.key)
                 : !job.records().get(table::custom_volumes, task.key))
      return;
    failed.push_back(task.key + ": " + done.error().message);
    codes.insert(done.error().code);
  };
  std::vector<job_task> all;
  all.reserve(tasks.size());
  for (auto& task : tasks)
    all.push_back({std::bind_front(run, task, load<schema::InstanceSpec>(job.records(), table::instances, task.key)),
                   task.alone});
  TRY(job.for_each(unit, all, width));
  if (failed.empty()) return {};
  if (job.is_cancelled()) return job_cancelled();
  return fail(codes.size() == 1 ? *codes.begin() : fault::backend_failed, failure + ": " + joined(failed, "; "));
}

outcome<void> push_to_member(job_context& job, member_id from, const pushed_data& what, member_id to,
                             const member_reply& arrival) {
  auto target = find_member(job.with.db.read(), to);
  if (!target) return fail(fault::not_found, "The other member has left the cluster");
  auto named = arrival.read([](auto waiting) { return text(waiting.getAddress()); });
  auto address = [&](auto post) {
    post.setMigration(true);
    auto into = post.initTarget();
    into.setOperation("https://" + (named.empty() ? target->address : named) + "/1.0/operations/" +
                      operation_in(arrival));
    into.setCertificate(cluster_certificate(job.with.db.read()));
    arrival.read([&](schema::MemberReply::Reader waiting) { into.setSecrets(waiting.getSecrets()); });
    return post;
  };
  auto cancel = [&](member_id at, const member_reply& begun) {
    static_cast<void>(call_member_and_wait(job.with, at, cancel_request(operation_in(begun))));
  };
  auto request = request_about(job.head_in(what.project), what.name, [&](request_builder ask) {
    if (what.pool.empty()) {
      auto post = address(ask.initSendInstance());
      post.setLive(what.live);
      return post.setStopLate(what.stop_late);
    }
    ask.setPool(what.pool);
    auto volume = ask.initSendVolume();
    volume.setSnapshot(what.snapshot);
    address(volume.initPost()).setVolumeOnly(what.volume_only);
  });
  auto sending = call_member_and_wait(job.with, from, request);
  if (!sending) cancel(to, arrival);
  auto arrived = job.await_at(to, operation_in(arrival), on_cancel::cancel, false); // no transfer survives a restart
  if (!sending) return tl::unexpected{sending.error()};
  if (!arrived) cancel(from, *sending);
  static_cast<void>(
      job.await_at(from, operation_in(*sending), on_cancel::finish, false)); // it reads the volumes until it ends
  if (!arrived && !named.empty())
    arrived.error().message += " (cluster.migration_address of " + target->name + " is " + named + ')';
  return arrived;
}

void change_state_at(const services& with, member_id owner, const std::string& name,
                     const envelope<schema::ChangeInstanceState>& change,
                     std::function<void(outcome<std::string>)> then) {
  auto request = request_about(
      change.head, name, [&](request_builder ask) { change.body.read([&](auto put) { ask.setChangeState(put); }); });
  call_member(with, owner, std::move(request),
              [then = std::move(then)](const outcome<member_reply>& begun) { then(begun.map(operation_in)); });
}

} // namespace troupe
