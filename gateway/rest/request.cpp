#include "gateway/rest/request.hpp"

#include "actors/cluster/moves.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/members.hpp"
#include "actors/records/visibility.hpp"
#include "gateway/rest/access_entitlements.hpp"
#include "gateway/rest/sync_envelope.hpp"
#include "gateway/trust/refusals.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string sync_envelope(std::string_view metadata) {
  std::string out{sync_begin};
  out += metadata;
  out += sync_end;
  return out;
}

// The part of an operation's JSON before its metadata's end: where secrets are put in.
std::string with_secrets(std::string operation, const std::string& secrets) {
  if (secrets.empty()) return operation;
  auto json = parse_json(operation);
  auto more = parse_json(secrets);
  if (!json["metadata"].is_object()) json["metadata"] = nlohmann::json::object();
  json["metadata"].update(more);
  return dump_json(json);
}

} // namespace

int rest_request::recursion() const {
  auto value = http->parameter("recursion");
  return value == "1" ? 1 : value == "2" ? 2 : 0;
}

std::string rest_request::etag() const {
  auto value = http->header("If-Match");
  if (value.size() >= 2 && value.front() == '"' && value.back() == '"') value = value.substr(1, value.size() - 2);
  return std::string{value};
}

void reply_error(const rest_request& to, const error& why) {
  auto& method = to.http->method;
  log_refusal({method + " " + to.http->path, method == "GET" || method == "HEAD", to.project, to.head->who, why.message,
               to_http(why.code) == 500});
  to.answer.send(error_response(shown_error(to.head->who, why)));
}

void reply_sync(const rest_request& to, std::string_view metadata, const std::string& etag) {
  std::string more;
  if (asks_for_entitlements(to)) {
    auto made = with_entitlements(to, metadata);
    if (!made) return reply_error(to, made.error());
    metadata = more = std::move(*made);
  }
  auto response = json_response(200, sync_envelope(metadata));
  if (!etag.empty()) response.headers.emplace_back("ETag", '"' + etag + '"');
  to.answer.send(std::move(response));
}

void reply_created(const rest_request& to, const std::string& location, std::string_view metadata) {
  auto response = json_response(201, sync_envelope(metadata));
  response.headers.emplace_back("Location", shown_url(location));
  to.answer.send(std::move(response));
}

void reply_operation(const rest_request& to, const operation_record& record, const std::string& secrets) {
  auto url = "/1.0/operations/" + id_of(record);
  std::string out = R"({"type":"async","status":"Operation created","status_code":100,"operation":")" + url +
                    R"(","error_code":0,"error":"","metadata":)";
  out += with_secrets(operation_json(record), secrets);
  out += "}\n";
  auto response = json_response(202, std::move(out));
  response.headers.emplace_back("Location", url);
  to.answer.send(std::move(response));
}

void reply_plan(const rest_request& to, const outcome<operation_record>& forecast) {
  auto plan = to_json(forecast ? plan_of(shown_operation(to.head->who, *forecast))
                               : plan_of(shown_error(to.head->who, forecast.error())));
  if (auto member = own_name(to.with().db.read(), {}); forecast && !member.empty()) {
    plan.pop_back();
    write_json_name(plan, "location");
    write_json_string(plan, member);
    plan += '}';
  }
  reply_sync(to, plan);
}

void ask_operation(const rest_request& from, role whom, question<operation_record> request,
                   std::function<void(const outcome<operation_record>&)> then) {
  auto send = [from, whom, request = std::move(request)](std::function<void(const outcome<operation_record>&)> take) {
    ask_untyped(role::rest_door, from.with(), whom, request, into_outcome<operation_record>(std::move(take)));
  };
  if (from.head->plan) return send([from](const outcome<operation_record>& record) { reply_plan(from, record); });
  if (from.head->request_id.empty()) return send(std::move(then));
  auto go_on = [send, then = std::move(then)](const outcome<claim_answer>& claim) {
    if (!claim) return then(tl::unexpected{claim.error()});
    if (claim->same) return then(*claim->same);
    send([then, hold = claim->hold](const outcome<operation_record>& record) { then(record); });
  };
  ask<claim_answer>(from, role::operations, std::move(go_on), claim_request{from.head});
}

void reply_begun(const rest_request& to, const outcome<operation_record>& record) {
  record ? reply_operation(to, *record) : reply_error(to, record.error());
}

void reply_at_end(const rest_request& to, const outcome<operation_record>& record, const std::string& location,
                  const std::function<std::string()>& created) {
  if (!record) return reply_error(to, record.error());
  ask<operation_record>(
      to, role::operations,
      [to, location, created](const outcome<operation_record>& ended) {
        if (!ended) return reply_error(to, ended.error());
        ended->read([&](schema::Operation::Reader op) {
          if (op.getState() == schema::Operation::State::SUCCEEDED)
            return location.empty() ? reply_sync(to, "{}") : reply_created(to, location, created ? created() : "{}");
          auto response = error_response({static_cast<fault>(op.getError().getCode()), text(op.getErr())});
          response.headers.emplace_back("X-Troupe-Operation", text(op.getId()));
          to.answer.send(std::move(response));
        });
      },
      await_operation{id_of(*record)});
}

void ask_async(const rest_request& from, role whom, question<operation_record> request) {
  ask_operation(from, whom, std::move(request),
                [from](const outcome<operation_record>& record) { reply_begun(from, record); });
}

void ask_sync(const rest_request& from, role whom, const std::string& location, question<operation_record> request) {
  ask_operation(from, whom, std::move(request),
                [from, location](const outcome<operation_record>& record) { reply_at_end(from, record, location); });
}

void reply_from_blocking_thread(const rest_request& to, std::function<outcome<std::string>()> work) {
  bool taken = to.with().blocking.submit([to, work = std::move(work)] {
    auto result = work();
    if (result && asks_for_entitlements(to)) result = with_entitlements(to, *result);
    if (!result) return reply_error(to, result.error());
    auto response = json_response(200, std::string{sync_begin});
    response.body.emplace_back(std::move(*result)); // may be large: not copied
    response.body.emplace_back(std::string{sync_end});
    to.answer.send(std::move(response));
  });
  if (!taken) reply_error(to, {fault::busy, "The server is overloaded; try again"});
}

void reply_from_fiber(const rest_request& to, const std::function<outcome<std::string>()>& work) {
  post(to.with().find(role::moves), fiber_work{[to, work] {
         auto result = work();
         result ? reply_sync(to, *result) : reply_error(to, result.error());
       }});
}

outcome<nlohmann::json> json_body(const rest_request& from) {
  if (from.http->body.empty()) return nlohmann::json::object();
  return parse_json_text(from.http->body);
}

outcome<void> read_body(const rest_request& from, capnp::DynamicStruct::Builder into) {
  auto json = json_body(from);
  return json ? read_json(*json, into) : tl::unexpected{json.error()};
}

outcome<std::vector<std::string>> given_fields(const rest_request& from) {
  auto json = json_body(from);
  if (!json) return tl::unexpected{json.error()};
  if (!json->is_object()) return fail(fault::invalid, "The request body must be a JSON object");
  std::vector<std::string> out;
  for (auto& [key, value] : json->items()) {
    if (!value.is_null()) out.push_back(lower(key));
  }
  return out;
}

} // namespace troupe
