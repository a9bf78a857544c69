#include "actors/cluster/member_jobs.hpp"

#include "actors/messaging/commit.hpp"

namespace troupe {

member_job member_job::in(const std::string& project) const {
  auto other = std::make_shared<header>(*head);
  other->project = project;
  return {with, std::move(other)};
}

member_job member_job::trusted() const {
  auto other = std::make_shared<header>(*head);
  other->who.level = trust::full;
  return {with, std::move(other)};
}

outcome<void> member_job::await(member_id whom, const member_reply& begun) const {
  return call_member_and_wait(with, whom, await_request(operation_in(begun))).map([](auto&&) {});
}

outcome<void> member_job::commit(batch what) const {
  return read_answer<void>(ask_and_wait(with.system, with.find(role::store), propose{what}));
}

outcome<void> push_to_member(const member_job& job, member_id from, const pushed_data& what, member_id to,
                             const member_reply& arrival) {
  auto target = find_member(job.with.db.read(), to);
  if (!target) return fail(fault::not_found, "The other member has left the cluster");
  auto address = [&](auto post) {
    post.setMigration(true);
    auto into = post.initTarget();
    into.setOperation("https://" + target->address + "/1.0/operations/" + operation_in(arrival));
    into.setCertificate(cluster_certificate(job.with.db.read()));
    arrival.read([&](schema::MemberReply::Reader waiting) { into.setSecrets(waiting.getSecrets()); });
    return post;
  };
  auto cancel = [&](member_id at, const member_reply& begun) {
    static_cast<void>(job.ask(at, operation_in(begun), [](request_builder ask) { ask.setCancelOperation(); }));
  };
  auto sending = job.ask(from, what.name, [&](request_builder ask) {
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
  if (!sending) cancel(to, arrival);
  auto arrived = job.await(to, arrival);
  if (!sending) return tl::unexpected{sending.error()};
  if (!arrived) cancel(from, *sending);
  static_cast<void>(job.await(from, *sending)); // it reads the volumes until it ends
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
