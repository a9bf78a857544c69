#include "actors/cluster/member_jobs.hpp"

#include "actors/cluster/cluster_job.hpp"
#include "actors/messaging/commit.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"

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

outcome<nlohmann::json> member_job::ask(member_id whom, std::string method, const std::string& path,
                                        const nlohmann::json& body) const {
  return call_member_and_wait(with, whom, request_of(head, std::move(method), path, body)).and_then(parse_json_text);
}

outcome<void> member_job::await(member_id whom, const nlohmann::json& operation) const {
  auto ended = trusted().ask(whom, "GET", "/1.0/operations/" + operation.value("id", "") + "/wait");
  if (!ended) return tl::unexpected{ended.error()};
  return ended->value("status_code", 0) == 200 ? outcome<void>{} : fail(fault::backend_failed, ended->value("err", ""));
}

outcome<void> member_job::commit(batch what) const {
  return read_answer<void>(ask_and_wait(with.system, with.find(role::store), propose{what}));
}

outcome<void> push_to_member(const member_job& job, member_id from, const std::string& path, nlohmann::json request,
                             member_id to, const nlohmann::json& arrival) {
  auto target = find_member(job.with.db.read(), to);
  if (!target) return fail(fault::not_found, "The other member has left the cluster");
  auto secrets = nlohmann::json::object();
  for (auto stream : {"control", "fs", "disk", "memory"})
    if (arrival["metadata"].contains(stream)) secrets[stream] = arrival["metadata"][stream];
  auto operation = "/1.0/operations/" + arrival.value("id", "");
  request["migration"] = true;
  request["target"] = {{"operation", "https://" + target->address + operation},
                       {"certificate", cluster_certificate(job.with.db.read())},
                       {"secrets", secrets}};
  auto sending = job.ask(from, "POST", path, request);
  if (!sending) static_cast<void>(job.ask(to, "DELETE", operation));
  auto arrived = job.await(to, arrival);
  if (!sending) return tl::unexpected{sending.error()};
  if (!arrived) static_cast<void>(job.ask(from, "DELETE", "/1.0/operations/" + sending->value("id", "")));
  static_cast<void>(job.await(from, *sending)); // it reads the volumes until it ends
  return arrived;
}

void change_state_at(const services& with, member_id owner, const std::string& name,
                     const envelope<schema::ChangeInstanceState>& change,
                     std::function<void(outcome<std::string>)> then) {
  member_request request{"PUT", "/1.0/instances/" + name + "/state?project=" + percent_encoded(change.head->project),
                         to_json(change.body), change.head};
  call_member(with, owner, std::move(request), [then = std::move(then)](const outcome<std::string>& json) {
    then(json.and_then(parse_json_text).map([](const nlohmann::json& operation) { return operation.value("id", ""); }));
  });
}

} // namespace troupe
