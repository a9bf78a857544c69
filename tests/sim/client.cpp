#include "tests/sim/client.hpp"

#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/error_record.hpp"
#include "gateway/http/http_exchange.hpp"
#include "gateway/http/http_parser.hpp"
#include "messages/json_text.hpp"

namespace troupe::sim {
namespace {

constexpr auto answer_time_max = 10min; // far beyond the end of the faults

rest_reply reply_of(const http_response& response) {
  auto body = parse_json(body_text(response));
  return {response.status, body.value("metadata", json{}), std::string{find_header(response.headers, "X-Troupe-Error")},
          body.value("error", "")};
}

// Only the last host joins late, and may do so under several IDs.
host& owner_of(host& entry, const std::string& operation) {
  auto member = member_in_id(operation);
  return member == 0 ? entry : *hosts().at(std::min<size_t>(member, hosts().size()) - 1);
}

} // namespace

std::string body_text(const http_response& response) {
  std::string out;
  for (auto& part : response.body) {
    auto* shared = std::get_if<std::shared_ptr<const std::string>>(&part);
    out += shared ? **shared : std::get<std::string>(part);
  }
  return out;
}

rest_reply call(host& at, const rest_call& request) {
  if (!serves(at)) return {.error = "no connection"};
  auto* server = at.running;
  auto reply = std::make_shared<rest_reply>(rest_reply{.error = "no connection"});
  schedule(server, {}, [=] {
    http_request http{.method = request.method, .target = request.target, .peer = {.uid = request.uid, .socket = "@"}};
    require(split_target(http), "The target " + request.target + " is malformed");
    if (!request.body.is_null()) http.body = dump_json(request.body);
    if (!request.idempotency_key.empty()) http.headers.emplace_back("Idempotency-Key", request.idempotency_key);
    if (!request.plan.empty()) http.headers.emplace_back("X-Troupe-If-Plan", request.plan);
    http.peer.is_unprivileged = request.is_unprivileged;
    server->unix_socket(std::move(http), responder::into(server->with->io, [=](const http_response& response) {
                          if (!server->has_crashed) *reply = reply_of(response);
                        }));
  });
  require(wait_until([&] { return reply->status != 0 || server->has_crashed; }, answer_time_max),
          "No answer from " + at.name + " to " + request.method + ' ' + request.target);
  return *reply;
}

json await_end(host& entry, const std::string& operation) {
  auto& owner = owner_of(entry, operation);
  for (auto deadline = now() + answer_time_max;; wait_for(300ms)) {
    require(now() < deadline, "The operation " + operation + " does not end");
    // After a power cut, a member may get its last operations back only with the cluster's log.
    const bool is_catching_up =
        !serves(owner) || (is_clustered(records_of(owner)) && !owner.running->with->cluster->now().current);
    auto reply = call(owner, {"GET", "/1.0/operations/" + operation + "/wait?recursion=1"});
    if (member_in_id(operation) != 0 && is_outside(owner)) return {};
    if (reply.is_success() && reply.metadata.value("status_code", 0) >= 200) return reply.metadata;
    require(reply.status != 404 || is_catching_up, "The acknowledged operation " + operation + " is lost");
  }
}

outcome<json> call_to_end(host& at, const rest_call& request) {
  auto reply = call(at, request);
  if (!reply.is_success()) return fail(fault_named(reply.code, fault::unavailable), reply.error);
  if (reply.status != 202) return reply.metadata;
  auto ended = await_end(at, reply.metadata.at("id"));
  if (ended.is_null()) return fail(fault::unavailable, "Its member has left the cluster");
  if (ended.at("status_code") == 200) return ended;
  return fail(fault_named(ended.value("/failure/code"_json_pointer, ""), fault::unavailable), ended.at("err"));
}

json must_call(host& at, const rest_call& request) {
  auto done = call_to_end(at, request);
  require(done.has_value(), request.method + ' ' + request.target + " fails: " + (done ? "" : done.error().message));
  return *done;
}

host& any_running_host() {
  for (;; wait_for(10ms))
    if (auto* one = any_of(hosts()); serves(*one) && !is_outside(*one)) return *one;
}

} // namespace troupe::sim
