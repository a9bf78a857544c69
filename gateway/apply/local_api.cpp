#include "gateway/apply/local_api.hpp"

#include "actors/records/error_record.hpp"
#include "gateway/http/http_exchange.hpp"
#include "gateway/http/http_parser.hpp"
#include "gateway/http/id_headers.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/loop.hpp"

namespace troupe {
namespace {

outcome<std::string> whole_body(const services& with, const http_response& response) {
  std::string out;
  for (const auto& part : response.body) {
    if (const auto* bytes = std::get_if<std::string>(&part)) out += *bytes;
    if (const auto* shared = std::get_if<std::shared_ptr<const std::string>>(&part)) out += **shared;
    if (const auto* pipe = std::get_if<pipe_stream>(&part)) { // a long answer of another member
      ::fcntl(pipe->source.get(), F_SETFL, 0);
      out += TRY(run_blocking(*with.long_work,
                              [&] { return read_all(pipe->source.get(), "the answer of a cluster member"); }));
    }
  }
  return out;
}

// Some codes tell the callers that the request itself had no answer or no effect, so an operation does not pass them
// on.
fault fault_of_operation(std::string_view name) {
  if (name == "unavailable") return fault::busy;
  return has_word("cancelled not_found precondition", name) ? fault::wrong_state
                                                            : fault_named(name, fault::wrong_state);
}

error error_of_response(const http_response& response, const std::string& message) {
  auto status = response.status;
  if (status == to_http(fault::unavailable) && !find_header(response.headers, "X-Troupe-Operation").empty())
    return {fault_of_operation("unavailable"), message};
  if (status == to_http(fault::busy))
    return {fault_named(find_header(response.headers, "X-Troupe-Error"), fault::busy), message};
  for (auto one :
       {fault::invalid, fault::forbidden, fault::not_found, fault::precondition, fault::too_large, fault::unavailable})
    if (to_http(one) == status) return {one, message};
  return {fault::backend_failed, message};
}

} // namespace

void local_api::open(entry_point serve) {
  with_.io.post([this, serve = std::move(serve)] {
    serve_ = serve;
    for (auto& call : std::exchange(early_, {})) call();
  });
}

void local_api::close() {
  auto closed = std::make_shared<completion>();
  with_.io.post([this, closed] {
    serve_ = nullptr;
    early_.clear();
    closed->complete();
  });
  closed->wait();
}

outcome<http_response> local_api::exchange(const header& head, const local_request& request) {
  auto http = std::make_shared<http_request>(http_request{.method = request.method, .target = request.target});
  if (!split_target(*http)) return fail(fault::invalid, "The URL " + request.target + " is malformed");
  if (!request.body.is_null()) http->body = dump_json(request.body);
  if (!request.etag.empty()) http->headers.emplace_back("If-Match", request.etag);
  if (!request.idempotency_key.empty()) http->headers.emplace_back("Idempotency-Key", request.idempotency_key);
  if (!request.if_id.empty()) http->headers.emplace_back(if_id_header, request.if_id);
  if (!request.if_plan.empty()) http->headers.emplace_back(if_plan_header, request.if_plan);
  awaited<http_response> result;
  auto serve = [this, http, result, head, member = request.member] {
    serve_(std::move(*http), responder::into(with_.io, result), head, member);
  };
  with_.io.post([this, serve] { serve_ ? serve() : early_.push_back(serve); });
  return result.get();
}

outcome<local_reply> local_api::call(const header& head, const local_request& request) {
  auto response = TRY(exchange(head, request));
  auto reply = try_parse_json(TRY(whole_body(with_, response)));
  if (!reply.is_object()) return fail(fault::unavailable, "The answer to " + request.target + " is incomplete");
  if (response.status >= 400) return tl::unexpected{error_of_response(response, reply.value("error", ""))};
  if (reply.value("type", "") != "async")
    return local_reply{std::move(reply["metadata"]), std::string{find_header(response.headers, "ETag")},
                       std::string{find_header(response.headers, id_header)}};
  auto query = request.target.substr(std::min(request.target.find("?project="), request.target.size()));
  header waiter; // the caller may have lost the permission to see it
  auto ended = call(waiter, {"GET", reply.value("operation", "") + "/wait" + query.substr(0, query.find('&'))});
  if (!ended) return fail(fault::unavailable, ended.error().message); // the operation goes on
  auto& shown = ended->metadata;
  if (shown.value("status_code", 0) == 200) return ended;
  return fail(fault_of_operation(shown.value("/failure/code"_json_pointer, "")),
              shown.value("err", "The operation has failed"));
}

} // namespace troupe
